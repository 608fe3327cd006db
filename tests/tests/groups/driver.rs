//! Makes the same changes in a cluster and in the model, and compares the two.

use std::io;
use std::net::SocketAddr;

use bindery_tests::client::{Client, Outcome, search};
use bindery_tests::process::{ProcessCluster, SUFFIX};
use bindery_tests::support::wait_until;

use crate::model::{self, Change, DN_REFERENCES, Entries, Model, differences, entries_of, is_under};
use crate::support::{self, admin, await_voters, set, with_file};

pub fn send(client: &mut Client, change: &Change) -> io::Result<Outcome> {
    match change {
        Change::Add(dn, attributes) => {
            let values: Vec<Vec<&str>> = attributes.values().map(|own| own.iter().map(|v| &**v).collect()).collect();
            client.add(dn, &attributes.keys().zip(&values).map(|(name, own)| (&**name, &**own)).collect::<Vec<_>>())
        }
        Change::Delete(dn) => client.delete(dn),
        Change::Modify(dn, operation, name, value) => client.modify(dn, &[(*operation, name, &[value])]),
        Change::Rename(old, new) => {
            let (rdn, parent) = new.split_once(',').unwrap();
            client.modify_dn(old, rdn, true, Some(parent))
        }
    }
}

/// Repeats a change until it has taken effect. Connects whenever `client` is empty.
pub fn insist(client: &mut Option<Client>, address: SocketAddr, change: &Change) {
    let mut may_be_done = false;
    wait_until("a write succeeds", || {
        *client = client.take().or_else(|| Client::admin(address).ok());
        let Some(connected) = client else { return false };
        match send(connected, change) {
            Ok(Outcome { code: 0, .. }) => return true,
            Ok(Outcome { code: 16 | 20 | 32 | 68, .. }) if may_be_done => return true,
            Ok(Outcome { code: 51, .. }) => {}
            Ok(Outcome { code: 52, .. }) | Err(_) => (may_be_done, *client) = (true, None),
            Ok(outcome) => panic!("{change:?}: {outcome:?}"),
        }
        false
    });
}

pub struct Driver {
    pub cluster: ProcessCluster,
    pub model: Model,
}

impl Driver {
    /// Starts a cluster and fills it with a bulk load. `BINDERY_SEED` selects the random changes.
    pub fn start(nodes: usize, people: usize, groups: usize) -> Driver {
        let seed = std::env::var("BINDERY_SEED").map_or(1, |seed| seed.parse().expect("BINDERY_SEED is a number"));
        let (mut cluster, model) = (ProcessCluster::start(support::nodes(nodes)), Model::new(seed, people, groups));
        await_voters(&mut cluster);
        with_file(&cluster.nodes[0], &["load"], &model::ldif(&model.entries));
        Driver { cluster, model }
    }

    pub fn change(&mut self, change: &Change) {
        insist(&mut None, self.cluster.nodes[0].ldap, change);
        self.model.apply(change);
    }

    /// Sends each of `count` random changes to the next node.
    pub fn random_changes(&mut self, count: usize) {
        let mut clients: Vec<_> = self.cluster.nodes.iter().map(|_| None).collect();
        for at in (0..clients.len()).cycle().take(count) {
            let change = self.model.random_change();
            insist(&mut clients[at], self.cluster.nodes[at].ldap, &change);
            self.model.apply(&change);
        }
    }

    /// Loads people with a false `memberOf`, and a group of each kind, into the filled directory.
    pub fn load_more(&mut self) {
        let tag = self.model.rng.next();
        let people: Vec<_> = (0..20).map(|n| format!("uid=l{tag}-{n},{}", self.model.large)).collect();
        let mut entries: Entries = people.iter().map(|dn| model::person(dn)).collect();
        entries.extend((0..3).map(|kind| model::group(&format!("cn=l{tag}-{kind},{SUFFIX}"), kind, &people[kind..])));
        with_file(&self.cluster.nodes[0], &["load"], &with_stale_member_of(&entries));
        self.model.entries.extend(entries);
    }

    /// Kills the leader while random changes go on, and starts it again.
    pub fn kill_leader(&mut self) {
        let leader = self.cluster.leader();
        let (mut client, address) = (None, self.cluster.nodes[(leader + 1) % 3].ldap);
        std::thread::scope(|scope| {
            let mut victim = Some(&mut self.cluster.nodes[leader]);
            for n in 0..20 {
                if let Some(victim) = victim.take_if(|_| n == 5) {
                    scope.spawn(|| victim.kill());
                }
                let change = self.model.random_change();
                insist(&mut client, address, &change);
                self.model.apply(&change);
            }
        });
        self.cluster.nodes[leader].start();
        await_voters(&mut self.cluster);
    }

    /// Renames the large subtree, and kills the leader before it has updated all references.
    pub fn kill_leader_during_rename(&mut self) {
        // A confirmed read would wait for the next leader, and miss the unfinished state.
        set(&self.cluster.nodes[0], "reads.level", "local");
        assert!((0..5).any(|_| self.try_to_interrupt_rename()), "every rename finished before the kill");
        set(&self.cluster.nodes[0], "reads.level", "prefer");
    }

    fn try_to_interrupt_rename(&mut self) -> bool {
        let (old, new) = (self.model.large.clone(), format!("o=large{},{SUFFIX}", self.model.rng.next()));
        let (rename, leader) = (Change::Rename(old.clone(), new.clone()), self.cluster.leader());
        self.model.apply(&rename);
        let survivor = &self.cluster.nodes[(leader + 1) % 3];
        let (mut client, address) = (admin(survivor), survivor.ldap);
        let has_stale = |client: &mut Client| {
            let groups = search(SUFFIX, "(objectClass=groupOfUniqueNames)").attributes(&["uniqueMember"]);
            let groups = client.search(&groups).unwrap().ok().entries;
            groups.iter().flat_map(|group| group.values("uniqueMember")).any(|dn| is_under(&dn, &old))
        };
        let was_interrupted = std::thread::scope(|scope| {
            scope.spawn(|| insist(&mut None, address, &rename));
            let top = search(&new, "(objectClass=*)").base_only();
            wait_until("the rename is visible", || client.search(&top).unwrap().outcome.code == 0);
            self.cluster.nodes[leader].kill();
            let was_interrupted = has_stale(&mut client);
            let found = client.search(&search(SUFFIX, "(objectClass=*)").attributes(&["memberOf"])).unwrap().ok();
            let mut expected = self.model.expected();
            expected.values_mut().for_each(|attributes| attributes.retain(|name, _| name == "memberOf"));
            let wrong = differences(&expected, &entries_of(&found.entries));
            assert!(wrong.is_empty(), "memberOf during the update:\n{wrong}");
            was_interrupted
        });
        // The old name becomes free when the last reference has been updated.
        let (_, attributes) = model::entry(&old, "organization", &[]);
        insist(&mut None, address, &Change::Add(old.clone(), attributes));
        assert!(!has_stale(&mut client));
        insist(&mut None, address, &Change::Delete(old));
        self.cluster.nodes[leader].start();
        await_voters(&mut self.cluster);
        was_interrupted
    }

    /// Compares every node with the model.
    #[track_caller]
    pub fn check(&self) {
        let expected = self.model.expected();
        for node in &self.cluster.nodes {
            let mut client = admin(node);
            let mut read = |filter: &str, attributes: &[&str]| {
                let (request, mut found) = (search(SUFFIX, filter).attributes(attributes).strict(), None);
                wait_until("the node has caught up", || {
                    found.insert(client.search(&request).unwrap()).outcome.code != 52
                });
                entries_of(&found.unwrap().ok().entries)
            };
            let found = read("(objectClass=*)", &["*", "memberOf"]);
            for (dn, attributes) in &found {
                for target in DN_REFERENCES.iter().filter_map(|name| attributes.get(*name)).flatten() {
                    assert!(target.is_empty() || found.contains_key(target), "{dn} refers to the missing {target}");
                }
            }
            let wrong = differences(&expected, &found);
            assert!(wrong.is_empty(), "{}:\n{wrong}", node.name);
            for group in expected.keys().filter(|dn| dn.starts_with("cn=")) {
                let members =
                    expected.iter().filter(|(_, own)| own.get("memberOf").is_some_and(|of| of.contains(group)));
                let members = members.map(|(dn, _)| (dn.clone(), Default::default())).collect();
                let wrong = differences(&members, &read(&format!("(memberOf={group})"), &["1.1"]));
                assert!(wrong.is_empty(), "{}, (memberOf={group}):\n{wrong}", node.name);
            }
        }
        self.cluster.nodes[0].admin_ok(&["verify"]);
    }
}

/// Returns LDIF in which every person claims to be in a group that does not exist.
pub fn with_stale_member_of(entries: &Entries) -> String {
    model::ldif(entries).replace("\nsn: ", &format!("\nmemberOf: cn=stale,{SUFFIX}\nsn: "))
}
