//! Proofs for the ways to log in and to act as somebody else.

use std::io;
use std::process::Command;

use bindery_tests::client::{Asked, Client, Outcome};
use bindery_tests::process::ADMIN_DN;
use bindery_tests::support::{fails, has, succeeds};
use bindery_wire::control::password_policy::PasswordPolicyResponse;
use bindery_wire::control::proxied_authorization::write_v1;
use bindery_wire::extended::PasswordModifyRequest;
use bindery_wire::oid::{control, extended};

use crate::support::{Site, as_user, replace, set, socket_url};

fn connect(site: &Site<'_>) -> Client {
    Client::connect(site.node.ldap).unwrap()
}

fn ldaps(site: &Site<'_>) -> String {
    format!("ldaps://{}", site.node.ldaps)
}

pub fn change_password(client: &mut Client, dn: &str, password: &str) -> io::Result<Outcome> {
    let mut value = Vec::new();
    PasswordModifyRequest { user: Some(dn.as_bytes()), old_password: None, new_password: Some(password.as_bytes()) }
        .write(&mut value);
    client.extended(extended::PASSWORD_MODIFY, Some(&value))
}

pub fn password_modify(site: &mut Site<'_>) {
    let ann = site.dn("ann");
    change_password(&mut site.login("ann"), &ann, "another").unwrap().ok();
    connect(site).bind(&ann, "secret").unwrap().is(49);
    connect(site).bind(&ann, "another").unwrap().ok();
}

pub fn password_policy(site: &mut Site<'_>) {
    let (policy, ann) = (site.dn("policy"), site.dn("ann"));
    let attributes: [(_, &[&str]); 4] = [
        ("objectClass", &["device", "pwdPolicy"]),
        ("pwdAttribute", &["userPassword"]),
        ("pwdCheckQuality", &["2"]),
        ("pwdMinLength", &["8"]),
    ];
    site.admin.add(&policy, &attributes).unwrap().ok();
    site.replace(&[], "ann", "pwdPolicySubentry", &[&policy]).ok();
    let asked = [Asked::flag(control::PASSWORD_POLICY)];
    let outcome = site.login("ann").with(&asked, |client| change_password(client, &ann, "short")).is(19);
    assert!(PasswordPolicyResponse::decode(outcome.control(control::PASSWORD_POLICY)).unwrap().error.is_some());
}

pub fn start_tls(site: &mut Site<'_>) {
    let mut client = connect(site);
    client.extended(extended::START_TLS, None).unwrap().ok();
    client.handshake(&site.certificates.join("ca.crt")).unwrap();
    client.bind(&site.dn("ann"), "secret").unwrap().ok();
}

pub fn authorization_identity(site: &mut Site<'_>) {
    let asked = [Asked::flag(control::AUTHZ_ID_REQUEST)];
    let outcome = connect(site).with(&asked, |client| client.bind(&site.dn("ann").to_uppercase(), "secret")).ok();
    assert_eq!(outcome.control(control::AUTHZ_ID_RESPONSE), format!("dn:{}", site.dn("ann")).as_bytes());
    assert!(connect(site).with(&asked, |client| client.bind(&site.dn("ann"), "wrong")).is(49).controls.is_empty());
}

pub fn proxied_authorization(site: &mut Site<'_>) {
    let (mut client, [ann, bob, cy]) = (site.login("ann"), ["ann", "bob", "cy"].map(|cn| site.dn(cn)));
    let who = |client: &mut Client, asked| client.with(&[asked], |client| client.extended(extended::WHO_AM_I, None));
    who(&mut client, as_user(&format!("dn:{bob}"))).is(123);
    site.replace(&[], "ann", "authzTo", &[&format!("dn:{bob}"), &format!("dn:{ADMIN_DN}")]).ok();
    // In slapd, these cover nobody.
    for value in ["dn:nonsense", "dn.subtree:", &format!("ldap:///{}??sub?", site.base)] {
        site.replace(&[], "cy", "authzFrom", &[value]).is(21);
    }
    site.replace(&[], "cy", "authzFrom", &[&format!("ldap:///{}??one?(sn=Young)", site.base)]).ok();
    let version_1 = Asked::new(control::PROXIED_AUTHORIZATION_V1, |out| write_v1(out, bob.as_bytes()));
    for (asked, dn) in
        [(as_user(&format!("dn:{bob}")), &bob), (version_1, &bob), (as_user(&format!("u:{}", site.uid("cy"))), &cy)]
    {
        assert_eq!(who(&mut client, asked).ok().value.unwrap(), format!("dn:{dn}").as_bytes());
    }
    who(&mut client, as_user(&format!("dn:{ADMIN_DN}"))).is(123);
    who(&mut site.login("bob"), as_user(&format!("dn:{cy}"))).is(123);
    who(&mut connect(site), as_user(&format!("dn:{cy}"))).is(123);

    for everybody in ["dn.regex:.*", "*"] {
        site.replace(&[], "cy", "authzFrom", &[everybody]).ok();
        who(&mut site.login("bob"), as_user(&format!("dn:{cy}"))).ok();
    }

    let as_bob = [as_user(&format!("dn:{bob}"))];
    client.with(&as_bob, |client| replace(client, &ann, "mail", &["a@example.net"])).is(50);
    client.with(&as_bob, |client| replace(client, &bob, "mail", &["b@example.net"])).ok();
    assert_eq!(site.values("bob", "modifiersName"), [bob.as_str()]);
    has(&site.node.admin_ok(&["history", &bob]), &format!("through {ann}"));
    let by = |user: &str| site.node.admin_ok(&["history", &bob, "--by", user]).contains("b@example.net");
    assert_eq!([by(&ann.to_uppercase()), by(&bob), by(&cy)], [true, true, false]);
    assert_eq!(client.who_am_i().unwrap(), format!("dn:{ann}"));
}

pub fn anonymous(site: &mut Site<'_>) {
    let mut client = site.login("ann");
    client.sasl("ANONYMOUS", b"trace").unwrap().ok();
    assert_eq!(client.who_am_i().unwrap(), "");
}

pub fn external(site: &mut Site<'_>) {
    let by_certificate = |site: &Site<'_>, name| site.ldapwhoami(&ldaps(site), &["-Y", "EXTERNAL"], name);
    let by_socket = |site: &Site<'_>| site.ldapwhoami(&socket_url(site.node), &["-Y", "EXTERNAL"], None);
    let (uid, gid) = (rustix::process::geteuid().as_raw(), rustix::process::getegid().as_raw());
    succeeds(&by_socket(site), &format!("dn:gidNumber={gid}+uidNumber={uid},cn=peercred,cn=external,cn=auth"));
    succeeds(&by_certificate(site, Some("viewer")), "cn=viewer");
    assert!(!by_certificate(site, None).status.success());
    connect(site).sasl("EXTERNAL", b"").unwrap().is(7);

    // Acting as itself does not make a process one of the users.
    let own = format!("!authzid=dn:gidNumber={gid}+uidNumber={uid},cn=peercred,cn=external,cn=auth");
    let mut read = Command::new("ldapsearch");
    read.args(["-Q", "-Y", "EXTERNAL", "-H", &socket_url(site.node), "-LLL", "-b", &site.dn("ann"), "sn"]);
    let (direct, proxied) = (read.output().unwrap(), read.args(["-e", &own]).output().unwrap());
    assert!(direct.stdout.is_empty() && proxied.stdout.is_empty() && direct.status == proxied.status, "{proxied:?}");

    let rules = format!(
        "authz-regexp cn=viewer ldap:///{}??one?(sn=Abel) authz-regexp uidNumber={uid},cn=peercred {}",
        site.base,
        site.dn("cy")
    );
    set(site.node, "authz.regexp", &rules);
    succeeds(&by_certificate(site, Some("viewer")), &format!("dn:{}", site.dn("bob")));
    succeeds(&by_socket(site), &format!("dn:{}", site.dn("cy")));
    // The rules also map a DN that a client asks for.
    for asked in [format!("gidNumber={gid}+uidNumber={uid},cn=peercred,cn=external,cn=auth"), site.dn("cy")] {
        let output = site.ldapwhoami(&socket_url(site.node), &["-Y", "EXTERNAL", "-X", &format!("dn:{asked}")], None);
        succeeds(&output, &format!("dn:{}", site.dn("cy")));
    }
    let as_viewer = ["-Y", "EXTERNAL", "-X", "dn:cn=viewer"];
    fails(&site.ldapwhoami(&socket_url(site.node), &as_viewer, None), "(50)");
    site.node.admin_ok(&["account", "lock", &site.dn("bob")]);
    fails(&by_certificate(site, Some("viewer")), "(49)");

    // The certificate of an account that is gone has no place in the tree.
    set(site.node, "authz.regexp", &format!("authz-regexp cn=(viewer) cn=$1,{}", site.base));
    let (viewer, policy) = (site.dn("viewer"), site.dn("policy"));
    site.admin
        .add(&policy, &[("objectClass", &["device", "pwdPolicy"]), ("pwdAttribute", &["userPassword"])])
        .unwrap()
        .ok();
    site.admin.add(&viewer, &[("objectClass", &["device"]), ("pwdPolicySubentry", &[&policy])]).unwrap().ok();
    for (start, outcome) in [("29000101000000Z", "(49)"), ("20000101000000Z", &viewer)] {
        site.replace(&[], "viewer", "pwdStartTime", &[start]).ok();
        let output = by_certificate(site, Some("viewer"));
        has(&String::from_utf8_lossy(&[output.stdout, output.stderr].concat()), outcome);
    }
    site.admin.delete(&viewer).unwrap().ok();
    let output = by_certificate(site, Some("viewer"));
    succeeds(&output, "cn=viewer");
    assert!(!String::from_utf8_lossy(&output.stdout).contains(&viewer));
    site.node.admin_ok(&["config", "unset", "authz.regexp"]);
}

/// Logs in with a right and a wrong password, and as a user who does not exist.
fn by_password(site: &mut Site<'_>, url: &str, options: &[&str]) {
    let (uid, ann) = (site.uid("ann"), site.dn("ann"));
    change_password(&mut site.admin, &ann, "pencil").unwrap().ok();
    let login = |uid, password| site.ldapwhoami(url, &[options, &["-U", uid, "-w", password]].concat(), None);
    succeeds(&login(&uid, "pencil"), &format!("dn:{ann}"));
    fails(&login(&uid, "secret"), "(49)");
    fails(&login("nobody", "pencil"), "(49)");
}

pub fn plain(site: &mut Site<'_>) {
    by_password(site, &ldaps(site), &["-Y", "PLAIN"]);
    let (mut client, message) = (connect(site), format!("dn:{}\0{}\0secret", site.dn("cy"), site.uid("bob")));
    client.sasl("PLAIN", message.as_bytes()).unwrap().is(50);
    assert_eq!(client.who_am_i().unwrap(), "");
    let cy = site.dn("cy");
    site.replace(&[], "bob", "authzTo", &[&cy]).ok();
    client.sasl("PLAIN", message.as_bytes()).unwrap().ok();
    assert_eq!(client.who_am_i().unwrap(), format!("dn:{cy}"));

    // The connection remembers who has logged in.
    replace(&mut client, &cy, "mail", &["c@example.net"]).unwrap().ok();
    has(&site.node.admin_ok(&["history", &cy]), &format!("through {}", site.dn("bob")));
    site.node.admin_ok(&["account", "lock", &site.dn("bob")]);
    replace(&mut client, &cy, "mail", &["d@example.net"]).unwrap().is(50);
    client.bind(&cy, "secret").unwrap().ok();
    replace(&mut client, &cy, "mail", &["d@example.net"]).unwrap().ok();
}

pub fn scram(site: &mut Site<'_>) {
    by_password(site, &site.node.url(), &["-Y", "SCRAM-SHA-256"]);
    // The challenge for an unknown user is as stable as a real one.
    let salt = || {
        let challenge = connect(site).sasl("SCRAM-SHA-256", b"n,,n=nobody,r=abc").unwrap().is(14).value.unwrap();
        String::from_utf8(challenge).unwrap().split_once(",s=").unwrap().1.to_owned()
    };
    assert_eq!(salt(), salt());
}

pub fn scram_plus(site: &mut Site<'_>) {
    by_password(site, &ldaps(site), &["-Y", "SCRAM-SHA-256-PLUS", "-o", "sasl_cbinding=tls-endpoint"]);
    // Another kind of binding is no wrong password.
    let (uid, mut options) = (site.uid("ann"), vec!["-Y", "SCRAM-SHA-256-PLUS", "-w", "pencil"]);
    options.extend(["-U", &uid, "-o", "sasl_cbinding=tls-unique", "-o", "tls_cipher_suite=NORMAL:-VERS-TLS1.3"]);
    fails(&site.ldapwhoami(&ldaps(site), &options, None), "the channel binding");
    // This client could bind to the channel, so somebody has removed the mechanism from the list.
    let mut client = Client::ldaps(site.node.ldaps, &site.certificates.join("ca.crt")).unwrap();
    client.sasl("SCRAM-SHA-256", b"y,,n=nobody,r=abc").unwrap().is(49);
}
