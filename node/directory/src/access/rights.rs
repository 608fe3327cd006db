//! Privileges and levels, as OpenLDAP's `slapd.access(5)` names them.

use std::fmt;

/// A set of privileges on an attribute or an entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Rights(u8);

impl Rights {
    pub const NONE: Rights = Rights(0);
    /// `d`: learn from an error that the target exists.
    pub const DISCLOSE: Rights = Rights(1);
    /// `x`: use for authentication.
    pub const AUTH: Rights = Rights(1 << 1);
    /// `c`: compare.
    pub const COMPARE: Rights = Rights(1 << 2);
    /// `s`: use in a filter.
    pub const SEARCH: Rights = Rights(1 << 3);
    /// `r`: read.
    pub const READ: Rights = Rights(1 << 4);
    /// `a`: add values or entries.
    pub const ADD: Rights = Rights(1 << 5);
    /// `z`: delete values or entries.
    pub const DELETE: Rights = Rights(1 << 6);
    /// `w`: add and delete.
    pub const WRITE: Rights = Rights::ADD.with(Rights::DELETE);
    /// `m`: manage. On `userPassword`, it makes the client a password administrator.
    pub const MANAGE: Rights = Rights(1 << 7);
    /// The level `auth`.
    pub const AUTH_LEVEL: Rights = Rights::DISCLOSE.with(Rights::AUTH);
    /// The level `read`, which includes all lower levels.
    pub const READ_LEVEL: Rights = Rights::AUTH_LEVEL.with(Rights::COMPARE).with(Rights::SEARCH).with(Rights::READ);
    /// The level `write`, which includes all lower levels.
    pub const WRITE_LEVEL: Rights = Rights::READ_LEVEL.with(Rights::WRITE);
    /// The level `manage`.
    pub const ALL: Rights = Rights::WRITE_LEVEL.with(Rights::MANAGE);

    /// The named levels. Each includes the previous ones, except that `delete` does not include
    /// `add`.
    const LEVELS: [(&'static str, Rights); 10] = [
        ("none", Rights::NONE),
        ("disclose", Rights::DISCLOSE),
        ("auth", Rights::AUTH_LEVEL),
        ("compare", Rights::AUTH_LEVEL.with(Rights::COMPARE)),
        ("search", Rights::AUTH_LEVEL.with(Rights::COMPARE).with(Rights::SEARCH)),
        ("read", Rights::READ_LEVEL),
        ("add", Rights::READ_LEVEL.with(Rights::ADD)),
        ("delete", Rights::READ_LEVEL.with(Rights::DELETE)),
        ("write", Rights::WRITE_LEVEL),
        ("manage", Rights::ALL),
    ];

    /// The privilege letters. `w` precedes `a` and `z`, so that formatting prefers it.
    const LETTERS: [(char, Rights); 9] = [
        ('m', Rights::MANAGE),
        ('w', Rights::WRITE),
        ('a', Rights::ADD),
        ('z', Rights::DELETE),
        ('r', Rights::READ),
        ('s', Rights::SEARCH),
        ('c', Rights::COMPARE),
        ('x', Rights::AUTH),
        ('d', Rights::DISCLOSE),
    ];

    /// Returns whether all of `other` are granted.
    pub const fn has(self, other: Rights) -> bool {
        self.0 & other.0 == other.0
    }

    /// Returns whether any of `other` are granted.
    pub const fn has_any(self, other: Rights) -> bool {
        self.0 & other.0 != 0
    }

    /// Returns the union.
    pub const fn with(self, other: Rights) -> Rights {
        Rights(self.0 | other.0)
    }

    /// Returns the intersection.
    pub const fn within(self, other: Rights) -> Rights {
        Rights(self.0 & other.0)
    }

    /// Returns the privileges that are not in `other`.
    pub const fn without(self, other: Rights) -> Rights {
        Rights(self.0 & !other.0)
    }

    /// Looks up a level by name.
    pub fn level(name: &str) -> Option<Rights> {
        Rights::LEVELS.iter().find(|(known, _)| known.eq_ignore_ascii_case(name)).map(|(_, rights)| *rights)
    }

    /// Parses privilege letters. `0` means no privileges.
    pub fn letters(text: &str) -> Option<Rights> {
        if text == "0" {
            return Some(Rights::NONE);
        }
        let letter =
            |letter: char| Rights::LETTERS.iter().find(|(known, _)| *known == letter).map(|(_, rights)| *rights);
        text.chars().try_fold(Rights::NONE, |rights, next| Some(rights.with(letter(next)?)))
    }

    fn write_letters(self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self == Rights::NONE {
            return out.write_str("0");
        }
        let mut left = self;
        for (letter, rights) in Rights::LETTERS {
            if left.has(rights) {
                left = left.without(rights);
                write!(out, "{letter}")?;
            }
        }
        Ok(())
    }
}

/// Writes the name of the level if there is one, and otherwise `=` and the letters.
impl fmt::Display for Rights {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some((name, _)) = Rights::LEVELS.iter().find(|(_, rights)| rights == self) {
            return out.write_str(name);
        }
        out.write_str("=")?;
        self.write_letters(out)
    }
}

/// The effect of a clause on the rights accumulated so far.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Grant {
    /// Replaces them (a level, or `=`).
    Set(Rights),
    /// Adds privileges (`+`).
    Add(Rights),
    /// Removes privileges (`-`).
    Remove(Rights),
}

impl Grant {
    /// Parses a level, or a sign followed by privilege letters.
    pub fn parse(text: &str) -> Option<Grant> {
        let letters = |rest| Rights::letters(rest).filter(|_| !str::is_empty(rest));
        match text.split_at_checked(1) {
            Some(("=", rest)) => letters(rest).map(Grant::Set),
            Some(("+", rest)) => letters(rest).map(Grant::Add),
            Some(("-", rest)) => letters(rest).map(Grant::Remove),
            _ => Rights::level(text).map(Grant::Set),
        }
    }

    /// Returns the result of applying this grant to `before`.
    pub fn apply(self, before: Rights) -> Rights {
        match self {
            Grant::Set(rights) => rights,
            Grant::Add(rights) => before.with(rights),
            Grant::Remove(rights) => before.without(rights),
        }
    }
}

impl fmt::Display for Grant {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (sign, rights) = match self {
            Grant::Set(rights) => return rights.fmt(out),
            Grant::Add(rights) => ("+", rights),
            Grant::Remove(rights) => ("-", rights),
        };
        out.write_str(sign)?;
        rights.write_letters(out)
    }
}
