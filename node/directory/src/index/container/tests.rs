//! Compares containers with ordinary sets.

use super::*;
use proptest::prelude::*;
use std::assert_matches;
use std::collections::BTreeSet;

/// Generates sparse sets, dense sets and runs, to cover all three representations.
fn values() -> impl Strategy<Value = BTreeSet<u16>> {
    let sparse = proptest::collection::btree_set(any::<u16>(), 0..200);
    let close = proptest::collection::btree_set(0u16..500, 0..200);
    let runs = proptest::collection::vec((any::<u16>(), 0u16..9000), 0..6)
        .prop_map(|runs| runs.into_iter().flat_map(|(first, len)| first..=first.saturating_add(len)).collect());
    let steps = (2u16..9, any::<u16>()).prop_map(|(step, to)| (0..to).step_by(usize::from(step)).collect());
    prop_oneof![sparse, close, runs, steps]
}

fn container(set: &BTreeSet<u16>) -> Container {
    Container::from_sorted(&set.iter().copied().collect::<Vec<_>>())
}

fn members(container: &Container) -> BTreeSet<u16> {
    let mut out = BTreeSet::new();
    container.for_each(|value| assert!(out.insert(value)));
    assert_eq!(out.len(), container.len());
    out
}

#[test]
fn appending_to_runs_keeps_the_smallest_form() {
    let mut values: Vec<u16> = (0..500).filter(|value| value % 50 != 7).collect();
    let mut container = Container::from_sorted(&values);
    assert_matches!(container, Container::Runs(_));
    for more in [&[500][..], &[502, 503, 505], &(600..1800).step_by(2).collect::<Vec<u16>>(), &[u16::MAX]] {
        assert_eq!(container.update(&[], more), (0, more.len()));
        values.extend(more);
        assert_eq!(container, Container::from_sorted(&values));
    }
    assert_matches!(container, Container::Array(_));
}

#[test]
fn the_stored_forms_are_fixed() {
    let stored = |values: &[u16]| {
        let mut bytes = Vec::new();
        Container::from_sorted(values).encode(&mut bytes);
        bytes
    };
    // An array wins a tie with runs, and so does a bitmap.
    assert_eq!(stored(&[1, 2, 0x300, 0x301]), [TAG_ARRAY, 1, 0, 2, 0, 0, 3, 1, 3]);
    assert_eq!(stored(&[1, 2, 3, 0xfffe, 0xffff]), [TAG_RUNS, 1, 0, 3, 0, 0xfe, 0xff, 0xff, 0xff]);
    let triples: Vec<u16> = (0..8192).filter(|value| value % 4 != 3).collect();
    assert_eq!(stored(&triples), [&[TAG_BITMAP][..], &[0x77; 1024], &[0; 7168]].concat());
    assert_eq!(stored(&triples[3..])[0], TAG_RUNS);
    assert_eq!(stored(&(0..=u16::MAX).collect::<Vec<_>>()), [TAG_RUNS, 0, 0, 0xff, 0xff]);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(128))]
    #[test]
    fn operations_agree_with_a_set(a in values(), b in values(), from in any::<u16>()) {
        let (x, y) = (container(&a), container(&b));
        prop_assert_eq!(members(&x), a.clone());
        prop_assert_eq!(members(&x.and(&y)), a.intersection(&b).copied().collect::<BTreeSet<_>>());
        let mut both = x.clone();
        both.absorb(&y);
        prop_assert_eq!(members(&both), a.union(&b).copied().collect::<BTreeSet<_>>());
        prop_assert_eq!(members(&x.and_not(&y)), a.difference(&b).copied().collect::<BTreeSet<_>>());
        prop_assert_eq!(x.contains(from), a.contains(&from));
        prop_assert_eq!(x.next_at_or_after(from), a.range(from..).next().copied());
        let list: Vec<u16> = b.iter().copied().collect();
        let mut grown = x.clone();
        prop_assert_eq!(grown.update(&[], &list), (0, b.difference(&a).count()));
        prop_assert_eq!(members(&grown), a.union(&b).copied().collect::<BTreeSet<_>>());
        prop_assert_eq!(grown.update(&list, &[]), (b.len(), 0));
        prop_assert_eq!(members(&grown), a.difference(&b).copied().collect::<BTreeSet<_>>());
        if !a.is_empty() {
            let mut bytes = Vec::new();
            x.encode(&mut bytes);
            prop_assert!(bytes.len() <= 1 + BITMAP_BYTES);
            prop_assert_eq!(Container::decode(&bytes), Ok(x));
        }
    }

    /// Replicas compare the stored bytes, so the form must not depend on the history of a set.
    #[test]
    fn an_update_yields_the_form_of_a_fresh_container(own in values(), removed in values(), added in values()) {
        let list = |set: &BTreeSet<u16>| set.iter().copied().collect::<Vec<_>>();
        let (mut updated, kept) = (container(&own), &own - &removed);
        let counts = updated.update(&list(&removed), &list(&added));
        prop_assert_eq!(counts, (own.len() - kept.len(), added.difference(&kept).count()));
        prop_assert_eq!(updated, container(&(&kept | &added)));
    }

    #[test]
    fn a_bitmap_has_the_runs_of_its_values(own in values()) {
        let fresh = container(&own);
        prop_assert_eq!(Container::Bitmap(fresh.to_words()).normalised(), fresh);
    }

    #[test]
    fn decoding_any_bytes_never_panics(bytes in proptest::collection::vec(any::<u8>(), 0..64)) {
        if let Ok(container) = Container::decode(&bytes) {
            prop_assert!(!members(&container).is_empty());
        }
    }
}
