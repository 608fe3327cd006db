//! Proofs for the controls and features of searches.

use bindery_model::filter::Filter;
use bindery_tests::client::{Asked, Found, search, wire_filter};
use bindery_tests::support::HASH;
use bindery_wire::client::{Response, ResponseMessage};
use bindery_wire::control::deref::{self, DerefSpec};
use bindery_wire::control::password_policy::AccountUsability;
use bindery_wire::control::persistent_search::PersistentSearch;
use bindery_wire::control::sync::{SyncMode, SyncRequest};
use bindery_wire::control::{matched_values, subentries};
use bindery_wire::extended::write_cancel;
use bindery_wire::oid::{control, extended};
use bindery_wire::request::ExtendedRequest;
use bindery_wire::{Limits, Request};
use std::assert_matches;

use crate::support::{Site, admin, entry};

fn people_with(site: &mut Site<'_>, asked: Asked) -> Found {
    let people = site.people();
    site.admin.with(&[asked], |client| client.search(&people)).ok()
}

pub fn paged_results(site: &mut Site<'_>) {
    let first = site.admin.search(&site.people().page(2, b"")).unwrap().ok();
    let second = site.admin.search(&site.people().page(2, &first.cookie.unwrap())).unwrap().ok();
    assert_eq!((first.entries.len(), second.entries.len(), second.cookie), (2, 1, Some(Vec::new())));
}

/// The tests of partitions show what these controls do without a majority.
pub fn current_data(site: &mut Site<'_>) {
    for oid in [control::DONT_USE_COPY, control::COPY_USED] {
        let found = people_with(site, Asked::flag(oid));
        assert_eq!((found.entries.len(), found.outcome.controls.len()), (3, 0));
    }
}

pub fn manage_dsa_it(site: &mut Site<'_>) {
    let (dn, manage) = (site.dn("far"), [Asked::flag(control::MANAGE_DSA_IT)]);
    let referral: [(&str, &[&str]); 2] =
        [("objectClass", &["referral", "extensibleObject"]), ("ref", &["ldap://example.org/o=far"])];
    site.admin.with(&manage, |client| client.add(&dn, &referral)).ok();
    site.admin.search(&entry(&dn)).unwrap().outcome.is(10);
    assert_eq!(site.admin.with(&manage, |client| client.search(&entry(&dn))).ok().dns(), [dn.as_str()]);
    site.admin.with(&manage, |client| client.delete(&dn)).ok();
}

pub fn domain_scope(site: &mut Site<'_>) {
    let (dn, manage) = (site.dn("far"), [Asked::flag(control::MANAGE_DSA_IT)]);
    let referral: [(&str, &[&str]); 2] =
        [("objectClass", &["referral", "extensibleObject"]), ("ref", &["ldap://example.org/o=far"])];
    site.admin.with(&manage, |client| client.add(&dn, &referral)).ok();
    let options = |flags: u8| Asked::new(control::SEARCH_OPTIONS, |out| out.extend([0x30, 3, 2, 1, flags]));
    let all = search(&site.base, "(objectClass=*)");
    let plain = site.admin.with(&[options(0)], |client| client.search(&all)).ok();
    assert_eq!(plain.references.len(), 1);
    let scope = || Asked::flag(control::DOMAIN_SCOPE);
    for asked in [vec![scope()], vec![options(1)], vec![scope(), options(0)], vec![options(1), scope()]] {
        let found = site.admin.with(&asked, |client| client.search(&all)).ok();
        assert_eq!((found.dns(), found.references.len()), (plain.dns(), 0));
        site.admin.with(&asked, |client| client.search(&entry(&dn))).outcome.is(32);
    }
    site.admin.with(&[options(3)], |client| client.search(&all)).outcome.is(12);
    site.admin.with(&manage, |client| client.delete(&dn)).ok();
}

pub fn subentries(site: &mut Site<'_>) {
    let (dn, all) = (site.dn("sub"), search(&site.base, "(objectClass=*)"));
    site.admin.add(&dn, &[("objectClass", &["subentry"]), ("subtreeSpecification", &["{}"])]).unwrap().ok();
    assert!(!site.admin.search(&all).unwrap().ok().dns().contains(&dn));
    let asked = Asked::new(control::SUBENTRIES, |out| subentries::write(out, true));
    assert_eq!(site.admin.with(&[asked], |client| client.search(&all)).ok().dns(), [dn]);
}

pub fn matching(filter: &str) -> Asked {
    Asked::new(control::MATCHED_VALUES, |out| {
        matched_values::write(out, &[wire_filter(&Filter::parse(filter).unwrap())])
    })
}

pub fn matched_values(site: &mut Site<'_>) {
    let found = people_with(site, matching("(mail=*.ORG)"));
    let mail: Vec<String> = found.entries.iter().flat_map(|entry| entry.values("mail")).collect();
    assert_eq!(mail, ["ann@example.org", "bob@example.org", "cy@example.org"]);
    assert!(found.entries[0].values("sn").is_empty());
}

pub fn following(attribute: &str, wanted: &[&str]) -> Asked {
    let wanted: Vec<&[u8]> = wanted.iter().map(|name| name.as_bytes()).collect();
    let specs = [DerefSpec { attribute: attribute.as_bytes(), wanted: wanted[..].into() }];
    Asked::new(control::DEREFERENCE, |out| deref::write_request(out, specs[..].into()))
}

pub fn dereference(site: &mut Site<'_>) {
    let (ann, bob) = (site.dn("ann"), site.dn("bob"));
    site.replace(&[], "ann", "manager", &[&bob]).ok();
    let asked = [following("manager", &["sn", "userPassword"])];
    for (mut client, expected) in [(admin(site.node), &["Abel", HASH][..]), (site.login("cy"), &["Abel"])] {
        let found = client.with(&asked, |client| client.search(&entry(&ann))).ok();
        let results: Vec<_> = deref::decode_response(&found.entry_controls[0].1).unwrap().iter().collect();
        assert_eq!((results.len(), results[0].target_dn), (1, bob.as_bytes()));
        let values = results[0].attributes.iter().flat_map(|attribute| attribute.values.iter());
        assert_eq!(values.map(String::from_utf8_lossy).collect::<Vec<_>>(), expected);
    }
}

pub fn account_usability(site: &mut Site<'_>) {
    let policy = site.dn("policy");
    site.admin
        .add(&policy, &[("objectClass", &["device", "pwdPolicy"]), ("pwdAttribute", &["userPassword"])])
        .unwrap()
        .ok();
    ["ann", "bob"].into_iter().for_each(|cn| drop(site.replace(&[], cn, "pwdPolicySubentry", &[&policy]).ok()));
    site.replace(&[], "bob", "pwdAccountLockedTime", &["000001010000Z"]).ok();
    let found = people_with(site, Asked::flag(control::ACCOUNT_USABILITY));
    let states: Vec<_> = found.entry_controls.iter().map(|(_, own)| AccountUsability::decode(own).unwrap()).collect();
    assert_eq!(states[0], AccountUsability::Available { seconds_before_expiration: -1 });
    assert_matches!(states[1], AccountUsability::NotAvailable { inactive: true, expired: false, .. }, "{states:?}");
}

pub fn content_sync(site: &mut Site<'_>) {
    let request = SyncRequest { mode: SyncMode::RefreshOnly, cookie: None, reload_hint: false };
    let found = people_with(site, Asked::new(control::SYNC_REQUEST, |out| request.write(out)));
    assert_eq!(found.entry_controls.iter().filter(|(oid, _)| oid == control::SYNC_STATE).count(), 3);
    assert!(!found.outcome.control(control::SYNC_DONE).is_empty());
}

/// Starts a persistent search and reads the entries that exist.
fn follow(site: &mut Site<'_>) -> (bindery_tests::client::Client, i32) {
    let request = PersistentSearch { change_types: 15, changes_only: false, return_entry_changes: true };
    let (asked, mut client) = (Asked::new(control::PERSISTENT_SEARCH, |out| request.write(out)), admin(site.node));
    let id = client.with(&[asked], |client| client.send_search(&site.people()));
    (0..3).for_each(|_| drop(client.receive().unwrap()));
    (client, id)
}

pub fn persistent_search(site: &mut Site<'_>) {
    let (mut client, _) = follow(site);
    site.replace(&[], "cy", "sn", &["Later"]).ok();
    let bytes = client.receive().unwrap();
    let message = ResponseMessage::decode(&bytes, &Limits::DEFAULT).unwrap();
    assert_matches!(message.response, Response::SearchEntry(own) if own.dn == site.dn("cy").as_bytes());
}

pub fn cancel(site: &mut Site<'_>) {
    let (mut client, id) = follow(site);
    let mut value = Vec::new();
    write_cancel(&mut value, id);
    let request = Request::Extended(ExtendedRequest { name: extended::CANCEL.as_bytes(), value: Some(&value) });
    let cancel = client.send(&request, &[]).unwrap();
    client.receive_outcome(id).unwrap().is(118);
    client.receive_outcome(cancel).unwrap().ok();
    client.operate(&request, &[]).unwrap().is(119);
}

pub fn attribute_selectors(site: &mut Site<'_>) {
    let ann = entry(&site.dn("ann"));
    let found = site.admin.search(&ann.attributes(&["+", "@person"])).unwrap().ok();
    let has = |name| found.entries[0].descriptions().contains(&name);
    assert_eq!(["entryUUID", "sn", "mail"].map(has), [true, true, false]);
}

pub fn absolute_filters(site: &mut Site<'_>) {
    let counts =
        ["(&)", "(|)"].map(|filter| site.admin.search(&search(&site.base, filter)).unwrap().ok().entries.len());
    assert_eq!(counts, [4, 0]);
}

pub fn languages(site: &mut Site<'_>) {
    for name in ["title;lang-en-us", "title;lang-en", "title;lang-de"] {
        site.replace(&[], "ann", name, &["x"]).ok();
    }
    for (asked, count) in [("title;lang-en", 1), ("title;lang-en-", 2), ("title", 3)] {
        let found = site.admin.search(&search(&site.base, &format!("({asked}=x)")).attributes(&[asked])).unwrap().ok();
        assert_eq!(found.entries[0].attributes.len(), count, "{asked}");
    }
}
