//! A container holds the low 16 bits of the ids in one chunk. A chunk is a range of ids that share
//! their high 48 bits.
//!
//! A container is a sorted array, a bitmap or a list of runs, whichever is smallest. Empty
//! containers are never stored. Encoded containers come from disk, so decoding checks every
//! invariant that the operations rely on.

mod edit;
#[cfg(test)]
mod tests;

use std::ops::RangeInclusive;

/// Above this count a bitmap (8 KiB) is smaller than an array of two bytes per id.
pub const ARRAY_MAX: usize = 4096;

const WORDS: usize = 1024;
const BITMAP_BYTES: usize = WORDS * 8;

/// Room in a decoded array for the ids that a typical batch adds, which saves a reallocation.
const SPARE_VALUES: usize = 16;

/// Up to this size, merging two arrays costs less than going through a bitmap.
const MERGED_MAX: usize = 128;

const TAG_ARRAY: u8 = 0;
const TAG_BITMAP: u8 = 1;
const TAG_RUNS: u8 = 2;

/// The reason why a container could not be decoded.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ContainerError {
    /// The record is empty, or its tag is unknown.
    #[error("unknown container form")]
    Form,
    /// The length is invalid for the tag.
    #[error("container length does not fit its form")]
    Length,
    /// Ids or runs are not strictly ascending.
    #[error("container ids are not ascending")]
    Order,
}

/// The set of low 16 bits of one chunk.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Container {
    /// Ascending values, at most [`ARRAY_MAX`] once normalised.
    Array(Vec<u16>),
    /// 65,536 bits.
    Bitmap(Box<[u64; WORDS]>),
    /// Ascending ranges with a gap between neighbours.
    Runs(Vec<(u16, u16)>),
}

fn set_range(words: &mut [u64; WORDS], range: RangeInclusive<u16>) {
    let (first, last) = (usize::from(*range.start()), usize::from(*range.end()));
    let (first_word, last_word) = (first / 64, last / 64);
    let head = u64::MAX << (first % 64);
    let tail = u64::MAX >> (63 - last % 64);
    if first_word == last_word {
        words[first_word] |= head & tail;
        return;
    }
    words[first_word] |= head;
    for word in &mut words[first_word + 1..last_word] {
        *word = u64::MAX;
    }
    words[last_word] |= tail;
}

fn empty_words() -> Box<[u64; WORDS]> {
    Box::new([0; WORDS])
}

/// Returns each item with its successor. Unlike loops over `windows`, folds over this vectorise.
fn neighbours<T>(items: &[T]) -> impl Iterator<Item = (&T, &T)> {
    items.iter().zip(items.get(1..).unwrap_or_default())
}

/// Returns the runs of a bitmap, in time that depends on their number and not on their length.
fn runs_of(words: &[u64; WORDS], count: usize) -> Vec<(u16, u16)> {
    let mut runs: Vec<(u16, u16)> = Vec::with_capacity(count);
    for (index, word) in words.iter().enumerate() {
        let mut rest = *word;
        while rest != 0 {
            let start = rest.trailing_zeros();
            let end = start + (rest >> start).trailing_ones();
            let (first, last) = ((index * 64) as u16 + start as u16, (index * 64) as u16 + (end - 1) as u16);
            match runs.last_mut() {
                Some((_, before)) if *before + 1 == first => *before = last,
                _ => runs.push((first, last)),
            }
            rest &= u64::MAX.checked_shl(end).unwrap_or(0);
        }
    }
    runs
}

/// Returns the intersection of two lists of runs.
fn overlaps(mut a: &[(u16, u16)], mut b: &[(u16, u16)]) -> Vec<(u16, u16)> {
    let mut both = Vec::new();
    while let ([own, a_rest @ ..], [other, b_rest @ ..]) = (a, b) {
        let (first, last) = (own.0.max(other.0), own.1.min(other.1));
        both.extend((first <= last).then_some((first, last)));
        (a, b) = if own.1 < other.1 { (a_rest, b) } else { (a, b_rest) };
    }
    both
}

impl Container {
    /// Creates a container from strictly ascending values.
    pub fn from_sorted(values: &[u16]) -> Container {
        debug_assert!(values.windows(2).all(|pair| pair[0] < pair[1]));
        Container::Array(values.to_vec()).normalised()
    }

    /// Returns the number of ids, at most 65,536.
    pub fn len(&self) -> usize {
        match self {
            Container::Array(values) => values.len(),
            Container::Bitmap(words) => words.iter().map(|word| word.count_ones() as usize).sum(),
            Container::Runs(runs) => runs.iter().map(|(first, last)| usize::from(last - first) + 1).sum(),
        }
    }

    /// Returns the memory that the container takes on the heap.
    pub fn bytes(&self) -> usize {
        match self {
            Container::Array(values) => values.capacity() * size_of::<u16>(),
            Container::Bitmap(_) => BITMAP_BYTES,
            Container::Runs(runs) => runs.capacity() * size_of::<(u16, u16)>(),
        }
    }

    pub fn is_empty(&self) -> bool {
        match self {
            Container::Array(values) => values.is_empty(),
            Container::Bitmap(words) => words.iter().all(|word| *word == 0),
            Container::Runs(runs) => runs.is_empty(),
        }
    }

    pub fn contains(&self, value: u16) -> bool {
        match self {
            Container::Array(values) => values.binary_search(&value).is_ok(),
            Container::Bitmap(words) => words[usize::from(value) / 64] >> (value % 64) & 1 == 1,
            Container::Runs(runs) => {
                let after = runs.partition_point(|(first, _)| *first <= value);
                after > 0 && runs[after - 1].1 >= value
            }
        }
    }

    /// Returns the smallest member that is at least `from`.
    pub fn next_at_or_after(&self, from: u16) -> Option<u16> {
        match self {
            Container::Array(values) => values.get(values.partition_point(|value| *value < from)).copied(),
            Container::Bitmap(words) => {
                let start = usize::from(from) / 64;
                let masked = words[start] & (u64::MAX << (from % 64));
                if masked != 0 {
                    return Some((start * 64) as u16 + masked.trailing_zeros() as u16);
                }
                (start + 1..WORDS)
                    .find(|index| words[*index] != 0)
                    .map(|index| (index * 64) as u16 + words[index].trailing_zeros() as u16)
            }
            Container::Runs(runs) => {
                let at = runs.partition_point(|(_, last)| *last < from);
                runs.get(at).map(|(first, _)| (*first).max(from))
            }
        }
    }

    /// Calls `visit` for each member in ascending order.
    pub fn for_each(&self, mut visit: impl FnMut(u16)) {
        match self {
            Container::Array(values) => values.iter().copied().for_each(visit),
            Container::Bitmap(words) => {
                for (index, word) in words.iter().enumerate() {
                    let mut rest = *word;
                    while rest != 0 {
                        visit((index * 64) as u16 + rest.trailing_zeros() as u16);
                        rest &= rest - 1;
                    }
                }
            }
            Container::Runs(runs) => {
                for (first, last) in runs {
                    (*first..=*last).for_each(&mut visit);
                }
            }
        }
    }

    fn to_words(&self) -> Box<[u64; WORDS]> {
        if let Container::Bitmap(words) = self {
            return words.clone();
        }
        let mut words = empty_words();
        self.set_in(&mut words);
        words
    }

    /// Sets the bit of each member.
    fn set_in(&self, words: &mut [u64; WORDS]) {
        match self {
            Container::Array(values) => {
                for value in values {
                    words[usize::from(*value) / 64] |= 1 << (value % 64);
                }
            }
            Container::Bitmap(own) => {
                for (word, more) in words.iter_mut().zip(own.iter()) {
                    *word |= more;
                }
            }
            Container::Runs(runs) => {
                for (first, last) in runs {
                    set_range(words, *first..=*last);
                }
            }
        }
    }

    fn run_count(&self) -> usize {
        match self {
            Container::Array(values) => {
                // Counting in 16 bits lets the compiler compare eight pairs at once.
                let joined = neighbours(values).fold(0u16, |sum, (a, b)| sum + u16::from(b.wrapping_sub(*a) == 1));
                values.len() - usize::from(joined)
            }
            Container::Bitmap(words) => {
                let mut before = 0;
                let mut count = 0;
                for word in words.iter() {
                    count += (word & !((word << 1) | before)).count_ones() as usize;
                    before = word >> 63;
                }
                count
            }
            Container::Runs(runs) => runs.len(),
        }
    }

    /// Converts the set to its smallest representation.
    pub fn normalised(self) -> Container {
        let count = self.len();
        let runs = self.run_count();
        let array_bytes = if count <= ARRAY_MAX { count * 2 } else { usize::MAX };
        if runs * 4 < array_bytes.min(BITMAP_BYTES) {
            return Container::Runs(match self {
                Container::Runs(own) => own,
                Container::Bitmap(words) => runs_of(&words, runs),
                Container::Array(values) => {
                    let consecutive = values.chunk_by(|a, b| a + 1 == *b);
                    consecutive.map(|run| (run[0], run[run.len() - 1])).collect()
                }
            });
        }
        if count <= ARRAY_MAX {
            if matches!(self, Container::Array(_)) {
                return self;
            }
            let mut out = Vec::with_capacity(count);
            self.for_each(|value| out.push(value));
            return Container::Array(out);
        }
        match self {
            Container::Bitmap(_) => self,
            other => Container::Bitmap(other.to_words()),
        }
    }

    /// Returns the intersection.
    pub fn and(&self, other: &Container) -> Container {
        match (self, other) {
            (Container::Array(values), set) | (set, Container::Array(values)) => {
                Container::Array(values.iter().copied().filter(|value| set.contains(*value)).collect())
            }
            (Container::Runs(a), Container::Runs(b)) => Container::Runs(overlaps(a, b)).normalised(),
            (a, b) => {
                let mut words = a.to_words();
                for (word, mask) in words.iter_mut().zip(b.to_words().iter()) {
                    *word &= mask;
                }
                Container::Bitmap(words).normalised()
            }
        }
    }

    /// Adds the members of `other`. The set soon becomes a bitmap, and stays one until it is
    /// [normalised](Container::normalised). Further calls then take time only for their own ids.
    pub fn absorb(&mut self, other: &Container) {
        match (&mut *self, other) {
            (Container::Bitmap(words), _) => other.set_in(words),
            (Container::Array(own), Container::Array(more)) if own.len() + more.len() <= MERGED_MAX => {
                *own = merge(own, more);
            }
            _ => {
                let mut words = self.to_words();
                other.set_in(&mut words);
                *self = Container::Bitmap(words);
            }
        }
    }

    /// Returns the members that are not in `other`.
    pub fn and_not(&self, other: &Container) -> Container {
        if let Container::Array(values) = self {
            return Container::Array(values.iter().copied().filter(|value| !other.contains(*value)).collect());
        }
        let mut words = self.to_words();
        for (word, mask) in words.iter_mut().zip(other.to_words().iter()) {
            *word &= !mask;
        }
        Container::Bitmap(words).normalised()
    }

    /// Removes the ascending values `removed` and then adds the ascending values `added`. Returns
    /// how many were present and how many were new.
    pub fn update(&mut self, removed: &[u16], added: &[u16]) -> (usize, usize) {
        let counts = match self {
            Container::Array(values) => (edit::remove_values(values, removed), edit::add_values(values, added)),
            Container::Bitmap(words) => {
                (edit::set_bits(&mut **words, removed, false), edit::set_bits(&mut **words, added, true))
            }
            Container::Runs(runs) => (edit::remove_from_runs(runs, removed), edit::add_to_runs(runs, added)),
        };
        *self = std::mem::replace(self, Container::Array(Vec::new())).normalised();
        counts
    }

    /// Appends the stored form to `out`.
    pub fn encode(&self, out: &mut Vec<u8>) {
        match self {
            Container::Array(values) => {
                out.push(TAG_ARRAY);
                append(out, values, |value| value.to_le_bytes());
            }
            Container::Bitmap(words) => {
                out.push(TAG_BITMAP);
                append(out, &**words, |word| word.to_le_bytes());
            }
            Container::Runs(runs) => {
                out.push(TAG_RUNS);
                append(out, runs, |(first, last)| (u32::from(*first) | u32::from(*last) << 16).to_le_bytes());
            }
        }
    }

    /// Decodes and validates the stored form.
    pub fn decode(bytes: &[u8]) -> Result<Container, ContainerError> {
        let (tag, body) = bytes.split_first().ok_or(ContainerError::Form)?;
        match *tag {
            TAG_ARRAY => decode_array(body),
            TAG_BITMAP => decode_bitmap(body),
            TAG_RUNS => decode_runs(body),
            _ => Err(ContainerError::Form),
        }
    }
}

fn append<T, const N: usize>(out: &mut Vec<u8>, items: &[T], bytes_of: impl Fn(&T) -> [u8; N]) {
    let start = out.len();
    out.resize(start + items.len() * N, 0);
    for (place, item) in out[start..].as_chunks_mut::<N>().0.iter_mut().zip(items) {
        *place = bytes_of(item);
    }
}

fn decode_array(body: &[u8]) -> Result<Container, ContainerError> {
    let (pairs, rest) = body.as_chunks::<2>();
    if pairs.is_empty() || !rest.is_empty() || pairs.len() > ARRAY_MAX {
        return Err(ContainerError::Length);
    }
    let mut values = Vec::with_capacity(pairs.len() + SPARE_VALUES);
    values.extend(pairs.iter().map(|pair| u16::from_le_bytes(*pair)));
    if neighbours(&values).fold(false, |wrong, (a, b)| wrong | (a >= b)) {
        return Err(ContainerError::Order);
    }
    Ok(Container::Array(values))
}

fn decode_bitmap(body: &[u8]) -> Result<Container, ContainerError> {
    if body.len() != BITMAP_BYTES {
        return Err(ContainerError::Length);
    }
    let mut words = empty_words();
    for (word, bytes) in words.iter_mut().zip(body.as_chunks::<8>().0) {
        *word = u64::from_le_bytes(*bytes);
    }
    let container = Container::Bitmap(words);
    if container.is_empty() { Err(ContainerError::Length) } else { Ok(container) }
}

fn decode_runs(body: &[u8]) -> Result<Container, ContainerError> {
    let (quads, rest) = body.as_chunks::<4>();
    if quads.is_empty() || !rest.is_empty() {
        return Err(ContainerError::Length);
    }
    let runs: Vec<(u16, u16)> = quads
        .iter()
        .map(|quad| (u16::from_le_bytes([quad[0], quad[1]]), u16::from_le_bytes([quad[2], quad[3]])))
        .collect();
    let ordered = runs.iter().fold(true, |ordered, (first, last)| ordered & (first <= last))
        && neighbours(&runs).fold(true, |ordered, (a, b)| ordered & (a.1.saturating_add(1) < b.0));
    if ordered { Ok(Container::Runs(runs)) } else { Err(ContainerError::Order) }
}

fn merge(a: &[u16], b: &[u16]) -> Vec<u16> {
    let mut out = Vec::with_capacity(a.len() + b.len());
    let (mut i, mut j) = (0, 0);
    while i < a.len() && j < b.len() {
        match a[i].cmp(&b[j]) {
            std::cmp::Ordering::Less => {
                out.push(a[i]);
                i += 1;
            }
            std::cmp::Ordering::Greater => {
                out.push(b[j]);
                j += 1;
            }
            std::cmp::Ordering::Equal => {
                out.push(a[i]);
                i += 1;
                j += 1;
            }
        }
    }
    out.extend_from_slice(&a[i..]);
    out.extend_from_slice(&b[j..]);
    out
}
