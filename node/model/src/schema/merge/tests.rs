//! Tests the reconciliation of definitions.

use super::{Merge, MergeMode, Verdict};
use crate::schema::Schema;

/// Merges `files`, checks that apply would arrive at the same schema, and returns the changes.
fn changes(files: &[&str], mode: MergeMode) -> String {
    let mut merge = Merge::new(Schema::shipped());
    files.iter().for_each(|text| drop(merge.whole_file(text, mode).unwrap()));
    let mut applied = Schema::shipped();
    applied.replace_text(&merge.changes()).unwrap();
    assert!(applied.definitions().eq(merge.schema().definitions()));
    merge.changes()
}

#[test]
fn macros_and_foreign_oids_carry_over_to_later_files() {
    let first = "objectidentifier own 1.2.3\nattributetype ( own:1 NAME 'title' SUP name )";
    let second = "objectclass ( own:3 NAME 'b' SUP a )\nobjectclass ( own:2 NAME 'a' MAY own:1 )";
    assert_eq!(
        changes(&[first, second], MergeMode::Add),
        "objectclass ( 1.2.3.2 NAME 'a' STRUCTURAL MAY title )\nobjectclass ( 1.2.3.3 NAME 'b' SUP a STRUCTURAL )\n"
    );
}

#[test]
fn a_widened_class_keeps_its_oid_and_allows_both_variants() {
    assert_eq!(
        changes(&["objectclass ( 1.2.3 NAME 'automountMap' MUST ou )"], MergeMode::Add),
        "objectclass ( 1.3.6.1.1.1.2.16 NAME 'automountMap' SUP top STRUCTURAL MAY ( description $ automountMapName $ ou ) )\n"
    );
}

#[test]
fn only_an_import_gives_up_a_taken_oid_or_alias() {
    let text = "attributetype ( 2.5.4.3 NAME ( 'own' 'sn' ) SUP name )";
    assert_eq!(changes(&[text], MergeMode::Import), "attributetype ( own-oid NAME 'own' SUP name )\n");
    assert!(Merge::new(Schema::shipped()).whole_file(text, MergeMode::Add).is_err());
}

#[test]
fn conflicts_and_cycles_change_nothing() {
    let mut merge = Merge::new(Schema::shipped());
    let text = "attributetype ( 2.5.4.3 NAME 'cn' SUP name EQUALITY caseExactMatch )\n\
                objectclass ( 2.5.6.6 NAME 'person' AUXILIARY )\nobjectclass ( 1.2.3 NAME 'a' SUP a )";
    let merged = merge.file(text, MergeMode::Add).unwrap();
    assert_eq!(merged.iter().filter(|one| matches!(one.verdict, Verdict::Refused(_))).count(), 3);
    assert_eq!(merge.changes(), "");
}

/// Older nodes must be able to apply the changes.
#[test]
fn the_typo_of_the_dsee_schema_is_corrected() {
    let text = "attributeype ( 1.2.3 NAME 'own' SUP name )";
    assert_eq!(changes(&[text], MergeMode::Add), "attributetype ( 1.2.3 NAME 'own' SUP name )\n");
}
