//! Everything that an administrator has configured, as one value for each version.

use super::known::{AUTHZ_REGEXP, ID_RANGES, LIMIT_RULES, MEMBER_OF, OFF, REFERENCES, WORDS_MAX};
use super::plain_names::PlainNames;
use super::relations::{IdRange, Reference};
use super::replicated::Settings;
use super::unique::Unique;
use crate::access::{
    AccessRules, Asker, FOREIGN_SECRETS, Identity, LimitRules, Lookup, Mapping, PASSWORD_ATTRIBUTES, Peer, Rule,
    TOKEN_SECRETS,
};
use crate::groups::{GroupRules, GroupSource, LastUrls, Link, Repair};
use crate::index::Indexes;
use crate::tree::out_of_line::Layout;
use crate::tree::records::Records;
use crate::tree::virtuals::Virtuals;
use bindery_model::schema::{AttrId, Schema};
use std::sync::{Arc, OnceLock};

/// The feature level from which apply keeps references and a history, and allocates IDs.
pub(crate) const RELATIONS_LEVEL: u32 = 2;
/// The feature level from which apply follows slapd more closely. `docs/upgrade.md` lists how.
pub const CONFORMANCE_LEVEL: u32 = 3;
/// The feature level from which small photos are stored out of line too. Apply also skips some
/// needless work, and records all values of a renamed entry.
pub(crate) const PHOTOS_LEVEL: u32 = 7;
/// The feature level from which apply limits more of the work that an account can cause. It also
/// closes gaps in the protection of accounts.
pub(crate) const BOUNDS_LEVEL: u32 = 10;
/// The feature level from which the history tells whether a secret is new or gone, and leaves out
/// those of tokens.
pub(crate) const SECRETS_LEVEL: u32 = 11;
/// Secrets that the history leaves out in addition to the password attributes.
const KEY_ATTRIBUTES: [&str; 4] = ["authPassword", "userPKCS12", "pKCS8PrivateKey", "oathSecret"];

/// The schema, settings and indexes of one version, and the rules compiled from them. Versions
/// share it until a command changes one of the three.
#[derive(Clone)]
pub(crate) struct Configuration {
    pub(crate) schema: Arc<Schema>,
    pub(crate) settings: Arc<Settings>,
    pub(crate) indexes: Arc<Indexes>,
    pub(crate) access: Arc<AccessRules>,
    pub(crate) limits: Option<Arc<LimitRules>>,
    pub(crate) unique: Arc<Unique>,
    /// `None` if `memberOf` is turned off.
    pub(crate) groups: Option<Arc<GroupRules>>,
    pub(crate) access_uses_groups: bool,
    /// Ordered by attribute. Empty if referential integrity is turned off.
    pub(crate) references: Arc<[Reference]>,
    pub(crate) id_ranges: Arc<[IdRange]>,
    /// The attributes whose values the history leaves out.
    pub(crate) secrets: Arc<[AttrId]>,
    /// The attributes that a subentry can give to other entries.
    pub(crate) inheritable: Arc<[AttrId]>,
    pub(crate) virtuals: Virtuals,
    pub(crate) plain_names: Arc<PlainNames>,
    pub(crate) feature_level: u32,
    /// Compiled on first use, since most directories have no SASL clients.
    mapping: Arc<OnceLock<Mapping>>,
    last_urls: Arc<LastUrls>,
}

impl Settings {
    /// Returns the access rules as they apply at `feature_level`.
    pub fn access_rules_at(&self, feature_level: u32) -> Vec<Rule> {
        match self.custom_access_rules() {
            None if feature_level < CONFORMANCE_LEVEL => self.in_force().access.first_rules(),
            _ => self.access_rules(),
        }
    }
}

impl Configuration {
    /// Compiles the rules in `settings` against `schema`, as they apply at `feature_level`.
    pub(crate) fn new(
        schema: Arc<Schema>,
        settings: Arc<Settings>,
        indexes: Arc<Indexes>,
        feature_level: u32,
    ) -> Configuration {
        let has_relations = feature_level >= RELATIONS_LEVEL;
        // A word that the schema cannot resolve has no effect.
        let words = |name| settings.effective(name).split_ascii_whitespace().take(WORDS_MAX);
        let groups =
            GroupRules::new(words(MEMBER_OF).flat_map(|word| GroupRules::parse_kind(word, &schema)).collect(), &schema);
        let mut references = Vec::new();
        if has_relations && settings.effective(REFERENCES) != OFF {
            references.extend(words(REFERENCES).flat_map(|word| Reference::parse(word, &schema)));
            let kinds = groups.iter().flat_map(|rules| &rules.kinds).filter(|kind| kind.link != Link::Url);
            references.extend(kinds.map(|kind| Reference {
                attribute: kind.attribute,
                rule: kind.rule,
                link: kind.link,
            }));
            references.sort_by_key(|own| own.attribute);
            references.dedup_by_key(|own| own.attribute);
        }
        let access = match has_relations {
            true => AccessRules::new(&settings.access_rules_at(feature_level), &schema),
            false => AccessRules::as_first_release(settings.access_rules_at(feature_level), &schema),
        };
        let foreign = FOREIGN_SECRETS.iter().filter(|_| feature_level >= BOUNDS_LEVEL);
        let tokens = TOKEN_SECRETS.iter().filter(|_| feature_level >= SECRETS_LEVEL);
        let names = PASSWORD_ATTRIBUTES.iter().chain(&KEY_ATTRIBUTES).chain(foreign).chain(tokens);
        let passwords = names.filter_map(|name| schema.attribute(name));
        let collective = schema.attributes().filter(|own| own.collective).map(|own| own.id);
        Configuration {
            access_uses_groups: has_relations
                && groups.as_ref().is_some_and(|groups| access.use_groups(groups, &schema)),
            access: Arc::new(access),
            limits: settings.value(LIMIT_RULES).and_then(|text| LimitRules::parse(text, &schema)).map(Arc::new),
            unique: Arc::new(Unique::of(&settings, &schema)),
            groups: groups.map(Arc::new),
            references: references.into(),
            id_ranges: words(ID_RANGES)
                .filter(|_| has_relations)
                .flat_map(|word| IdRange::parse(word, &schema))
                .collect(),
            secrets: passwords.flat_map(|own| schema.subtypes(own.id)).copied().collect(),
            inheritable: collective.chain(schema.attribute_id(b"collectiveAttributeSubentries")).collect(),
            virtuals: Virtuals::of(&schema),
            plain_names: Arc::new(PlainNames::of(&schema)),
            mapping: Arc::default(),
            last_urls: Arc::default(),
            feature_level,
            schema,
            settings,
            indexes,
        }
    }

    pub(crate) fn layout(&self) -> Layout<'_> {
        Layout { schema: &self.schema, separates_photos: self.feature_level >= PHOTOS_LEVEL }
    }

    /// Returns the rules of `authz.regexp`. A value that this version cannot read maps nobody.
    pub(crate) fn mapping(&self) -> &Mapping {
        self.mapping.get_or_init(|| Mapping::parse(self.settings.effective(AUTHZ_REGEXP)).unwrap_or_default().0)
    }

    /// Returns the attributes on which groups, references and ID ranges need an equality index.
    pub(crate) fn required_indexes(&self) -> impl Iterator<Item = AttrId> {
        let kinds = self.groups.iter().flat_map(|rules| &rules.kinds).map(|kind| (kind.attribute, kind.link));
        let links = kinds
            .chain(self.references.iter().map(|own| (own.attribute, own.link)))
            .filter(|(_, link)| *link != Link::Url);
        let uid = self.schema.attribute_id(b"uid").filter(|_| links.clone().any(|(_, link)| link == Link::Uid));
        let numbers = self.id_ranges.iter().flat_map(|range| range.attributes.iter().copied());
        self.groups.iter().map(|rules| rules.object_class).chain(links.map(|(id, _)| id)).chain(uid).chain(numbers)
    }

    /// Returns `None` if `memberOf` is turned off.
    pub(crate) fn group_source<'a, R>(&'a self, records: &'a R, repairs: &'a [Repair]) -> Option<GroupSource<'a, R>> {
        let (contexts, rules) = (self.settings.naming_contexts(), self.groups.as_deref()?);
        let Configuration { schema, indexes, last_urls, .. } = self;
        Some(GroupSource { records, schema, contexts, indexes, rules, repairs, last_urls })
    }

    pub(crate) fn lookup<'a, R>(&'a self, records: &'a R, repairs: &'a [Repair]) -> Lookup<'a, R> {
        Lookup {
            records,
            schema: &self.schema,
            contexts: self.settings.naming_contexts(),
            indexes: &self.indexes,
            repairs,
            groups: self.group_source(records, repairs),
            peer: None,
        }
    }

    /// Returns the access rules as they apply to `identity`, with the groups in `records`.
    pub(crate) fn asker<'a, R: Records>(
        &'a self,
        records: &'a R,
        repairs: &'a [Repair],
        identity: &'a Identity,
        peer: Option<&'a Peer>,
    ) -> Asker<'a, R> {
        let mut lookup = Lookup { peer, ..self.lookup(records, repairs) };
        lookup.groups.take_if(|_| !self.access_uses_groups);
        Asker::new(&self.access, identity, lookup)
    }
}
