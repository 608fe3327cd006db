//! Everything that the root DSE lists, with the proof that it works.

use std::collections::BTreeSet;
use std::process::Command;

use bindery_tests::client::{Asked, Client};
use bindery_tests::process::{ADMIN_DN, ADMIN_PASSWORD, SUFFIX};
use bindery_tests::support::{dn, has, loaded, people, single, text};
use bindery_wire::oid::{control, extended, feature};

use crate::support::{Site, admin, entry, full_cluster, replace, set, set_rules, values};
use crate::{logins, reads, sorting, transactions, writes};

type Proofs = &'static [(&'static str, fn(&mut Site<'_>))];

const CONTROLS: Proofs = &[
    (control::ACCOUNT_USABILITY, reads::account_usability),
    (control::ASSERTION, writes::assertion),
    (control::AUTHZ_ID_REQUEST, logins::authorization_identity),
    (control::COPY_USED, reads::current_data),
    (control::DEREFERENCE, reads::dereference),
    (control::DOMAIN_SCOPE, reads::domain_scope),
    (control::DONT_USE_COPY, reads::current_data),
    (control::MANAGE_DSA_IT, reads::manage_dsa_it),
    (control::MATCHED_VALUES, reads::matched_values),
    (control::NO_OP, writes::no_op),
    (control::NO_OP_DRAFT, writes::no_op),
    (control::PAGED_RESULTS, reads::paged_results),
    (control::PASSWORD_POLICY, logins::password_policy),
    (control::PERMISSIVE_MODIFY, writes::permissive_modify),
    (control::PERSISTENT_SEARCH, reads::persistent_search),
    (control::POST_READ, writes::read_entry),
    (control::PRE_READ, writes::read_entry),
    (control::PROXIED_AUTHORIZATION, logins::proxied_authorization),
    (control::PROXIED_AUTHORIZATION_V1, logins::proxied_authorization),
    (control::RELAX_RULES, writes::relax_rules),
    (control::SEARCH_OPTIONS, reads::domain_scope),
    (control::SESSION_TRACKING, writes::session_tracking),
    (control::SORT_REQUEST, sorting::sort),
    (control::SUBENTRIES, reads::subentries),
    (control::SYNC_REQUEST, reads::content_sync),
    (control::TRANSACTION, transactions::all_or_nothing),
    (control::TREE_DELETE, writes::tree_delete),
    (control::VLV_REQUEST, sorting::virtual_list_view),
];

const EXTENSIONS: Proofs = &[
    (extended::CANCEL, reads::cancel),
    (extended::PASSWORD_MODIFY, logins::password_modify),
    (extended::START_TLS, logins::start_tls),
    (extended::TRANSACTION_END, transactions::all_or_nothing),
    (extended::TRANSACTION_START, transactions::all_or_nothing),
    (extended::WHO_AM_I, logins::proxied_authorization),
];

const MECHANISMS: Proofs = &[
    ("ANONYMOUS", logins::anonymous),
    ("EXTERNAL", logins::external),
    ("PLAIN", logins::plain),
    ("SCRAM-SHA-256", logins::scram),
    ("SCRAM-SHA-256-PLUS", logins::scram_plus),
];

const FEATURES: Proofs = &[
    (feature::ALL_OPERATIONAL_ATTRIBUTES, reads::attribute_selectors),
    (feature::LANGUAGE_RANGES, reads::languages),
    (feature::LANGUAGE_TAGS, reads::languages),
    (feature::MODIFY_INCREMENT, writes::increment),
    (feature::OBJECT_CLASS_ATTRIBUTES, reads::attribute_selectors),
    (feature::TRUE_FALSE_FILTERS, reads::absolute_filters),
];

const TABLE: [(&str, Proofs); 4] = [
    ("supportedControl", CONTROLS),
    ("supportedExtension", EXTENSIONS),
    ("supportedFeatures", FEATURES),
    ("supportedSASLMechanisms", MECHANISMS),
];

#[test]
fn the_root_dse_lists_exactly_what_is_proven_on_a_leader_and_a_follower() {
    let cluster = full_cluster();
    let (leader, first) = (cluster.leader(), &cluster.nodes[0]);
    set(first, "sasl.mechanisms", &MECHANISMS.iter().map(|(name, _)| *name).collect::<Vec<_>>().join(" "));
    set(first, "password.scheme", "{SCRAM-SHA-256}");
    set(first, "authz.policy", "any");
    set(first, "log.access", "on");
    set_rules(first, "access to attrs=mail by self write by users read\naccess to * by users read by anonymous auth");
    for node in [leader, (leader + 1) % 3] {
        // A client with a certificate can use all mechanisms.
        let mut command = Command::new("ldapsearch");
        command.args(["-xLLL", "-o", "ldif-wrap=no", "-s", "base", "-b", "", "-D", ADMIN_DN, "-w", ADMIN_PASSWORD]);
        command.args(["-H", &format!("ldaps://{}", cluster.nodes[node].ldaps), "+"]);
        for (name, file) in [("CACERT", "ca.crt"), ("CERT", "viewer/tls.crt"), ("KEY", "viewer/tls.key")] {
            command.env(format!("LDAPTLS_{name}"), cluster.certificates().join(file));
        }
        let root_dse = text(&command.output().unwrap());
        for (attribute, proofs) in TABLE {
            let prefix = format!("{attribute}: ");
            let listed: BTreeSet<&str> = root_dse.lines().filter_map(|line| line.strip_prefix(&prefix)).collect();
            assert_eq!(listed, proofs.iter().map(|(name, _)| *name).collect(), "{root_dse}");
            for (name, proof) in proofs {
                println!("{name} on node {node}");
                proof(&mut Site::new(&cluster, node, &format!("{}-{node}", name.to_lowercase())));
            }
        }
    }
    cluster.equal_dumps();
}

#[test]
fn a_control_on_the_wrong_operation_matters_only_if_it_is_critical() {
    let cluster = loaded(single(), &people(1));
    let mut client = admin(&cluster.nodes[0]);
    for (critical, code) in [(true, 12), (false, 0)] {
        for oid in [control::SORT_REQUEST, control::MATCHED_VALUES, control::TREE_DELETE, "1.2.3.4"] {
            let asked = Asked { critical, ..Asked::flag(oid) };
            client.with(&[asked], |client| replace(client, &dn("u0"), "sn", &["x"])).is(code);
        }
        for oid in [control::PRE_READ, control::PERMISSIVE_MODIFY, control::RELAX_RULES, control::AUTHZ_ID_REQUEST] {
            let asked = Asked { critical, ..Asked::flag(oid) };
            client.with(&[asked], |client| client.search(&entry(SUFFIX))).outcome.is(code);
        }
    }
}

#[test]
fn the_subschema_entry_describes_the_computed_attributes() {
    let cluster = loaded(single(), &people(1));
    let mut client = Client::admin(cluster.nodes[0].ldap).unwrap();
    let subschema = values(&mut client, &dn("u0"), "subschemaSubentry").remove(0);
    let types = values(&mut client, &subschema, "attributeTypes").concat();
    for place in [dn("u0"), String::new(), subschema.clone()] {
        let found = client.search(&entry(&place).attributes(&["*", "+"])).unwrap().ok();
        found.entries[0].descriptions().iter().for_each(|name| has(&types, &format!("'{name}'")));
    }
    for name in ["memberOf", "authzTo", "authzFrom", "dITContentRules", "dITStructureRules", "nameForms"] {
        has(&types, &format!("'{name}'"));
    }
    for name in ["objectClasses", "matchingRuleUse", "ldapSyntaxes", "createTimestamp", "modifyTimestamp"] {
        assert!(!values(&mut client, &subschema, name).is_empty(), "{name}");
    }
    let rules = values(&mut client, &subschema, "matchingRules").concat();
    for used in types.split(' ').collect::<Vec<_>>().windows(2) {
        if ["EQUALITY", "ORDERING", "SUBSTR"].contains(&used[0]) {
            has(&rules.to_lowercase(), &used[1].to_lowercase());
        }
    }
    has(&rules, "1.2.840.113556.1.4.1941");
    let syntaxes = values(&mut client, &subschema, "ldapSyntaxes").concat();
    for used in types.split(" SYNTAX ").skip(1) {
        has(&syntaxes, &format!("( {} ", used.split([' ', '{']).next().unwrap()));
    }
}

#[test]
fn the_root_dse_and_the_subschema_entry_can_be_compared() {
    let cluster = loaded(single(), &people(1));
    let mut client = Client::connect(cluster.nodes[0].ldap).unwrap();
    for (dn, name, value, code) in [
        ("", "objectClass", "TOP", 6),
        ("", "objectClass", "person", 5),
        ("", "supportedFeatures", feature::LANGUAGE_TAGS, 6),
        ("", "cn", "x", 16),
        ("", "unknown", "x", 17),
        ("CN=subschema", "name", "subschema", 6),
        ("cn=Subschema", "cn;lang-de", "subschema", 16),
        ("cn=Subschema", "objectClasses", "2.5.6.6", 6),
        ("cn=Subschema", "objectClasses", "1.2.3", 5),
    ] {
        assert_eq!(client.compare(dn, name, value).unwrap().code, code, "{dn}: {name}={value}");
    }
    set_rules(&cluster.nodes[0], "access to dn.base=\"\" by * none\naccess to dn.base=cn=Subschema by * none");
    for dn in ["", "CN=subschema"] {
        client.compare(dn, "objectClass", "top").unwrap().is(50);
    }
}
