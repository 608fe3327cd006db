<?php
$conf['useacl'] = 1;
$conf['authtype'] = 'authldap';
$conf['savedir'] = '@DIR@/data';
$conf['superuser'] = '@staff';
$conf['plugin']['authldap']['server'] = '@URL@';
$conf['plugin']['authldap']['version'] = 3;
$conf['plugin']['authldap']['starttls'] = 1;
$conf['plugin']['authldap']['binddn'] = 'cn=reader,ou=services,dc=example,dc=com';
$conf['plugin']['authldap']['bindpw'] = 'readerpw';
$conf['plugin']['authldap']['usertree'] = 'ou=people,dc=example,dc=com';
$conf['plugin']['authldap']['userfilter'] = '(&(uid=%{user})(objectClass=inetOrgPerson))';
$conf['plugin']['authldap']['grouptree'] = 'ou=groups,dc=example,dc=com';
$conf['plugin']['authldap']['groupfilter'] = '(&(objectClass=groupOfNames)(member=%{dn}))';
$conf['plugin']['authldap']['modPass'] = 1;
