//! Finds dynamic groups and subentries that select nothing because of a mistake in them.

use crate::access::Identity;
use crate::error::DirectoryError;
use crate::state::view::ReadView;
use bindery_model::filter::ResolvedFilter;

impl ReadView {
    /// Returns the DN of each such entry, and the reason.
    ///
    /// # Errors
    /// Fails if the store does.
    pub fn unusable_definitions(&self) -> Result<Vec<(String, String)>, DirectoryError> {
        let mut found = Vec::new();
        if let Some(groups) = self.groups(&self.asker(&Identity::Admin)) {
            let mut urls = Vec::new();
            groups.source.each_url(|group, text| urls.push((group, groups.source.parse_url(text))))?;
            for (group, url) in urls {
                let why = match url {
                    Err(why) => why,
                    Ok(url) if is_never(&url.filter, true) => {
                        "its filter cannot match; check the names of its attributes and its values".to_owned()
                    }
                    Ok(url) if url.tested.iter().any(|id| self.config.virtuals.get(*id).is_some()) => {
                        let why = "a member URL tests a computed attribute, which it never finds".to_owned();
                        found.push((self.dn_of(group)?.unwrap_or_default(), why));
                        continue;
                    }
                    Ok(url) if groups.base_of(&url)?.is_none() => "its base does not exist".to_owned(),
                    Ok(_) => continue,
                };
                found.push((self.dn_of(group)?.unwrap_or_default(), format!("a member URL is ignored: {why}")));
            }
        }
        let why = r#"subtreeSpecification is ignored: write it as in RFC 3672, like { base "ou=people" }"#;
        found.extend(
            self.collections()?
                .all
                .iter()
                .filter(|own| own.specification.is_none())
                .map(|own| (own.dn.clone(), why.to_owned())),
        );
        Ok(found)
    }
}

/// Returns whether its undefined items keep `filter` from ever having the `result`.
fn is_never(filter: &ResolvedFilter, result: bool) -> bool {
    match (filter, result) {
        (ResolvedFilter::Undefined, _) => true,
        (ResolvedFilter::Item { .. }, _) => false,
        (ResolvedFilter::Not(inner), _) => is_never(inner, !result),
        (ResolvedFilter::And(parts), true) | (ResolvedFilter::Or(parts), false) => {
            parts.iter().any(|part| is_never(part, result))
        }
        (ResolvedFilter::And(parts) | ResolvedFilter::Or(parts), _) => parts.iter().all(|part| is_never(part, result)),
    }
}
