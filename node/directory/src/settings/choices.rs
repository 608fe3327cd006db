//! The values of the settings that name one of a few alternatives.

/// The consistency level of reads.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum ReadLevel {
    /// Reads are linearisable, and fail without a quorum.
    Strict,
    /// Reads are linearisable while there is a quorum, and otherwise see the last applied state.
    #[default]
    Prefer,
    /// Reads see the last state that this node has applied.
    Local,
}

impl ReadLevel {
    pub(super) const ALL: [ReadLevel; 3] = [ReadLevel::Strict, ReadLevel::Prefer, ReadLevel::Local];

    pub(super) const fn name(self) -> &'static str {
        match self {
            ReadLevel::Strict => "strict",
            ReadLevel::Prefer => "prefer",
            ReadLevel::Local => "local",
        }
    }

    pub(super) fn find(name: &str) -> Option<ReadLevel> {
        ReadLevel::ALL.into_iter().find(|level| level.name() == name)
    }
}

/// A SASL mechanism.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mechanism {
    External,
    ScramSha256Plus,
    ScramSha256,
    Plain,
    Anonymous,
}

impl Mechanism {
    pub const ALL: [Mechanism; 5] = [
        Mechanism::External,
        Mechanism::ScramSha256Plus,
        Mechanism::ScramSha256,
        Mechanism::Plain,
        Mechanism::Anonymous,
    ];

    pub const fn name(self) -> &'static str {
        match self {
            Mechanism::External => "EXTERNAL",
            Mechanism::ScramSha256Plus => "SCRAM-SHA-256-PLUS",
            Mechanism::ScramSha256 => "SCRAM-SHA-256",
            Mechanism::Plain => "PLAIN",
            Mechanism::Anonymous => "ANONYMOUS",
        }
    }

    pub fn find(name: &[u8]) -> Option<Mechanism> {
        Mechanism::ALL.into_iter().find(|own| own.name().as_bytes().eq_ignore_ascii_case(name))
    }
}
