//! Collects the schema definitions that Bindery does not ship.

use std::collections::BTreeMap;

use bindery_ctl::output::counted;
use bindery_model::schema::{Merge, MergeMode, Merged, Schema, Verdict, slapd_keyword};

use super::directives::{Directive, Origin};
use super::report::Notes;
use super::report::Outcome::{Needless, Open, Taken};

/// OpenLDAP's OID arc. Only its configuration, monitor and log entries use these definitions.
const OPENLDAP_ARC: &str = "1.3.6.1.4.1.4203.";

/// A replicated 389 server writes this attribute into an entry of its own, but defines it nowhere.
const KEEP_ALIVE_389: &str =
    "attributetype ( keepalivetimestamp-oid NAME 'keepalivetimestamp' SYNTAX 1.3.6.1.4.1.1466.115.121.1.15 )";

/// Returns the schema file keyword for a definition, or `None` for any other directive.
pub fn keyword(directive: &Directive) -> Option<&'static str> {
    slapd_keyword(&directive.key())
}

/// Returns whether a definition is built into slapd. Users sometimes add their own definitions to
/// the same entry.
fn is_slapd_definition(text: &str, merge: &Merge) -> bool {
    let schema = merge.schema();
    let oid = text.trim_start_matches(['(', ' ']).split_whitespace().next().unwrap_or_default();
    merge.numeric_oid(oid).is_none_or(|oid| {
        oid.starts_with(OPENLDAP_ARC) || schema.attribute(&oid).is_some() || schema.object_class(&oid).is_some()
    })
}

/// Returns whether `posixGroup` is structural, as in `nis.schema`.
pub fn has_structural_groups(directives: &[Directive]) -> bool {
    directives.iter().filter(|one| keyword(one) == Some("objectclass")).any(|one| {
        let has = |word: &str| one.text.split_whitespace().any(|own| own.eq_ignore_ascii_case(word));
        has("'posixGroup'") && has("STRUCTURAL")
    })
}

/// Returns the resulting schema and the text of the definitions to add.
pub fn collect(directives: &[Directive], notes: &mut Notes) -> (Schema, String) {
    let mut merge = Merge::new(Schema::shipped());
    let defined = |wanted: &'static str| directives.iter().filter(move |one| keyword(one) == Some(wanted));
    for directive in defined("objectidentifier").chain(defined("ldapsyntax")) {
        if let Err(problem) = merge_one(&mut merge, directive) {
            notes.add(directive, Open, problem);
        }
    }
    let (own, mut waiting): (Vec<&Directive>, Vec<&Directive>) = defined("attributetype")
        .chain(defined("objectclass"))
        .partition(|one| one.origin == Origin::BuiltIn && is_slapd_definition(&one.text, &merge));
    if let Some(directive) = own.last() {
        notes.add(directive, Needless, "schema: slapd's built-in definitions");
    }
    let mut done = Vec::new();
    // Definitions may depend on later ones, so retry until a pass makes no progress.
    loop {
        let mut refused = Vec::new();
        for &directive in &waiting {
            match merge_one(&mut merge, directive) {
                Ok(merged) => done.extend(merged.into_iter().map(|one| (directive, one))),
                Err(problem) => refused.push((directive, problem)),
            }
        }
        if refused.len() == waiting.len() {
            for (directive, problem) in refused {
                let problem = problem.replace('\n', "\n    ");
                notes.add(directive, Open, format!("{problem}; entries that depend on this definition may not load"));
            }
            break;
        }
        waiting = refused.into_iter().map(|(directive, _)| directive).collect();
    }
    for (directive, merged) in done.iter().filter(|(one, _)| one.text.to_ascii_uppercase().contains("X-ORDERED")) {
        let text = "X-ORDERED has no effect: a prefix such as {0} is part of the value, and nothing renumbers it";
        notes.add(directive, Open, format!("{}: {text}", merged.name));
    }
    summarise(&done, notes);
    for directive in defined("ditcontentrule") {
        notes.add(directive, Open, "content rules are not supported: object classes alone determine the attributes");
    }
    if let Some(directive) = directives.iter().find(|one| one.origin == Origin::Schema389) {
        if merge.schema().attribute("nsUniqueId").is_some()
            && merge.schema().attribute("keepalivetimestamp").is_none()
            && let Err(error) = merge.whole_file(KEEP_ALIVE_389, MergeMode::Import389)
        {
            notes.add(directive, Open, error.problem);
        }
        let text = "aci values, roles, CoS and the password policies of 389 load, but have no effect: set access rules \
                    with \"bindery access set\" before the load";
        notes.add(&Directive { name: "aci".to_owned(), ..directive.clone() }, Open, text);
    }
    (merge.schema().clone(), merge.changes())
}

fn merge_one(merge: &mut Merge, directive: &Directive) -> Result<Vec<Merged>, String> {
    let mode = if directive.origin == Origin::Schema389 { MergeMode::Import389 } else { MergeMode::Import };
    let text = format!("{} {}", keyword(directive).unwrap_or_default(), directive.text);
    merge.whole_file(&text, mode).map_err(|error| error.problem)
}

/// Writes one note per file and one per kind of difference, so that real conflicts stand out.
fn summarise(done: &[(&Directive, Merged)], notes: &mut Notes) {
    let mut files: BTreeMap<&str, (&Directive, u64)> = BTreeMap::new();
    let mut differences = BTreeMap::new();
    for &(directive, ref merged) in done {
        files.entry(&directive.place.file).or_insert((directive, 0)).1 += u64::from(merged.verdict == Verdict::Added);
        let widened =
            matches!(merged.verdict, Verdict::Widened(_)).then_some((Taken, "schema: widened to allow both variants"));
        for (outcome, text) in widened.into_iter().chain(merged.caveat.map(|text| (Open, text))) {
            differences.entry(text).or_insert((directive, outcome, Vec::new())).2.push(merged.name.as_str());
        }
    }
    for (first, added) in files.into_values() {
        match added {
            0 => notes.add(first, Needless, "schema: it comes with Bindery"),
            _ => notes.add(first, Taken, format!("schema: {}", counted(added, "definition", "definitions"))),
        }
    }
    for (text, (first, outcome, names)) in differences {
        notes.add(first, outcome, format!("{text}: {}", names.join(", ")));
    }
}
