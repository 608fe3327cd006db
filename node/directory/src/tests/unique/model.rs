//! Tests random writes against a simple model. A write must violate uniqueness exactly when two
//! entries of a domain would share a value.

use super::*;
use crate::change::op::add_block;
use proptest::prelude::*;

/// An OU. Units 0 and 1 are fixed, and units 2 and 3 move between them.
type Unit = usize;
const UNITS: usize = 4;
/// The base of the second domain.
const BASE: Unit = 0;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct Person {
    mails: BTreeSet<u8>,
    /// These must be unique among the people on duty below [`BASE`].
    descriptions: BTreeSet<u8>,
    on_duty: bool,
}

/// A person's unit and the mail value that forms their RDN.
type Key = (Unit, u8);

#[derive(Debug, Clone)]
enum Step {
    Block(ExistingMode, Vec<(Key, Person)>),
    Delete(Key),
    Modify(Key, Person),
    AddMail(Key, u8),
    Rename { key: Key, mail: u8, delete_old: bool, unit: Unit },
    MoveUnit { unit: Unit, below: Unit },
}

#[derive(Debug, Clone)]
struct Model {
    people: BTreeMap<Key, Person>,
    /// The parent of each unit. `None` means the suffix.
    above: [Option<Unit>; UNITS],
}

impl Model {
    fn new() -> Model {
        Model { people: BTreeMap::new(), above: [None, None, Some(0), Some(1)] }
    }

    fn dn(&self, unit: Unit) -> String {
        let above = self.above[unit].map_or("dc=example,dc=com".to_owned(), |above| self.dn(above));
        format!("ou=u{unit},{above}")
    }

    fn person(&self, (unit, mail): Key) -> String {
        format!("mail=m{mail},{}", self.dn(unit))
    }

    fn is_valid(&self) -> bool {
        let distinct = |values: Vec<u8>| values.len() == values.iter().collect::<BTreeSet<_>>().len();
        let on_duty = self
            .people
            .iter()
            .filter(|((unit, _), person)| person.on_duty && (*unit == BASE || self.above[*unit] == Some(BASE)));
        distinct(self.people.values().flat_map(|person| person.mails.clone()).collect())
            && distinct(on_duty.flat_map(|(_, person)| person.descriptions.clone()).collect())
    }

    /// Applies `step`, or leaves the model unchanged if it fails or violates uniqueness.
    fn apply(&mut self, step: &Step) -> Result<(), OpErrorKind> {
        let mut next = self.clone();
        next.change(step)?;
        if !next.is_valid() {
            return Err(ConstraintViolation);
        }
        *self = next;
        Ok(())
    }

    fn change(&mut self, step: &Step) -> Result<(), OpErrorKind> {
        match step {
            Step::Block(mode, entries) => {
                let mut given = BTreeSet::new();
                for (key, person) in entries {
                    let exists = self.people.contains_key(key);
                    let twice = !given.insert(*key);
                    match mode {
                        ExistingMode::Skip if exists => continue,
                        ExistingMode::Replace if exists && !twice => {}
                        _ if exists => return Err(EntryAlreadyExists),
                        _ => {}
                    }
                    let mut person = person.clone();
                    person.mails.insert(key.1);
                    self.people.insert(*key, person);
                    if !self.is_valid() {
                        return Err(ConstraintViolation);
                    }
                }
            }
            Step::Delete(key) => {
                self.people.remove(key).ok_or(NoSuchObject)?;
            }
            Step::Modify(key, person) => {
                let own = self.people.get_mut(key).ok_or(NoSuchObject)?;
                *own = person.clone();
                own.mails.insert(key.1);
            }
            Step::AddMail(key, mail) => {
                let own = self.people.get_mut(key).ok_or(NoSuchObject)?;
                if !own.mails.insert(*mail) {
                    return Err(AttributeOrValueExists);
                }
            }
            Step::Rename { key, mail, delete_old, unit } => {
                let mut person = self.people.remove(key).ok_or(NoSuchObject)?;
                if self.people.contains_key(&(*unit, *mail)) {
                    return Err(EntryAlreadyExists);
                }
                if *delete_old {
                    person.mails.remove(&key.1);
                }
                person.mails.insert(*mail);
                self.people.insert((*unit, *mail), person);
            }
            Step::MoveUnit { unit, below } => self.above[*unit] = Some(*below),
        }
        Ok(())
    }
}

fn texts(prefix: &str, values: &BTreeSet<u8>) -> Vec<String> {
    values.iter().map(|value| format!("{prefix}{value}")).collect()
}

fn run(node: &mut Node, model: &Model, step: &Step) -> Result<(), OpErrorKind> {
    let duty = |person: &Person| if person.on_duty { vec!["yes"] } else { vec![] };
    let result = match step {
        Step::Block(mode, entries) => {
            let entry = |(key, person): &(Key, Person)| {
                let mut mails = person.mails.clone();
                mails.insert(key.1);
                let (mails, descriptions) = (texts("m", &mails), texts("d", &person.descriptions));
                let (mails, descriptions) = (strs(&mails), strs(&descriptions));
                let mut attributes: Vec<(&str, &[&str])> =
                    vec![("objectClass", &["inetOrgPerson"]), ("cn", &["x"]), ("sn", &["x"]), ("mail", &mails)];
                let duty = duty(person);
                for (name, values) in [("description", &descriptions), ("title", &duty)] {
                    if !values.is_empty() {
                        attributes.push((name, values));
                    }
                }
                block_entry(&model.person(*key), &attributes)
            };
            let entries = entries.iter().map(entry).collect();
            node.run(add_block::prepare(&ADMIN, entries, *mode).unwrap())
        }
        Step::Delete(key) => node.delete(&model.person(*key)),
        Step::Modify(key, person) => {
            let mut mails = person.mails.clone();
            mails.insert(key.1);
            let (mails, descriptions) = (texts("M", &mails), texts("D", &person.descriptions));
            let (mails, descriptions) = (strs(&mails), strs(&descriptions));
            let changes = [
                (Replace, "title", &duty(person)[..]),
                (Replace, "mail", &mails),
                (Replace, "description", &descriptions),
            ];
            node.modify(&model.person(*key), &changes)
        }
        Step::AddMail(key, mail) => node.modify(&model.person(*key), &[(Add, "mail", &[&format!("m{mail}")])]),
        Step::Rename { key, mail, delete_old, unit } => {
            node.rename(&model.person(*key), &format!("mail=M{mail}"), *delete_old, Some(&model.dn(*unit)))
        }
        Step::MoveUnit { unit, below } => {
            node.rename(&model.dn(*unit), &format!("ou=u{unit}"), false, Some(&model.dn(*below)))
        }
    };
    result.map(|_| ()).map_err(|error| error.kind)
}

fn key() -> impl Strategy<Value = Key> {
    (0..UNITS, 0u8..8)
}

fn person() -> impl Strategy<Value = Person> {
    let values = |most| proptest::collection::btree_set(0u8..10, 0..most);
    (values(2), values(3), any::<bool>()).prop_map(|(mails, descriptions, on_duty)| Person {
        mails,
        descriptions,
        on_duty,
    })
}

fn step() -> impl Strategy<Value = Step> {
    let mode = prop_oneof![Just(ExistingMode::Error), Just(ExistingMode::Skip), Just(ExistingMode::Replace)];
    prop_oneof![
        6 => (mode, proptest::collection::vec((key(), person()), 1..4))
            .prop_map(|(mode, entries)| Step::Block(mode, entries)),
        1 => key().prop_map(Step::Delete),
        3 => (key(), person()).prop_map(|(key, person)| Step::Modify(key, person)),
        2 => (key(), 0u8..10).prop_map(|(key, mail)| Step::AddMail(key, mail)),
        3 => (key(), 0u8..10, any::<bool>(), 0..UNITS)
            .prop_map(|(key, mail, delete_old, unit)| Step::Rename { key, mail, delete_old, unit }),
        3 => (2..UNITS, 0..2usize).prop_map(|(unit, below)| Step::MoveUnit { unit, below }),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 32, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn a_write_is_refused_exactly_when_it_violates_uniqueness(
        steps in proptest::collection::vec(step(), 1..120),
        size in 1usize..40,
    ) {
        let mut node = Node::new();
        let mut model = Model::new();
        for unit in 0..UNITS {
            node.add_ou(&model.dn(unit)).unwrap();
        }
        make_unique(&mut node, &format!("mail ldap:///{}?description?sub?(title=yes)", model.dn(BASE))).unwrap();
        for step in &steps {
            let expected = model.clone().apply(step);
            prop_assert_eq!(run(&mut node, &model, step), expected, "{:?}\nin {:?}", step, &model);
            let _ = model.apply(step);
        }
        for (key, person) in &model.people {
            let dn = model.person(*key);
            let found: BTreeSet<String> = node.values(&dn, "mail").iter().map(|mail| mail.to_lowercase()).collect();
            prop_assert_eq!(found, texts("m", &person.mails).into_iter().collect::<BTreeSet<_>>(), "{}", dn);
        }
        node.check();
        // Applying the log in different batches gives the same records.
        let folder = tempfile::tempdir().unwrap();
        let directory = open(folder.path());
        for batch in node.log.chunks(size) {
            directory.apply(batch).unwrap();
        }
        prop_assert_eq!(dump(&directory.settled().unwrap()), dump(&node.settled()));
    }
}
