//! Limits on the complexity of a message, independent of its size in bytes.

/// Hard cap on [`Limits::filter_depth`]. The decoder and all later stages recurse into filters,
/// using a few hundred bytes of stack per level.
pub const MAX_FILTER_DEPTH: usize = 1000;

/// Maximum element counts. The decoder checks them before it allocates.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Limits {
    /// Levels of AND, OR and NOT, capped at [`MAX_FILTER_DEPTH`]. Programs that join terms two
    /// at a time need many, and slapd allows 1,000.
    pub filter_depth: usize,
    /// Nodes per filter, including substring pieces. SSSD and mail gateways send up to about
    /// 1,000.
    pub filter_terms: usize,
    /// Controls per message. About 30 controls exist, and none may be repeated.
    pub controls: usize,
    /// Attribute selectors per search or read-entry control.
    pub selectors: usize,
    /// Attributes per add request or received entry.
    pub attributes: usize,
    /// Changes per modify request. Some clients send one change per value.
    pub changes: usize,
    /// List elements per control, such as sort keys or dereference specifications.
    pub control_elements: usize,
}

impl Limits {
    pub const DEFAULT: Limits = Limits {
        filter_depth: MAX_FILTER_DEPTH,
        filter_terms: 10_000,
        controls: 64,
        selectors: 10_000,
        attributes: 10_000,
        changes: 100_000,
        control_elements: 64,
    };
}

impl Default for Limits {
    fn default() -> Self {
        Self::DEFAULT
    }
}
