<?php
$config->custom->session['blowfish'] = 'sixteen letters.';
$config->custom->appearance['friendly_attrs'] = array();
$servers = new Datastore();
$servers->newServer('ldap_pla');
$servers->setValue('server', 'name', 'directory');
$servers->setValue('server', 'host', '@HOST@');
$servers->setValue('server', 'port', @LDAP_PORT@);
$servers->setValue('server', 'tls', true);
$servers->setValue('login', 'auth_type', 'session');
$servers->setValue('login', 'attr', 'dn');
