//! Changes each form of a container in place, without visiting the values that stay.
//!
//! The given values are strictly ascending. Each function returns how many of them changed the
//! set.

pub(super) fn remove_values(own: &mut Vec<u16>, values: &[u16]) -> usize {
    // The values before `kept` are in their final places, and those from `next` on have not moved.
    let (mut kept, mut next) = (0, 0);
    for value in values {
        let Ok(between) = own[next..].binary_search(value) else { continue };
        if kept < next {
            own.copy_within(next..next + between, kept);
        }
        (kept, next) = (kept + between, next + between + 1);
    }
    own.drain(kept..next);
    next - kept
}

pub(super) fn add_values(own: &mut Vec<u16>, values: &[u16]) -> usize {
    let before = own.len();
    // Ids are allocated in ascending order, so most writes append.
    let (inner, appended) = values.split_at(values.partition_point(|value| Some(value) <= own.last()));
    // Merge from the back, into room for all values. Those already present leave a gap.
    own.extend_from_slice(values);
    let (mut unmoved, mut merged) = (before, own.len() - appended.len());
    for value in inner.iter().rev() {
        let Err(at) = own[..unmoved].binary_search(value) else { continue };
        merged -= unmoved - at + 1;
        own.copy_within(at..unmoved, merged + 1);
        own[merged] = *value;
        unmoved = at;
    }
    own.drain(unmoved..merged);
    own.len() - before
}

pub(super) fn set_bits(words: &mut [u64], values: &[u16], is_member: bool) -> usize {
    let mut changed = 0;
    for value in values {
        let (word, bit) = (&mut words[usize::from(*value) / 64], 1 << (value % 64));
        if (*word & bit != 0) != is_member {
            *word ^= bit;
            changed += 1;
        }
    }
    changed
}

pub(super) fn remove_from_runs(runs: &mut Vec<(u16, u16)>, values: &[u16]) -> usize {
    let mut removed = 0;
    for &value in values {
        let at = runs.partition_point(|(_, last)| *last < value);
        let Some(&(first, last)) = runs.get(at).filter(|(first, _)| *first <= value) else { continue };
        match (first == value, last == value) {
            (true, true) => drop(runs.remove(at)),
            (true, false) => runs[at].0 += 1,
            (false, true) => runs[at].1 -= 1,
            (false, false) => {
                runs[at].1 = value - 1;
                runs.insert(at + 1, (value + 1, last));
            }
        }
        removed += 1;
    }
    removed
}

pub(super) fn add_to_runs(runs: &mut Vec<(u16, u16)>, values: &[u16]) -> usize {
    let mut added = 0;
    for &value in values {
        let at = runs.partition_point(|(_, last)| *last < value);
        let next = runs.get(at).map(|(first, _)| *first);
        if next.is_some_and(|first| first <= value) {
            continue;
        }
        let joins_previous = at > 0 && runs[at - 1].1 + 1 == value;
        match (joins_previous, next.is_some_and(|first| first - 1 == value)) {
            (true, true) => runs[at - 1].1 = runs.remove(at).1,
            (true, false) => runs[at - 1].1 = value,
            (false, true) => runs[at].0 = value,
            (false, false) => runs.insert(at, (value, value)),
        }
        added += 1;
    }
    added
}
