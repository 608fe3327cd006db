//! Tests the translation of whole configurations in both formats.

use std::path::Path;

use bindery_directory::access::PASSWORD_ATTRIBUTES;

use super::directives::{Directive, Files};
use super::report::Outcome;
use super::translate::{Plan, plan};
use super::{cn_config, is_ldif, slapd_conf};

/// Parses one directive in slapd.conf syntax.
pub fn directive(line: &str) -> Directive {
    let mut read = slapd_conf::read(Path::new("slapd.conf"), line.as_bytes(), &mut Files::new()).unwrap();
    read.pop().unwrap()
}

const CONF: &str = r#"
pidfile /run/slapd.pid
include /etc/ldap/schema/core.schema
objectidentifier ourOID 1.3.6.1.4.1.99999
objectclass ( ourOID:2 NAME 'ourPerson' SUP top AUXILIARY MAY ( badge $ mail ) )
attributetype ( ourOID:1 NAME 'badge' SUP name )
attributetype ( 2.5.4.3 NAME 'cn' SUP name )
sizelimit 600
password-hash {SSHA}
access to * by dn.exact=gidNumber=0+uidNumber=0,cn=peercred,cn=external,cn=auth manage by * break
access to dn.base="" by * read

database config
rootpw secret-of-config

database mdb
suffix "dc=example,dc=com"
rootdn "cn=admin,dc=example,dc=com"
rootpw {SSHA}c2VjcmV0LWhhc2g
directory /var/lib/ldap
maxsize 1073741824
index default pres,eq
index objectClass eq
index cn,badge eq,subinitial
index cn approx
index uid
index jpegPhoto sub
limits users size=unlimited
access to attrs=userPassword
  by self write
  by anonymous auth
  by * none
access to * by dn.exact="cn=reader, ou=a b,dc=example,dc=com" read by users search
overlay unique
unique_uri ldap:///?uid?sub
overlay memberof
memberof-refint true
frobnicate with "secret-argument"
"#;

const LDIF: &str = r#"dn: cn=config
objectClass: olcGlobal
olcPidFile: /run/slapd.pid

dn: cn={0}our,cn=schema,cn=config
objectClass: olcSchemaConfig
olcObjectIdentifier: {0}ourOID 1.3.6.1.4.1.99999
olcAttributeTypes: {0}( ourOID:1 NAME 'badge' SUP name )
olcAttributeTypes: {1}( 2.5.4.3 NAME 'cn' SUP name )
olcObjectClasses: {0}( ourOID:2 NAME 'ourPerson' SUP top AUXILIARY MAY ( badg
 e $ mail ) )

dn: olcDatabase={-1}frontend,cn=config
olcDatabase: {-1}frontend
olcAccess: {0}to * by dn.exact=gidNumber=0+uidNumber=0,cn=peercred,cn=external
 ,cn=auth manage by * break
olcAccess: {1}to dn.base="" by * read
olcSizeLimit: 600
olcPasswordHash: {SSHA}

dn: olcDatabase={0}config,cn=config
olcDatabase: {0}config
olcRootPW: secret-of-config

dn: olcDatabase={1}mdb,cn=config
objectClass: olcMdbConfig
olcDatabase: {1}mdb
olcDbDirectory: /var/lib/ldap
olcSuffix: dc=example,dc=com
olcAccess: {0}to attrs=userPassword by self write by anonymous auth by * none
olcAccess: {1}to * by dn.exact="cn=reader, ou=a b,dc=example,dc=com" read by us
 ers search
olcLimits: {0}users size=unlimited
olcRootDN: cn=admin,dc=example,dc=com
olcRootPW:: e1NTSEF9YzJWamNtVjBMV2hoYzJn
olcDbIndex: default pres,eq
olcDbIndex: objectClass eq
olcDbIndex: cn,badge eq,subinitial
olcDbIndex: cn approx
olcDbIndex: uid
olcDbIndex: jpegPhoto sub
olcDbMaxSize: 1073741824

dn: olcOverlay={0}unique,olcDatabase={1}mdb,cn=config
olcOverlay: {0}unique
olcUniqueURI: ldap:///?uid?sub

dn: olcOverlay={1}memberof,olcDatabase={1}mdb,cn=config
olcOverlay: {1}memberof
olcMemberOfRefInt: TRUE
"#;

pub fn read(text: &str) -> Plan {
    let path = Path::new("input");
    plan(&match is_ldif(text.as_bytes()) {
        true => cn_config::read_ldif(path, text.as_bytes(), &mut Files::new()).unwrap(),
        false => slapd_conf::read(path, text.as_bytes(), &mut Files::new()).unwrap(),
    })
}

/// Returns the report's notes on a directive.
fn said(plan: &Plan, directive: &str) -> Vec<(Outcome, String)> {
    let of = plan.notes.iter().filter(|note| note.directive == directive);
    of.map(|note| (note.outcome, note.text.clone())).collect()
}

#[test]
fn the_subschema_keeps_the_kind_of_posix_groups() {
    for (kind, is_set) in [("STRUCTURAL", true), ("AUXILIARY", false)] {
        let class = format!("objectclass ( 1.3.6.1.1.1.2.2 NAME 'posixGroup' SUP top {kind} MUST gidNumber )");
        let plan = read(&format!("{class}\ndatabase mdb\nsuffix dc=example,dc=com\n"));
        assert_eq!(plan.settings.contains("set schema.show_structural posixGroup\n"), is_set);
    }
}

#[test]
fn both_formats_produce_the_same_plan() {
    for plan in [read(CONF), read(LDIF)] {
        assert_eq!(
            plan.schema,
            "attributetype ( 1.3.6.1.4.1.99999.1 NAME 'badge' SUP name )\n\
             objectclass ( 1.3.6.1.4.1.99999.2 NAME 'ourPerson' SUP top AUXILIARY MAY ( badge $ mail ) )\n"
        );
        let settings: Vec<&str> = plan.settings.lines().filter(|line| !line.contains("unique")).collect();
        assert_eq!(
            settings,
            [
                "# The imported settings. Read by \"bindery config apply\".",
                "suffix dc=example,dc=com",
                "set names.escape hex",
                "set password.scheme {SSHA}",
                "set limits.anonymous.entries 600",
                "set limits.bound.entries unlimited",
                "set groups.member_of groupOfNames:member",
                "set references.attributes member",
                "# admin cn=admin,dc=example,dc=com",
                "index objectClass eq",
                "index cn eq,sub,approx",
                "index badge eq,sub",
                "index uid pres,eq",
            ]
        );
        assert_eq!(
            plan.access.lines().skip(1).collect::<Vec<_>>(),
            [
                "access to attrs=userPassword by self write by anonymous auth by * none",
                "access to * by dn.exact=\"cn=reader, ou=a b,dc=example,dc=com\" read by users search",
                "access to * by dn.exact=\"gidNumber=0+uidNumber=0,cn=peercred,cn=external,cn=auth\" manage by * break",
                "access to dn.base=\"\" by * read",
            ]
        );
        assert!(plan.access_is_usable);
        assert_eq!(plan.suffixes, ["dc=example,dc=com"]);
    }
}

#[test]
fn the_report_covers_every_directive_and_leaks_no_secrets() {
    for text in [CONF, LDIF] {
        let plan = read(text);
        let everything = format!("{:?}{}{}{}", plan.notes, plan.schema, plan.settings, plan.access);
        for secret in ["secret", "c2VjcmV0", "argument"] {
            assert!(!everything.contains(secret), "{secret}: {everything}");
        }
    }
    let plan = read(CONF);
    let open = |directive: &str, text: &str| {
        let said = said(&plan, directive);
        assert!(said.iter().any(|(outcome, said)| *outcome == Outcome::Open && said.contains(text)), "{said:?}");
    };
    open("frobnicate", "overlay memberof");
    assert_eq!(said(&plan, "memberof-refint")[0].0, Outcome::Taken);
    open("rootpw", "bindery passwd --admin");
    open("rootdn", "bootstrap.admin_dn");
    open("index", "jpegPhoto");
    assert_eq!(said(&plan, "maxsize")[0].0, Outcome::Needless);
    let config = said(&plan, "database");
    assert!(config[0].1.contains("(1 directive in it)"), "{config:?}");
    // Every directive gets a note, except that schema definitions get one per file.
    let lines: Vec<u64> = plan.notes.iter().map(|note| note.place.line).collect();
    let directives = slapd_conf::read(Path::new("input"), CONF.as_bytes(), &mut Files::new()).unwrap();
    for one in directives.iter().filter(|one| super::schema::keyword(one).is_none()) {
        let is_told = lines.contains(&one.place.line) || one.text.contains("secret-of-config") || one.text == "mdb";
        assert!(is_told, "the report omits {one:?}");
    }
    assert_eq!(said(&read("frobnicate 1\n"), "frobnicate")[0].0, Outcome::Open);
}

#[test]
fn built_in_slapd_definitions_are_skipped() {
    let plan = read(
        "dn: cn=schema,cn=config\nolcObjectIdentifier: OLcfg 1.3.6.1.4.1.4203.1.12.2\n\
         olcAttributeTypes: ( OLcfg:1 NAME 'olcThreads' SUP name )\n\
         olcAttributeTypes: ( 1.3.6.1.4.1.4203.666.1.55 NAME 'monitorContext' SUP name )\n\
         olcAttributeTypes: ( 2.5.18.1 NAME 'createTimestamp' SUP name )\n\
         olcAttributeTypes: {3}( 1.3.6.1.4.1.99999.7 NAME 'addedLater' SUP name )\n",
    );
    assert_eq!(plan.schema, "attributetype ( 1.3.6.1.4.1.99999.7 NAME 'addedLater' SUP name )\n");
    assert!(plan.notes.iter().all(|note| note.outcome != Outcome::Open), "{:?}", plan.notes);
}

#[test]
fn access_rules_are_scoped_to_their_database() {
    let plan = read(
        "access to * by users read\ndatabase mdb\nsuffix dc=a\naccess to * by * read\nsubordinate\n\
         database mdb\nsuffix ou=in,dc=a\naccess to attrs=mail,cn by self write\ndatabase mdb\nsuffix o=b\n\
         access to dn.regex=\"^uid\" by * read\ndatabase ldap\nsuffix o=elsewhere\nuri ldap://x\n\
         database mdb\nsuffix cn=log\ndatabase monitor\nbackend mdb\nidlexp 16\n\
         database mdb\nsuffix o=c\noverlay accesslog\nlogdb cn=log\n",
    );
    // "ou=in,dc=a" is not glued to its parent database, so it needs its own slapcat run.
    assert_eq!(plan.suffixes, ["ou=in,dc=a", "dc=a", "o=b", "o=c"]);
    assert!(!plan.settings.contains("suffix ou=in"));
    assert_eq!(
        plan.access.lines().skip(1).collect::<Vec<_>>(),
        [
            "access to dn.subtree=\"ou=in,dc=a\" attrs=mail,cn by self write",
            "access to dn.subtree=\"ou=in,dc=a\" by users read",
            "access to dn.subtree=\"ou=in,dc=a\" by * none",
            "access to dn.subtree=\"dc=a\" by * read",
            "access to dn.regex=^uid by * read",
            "access to * by users read",
        ]
    );
    assert!(said(&plan, "access").iter().any(|(outcome, text)| *outcome == Outcome::Open && text.contains("pattern")));
    let databases = said(&plan, "database");
    for text in ["other servers", "slapo-accesslog", "/metrics"] {
        assert!(databases.iter().any(|(_, said)| said.contains(text)), "{text}: {databases:?}");
    }
}

#[test]
fn a_rule_that_names_a_dn_stays_in_its_database() {
    let narrowed = |what: &str| {
        let outer = "database mdb\nsuffix dc=a\naccess to * by users read\n";
        let plan = read(&format!("database mdb\nsuffix ou=in,dc=a\naccess to {what} attrs=cn by * read\n{outer}"));
        let rule = plan.access.lines().find_map(|line| line.strip_suffix(" attrs=cn by * read"));
        assert_eq!(rule.is_none(), said(&plan, "access")[0].0 == Outcome::Needless, "{what}");
        rule.unwrap_or_default().replace("access to ", "").replace('"', "")
    };
    for (what, expected) in [
        ("dn.subtree=DC=A", "dn.subtree=ou=in,dc=a"),
        ("dn.children=\"\"", "dn.subtree=ou=in,dc=a"),
        ("dn.one=dc=a", "dn.base=ou=in,dc=a"),
        ("dn=dc=a", ""),
        ("dn.subtree=ou=out,dc=a", ""),
    ] {
        assert_eq!(narrowed(what), expected, "{what}");
    }
    for kept in ["dn.children=ou=in,dc=a", "dn=cn=x,ou=in,dc=a", "dn.base=cn=Subschema", "dn.regex=dc=a"] {
        assert_eq!(narrowed(kept), kept);
    }
}

#[test]
fn a_dn_in_cn_config_may_contain_spaces() {
    let plan = read(
        "dn: olcDatabase={1}mdb,cn=config\nolcDatabase: {1}mdb\nolcSuffix: o=My Company,c=US\n\
         olcRootDN: cn=Directory Manager\n\ndn: olcOverlay={0}ppolicy,olcDatabase={1}mdb,cn=config\n\
         olcOverlay: {0}ppolicy\nolcPPolicyDefault: cn=default,ou=password policies,o=My Company,c=US\n",
    );
    for line in [
        "suffix o=My Company,c=US",
        "# admin cn=Directory Manager",
        "set password.policy cn=default,ou=password policies,o=My Company,c=US",
    ] {
        assert!(plan.settings.lines().any(|own| own == line), "{line}: {}", plan.settings);
    }
}

#[test]
fn the_rootdn_of_a_nested_database_does_not_become_the_administrator() {
    let plan = read("database mdb\nsuffix ou=b,o=a\nrootdn cn=b,o=a\ndatabase mdb\nsuffix o=a\nrootdn cn=a,o=a\n");
    assert!(plan.settings.contains("# admin cn=a,o=a\n"), "{}", plan.settings);
    let plan = read("database mdb\nsuffix ou=b,o=a\nrootdn cn=b,o=a\ndatabase mdb\nsuffix o=a\n");
    assert!(!plan.settings.contains("# admin"), "{}", plan.settings);
}

#[test]
fn different_default_policies_need_a_review() {
    let outcomes = |policies: [&str; 2]| {
        let [first, second] = policies;
        let plan = read(&format!("database mdb\nsuffix o=a\n{first}\ndatabase mdb\nsuffix o=b\n{second}\n"));
        assert!(plan.settings.contains("set password.policy cn=strict,o=a\n"), "{}", plan.settings);
        said(&plan, "ppolicy_default").into_iter().map(|(outcome, _)| outcome).collect::<Vec<_>>()
    };
    let strict = "ppolicy_default cn=strict,o=a";
    assert_eq!(outcomes([strict, strict]), [Outcome::Taken; 2]);
    assert_eq!(outcomes([strict, "ppolicy_default cn=lax,o=b"]), [Outcome::Open; 2]);
    assert_eq!(outcomes(["", strict]), [Outcome::Open]);
}

#[test]
fn global_directives_count_in_a_skipped_database() {
    let plan = read("database mdb\nsuffix o=a\ndatabase monitor\npassword-hash {SSHA}\n");
    assert!(plan.settings.contains("set password.scheme {SSHA}\n"), "{}", plan.settings);
}

#[test]
fn require_authc_becomes_an_access_rule() {
    let first = |global: &str, own: &str| {
        let plan = read(&format!("{global}\ndatabase mdb\nsuffix o=a\n{own}\naccess to * by * read\n"));
        plan.access.lines().nth(1).unwrap().to_owned()
    };
    assert_eq!(first("require authc", ""), "access to * by anonymous auth by * break");
    assert_eq!(first("backend mdb\nrequire authc", ""), "access to * by anonymous auth by * break");
    assert_eq!(first("", "require authc"), "access to dn.subtree=\"o=a\" by anonymous auth by * break");
    for line in ["disallow bind_anon", "require none", ""] {
        assert_eq!(first(line, ""), "access to * by * read", "{line}");
    }
}

#[test]
fn require_authc_is_enforced_even_if_slapd_had_no_rules() {
    let plan = read("require authc\ndatabase mdb\nsuffix o=a\n");
    assert!(plan.access_is_usable);
    assert_eq!(plan.access.lines().nth(1), Some("access to * by anonymous auth by * break"));
    assert!(plan.access.contains("attrs=userPassword") && plan.access.ends_with("access to * by users read\n"));
}

#[test]
fn spaces_after_the_commas_of_a_dn_pattern_are_dropped() {
    let rule = r#"access to dn.regex="^cn=[^, ]+,  o=a b$" by dn.regex="cn=x, o=a" none by * read"#;
    let plan = read(&format!("database mdb\nsuffix o=a\n{rule}\n"));
    let expected = r#"access to dn.regex="^cn=[^,]+,o=a b$" by dn.regex="cn=x,o=a" none by * read"#;
    assert_eq!(plan.access.lines().nth(1), Some(expected));
}

#[test]
fn the_special_dns_of_slapd_keep_their_meaning() {
    let plan = read(
        "database mdb\nsuffix o=a\naccess to dn.regex=\"\" by * read\n\
         access to dn=* by dn.regex=\"\" auth by dn.regex=^.*$ write\n\
         database mdb\nsuffix o=b\naccess to dn.regex=.* attrs=cn by self read\n",
    );
    let expected = [
        "access to dn.base=\"\" by * read",
        "access to dn.subtree=\"o=a\" by dn.regex=^$ auth by * write",
        "access to dn.subtree=\"o=b\" attrs=cn by self read",
    ];
    assert_eq!(plan.access.lines().skip(1).collect::<Vec<_>>(), expected);
}

#[test]
fn rules_that_work_differently_are_reported() {
    let plan = |rule: &str| read(&format!("database mdb\nsuffix o=a\naccess to {rule}\n"));
    assert!(!plan("filter=(ou:dn:=guests) by * none").access_is_usable);
    let halved = plan("* by users write continue by users -z");
    assert!(halved.access_is_usable);
    assert_eq!(said(&halved, "access")[0].0, Outcome::Open);
}

#[test]
fn directives_that_lose_their_effect_need_review() {
    for (section, line, outcome) in [
        ("", "limits anonymous size.unchecked=disabled", Outcome::Open),
        ("", "sizelimit size.soft=9 size.pr=5", Outcome::Open),
        ("", "require SASL", Outcome::Open),
        ("", "limits users size=9 size.unchecked=unlimited", Outcome::Taken),
        ("", "unique_uri ldap:///?mail?children", Outcome::Open),
        ("", "attributetype ( 1.3.6.1.4.1.99999.1 NAME 'list' SUP name X-ORDERED 'VALUES' )", Outcome::Open),
        ("database mdb", "suffix ou=in,o=a", Outcome::Open),
        ("database mdb\nsubordinate", "suffix ou=in,o=a", Outcome::Needless),
        ("database monitor", "localSSF 256", Outcome::Open),
        ("database monitor", "localSSF 71", Outcome::Needless),
        ("database monitor", "sasl-secprops noplain,minssf=56", Outcome::Open),
        ("database monitor", "sasl-secprops noplain,noanonymous", Outcome::Needless),
        ("database monitor", "TLSCACertificateFile ca.pem", Outcome::Open),
        ("database monitor", "idletimeout 60", Outcome::Open),
    ] {
        let plan = read(&format!("database mdb\nsuffix o=a\n{section}\n{line}\n"));
        assert_eq!(said(&plan, &directive(line).name)[0].0, outcome, "{line}");
        assert!(!plan.settings.contains("unique"), "{}", plan.settings);
    }
}

#[test]
fn what_slapd_has_turned_off_is_not_imported() {
    let live = "database mdb\nsuffix o=a\nhidden off\naccess to * by users read\n";
    for off in ["hidden on", "disabled on"] {
        let plan = read(&format!("database mdb\n{off}\nsuffix o=a\naccess to * by users write\n{live}"));
        assert_eq!((&plan.access, &plan.suffixes), (&read(live).access, &read(live).suffixes));
        assert!(said(&plan, "database")[0].1.contains("hidden or disabled"));
    }
    let with_policy = |disabled: &str| {
        read(&format!(
            "dn: olcDatabase={{1}}mdb,cn=config\nolcSuffix: o=a\n\ndn: olcOverlay=ppolicy,olcDatabase={{1}}mdb,cn=config\n\
             olcPPolicyDefault: cn=p,o=a\nolcDisabled: {disabled}\n\n\
             dn: olcOverlay=unique,olcDatabase={{1}}mdb,cn=config\nolcUniqueURI: ldap:///?uid?sub\n"
        ))
        .settings
    };
    assert_eq!(with_policy("TRUE"), with_policy("FALSE").replace("set password.policy cn=p,o=a\n", ""));
    assert!(with_policy("FALSE").contains("password.policy") && with_policy("TRUE").contains("unique"));
}

#[test]
fn patterns_are_spelled_like_the_dns_that_they_see() {
    let plan = read(
        "authz-regexp ^cn=(.*),o=Groß$ cn=$1,o=Groß\ndatabase mdb\nsuffix o=Groß\nlimits dn.regex=o=Groß$ size=9\n\
         access to dn.regex=,o=Groß$ by dn.regex=^cn=Maß, none by dn.exact=o=Groß read\n",
    );
    assert!(plan.access.contains(r#"dn.regex=",o=gross$" by dn.regex="^cn=mass," none by dn.exact="o=Groß""#));
    for part in [r#""^cn=(.*),o=gross$" "cn=$1,o=Groß""#, r#"limits dn.regex="o=gross$""#] {
        assert!(plan.settings.contains(part), "{}", plan.settings);
    }
    assert!(said(&plan, "access").iter().all(|(outcome, _)| *outcome == Outcome::Taken));
}

#[test]
fn a_database_keeps_its_default_limit_beside_one_without_a_limit() {
    let plan = read("database mdb\nsuffix o=a\nsizelimit unlimited\ndatabase mdb\nsuffix o=b\n");
    let rules = r#"limits * base="o=a" size=unlimited limits * base="o=b" size=500"#;
    assert!(plan.settings.contains(&format!("set limits.rules {rules}\n")), "{}", plan.settings);
}

#[test]
fn the_report_says_if_users_lose_the_default_size_limit() {
    for (lines, is_lost) in [
        ("", true),
        ("sizelimit 500", true),
        ("timelimit 60", true),
        ("limits anonymous size=5", true),
        ("limits dn.exact=cn=sync,o=a size=unlimited", true),
        ("limits dn.exact=cn=sync,o=a size=unlimited\nsizelimit 500", false),
        ("limits dn.exact=cn=sync,o=a size=unlimited\nlimits anonymous size=5", false),
        ("limits users size=500", false),
        ("sizelimit 501", false),
        ("sizelimit unlimited", false),
    ] {
        let plan = read(&format!("database mdb\nsuffix o=a\n{lines}\n"));
        let warning = said(&plan, "suffix").into_iter().find(|(outcome, _)| *outcome == Outcome::Open);
        assert_eq!(warning.is_some_and(|(_, text)| text.contains("limits.bound.entries 500")), is_lost, "{lines}");
    }
}

#[test]
fn the_first_scheme_wins_and_idle_accounts_need_a_decision() {
    let plan = read(
        "dn: olcDatabase={-1}frontend,cn=config\nolcPasswordHash: {SSHA}\nolcPasswordHash: {MD5}\n\n\
         dn: olcDatabase={1}mdb,cn=config\nolcSuffix: o=a\nolcLastBind: TRUE\n",
    );
    assert!(plan.settings.contains("set password.scheme {SSHA}\n"), "{}", plan.settings);
    // Recording logins would lock accounts that slapd admits.
    assert!(!plan.settings.contains("last_success") && said(&plan, "olcLastBind")[0].1.contains("pwdMaxIdle"));
    assert_eq!(said(&plan, "olcPasswordHash")[1], (Outcome::Open, "new passwords are stored as {SSHA} only".into()));
}

#[test]
fn limits_of_the_frontend_have_no_effect() {
    let plan = read("sizelimit 5\ndatabase frontend\nlimits users size=unlimited\ndatabase mdb\nsuffix o=a\n");
    assert!(plan.settings.contains("set limits.bound.entries 5\n"), "{}", plan.settings);
    assert_eq!(said(&plan, "limits")[0].0, Outcome::Needless);
}

#[test]
fn own_definitions_among_those_of_slapd_may_use_macros() {
    let plan = read(
        "dn: cn=schema,cn=config\n\
         olcObjectIdentifier: OLcfg 1.3.6.1.4.1.4203.1.12.2\nolcObjectIdentifier: OLcfgAt OLcfg:3\n\
         olcObjectIdentifier: Our 1.3.6.1.4.1.99999\nolcObjectIdentifier: OurAt our:1\n\
         olcAttributeTypes: ( OLcfgAt:78 NAME 'olcConfigFile' SUP name )\n\
         olcAttributeTypes: ( OurAt:2 NAME 'badge' SUP name )\n",
    );
    assert_eq!(plan.schema, "attributetype ( 1.3.6.1.4.1.99999.1.2 NAME 'badge' SUP name )\n");
}

/// Each schema file of 389 Directory Server holds a single entry.
#[test]
fn only_missing_definitions_are_imported_from_a_389_schema() {
    let text = "dn: cn=schema\nobjectClass: top\ncn: schema\n\
        attributeTypes: ( 2.5.4.3 NAME 'cn' SUP name X-ORIGIN 'RFC 4519' )\n\
        attributeTypes: ( 2.16.840.1.113730.3.1.92 NAME ( 'passwordExpWarned' 'pwdExpirationWarned' )\n  SYNTAX 1.3.6.1.4.1.1466.115.121.1.15 )\n\
        attributeTypes: ( 2.16.840.1.113730.3.1.542 NAME 'nsUniqueId' SYNTAX 1.3.6.1.4.1.1466.115.121.1.15 )\n\
        objectClasses: ( 2.16.840.1.113730.3.2.12 NAME 'passwordObject' SUP top AUXILIARY MAY ( passwordExpWarned ) )\n";
    let directives = cn_config::read_ldif(Path::new("02common.ldif"), text.as_bytes(), &mut Files::new()).unwrap();
    let plan = plan(&directives);
    for name in ["NAME 'passwordExpWarned'", "'nsUniqueId'", "'passwordObject'", "'keepalivetimestamp'"] {
        assert!(plan.schema.contains(name), "{name}: {}", plan.schema);
    }
    assert!(!plan.schema.contains("'cn'") && !plan.schema.contains("pwdExpirationWarned"), "{}", plan.schema);
}

#[test]
fn a_database_without_rules_shows_no_passwords() {
    let plan = read("database mdb\nsuffix o=a\n");
    assert_eq!(plan.access, "");
    assert!(said(&plan, "database").iter().any(|(_, text)| text.contains("Bindery keeps its own")));
    let plan = read("database mdb\nsuffix o=a\ndatabase mdb\nsuffix o=b\naccess to * by users read\n");
    assert_eq!(
        plan.access.lines().skip(1).collect::<Vec<_>>(),
        [
            &*format!(
                "access to dn.subtree=\"o=a\" attrs={} by anonymous auth by * none",
                PASSWORD_ATTRIBUTES.join(",")
            ),
            "access to dn.subtree=\"o=a\" by * read",
            "access to dn.subtree=\"o=b\" by users read",
        ]
    );
    let of_root = "access to * by dn.exact=gidNumber=0+uidNumber=0,cn=peercred,cn=external,cn=auth manage by * break\n";
    let plan = read(&format!("{of_root}database mdb\nsuffix o=a\n"));
    assert_eq!(plan.access.replace('"', "").lines().skip(1).collect::<Vec<_>>(), [of_root.trim()]);
    let alike = "access to * by users read\n";
    let plan = read(&format!("database mdb\nsuffix o=a\n{alike}database mdb\nsuffix o=b\n{alike}"));
    assert_eq!(plan.access.lines().skip(1).collect::<Vec<_>>(), [alike.trim()]);
}

/// Dropping a rule could expose data, so it stays in the file for the operator to rewrite.
#[test]
fn unsupported_rules_are_kept_for_manual_review() {
    let plan =
        read("database mdb\nsuffix o=a\naccess to * by domain=a read by * none\naccess to attrs=nosuch by * read\n");
    assert!(!plan.access_is_usable && plan.access.contains("domain=a"));
    let said = said(&plan, "access");
    for (at, why) in ["domain", "nosuch"].into_iter().enumerate() {
        assert!(said[at].0 == Outcome::Open && said[at].1.contains(why), "{said:?}");
    }
}

#[test]
fn the_mapping_of_names_and_the_proxy_policy_become_settings() {
    let rules = [r#""^uid=([^,]+),cn=auth$" "ldap:///o=a??sub?(uid=$1)""#, r#""^cn=(.*)\\.x$" "cn=$1,o=a""#];
    let conf = format!("authz-regexp {}\nsasl-regexp {}\nauthz-regexp a $1\nauthz-policy both\n", rules[0], rules[1]);
    let plan = read(&format!("{conf}database mdb\nsuffix o=a\naccess to * by ssf=128 read\n"));
    let expected = format!("set authz.regexp authz-regexp {}\nset authz.policy any\n", rules.join(" authz-regexp "));
    assert!(plan.settings.contains(&expected), "{}", plan.settings);
    assert_eq!(said(&plan, "authz-regexp")[1].0, Outcome::Open);
    assert!(plan.access_is_usable_at(4) && !plan.access_is_usable_at(3));
}

#[test]
fn unusable_suffixes_and_definitions_are_reported() {
    let plan = read(
        "objectidentifier a nosuch\nattributetype ( 1.2.3 NAME 'x' SYNTAX 9.9.9 )\nattributetype ( 2.5.4.3 NAME 'cn' SUP member )\n\
         ditcontentrule ( 2.5.6.6 )\ndatabase mdb\nsuffix \"\"\ndatabase mdb\nsuffix nonsense\nindex nosuch eq\nindex cn rot13\n",
    );
    assert_eq!((plan.schema.as_str(), plan.settings.as_str(), plan.access.as_str()), ("", "", ""));
    for (directive, text) in [
        ("objectidentifier", "neither an OID nor a macro"),
        ("attributetype", "9.9.9 is not supported"),
        ("attributetype", "cn is defined already, and differently"),
        ("ditcontentrule", "object classes alone"),
        ("suffix", "the whole tree"),
        ("suffix", "nonsense"),
        ("database", "without a usable suffix"),
    ] {
        let said = said(&plan, directive);
        assert!(
            said.iter().any(|(outcome, said)| *outcome == Outcome::Open && said.contains(text)),
            "{text}: {said:?}"
        );
    }
}

#[test]
fn corrupt_input_neither_panics_nor_leaks_secrets() {
    for text in [CONF, LDIF] {
        for at in (0..text.len()).step_by(7) {
            let mut changed = text.as_bytes().to_vec();
            changed[at] = b"\0\"{} \n\\=9\xff"[at % 10];
            for damaged in [&text.as_bytes()[..at], &changed] {
                let path = Path::new("input");
                let read = match is_ldif(damaged) {
                    true => cn_config::read_ldif(path, damaged, &mut Files::new()),
                    false => slapd_conf::read(path, damaged, &mut Files::new()),
                };
                match read {
                    Ok(directives) => drop(plan(&directives)),
                    Err(error) => assert!(!error.to_string().contains("secret"), "{error}"),
                }
            }
        }
    }
}
