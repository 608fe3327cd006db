use super::*;
use bindery_model::schema::{AttrId, AttributeType, Schema};
use bindery_model::syntax::Syntax;

fn id(schema: &Schema, name: &str) -> AttrId {
    schema.attribute(name).unwrap().id
}

#[test]
fn an_unknown_attribute_is_reported_with_the_line_of_its_rule() {
    let schema = Schema::shipped();
    let text = "# to\naccess to attrs=cn\n by * read\n\naccess to attrs=colour\n by * read";
    let errors = AccessRules::errors_by_line(text, &schema).unwrap();
    assert!(errors.starts_with("access rules, line 5: access to attrs=colour "), "{errors}");
    assert_eq!(AccessRules::errors_by_line("access to * by * read", &schema), None);
}

#[test]
fn passwords_are_secret_under_any_name() {
    let schema = Schema::shipped();
    for description in ["userPassword", "USERPASSWORD;x-old", "2.5.4.35", "sambaNTPassword", "userPasword", ""] {
        assert!(is_secret(&schema, description.as_bytes()), "{description}");
    }
    for description in ["cn", "cn;lang-fr", "uid", "objectClass", "shadowLastChange"] {
        assert!(!is_secret(&schema, description.as_bytes()), "{description}");
    }
    // Every password attribute in the shipped schema must be secret.
    let holds_password = |attribute: &&AttributeType| {
        let name = attribute.name().to_ascii_lowercase();
        let is_number_or_time = matches!(attribute.syntax, Syntax::Integer | Syntax::GeneralizedTime);
        !is_number_or_time
            && !name.starts_with("supported")
            && ["password", "pwdhistory", "secretkey", "cleartext"].iter().any(|part| name.contains(part))
    };
    let found: Vec<&str> = schema.attributes().filter(holds_password).map(AttributeType::name).collect();
    assert!(found.len() >= 8, "{found:?}");
    assert!(found.iter().all(|name| is_secret(&schema, name.as_bytes())), "{found:?}");
}

#[test]
fn presets_grant_the_documented_access() {
    let schema = Schema::shipped();
    let (uid, mail, password) = (id(&schema, "uid"), id(&schema, "mail"), id(&schema, "userPassword"));
    for (preset, expected) in [
        (Preset::Users, [false, false, false, false]),
        (Preset::AnonymousPosix, [true, true, false, false]),
        (Preset::AnonymousSssd, [true, true, false, false]),
        (Preset::AnonymousRead, [true, true, true, false]),
    ] {
        let rules = preset.rules();
        AccessRules::check(&rules, &schema).unwrap();
        let rules = AccessRules::new(&rules, &schema);
        let plain = rules.plain().expect("presets look at nothing but who has bound");
        let read = |attribute| plain.anonymous.rights(attribute).has(Rights::READ);
        let exceptions: Vec<AttrId> = plain.anonymous.exceptions().collect();
        for attribute in [uid, mail, password] {
            assert_eq!(read(attribute), plain.anonymous.sees_rest() != exceptions.contains(&attribute));
        }
        assert_eq!([plain.anonymous.entry.has(Rights::READ), read(uid), read(mail), read(password)], expected);
        assert_eq!(plain.anonymous.rights(password), Rights::AUTH_LEVEL);
        assert_eq!((plain.own.rights(password), plain.other.rights(password)), (Rights::WRITE, Rights::NONE));
        assert_eq!(plain.other.rights(mail), Rights::READ_LEVEL);
        assert_eq!(Preset::find(preset.name()), Some(preset));
    }
}

#[test]
fn rules_are_formatted_in_openldap_syntax() {
    let text: Vec<String> = Preset::AnonymousPosix.rules().iter().map(ToString::to_string).collect();
    assert_eq!(
        text[0],
        "access to attrs=userPassword,sambaNTPassword,sambaLMPassword,krbPrincipalKey,pwdHistory by self =w by anonymous auth by * none"
    );
    assert_eq!(text[1], format!("access to attrs={} by * none", PASSWORD_ATTRIBUTES[5..].join(",")));
    assert_eq!(text[2], "access to attrs=shadowLastChange by self write by users read");
    assert_eq!(text[3], "access to dn.base=\"\" by * read");
    assert_eq!(text[7..], ["access to attrs=entry by * read", "access to * by users read"]);
}

/// Formatting parsed rules and parsing them again yields the same rules.
#[test]
fn every_rule_form_round_trips() {
    let text = r#"
# A comment, and a rule over several lines
access to dn.subtree="ou=people,dc=example,dc=com" attrs=userPassword,shadowLastChange
    by self write
    by group/groupOfUniqueNames/uniqueMember.exact="cn=help \\\"desk\\\",dc=example,dc=com" =wx
    by anonymous auth
    by * none
olcAccess: {1}to dn.regex="^uid=([^,]+),ou=people,dc=example,dc=com$" attr=entry,children,@person,!posixAccount
    by dn.exact,expand="cn=$1,ou=keepers,dc=example,dc=com" write
    by dn.regex="^cn=$1," +rs continue
    by users dnattr=manager -w break
to filter=(objectClass=sudoRole) by dn="uid=sudo,dc=example,dc=com" read by users break
access to dn.regex="^ou=([^,]+)," by group.expand="cn=${1},dc=x" manage
access to * by * =0
"#;
    let rules = parse(text).unwrap();
    let written: Vec<String> = rules.iter().map(ToString::to_string).collect();
    assert_eq!(
        written,
        [
            r#"access to dn.subtree="ou=people,dc=example,dc=com" attrs=userPassword,shadowLastChange by self write by group/groupOfUniqueNames/uniqueMember.exact="cn=help \\\"desk\\\",dc=example,dc=com" =wx by anonymous auth by * none"#,
            r#"access to dn.regex="^uid=([^,]+),ou=people,dc=example,dc=com$" attrs=entry,children,@person,!posixAccount by dn.base,expand="cn=$1,ou=keepers,dc=example,dc=com" write by dn.regex="^cn=$1," +rs continue by users dnattr=manager -w break"#,
            r#"access to filter="(objectClass=sudoRole)" by dn.base="uid=sudo,dc=example,dc=com" read by users +0 break"#,
            r#"access to dn.regex="^ou=([^,]+)," by group.expand="cn=${1},dc=x" manage"#,
            "access to * by * none",
        ]
    );
    assert_eq!(parse(&written.join(" ")).unwrap(), rules);
    AccessRules::check(&rules, &Schema::shipped()).unwrap();
}

#[test]
fn errors_report_their_cause_and_line() {
    for (text, line, says) in [
        ("access to *", 1, "grants nobody"),
        ("\naccess to * by", 2, "needs to know whom"),
        ("access to * by * read\naccess by * read", 2, "access to"),
        ("access to by * read", 1, "needs a target"),
        ("access to * by bob read", 1, "names nobody"),
        ("access to * by * reed", 1, "names nobody"),
        ("access to * by * read nonsense", 1, "\"by\" is expected"),
        ("access to * by domain=example.com read", 1, "domain"),
        ("access to dn.near=\"dc=x\" by * read", 1, "compare names"),
        ("access to \"*", 1, "not closed"),
    ] {
        let error = parse(text).unwrap_err();
        assert_eq!(error.line, line, "{text}: {error}");
        assert!(error.message.contains(says), "{text}: {error}");
    }
    let schema = Schema::shipped();
    for (text, says) in [
        ("access to attrs=nosuch by * read", "nosuch"),
        ("access to attrs=@nosuch by * read", "nosuch"),
        ("access to dn.regex=\"(\" by * read", "("),
        ("access to dn=\"x\" by * read", "x"),
        ("access to filter=(cn by * read", "filter"),
        ("access to * by group=\"x\" read", "x"),
        ("access to * by dnattr=nosuch read", "nosuch"),
    ] {
        let error = AccessRules::check(&parse(text).unwrap(), &schema).unwrap_err();
        assert!(error.contains(says), "{text}: {error}");
    }
}

/// Covers the order of clauses and rules, additive rights, `continue` and `break`.
#[test]
fn the_first_match_decides_unless_told_otherwise() {
    let schema = Schema::shipped();
    let (cn, mail) = (id(&schema, "cn"), id(&schema, "mail"));
    let other = |text: &str| {
        let rules = AccessRules::new(&parse(text).unwrap(), &schema);
        let table = &rules.plain().expect("no names in it").other;
        (table.rights(cn).to_string(), table.rights(mail).to_string(), table.entry.to_string())
    };
    let all = |a: &str, b: &str, c: &str| (a.to_owned(), b.to_owned(), c.to_owned());
    assert_eq!(other("access to attrs=cn by users read access to * by * search"), all("read", "search", "search"));
    assert_eq!(
        other("access to attrs=cn by users =r continue by * +s access to * by * none"),
        all("=rs", "none", "none")
    );
    assert_eq!(other("access to attrs=cn by * =r break access to * by * +s"), all("=rs", "=s", "=s"));
    // Each rule implicitly ends with "by * none stop", and the list with "access to * by * none".
    assert_eq!(other("access to attrs=cn by * =r continue access to * by * read"), all("none", "read", "read"));
    assert_eq!(other("access to attrs=cn by anonymous read"), all("none", "none", "none"));
    // `cn` is a subtype of `name`. As in slapd, `entry` belongs to no class, so `!person` covers
    // it.
    assert_eq!(other("access to attrs=name by * auth access to attrs=!person by * read"), all("auth", "read", "read"));
}
