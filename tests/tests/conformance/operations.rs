//! Search options, controls, binds, limits and result codes.

use super::*;
use std::assert_matches;

#[test]
fn t29_rfc4511_4_5_1_8_attribute_selectors() {
    let (mut client, base) = place("T29");
    let dn = person(&mut client, &base, "t29", &[]);
    let mut names = |selectors: &[&str]| -> Vec<String> {
        let found = client.search(&search(&dn, "(objectClass=*)").base_only().attributes(selectors));
        found.expect("a connection").ok().entries[0].descriptions().iter().map(|d| (*d).to_owned()).collect()
    };
    let user = ["objectClass", "sn", "cn"];
    assert!(names(&["1.1"]).is_empty());
    assert_eq!(names(&["1.1", "cn"]), ["cn"]);
    for all in [&[][..], &["*"][..]] {
        let got = names(all);
        assert!(got.len() == 3 && user.iter().all(|u| got.iter().any(|g| g == u)), "{got:?}");
    }
    let operational = names(&["+"]);
    for expected in [
        "entryUUID",
        "entryDN",
        "entryCSN",
        "createTimestamp",
        "modifyTimestamp",
        "creatorsName",
        "modifiersName",
        "structuralObjectClass",
        "hasSubordinates",
        "numSubordinates",
        "subschemaSubentry",
    ] {
        assert!(operational.iter().any(|o| o == expected), "{expected} is not in {operational:?}");
    }
    assert!(!operational.iter().any(|o| user.contains(&o.as_str())), "{operational:?}");
    assert_eq!(names(&["*", "+"]).len(), operational.len() + 3);
    assert_eq!(names(&["CN"]), ["cn"]);
    assert_eq!(names(&["cn", "cn"]), ["cn"]);
    assert!(names(&["nosuch"]).is_empty());
    assert_eq!(names(&["entryDN"]), ["entryDN"]);
    let bare = client.search(&search(&dn, "(objectClass=*)").base_only().types_only()).expect("a connection").ok();
    assert!(bare.entries[0].attributes.iter().all(|(_, values)| values.is_empty()));
    assert_eq!(bare.entries[0].attributes.len(), 3);
}

#[test]
fn t30_rfc4511_4_1_9_a_missing_base_is_not_an_empty_result() {
    let (mut client, base) = place("T30");
    let missing = client.search(&search(&format!("cn=no,ou=such,{base}"), "(objectClass=*)").base_only());
    let missing = missing.expect("a connection");
    assert_eq!(missing.outcome.code, 32);
    assert_eq!(missing.outcome.matched_dn, base);
    let present = client.search(&search(&base, "(cn=no)").base_only()).expect("a connection").ok();
    assert!(present.entries.is_empty());
}

#[test]
fn t32_rfc2696_paged_results() {
    let (mut client, base) = place("T32");
    for i in 0..10 {
        person(&mut client, &base, &format!("t32-{i}"), &[("title", &["t32"])]);
    }
    let all = search(&base, "(title=t32)");
    let mut pages = |size: i32| -> (Vec<usize>, usize) {
        let (mut sizes, mut seen, mut cookie) = (Vec::new(), std::collections::BTreeSet::new(), Vec::new());
        loop {
            let page = client.search(&all.clone().page(size, &cookie)).expect("a connection").ok();
            sizes.push(page.entries.len());
            seen.extend(page.dns());
            cookie = page.cookie.expect("every page carries the control");
            if cookie.is_empty() {
                return (sizes, seen.len());
            }
            assert!(sizes.len() < 20, "no end");
        }
    };
    assert_eq!(pages(3), (vec![3, 3, 3, 1], 10));
    assert_eq!(pages(5), (vec![5, 5], 10));
    assert_eq!(pages(100), (vec![10], 10));
    let zero = client.search(&all.clone().page(0, b"")).expect("a connection").ok();
    assert_eq!(zero.cookie.as_deref(), Some(&b""[..]));
    // An invalid cookie and another search's cookie are both refused.
    let random = client.search(&all.clone().page(3, b"nonsense")).expect("a connection");
    assert_matches!(random.outcome.code, 53 | 2 | 1, "{:?}", random.outcome);
    assert!(random.entries.is_empty());
    let first = client.search(&all.clone().page(3, b"")).expect("a connection").ok();
    let cookie = first.cookie.expect("a cookie");
    let other = client.search(&search(&base, "(sn=x)").page(3, &cookie)).expect("a connection");
    assert_matches!(other.outcome.code, 53 | 2 | 1, "{:?}", other.outcome);
    // Size 0 with the cookie abandons the search. A base search can be paged too.
    client.search(&all.clone().page(0, &cookie)).expect("a connection").ok();
    let one = client.search(&search(&base, "(objectClass=*)").base_only().page(3, b"")).expect("a connection").ok();
    assert_eq!((one.entries.len(), one.cookie.as_deref()), (1, Some(&b""[..])));
}

#[test]
fn t33_rfc4511_4_1_11_controls() {
    let (mut client, base) = place("T33");
    let delete = |name: &str| format!("cn={name},{base}");
    for name in ["a", "b", "c"] {
        person(&mut client, &base, name, &[]);
    }
    let mut operate = |name: &str, controls: &[Control<'_>]| {
        let dn = delete(name);
        client.operate(&Request::Delete(DeleteRequest { dn: dn.as_bytes() }), controls).expect("a connection").code
    };
    let unknown = Control::new("1.3.6.1.4.1.99999.9.9");
    assert_eq!(operate("a", &[unknown.critical()]), 12);
    assert_eq!(operate("a", &[unknown]), 0);
    let manage = Control::new(oid::control::MANAGE_DSA_IT);
    assert_matches!(operate("b", &[manage, manage]), 2 | 0);
    assert_matches!(operate("c", &vec![manage; 1000]), 2 | 11 | 53);
    assert_eq!(client.who_am_i().expect("a connection"), format!("dn:{ADMIN_DN}"));
}

#[test]
fn t34_rfc4511_4_11_abandoned_operations_are_not_answered() {
    let (mut client, base) = place("T34");
    for i in 0..200 {
        person(&mut client, &base, &format!("t34-{i}"), &[]);
    }
    let id = client.send_search(&search(&base, "(objectClass=*)")).expect("a connection");
    let abandon = client.send(&Request::Abandon(AbandonRequest { message_id: id }), &[]).expect("a connection");
    assert_eq!(abandon, id + 1);
    let whoami = Request::Extended(bindery_wire::request::ExtendedRequest {
        name: oid::extended::WHO_AM_I.as_bytes(),
        value: None,
    });
    let asked = client.send(&whoami, &[]).expect("a connection");
    loop {
        let bytes = client.receive().expect("an answer");
        let message = bindery_wire::client::ResponseMessage::decode(&bytes, &bindery_wire::Limits::DEFAULT);
        let message = message.expect("a readable answer");
        assert_ne!(message.id, abandon, "abandon has no answer");
        if message.id == asked {
            break;
        }
    }
}

#[test]
fn t40_rfc4513_5_1_binds() {
    let (mut client, base) = place("T40");
    let dn = person(&mut client, &base, "t40", &[("userPassword", &["right"])]);
    let mut user = Client::connect(cluster().nodes[0].ldap).expect("a ready node");
    user.bind(&dn, "").expect("a connection").is(53);
    let outcome = user.bind("", "pw").expect("a connection");
    assert_matches!(outcome.code, 49 | 53 | 48, "{outcome:?}");
    let absent = user.bind(&format!("cn=absent,{base}"), "right").expect("a connection").is(49);
    let wrong = user.bind(&dn, "wrong").expect("a connection").is(49);
    assert_eq!(absent, wrong, "the two must not be told apart");
    user.bind(&dn, "right").expect("a connection").ok();
    assert_eq!(user.who_am_i().expect("a connection"), format!("dn:{dn}"));
    // RFC 4513 4: after a failed bind the session is anonymous.
    user.bind(&dn, "wrong").expect("a connection").is(49);
    assert_eq!(user.who_am_i().expect("a connection"), "");
    user.bind("", "").expect("a connection").ok();
    // A bind that is refused because of a control also drops the previous identity.
    user.bind(&dn, "right").expect("a connection").ok();
    let bind = BindRequest { version: 3, name: dn.as_bytes(), authentication: Authentication::Simple(b"right") };
    let unknown = Control::new("1.3.6.1.4.1.99999.9.9").critical();
    user.operate(&Request::Bind(bind), &[unknown]).expect("a connection").is(12);
    assert_eq!(user.who_am_i().expect("a connection"), "");
    let sasl = Authentication::Sasl { mechanism: b"GSSAPI", credentials: None };
    let request = Request::Bind(BindRequest { version: 3, name: b"", authentication: sasl });
    user.operate(&request, &[]).expect("a connection").is(7);
    let old = BindRequest { version: 2, name: b"", authentication: Authentication::Simple(b"") };
    user.operate(&Request::Bind(old), &[]).expect("a connection").is(2);
}

#[test]
fn default_access_rules() {
    let (mut client, base) = place("Access");
    let dn = person(&mut client, &base, "acc", &[("userPassword", &["pw"])]);
    let address = cluster().nodes[0].ldap;
    // Anonymous clients see only the root DSE and the subschema, and cannot tell if a base exists.
    let mut anonymous = Client::connect(address).expect("a ready node");
    for name in [&dn, &format!("cn=absent,{base}")] {
        let found = anonymous.search(&search(name, "(objectClass=*)").base_only()).expect("a connection");
        assert_eq!((found.outcome.code, found.entries.len()), (50, 0), "{:?}", found.outcome);
        assert!(found.outcome.diagnostic.contains("bind first"), "{:?}", found.outcome);
    }
    let read = |client: &mut Client, search: &Search| client.search(search).expect("a connection").ok();
    assert_eq!(read(&mut anonymous, &search("", "(objectClass=*)").base_only()).entries.len(), 1);
    assert_eq!(read(&mut anonymous, &search("cn=Subschema", "(objectClass=subschema)").base_only()).entries.len(), 1);
    // Users can read everything except passwords, and write only their own password.
    let mut user = Client::bound(address, &dn, "pw").expect("the password is right");
    let own = read(&mut user, &search(&dn, "(objectClass=*)").base_only());
    assert!(own.entries[0].values("userPassword").is_empty());
    assert_eq!(read(&mut user, &search(&base, "(userPassword=*)")).entries.len(), 0);
    assert_eq!(read(&mut user, &search(&base, "(!(userPassword=*))")).entries.len(), 0, "Undefined, not False");
    user.modify(&dn, &[(Replace, "title", &["x"])]).expect("a connection").is(50);
    user.modify(&dn, &[(Replace, "userPassword", &["new"])]).expect("a connection").ok();
    assert_eq!(user.bind(&dn, "new").expect("a connection").code, 0);
    user.add_person(&base, "no").expect("a connection").is(50);
    user.delete(&dn).expect("a connection").is(50);
    // Passwords are stored hashed.
    let stored = read(&mut client, &search(&dn, "(objectClass=*)").base_only().attributes(&["userPassword"]));
    assert!(stored.entries[0].values("userPassword")[0].starts_with("{ARGON2}$argon2id$"), "{stored:?}");
    // A deleted user loses access, even on an open connection.
    client.delete(&dn).expect("a connection").ok();
    user.search(&search(&base, "(objectClass=*)")).expect("a connection").outcome.is(50);
}

/// A password hash costs tens of milliseconds of CPU, so a refused request must not trigger one.
#[test]
fn refused_requests_do_not_hash_passwords() {
    let (mut client, base) = place("NoHash");
    let passwords: Vec<String> = (0..15).map(|i| format!("clear{i}")).collect();
    let passwords: Vec<&str> = passwords.iter().map(String::as_str).collect();
    let person = |passwords: &[&str]| -> Vec<(String, Vec<String>)> {
        [("objectClass", &["person"][..]), ("sn", &["x"]), ("cn", &["a"]), ("userPassword", passwords)]
            .iter()
            .map(|(name, values)| ((*name).to_owned(), values.iter().map(|v| (*v).to_owned()).collect()))
            .collect()
    };
    let add = |client: &mut Client, attributes: &[(String, Vec<String>)]| {
        let values: Vec<Vec<&str>> = attributes.iter().map(|(_, v)| v.iter().map(String::as_str).collect()).collect();
        let attributes: Vec<(&str, &[&str])> =
            attributes.iter().zip(&values).map(|((name, _), values)| (name.as_str(), values.as_slice())).collect();
        client.add(&format!("cn=a,{base}"), &attributes).expect("a connection").code
    };
    let mut anonymous = Client::connect(cluster().nodes[0].ldap).expect("a ready node");
    let began = std::time::Instant::now();
    for _ in 0..20 {
        assert_eq!(add(&mut anonymous, &person(&passwords)), 50);
    }
    // 300 hashes would take several seconds.
    assert!(began.elapsed() < std::time::Duration::from_secs(2), "{:?}", began.elapsed());
    let many: Vec<&str> = std::iter::repeat_n("x", 1000).collect();
    assert_eq!(add(&mut client, &person(&many)), 53, "far more clear passwords than a person has");
}

#[test]
fn rfc3062_password_modify() {
    use bindery_wire::extended::{PasswordModifyRequest, decode_password_modify_response};
    let (mut client, base) = place("Passwd");
    let dn = person(&mut client, &base, "pm", &[("userPassword", &["old"])]);
    let address = cluster().nodes[0].ldap;
    let modify = |client: &mut Client, request: PasswordModifyRequest<'_>| {
        let mut value = Vec::new();
        request.write(&mut value);
        client.extended(oid::extended::PASSWORD_MODIFY, Some(&value)).expect("a connection")
    };
    let mut user = Client::bound(address, &dn, "old").expect("the password is right");
    // The response does not reveal whether the entry exists.
    let mut anonymous = Client::connect(address).expect("a ready node");
    let missing = format!("uid=missing,{base}");
    let told: Vec<_> = [dn.as_str(), &missing, ADMIN_DN]
        .map(|name| {
            let (old_password, new_password) = (Some(&b"guess"[..]), Some(&b"new"[..]));
            let answer = modify(
                &mut anonymous,
                PasswordModifyRequest { user: Some(name.as_bytes()), old_password, new_password },
            );
            (answer.code, answer.matched_dn, answer.diagnostic)
        })
        .into();
    assert!(told.iter().all(|answer| answer.0 == 50 && *answer == told[0]), "{told:?}");
    // The longest accepted password also works for a bind.
    let long = "x".repeat(1024);
    let too_long = "x".repeat(1025);
    for (new, code) in [(&too_long, 53), (&long, 0)] {
        let request = PasswordModifyRequest { user: None, old_password: None, new_password: Some(new.as_bytes()) };
        assert_eq!(modify(&mut user, request).code, code);
    }
    Client::bound(address, &dn, &long).expect("the password is right");
    modify(&mut user, PasswordModifyRequest { user: None, old_password: None, new_password: Some(b"old") }).ok();
    let wrong =
        modify(&mut user, PasswordModifyRequest { user: None, old_password: Some(b"no"), new_password: Some(b"new") });
    assert_matches!(wrong.code, 49 | 53, "{wrong:?}");
    // Modify cannot remove the administrator's password, or change that of a missing entry.
    client.modify(ADMIN_DN, &[(Delete, "userPassword", &["x"])]).expect("a connection").is(16);
    client.modify(ADMIN_DN, &[(Delete, "userPassword", &[])]).expect("a connection").is(53);
    client.modify(&missing, &[(Delete, "userPassword", &["x"])]).expect("a connection").is(32);
    client.modify(&missing, &[(Replace, "userPassword", &["x"])]).expect("a connection").is(32);
    // PHP sends an empty user name to mean the bound user.
    modify(
        &mut user,
        PasswordModifyRequest { user: Some(b""), old_password: Some(b"old"), new_password: Some(b"new") },
    )
    .ok();
    Client::bound(address, &dn, "new").expect("the new password is right");
    assert!(Client::bound(address, &dn, "old").is_err());
    let made = modify(
        &mut client,
        PasswordModifyRequest { user: Some(dn.as_bytes()), old_password: None, new_password: None },
    )
    .ok();
    let value = made.value.expect("a generated password");
    let generated = decode_password_modify_response(&value).expect("readable").expect("a password");
    Client::bound(address, &dn, std::str::from_utf8(generated).expect("text"))
        .expect("the generated password is right");
}

#[test]
fn schema_violations_have_their_codes() {
    let (mut client, base) = place("Schema");
    let mut add = |rdn: &str, attributes: &[(&str, &[&str])]| {
        client.add(&format!("{rdn},{base}"), attributes).expect("a connection").code
    };
    assert_eq!(add("cn=a", &[("objectClass", &["person"]), ("cn", &["a"])]), 65, "sn is required");
    assert_eq!(add("cn=a", &[("objectClass", &["person"]), ("cn", &["a"]), ("sn", &["x"]), ("mail", &["x"])]), 65);
    assert_eq!(add("cn=a", &[("objectClass", &["person"]), ("cn", &["a"]), ("sn", &["x"]), ("nosuch", &["x"])]), 17);
    let nosuch = add("cn=a", &[("objectClass", &["nosuch"]), ("cn", &["a"])]);
    assert_matches!(nosuch, 21 | 65, "{nosuch}");
    assert_eq!(add("cn=a", &[("cn", &["a"])]), 65, "no object class");
    assert_eq!(
        add(
            "cn=a",
            &[("objectClass", &["person", "testThing"]), ("cn", &["a"]), ("sn", &["x"]), ("testInteger", &["x"])]
        ),
        21
    );
    let two = add("cn=a", &[("objectClass", &["person", "device"]), ("cn", &["a"]), ("sn", &["x"])]);
    assert_eq!(two, 65, "two structural chains");
    let single =
        [("objectClass", &["inetOrgPerson"][..]), ("cn", &["a"]), ("sn", &["x"]), ("displayName", &["1", "2"])];
    assert_eq!(add("cn=a", &single), 19, "displayName is single-valued");
    let stamped =
        [("objectClass", &["person"][..]), ("cn", &["a"]), ("sn", &["x"]), ("createTimestamp", &["20200101000000Z"])];
    assert_eq!(add("cn=a", &stamped), 19, "NO-USER-MODIFICATION");
    assert_eq!(
        client
            .add(&format!("cn=a,ou=absent,{base}"), &[("objectClass", &["person"]), ("sn", &["x"])])
            .expect("a connection")
            .code,
        32
    );
    let dn = person(&mut client, &base, "rdn", &[]);
    client.modify(&dn, &[(Delete, "cn", &["rdn"])]).expect("a connection").is(67);
    let structural = client.modify(&dn, &[(Replace, "objectClass", &["device"])]).expect("a connection");
    assert_matches!(structural.code, 69 | 65, "{structural:?}");
}

#[test]
fn rfc4512_5_1_root_dse_advertises_what_works() {
    let mut client = Client::connect(cluster().nodes[0].ldap).expect("a ready node");
    let found = client.search(&search("", "(objectClass=*)").base_only().attributes(&["*", "+"]));
    let dse = &found.expect("a connection").ok().entries[0];
    assert_eq!(dse.values("namingContexts"), [SUFFIX]);
    assert_eq!(dse.values("supportedLDAPVersion"), ["3"]);
    assert_eq!(dse.values("subschemaSubentry").len(), 1);
    for control in [
        oid::control::PAGED_RESULTS,
        oid::control::MANAGE_DSA_IT,
        oid::control::DONT_USE_COPY,
        oid::control::ASSERTION,
        oid::control::SYNC_REQUEST,
        oid::control::PERSISTENT_SEARCH,
    ] {
        assert!(dse.values("supportedControl").iter().any(|c| c == control), "{control}");
    }
    for operation in [oid::extended::WHO_AM_I, oid::extended::PASSWORD_MODIFY] {
        assert!(dse.values("supportedExtension").iter().any(|e| e == operation), "{operation}");
    }
    client.extended("1.3.6.1.4.1.99999.9", None).expect("a connection").is(2);
    // A search without an attribute list also returns the suffix.
    let plain = client.search(&search("", "(objectClass=*)").base_only()).expect("a connection").ok();
    assert_eq!(plain.entries[0].values("namingContexts"), [SUFFIX]);
    let schema = &dse.values("subschemaSubentry")[0];
    let found = client.search(&search(schema, "(objectClass=subschema)").base_only().attributes(&[
        "attributeTypes",
        "objectClasses",
        "modifyTimestamp",
    ]));
    let subschema = &found.expect("a connection").ok().entries[0];
    assert!(subschema.values("attributeTypes").iter().any(|text| text.contains("'testBoolean'")));
    assert!(subschema.values("objectClasses").iter().any(|text| text.contains("'inetOrgPerson'")));
    assert_eq!(subschema.values("modifyTimestamp").len(), 1);
}

#[test]
fn a_size_limit_returns_partial_results() {
    let (mut client, base) = place("Limit");
    for i in 0..10 {
        person(&mut client, &base, &format!("l{i}"), &[("title", &["limit"])]);
    }
    let found = client.search(&search(&base, "(title=limit)").size_limit(4)).expect("a connection");
    assert_eq!((found.outcome.code, found.entries.len()), (4, 4));
    let exact = client.search(&search(&base, "(title=limit)").size_limit(10)).expect("a connection");
    assert_eq!((exact.outcome.code, exact.entries.len()), (0, 10));
}

/// With large entries, a search examines only a few between two sends.
#[test]
fn rfc4511_4_5_1_5_a_time_limit_ends_a_search_for_large_entries() {
    let (mut client, base) = place("Time");
    let photograph = "x".repeat(200_000);
    for at in 0..100 {
        person(&mut client, &base, &format!("portrait {at}"), &[("jpegPhoto", &[&photograph])]);
    }
    let id = client.send_search(&search(&base, "(objectClass=person)").within_s(1)).expect("a connection");
    // The results exceed the socket buffers, so the server has to wait for the client.
    std::thread::sleep(Duration::from_millis(1500));
    let found = client.receive_found(id).expect("a connection");
    assert!(found.outcome.code == 3 && found.entries.len() < 100, "{:?}", found.outcome);
}

#[test]
fn rfc6171_dont_use_copy_is_honoured() {
    let (mut client, base) = place("Copy");
    let dn = person(&mut client, &base, "copy", &[]);
    let found = client.search(&search(&dn, "(objectClass=*)").base_only().strict()).expect("a connection").ok();
    assert_eq!(found.entries.len(), 1);
}

#[test]
fn rfc4528_a_failed_assertion_prevents_the_operation() {
    const FAILED: u32 = 122;
    let (mut client, base) = place("Assert");
    let dn = person(&mut client, &base, "asserted", &[("title", &["one"]), ("testInteger", &["5"])]);
    let mut ask = |request: &Request<'_>, filter: &str| {
        let filter = Filter::parse(filter).expect("a filter");
        let mut value = Vec::new();
        wire_filter(&filter).write(&mut value);
        let control = Control::new(oid::control::ASSERTION).with_value(&value).critical();
        client.operate(request, &[control]).expect("a connection").code
    };
    let delete = Request::Delete(DeleteRequest { dn: dn.as_bytes() });
    for filter in [
        "(title=two)",
        "(!(title=ONE))",
        "(nosuch=x)",
        "(!(nosuch=x))",
        "(testInteger>=6)",
        "(&(title=one)(hasSubordinates=TRUE))",
        "(ou:dn:=other)",
    ] {
        assert_eq!(ask(&delete, filter), FAILED, "{filter}");
    }
    let holds = format!("(&(title=One)(testInteger>=5)(hasSubordinates=FALSE)(entryDN={dn})(ou:dn:=assert))");
    let rename = ModifyDnRequest { dn: dn.as_bytes(), new_rdn: b"cn=other", delete_old_rdn: true, new_superior: None };
    let rename = Request::ModifyDn(rename);
    assert_eq!(ask(&rename, "(title=two)"), FAILED);
    assert_eq!(ask(&rename, &holds), 0);
    assert_eq!(ask(&delete, "(title=one)"), 32);

    let dn = format!("cn=other,{base}");
    let compared = Assertion { attribute: b"title", value: b"one" };
    let compare = Request::Compare(CompareRequest { dn: dn.as_bytes(), assertion: compared });
    assert_eq!(ask(&compare, "(title=one)"), 6);
    assert_eq!(ask(&compare, "(title=two)"), FAILED);
    // Assertions also apply to virtual entries. The filter matches neither, so no entry is sent.
    let (sought, attributes) = (Filter::parse("(objectClass=person)").expect("a filter"), Vec::<&[u8]>::new());
    let search = |base| SearchRequest {
        base,
        scope: Scope::BaseObject,
        deref_aliases: DerefAliases::Never,
        size_limit: 0,
        time_limit_s: 0,
        types_only: false,
        filter: wire_filter(&sought),
        attributes: (&attributes).into(),
    };
    let [root, subschema] = [&b""[..], b"cn=Subschema"].map(|base| Request::Search(search(base)));
    assert_eq!(ask(&root, "(supportedLDAPVersion=3)"), 0);
    assert_eq!(ask(&root, "(supportedLDAPVersion=2)"), FAILED);
    assert_eq!(ask(&root, "(nosuch=x)"), FAILED);
    assert_eq!(ask(&subschema, "(cn=subschema)"), 0);
    assert_eq!(ask(&subschema, "(cn=other)"), FAILED);
    let no_filter = Control::new(oid::control::ASSERTION).with_value(b"(title=one)").critical();
    client.operate(&compare, &[no_filter]).expect("a connection").is(2);
}

#[test]
fn compare_answers_true_false_and_errors() {
    let (mut client, base) = place("Compare");
    let dn = person(&mut client, &base, "cmp", &[("l", &["Here"])]);
    client.compare(&dn, "l", "HERE").expect("a connection").is(6);
    client.compare(&dn, "l", "there").expect("a connection").is(5);
    client.compare(&dn, "title", "x").expect("a connection").is(16);
    client.compare(&dn, "nosuch", "x").expect("a connection").is(17);
    client.compare(&format!("cn=no,{base}"), "l", "x").expect("a connection").is(32);
}
