//! Writes LDIF that repeats or reverts recorded changes.

use std::io;

use bindery_directory::history::{ChangeRecord, Difference, Mark, RecordKind};
use bindery_directory::password_policy::LOCKED_FOREVER;
use bindery_directory::{ReadView, Settings, generalized_time};
use bindery_model::dn::{Ava, Dn, Rdn};
use bindery_model::ldif::Writer;
use bindery_model::schema::Schema;
use bindery_wire::oid::control::PERMISSIVE_MODIFY;

/// Logins change this attribute too, and an LDIF usually leaves them out.
const LOCKED_TIME: &str = "pwdAccountLockedTime";
/// An LDIF may leave out an earlier change of this attribute.
const RESET: &str = "pwdReset";
const DISABLED: &str = "nsAccountLock";
const PASSWORD: &str = "userPassword";
/// No password matches this value.
const NO_PASSWORD: &[u8] = b"{CRYPT}!";
/// A warning names the value of a setting only up to this size. Access rules can fill pages.
const SETTING_BYTES_MAX: usize = 200;

/// What an LDIF record does with its change.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Action {
    Repeat,
    Revert,
    /// Also succeeds if a value is already gone, or already back.
    RevertPermissively,
}

/// Returns whether a rename that removes this many values has `deleteoldrdn: 1`.
pub fn deletes_old_rdn(old: &Dn, new: &Dn, removed: usize, schema: &Schema) -> bool {
    let key = |ava: &Ava| Dn::new(vec![Rdn::new(vec![ava.clone()]).ok()?]).ok()?.normalize(schema).ok();
    let [old_keys, new_keys] =
        [old, new].map(|dn| dn.rdn().into_iter().flat_map(Rdn::avas).map(key).collect::<Vec<_>>());
    let leaving = old_keys.iter().filter(|key| !new_keys.contains(key)).count();
    removed >= leaving.max(1)
}

/// Says how to change a setting by hand. The next records may depend on it.
fn setting_advice(Difference { attribute, added, .. }: &Difference) -> String {
    let how = match added.first() {
        None => "unset it".into(),
        Some(value) if value.len() > SETTING_BYTES_MAX || value.contains(&b'\n') => "change it".into(),
        Some(value) => format!("set it to: {}", String::from_utf8_lossy(value)),
    };
    format!("LDIF cannot change the setting {attribute}; use bindery config to {how}")
}

/// A piece of LDIF, and warnings about what it leaves out.
pub struct Ldif<'a> {
    schema: &'a Schema,
    settings: &'a Settings,
    writer: Writer<Vec<u8>>,
    warnings: Vec<String>,
}

impl Ldif<'_> {
    pub fn new(view: &ReadView) -> Ldif<'_> {
        Ldif { schema: view.schema(), settings: view.settings(), writer: Writer::new(Vec::new()), warnings: Vec::new() }
    }

    pub fn finish(self) -> (Vec<u8>, Vec<String>) {
        (self.writer.into_inner(), self.warnings)
    }

    /// Escapes `text`, because a line break in a DN would end the comment.
    fn comment(&mut self, text: &str) {
        self.writer.get_mut().extend(format!("# {}\n", text.escape_default()).bytes());
    }

    pub fn warn(&mut self, mark: Mark, record: &ChangeRecord, what: &str) {
        let of = if record.dn.is_empty() { "" } else { " of " };
        let text = format!("change {}{of}{}: {what}", mark.index, record.dn);
        self.comment(&text);
        self.warnings.push(text);
    }

    pub fn repeat(&mut self, mark: Mark, record: ChangeRecord) -> io::Result<()> {
        self.write(Action::Repeat, mark, record)
    }

    /// A permissive modify also succeeds if a value that it deletes is already gone.
    pub fn revert(&mut self, mark: Mark, mut record: ChangeRecord, is_permissive: bool) -> io::Result<()> {
        record.set_kind(match record.kind() {
            RecordKind::Add => RecordKind::Delete,
            RecordKind::Delete => RecordKind::Add,
            other => other,
        });
        if let Some(old_dn) = &mut record.old_dn {
            std::mem::swap(old_dn, &mut record.dn);
        }
        for difference in &mut record.differences {
            std::mem::swap(&mut difference.removed, &mut difference.added);
            std::mem::swap(&mut difference.was_absent, &mut difference.is_absent);
        }
        self.write(if is_permissive { Action::RevertPermissively } else { Action::Revert }, mark, record)
    }

    fn write(&mut self, action: Action, mark: Mark, mut record: ChangeRecord) -> io::Result<()> {
        let verb = if action == Action::Repeat { "Repeats" } else { "Reverts" };
        let title = format!("{verb} change {} of {} by {}", mark.index, generalized_time(mark.time_us), record.by);
        match record.kind() {
            RecordKind::BulkLoad => self.warn(mark, &record, "the entries of a bulk load are not recorded"),
            RecordKind::Setting => {
                record.differences.iter().for_each(|setting| self.warn(mark, &record, &setting_advice(setting)));
            }
            RecordKind::Delete => {
                self.begin(&title, &record.dn, "delete")?;
                self.writer.end_record()?;
            }
            RecordKind::Add => {
                // Any placeholder for a key would be one that everybody knows.
                let mut keys = record.differences.iter().filter(|own| own.secret && own.attribute != PASSWORD);
                if let Some(key) = keys.find(|own| self.is_required(&own.attribute, &record.differences)) {
                    let why = format!("left out, because it needs {}, and secrets are not recorded", key.attribute);
                    self.warn(mark, &record, &why);
                    return Ok(());
                }
                let differences = self.take_writable(mark, &mut record);
                self.begin(&title, &record.dn, "add")?;
                for Difference { attribute, added, .. } in &differences {
                    added.iter().try_for_each(|value| self.writer.attribute(attribute, value))?;
                }
                if self.is_required(PASSWORD, &differences) {
                    self.writer.attribute(PASSWORD, NO_PASSWORD)?;
                }
                self.writer.end_record()?;
            }
            RecordKind::Modify => {
                self.keep_restrictions(action, mark, &mut record);
                // The administrator cannot be without a password.
                for removed in record.differences.iter_mut().filter(|own| own.is_absent && own.attribute == PASSWORD) {
                    removed.is_absent = !self.settings.names_admin(&record.dn, self.schema);
                }
                let differences = self.take_writable(mark, &mut record);
                self.modify(&title, &record.dn, &differences, action)?;
            }
            RecordKind::Rename => {
                let differences = self.take_writable(mark, &mut record);
                self.rename(&title, record.old_dn.as_ref().unwrap_or(&record.dn), &record.dn, differences, action)?;
            }
        }
        Ok(())
    }

    /// The LDIF cannot change the password, so it must not lift the restrictions that go with it.
    fn keep_restrictions(&mut self, action: Action, mark: Mark, record: &mut ChangeRecord) {
        if !record.differences.iter().any(|own| own.attribute == PASSWORD) {
            return;
        }
        let is_set = |values: &[Vec<u8>]| values.iter().any(|value| value.eq_ignore_ascii_case(b"TRUE"));
        let lifts = |own: &mut Difference| match &*own.attribute {
            LOCKED_TIME => own.added.is_empty(),
            // After a revert, it still describes the present password.
            RESET if action != Action::Repeat => true,
            RESET | DISABLED => is_set(&own.removed) && !is_set(&own.added),
            _ => false,
        };
        for Difference { attribute, .. } in record.differences.extract_if(.., lifts).collect::<Vec<_>>() {
            self.warn(mark, record, &format!("{attribute} is left out, because it changed with the password"));
        }
    }

    /// Returns the differences that a client may write, and warns about those that lack values.
    fn take_writable(&mut self, mark: Mark, record: &mut ChangeRecord) -> Vec<Difference> {
        let mut differences = std::mem::take(&mut record.differences);
        differences.retain(|Difference { attribute, secret, too_large, is_absent, .. }| {
            let name = attribute.split(';').next().unwrap_or_default();
            let why = match self.schema.attribute(name) {
                Some(known) if known.no_user_modification => return false,
                _ if *secret && !is_absent => "secrets are not recorded",
                _ if *too_large => "its values were too large to record",
                None => "the schema no longer has it",
                Some(_) if *secret => {
                    self.warn(mark, record, &format!("{attribute} is removed, whatever its present value"));
                    return true;
                }
                Some(_) => return true,
            };
            self.warn(mark, record, &format!("{attribute} is left out, because {why}"));
            false
        });
        differences
    }

    /// Returns whether the classes among a new entry's `attributes` require `name`.
    fn is_required(&self, name: &str, attributes: &[Difference]) -> bool {
        let id = |name: &str| self.schema.attribute(name).map(|known| known.id);
        let classes = attributes.iter().filter(|own| id(&own.attribute) == self.schema.object_class_attribute());
        let classes = self.schema.expand_object_classes(classes.flat_map(|own| &own.added).map(Vec::as_slice));
        let mut classes = classes.into_iter().filter_map(|class| self.schema.object_class_by_id(class));
        id(name).is_some_and(|wanted| classes.any(|class| class.must.contains(&wanted)))
    }

    fn begin(&mut self, title: &str, dn: &str, change_type: &str) -> io::Result<()> {
        self.comment(title);
        self.writer.dn(dn)?;
        self.writer.attribute("changetype", change_type.as_bytes())
    }

    fn modify(&mut self, title: &str, dn: &str, differences: &[Difference], action: Action) -> io::Result<()> {
        if differences.is_empty() {
            return Ok(());
        }
        self.comment(title);
        self.writer.dn(dn)?;
        if action == Action::RevertPermissively {
            self.writer.attribute("control", PERMISSIVE_MODIFY.as_bytes())?;
        }
        self.writer.attribute("changetype", b"modify")?;
        for Difference { attribute, removed, added, is_absent, .. } in differences {
            // A revert overwrites a later lock only with one that is at least as strong.
            let overwrites_lock = action == Action::Repeat || added == &[LOCKED_FOREVER.as_bytes()];
            if *is_absent || attribute == RESET || overwrites_lock && attribute.eq_ignore_ascii_case(LOCKED_TIME) {
                self.step("replace", attribute, added)?;
                continue;
            }
            for (operation, values) in [("delete", removed), ("add", added)] {
                if !values.is_empty() {
                    self.step(operation, attribute, values)?;
                }
            }
        }
        self.writer.end_record()
    }

    fn step(&mut self, operation: &str, attribute: &str, values: &[Vec<u8>]) -> io::Result<()> {
        self.writer.attribute(operation, attribute.as_bytes())?;
        values.iter().try_for_each(|value| self.writer.attribute(attribute, value))?;
        self.writer.get_mut().extend(b"-\n");
        Ok(())
    }

    fn rename(
        &mut self,
        title: &str,
        from: &str,
        to: &str,
        mut differences: Vec<Difference>,
        action: Action,
    ) -> io::Result<()> {
        let (old, new) = (Dn::parse(from).map_err(io::Error::other)?, Dn::parse(to).map_err(io::Error::other)?);
        let removed = differences.iter().map(|own| own.removed.len()).sum();
        let deletes_old = deletes_old_rdn(&old, &new, removed, self.schema);
        self.begin(title, from, "modrdn")?;
        self.writer.attribute("newrdn", new.rdn().map(Rdn::to_string).unwrap_or_default().as_bytes())?;
        self.writer.attribute("deleteoldrdn", if deletes_old { b"1" } else { b"0" })?;
        if old.parent() != new.parent() {
            self.writer.attribute("newsuperior", new.parent().unwrap_or_default().to_string().as_bytes())?;
        }
        self.writer.end_record()?;
        // If only some values of a multi-valued RDN must go, a second record removes them.
        differences.retain_mut(|own| {
            own.added.clear();
            !deletes_old && !own.removed.is_empty()
        });
        self.modify(title, to, &differences, action)
    }
}
