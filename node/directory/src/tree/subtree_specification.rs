//! The value of `subtreeSpecification` (RFC 3672, 2.1), which selects the entries of a subentry.

use bindery_model::dn::NormDn;
use bindery_model::filter::{EntryValues, Filter, ResolvedFilter, Tri};
use bindery_model::schema::Schema;

/// Levels of `and`, `or` and `not`. The parser recurses for each.
const NESTING_MAX: usize = 32;
/// Each exclusion has its own copy of the base. This limits the size of all copies.
const EXCLUSION_BYTES_MAX: usize = 1 << 20;

#[derive(Debug)]
pub(crate) struct SubtreeSpecification {
    pub(crate) base: NormDn,
    /// Excluded subtrees, and whether their top entry stays included (`chopAfter`).
    exclusions: Vec<(NormDn, bool)>,
    minimum: usize,
    maximum: usize,
    filter: Option<ResolvedFilter>,
}

/// The rest of the text.
struct Parser<'a>(&'a str);

impl<'a> Parser<'a> {
    fn take(&mut self, token: &str) -> Option<()> {
        self.0 = self.0.trim_start().strip_prefix(token)?;
        Some(())
    }

    fn word(&mut self) -> &'a str {
        let text = self.0.trim_start();
        let end = text.find(|c: char| !c.is_ascii_alphanumeric() && c != '.' && c != '-').unwrap_or(text.len());
        self.0 = &text[end..];
        &text[..end]
    }

    /// A quote within the string is doubled.
    fn quoted(&mut self) -> Option<String> {
        let mut parts = Vec::new();
        while parts.is_empty() || self.0.starts_with('"') {
            self.take("\"")?;
            let (part, rest) = self.0.split_once('"')?;
            parts.push(part);
            self.0 = rest;
        }
        Some(parts.join("\""))
    }

    fn list<T>(&mut self, mut item: impl FnMut(&mut Self) -> Option<T>) -> Option<Vec<T>> {
        let mut items = Vec::new();
        self.take("{")?;
        while self.take("}").is_none() {
            items.push(item(self)?);
            self.take(",");
        }
        Some(items)
    }

    fn refinement(&mut self, levels: usize) -> Option<Filter> {
        let (levels, kind) = (levels.checked_sub(1)?, self.word());
        self.take(":")?;
        match kind {
            "item" => Some(Filter::Equality { description: b"objectClass".into(), value: self.word().into() }),
            "and" => self.list(|parser| parser.refinement(levels)).map(Filter::And),
            "or" => self.list(|parser| parser.refinement(levels)).map(Filter::Or),
            "not" => self.refinement(levels).map(|inner| Filter::Not(Box::new(inner))),
            _ => None,
        }
    }
}

impl SubtreeSpecification {
    /// Parses `text`, whose names are relative to `parent`, the parent of the subentry.
    pub(crate) fn parse(text: &str, parent: &NormDn, schema: &Schema) -> Option<SubtreeSpecification> {
        let (mut base, mut chops, mut minimum, mut maximum, mut filter) =
            (String::new(), Vec::new(), 0, usize::MAX, None);
        let mut parser = Parser(text);
        parser.list(|parser| {
            match parser.word() {
                "base" => base = parser.quoted()?,
                "minimum" => minimum = parser.word().parse().ok()?,
                "maximum" => maximum = parser.word().parse().ok()?,
                "specificationFilter" => filter = Some(parser.refinement(NESTING_MAX)?.resolve(schema)),
                "specificExclusions" => {
                    chops = parser.list(|parser| {
                        let kind = Some(parser.word()).filter(|kind| ["chopBefore", "chopAfter"].contains(kind))?;
                        parser.take(":")?;
                        Some((parser.quoted()?, kind == "chopAfter"))
                    })?;
                }
                _ => return None,
            }
            Some(())
        })?;
        let below =
            |above: &NormDn, text: &str| NormDn::from_key(&[above.key(), NormDn::parse(text, schema)?.key()].concat());
        let base = below(parent, &base)?;
        if chops.len().saturating_mul(base.key().len()) > EXCLUSION_BYTES_MAX {
            return None;
        }
        let exclusions =
            chops.iter().map(|(name, after)| Some((below(&base, name)?, *after))).collect::<Option<_>>()?;
        parser.0.trim().is_empty().then_some(SubtreeSpecification { base, exclusions, minimum, maximum, filter })
    }

    pub(crate) fn selects(&self, name: &NormDn, values: &dyn EntryValues, schema: &Schema) -> bool {
        name.is_under(&self.base)
            && (self.minimum..=self.maximum).contains(&(name.rdns().len() - self.base.rdns().len()))
            && self.exclusions.iter().all(|(top, keeps_top)| !name.is_under(top) || *keeps_top && name == top)
            && self.filter.as_ref().is_none_or(|filter| filter.evaluate(schema, values) == Tri::True)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bindery_model::entry::{AttributeDescription, Entry};

    /// Returns for `o=x`, its child and its grandchild, all persons, whether `text` selects them.
    fn selected(text: &str) -> Option<[bool; 3]> {
        let schema = Schema::shipped();
        let names = ["o=x", "ou=a,o=x", "cn=b,ou=a,o=x"].map(|dn| NormDn::parse(dn, &schema).unwrap());
        let mut entry = Entry::new();
        entry.push(AttributeDescription::parse(b"objectClass", &schema).unwrap(), b"person".to_vec());
        let specification = SubtreeSpecification::parse(text, &names[0], &schema)?;
        Some(names.map(|name| specification.selects(&name, &entry, &schema)))
    }

    #[test]
    fn every_component_narrows_the_subtree() {
        for (text, expected) in [
            ("{}", [true, true, true]),
            (r#"{ base "OU=A" }"#, [false, true, true]),
            ("{ minimum 1, maximum 1 }", [false, true, false]),
            (r#"{ specificExclusions { chopBefore:"ou=a" } }"#, [true, false, false]),
            (r#"{ specificExclusions { chopAfter: "ou=a" } }"#, [true, true, false]),
            ("{ specificationFilter and:{ item:2.5.6.6, not:item:device } }", [true; 3]),
            ("{ specificationFilter or:{ item:device } }", [false; 3]),
        ] {
            assert_eq!(selected(text), Some(expected), "{text}");
        }
    }

    #[test]
    fn malformed_text_is_refused() {
        let deep = format!("{{ specificationFilter {}item:top }}", "not:".repeat(100_000));
        let (base, chops) = ("a".repeat(200), r#"chopBefore:"ou=b","#.repeat(10_000));
        let wide = format!(r#"{{ base "ou={base}", specificExclusions {{ {chops} }} }}"#);
        for text in ["", "{", "{ base ou=a }", r#"{ base "ou=a }"#, "{ , }", "{ minimum -1 }", "{} x", &deep, &wide] {
            assert_eq!(selected(text), None, "{text:.40}");
        }
    }
}
