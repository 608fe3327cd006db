//! Normalised DNs: byte keys that are equal exactly when the DNs match (RFC 4517, 4.2.15).

/// A normalised RDN.
///
/// The key lists the AVAs by attribute ID, each as the ID, the length of the normalised value and
/// the value. A zero byte ends the key, so keys can be concatenated without ambiguity.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct NormRdn(pub(crate) Vec<u8>);

impl NormRdn {
    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }

    /// Returns the attribute ID and the normalised value, unless the RDN has several.
    pub(crate) fn single(&self) -> Option<(usize, &[u8])> {
        let (attribute, rest) = take_varint(&self.0)?;
        let (length, rest) = take_varint(rest)?;
        (rest.len() == length + 1).then(|| (attribute, &rest[..length]))
    }

    /// Returns the attribute ID and the normalised value of each complete AVA in `key`.
    pub(crate) fn avas(mut key: &[u8]) -> impl Iterator<Item = (usize, &[u8])> {
        std::iter::from_fn(move || {
            let (attribute, rest) = take_varint(key).filter(|(attribute, _)| *attribute != 0)?;
            let (length, rest) = take_varint(rest)?;
            let value;
            (value, key) = rest.split_at_checked(length)?;
            Some((attribute, value))
        })
    }

    pub fn into_bytes(self) -> Vec<u8> {
        self.0
    }
}

/// A normalised DN: the keys of its RDNs, leaf first.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub struct NormDn(pub(crate) Vec<NormRdn>);

impl NormDn {
    /// Decodes the result of [`Self::key`]. Returns `None` if `key` is malformed.
    pub fn from_key(key: &[u8]) -> Option<Self> {
        let mut rdns = Vec::new();
        let mut rest = key;
        while !rest.is_empty() {
            let length = rdn_key_length(rest)?;
            let (rdn, after) = rest.split_at(length);
            rdns.push(NormRdn(rdn.to_vec()));
            rest = after;
        }
        rdns.reverse();
        Some(Self(rdns))
    }

    /// Returns the RDNs, leaf first.
    pub fn rdns(&self) -> &[NormRdn] {
        &self.0
    }

    pub fn is_root(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the parent's DN, or `None` for the root.
    pub fn parent(&self) -> Option<Self> {
        let (_, above) = self.0.split_first()?;
        Some(Self(above.to_vec()))
    }

    /// Returns the DN of the child named `rdn`.
    pub fn child(&self, rdn: NormRdn) -> Self {
        Self(std::iter::once(rdn).chain(self.0.iter().cloned()).collect())
    }

    /// Replaces the leaf RDN, which gives the DN of a sibling. Returns the old one, or `None` for
    /// the root.
    pub fn replace_leaf(&mut self, rdn: NormRdn) -> Option<NormRdn> {
        Some(std::mem::replace(self.0.first_mut()?, rdn))
    }

    /// Returns whether this DN is `base` or one of its descendants.
    pub fn is_under(&self, base: &Self) -> bool {
        self.0.ends_with(&base.0)
    }

    /// Returns a key for the whole DN. The RDNs are joined root first, so all keys of a subtree
    /// share a prefix. The root has the empty key.
    pub fn key(&self) -> Vec<u8> {
        let mut key = Vec::with_capacity(self.0.iter().map(|rdn| rdn.0.len()).sum());
        self.key_into(&mut key);
        key
    }

    /// Appends [`Self::key`] to `out`.
    pub fn key_into(&self, out: &mut Vec<u8>) {
        for rdn in self.0.iter().rev() {
            out.extend_from_slice(&rdn.0);
        }
    }
}

/// Returns the length of the first RDN key in `key`.
fn rdn_key_length(key: &[u8]) -> Option<usize> {
    let mut rest = key;
    loop {
        let (attribute, after) = take_varint(rest)?;
        if attribute == 0 {
            return Some(key.len() - after.len()).filter(|length| *length > 1);
        }
        let (length, value) = take_varint(after)?;
        rest = value.get(length..)?;
    }
}

fn take_varint(bytes: &[u8]) -> Option<(usize, &[u8])> {
    let mut value = 0_usize;
    // Five bytes are enough for any attribute ID or value length.
    for (at, &byte) in bytes.iter().enumerate().take(5) {
        value |= usize::from(byte & 0x7f) << (7 * at);
        if byte < 0x80 {
            return Some((value, &bytes[at + 1..]));
        }
    }
    None
}

/// Appends `value` as LEB128: seven bits per byte, least significant first.
pub(crate) fn put_varint(out: &mut Vec<u8>, mut value: usize) {
    while value >= 0x80 {
        out.push((value & 0x7f) as u8 | 0x80);
        value >>= 7;
    }
    out.push((value & 0x7f) as u8);
}
