//! The ways to merge a file.

/// How to treat a definition that differs from an existing one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MergeMode {
    /// Widens built-in definitions, and refuses to change others.
    Add,
    /// Like `Add`, but replaces the definition with the same OID. The caller must check that
    /// stored entries stay valid.
    Replace,
    /// Widens any definition, and gives up aliases and OIDs that are taken.
    Import,
    /// Like `Import`, and spells out what 389 Directory Server implies.
    Import389,
}
