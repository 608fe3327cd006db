//! Rules on the content of new passwords. A policy holds them in `pwdCheckModuleArg`, in the
//! syntax of OpenLDAP's ppm module. Only the node that receives a password checks them.

/// The points that a password needs if the rules do not say, as in ppm.
const POINTS_DEFAULT: usize = 3;
/// Shorter parts of a name, such as initials, occur in good passwords by chance.
const NAME_PART_CHARS_MIN: usize = 3;
/// The personal values that are looked for in a password, and the parts of each. A client chooses
/// them, and each costs a search.
const PERSONAL_MAX: usize = 128;
/// Each class costs a pass over the password. ppm itself reads fewer lines.
const RULES_MAX: usize = 64;

/// The rule that a password breaks. The text never quotes the password.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum BrokenRule {
    #[error("the password needs characters from at least {needed} of these classes: {classes}")]
    FewClasses { needed: usize, classes: String },
    #[error("the password needs at least {1} of the class {0}")]
    TooFew(String, usize),
    #[error("the password may have at most {1} of the class {0}")]
    TooMany(String, usize),
    #[error("the password may have at most {1} of the class {0} in a row")]
    LongRun(String, usize),
    #[error("the password must not contain any of these characters: {0}")]
    Forbidden(String),
    #[error("the password must not contain a part of the account's name or personal data")]
    Personal,
}

#[derive(Debug, Clone)]
enum Members {
    Listed(String),
    Matching(fn(char) -> bool),
}

#[derive(Debug, Clone)]
struct Class {
    name: String,
    members: Members,
    min: usize,
    /// The class earns no point if this is 0.
    min_for_point: usize,
    /// 0 means no limit.
    max: usize,
}

impl Class {
    fn built_in(name: &str, test: fn(char) -> bool) -> Class {
        Class { name: name.to_owned(), members: Members::Matching(test), min: 0, min_for_point: 1, max: 0 }
    }

    fn has(&self, letter: char) -> bool {
        match &self.members {
            Members::Listed(letters) => letters.contains(letter),
            Members::Matching(test) => test(letter),
        }
    }
}

/// The rules of one policy.
#[derive(Debug, Clone)]
pub struct ContentRules {
    points: usize,
    classes: Vec<Class>,
    forbidden: String,
    /// 0 means no limit.
    run_max: usize,
    /// The password must not contain parts of the account's RDN.
    pub checks_rdn: bool,
    /// Nor parts of the values of these attributes.
    pub attributes: Vec<String>,
    /// The number of lines that were understood.
    pub(crate) understood: usize,
    /// Describes each line that has no effect.
    pub(crate) ignored: Vec<String>,
}

impl ContentRules {
    /// Reads one rule per line. A faulty line does not disable the others.
    pub(crate) fn parse(text: &str) -> ContentRules {
        let mut rules = ContentRules {
            points: POINTS_DEFAULT,
            classes: vec![
                Class::built_in("upperCase", char::is_uppercase),
                Class::built_in("lowerCase", char::is_lowercase),
                Class::built_in("digit", char::is_numeric),
                Class::built_in("special", is_special),
            ],
            forbidden: String::new(),
            run_max: 0,
            checks_rdn: false,
            attributes: Vec::new(),
            understood: 0,
            ignored: Vec::new(),
        };
        let lines = text.trim_start_matches('\u{feff}').lines().map(str::trim).zip(1_usize..);
        let mut lines = lines.filter(|(line, _)| !line.is_empty() && !line.starts_with('#'));
        for (line, number) in lines.by_ref().take(RULES_MAX) {
            match rules.take(&line.split_ascii_whitespace().collect::<Vec<_>>()) {
                Ok(()) => rules.understood += 1,
                Err(why) => rules.ignored.push(format!("line {number} of pwdCheckModuleArg is ignored: {why}")),
            }
        }
        if let Some((_, number)) = lines.next() {
            rules
                .ignored
                .push(format!("pwdCheckModuleArg is ignored from line {number} on: use at most {RULES_MAX} rules"));
        }
        rules
    }

    fn take(&mut self, words: &[&str]) -> Result<(), &'static str> {
        let number = |word: &str| word.parse::<usize>().map_err(|_| "expected a number");
        match words {
            ["minQuality", points] => self.points = number(points)?,
            ["checkRDN", switch] => self.checks_rdn = number(switch)? != 0,
            ["maxConsecutivePerClass", most] => self.run_max = number(most)?,
            ["forbiddenChars", letters @ ..] => self.forbidden = letters.concat(),
            ["checkAttributes", lists @ ..] => {
                let names = lists.iter().flat_map(|list| list.split(',')).filter(|name| !name.is_empty());
                self.attributes = names.map(str::to_owned).collect();
            }
            ["useCracklib" | "maxLength", "0"] | ["cracklibDict", ..] => {}
            ["useCracklib", _] => return Err("cracklib is not available; see the setting password.screen"),
            ["maxLength", _] => return Err("use pwdMaxLength"),
            [name, letters, min, min_for_point, max @ ..] if name.starts_with("class-") && max.len() <= 1 => {
                let class = Class {
                    name: name.trim_start_matches("class-").to_owned(),
                    members: Members::Listed((*letters).to_owned()),
                    min: number(min)?,
                    min_for_point: number(min_for_point)?,
                    max: number(max.first().unwrap_or(&"0"))?,
                };
                self.classes.retain(|known| known.name != class.name);
                self.classes.push(class);
            }
            _ => {
                return Err("expected minQuality N, checkRDN 1, checkAttributes LIST, forbiddenChars CHARS, \
                            maxConsecutivePerClass N or class-NAME CHARS MIN MIN_FOR_POINT, one per line");
            }
        }
        Ok(())
    }

    /// Checks a password. `personal` holds the values that `checks_rdn` and `attributes` select.
    ///
    /// # Errors
    /// Returns the first rule that the password breaks.
    pub fn check(&self, clear: &[u8], personal: &[Vec<u8>]) -> Result<(), BrokenRule> {
        let password = String::from_utf8_lossy(clear);
        if password.chars().any(|letter| self.forbidden.contains(letter)) {
            return Err(BrokenRule::Forbidden(self.forbidden.clone()));
        }
        let mut points = 0;
        for class in &self.classes {
            let runs = || password.split(|letter| !class.has(letter)).map(|run| run.chars().count());
            let count: usize = runs().sum();
            if count < class.min {
                return Err(BrokenRule::TooFew(class.name.clone(), class.min));
            }
            if class.max > 0 && count > class.max {
                return Err(BrokenRule::TooMany(class.name.clone(), class.max));
            }
            if self.run_max > 0 && runs().any(|run| run > self.run_max) {
                return Err(BrokenRule::LongRun(class.name.clone(), self.run_max));
            }
            points += usize::from((1..=count).contains(&class.min_for_point));
        }
        if points < self.points {
            let names: Vec<&str> = self.classes.iter().map(|class| class.name.as_str()).collect();
            return Err(BrokenRule::FewClasses { needed: self.points, classes: names.join(", ") });
        }
        let password = password.to_lowercase();
        if personal.iter().take(PERSONAL_MAX).any(|value| has_part_of(&password, value)) {
            Err(BrokenRule::Personal)
        } else {
            Ok(())
        }
    }
}

fn is_special(letter: char) -> bool {
    !(letter.is_uppercase() || letter.is_lowercase() || letter.is_numeric())
}

/// Ignores the domain of an address, or "com" would be forbidden for everybody.
fn has_part_of(lowercase_password: &str, value: &[u8]) -> bool {
    let value = String::from_utf8_lossy(value).to_lowercase();
    let parts = value.split('@').next().unwrap_or_default().split(|letter: char| !letter.is_alphanumeric());
    parts
        .take(PERSONAL_MAX)
        .any(|part| part.chars().count() >= NAME_PART_CHARS_MIN && lowercase_password.contains(part))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_rule_separates_a_good_password_from_a_bad_one() {
        let personal = [b"J. Lovelace".to_vec(), b"ada@example.com".to_vec()];
        for (text, good, bad) in [
            ("", "Ärger7", "ärger7"),
            ("\u{feff}# strict\r\nminQuality 4\r\n", "aB3!", "aB34"),
            ("forbiddenChars ;#", "aB3!", "aB3#"),
            ("maxConsecutivePerClass 2", "abC3de", "abcD3"),
            ("class-digit 0123456789 2 1", "aB34", "aB3!"),
            ("class-digit 0123456789 0 2", "aB34", "aB3"),
            ("class-smile :) 0 1 2", "aB:)", "aB:))"),
            ("", "Jcom7", "7LOVElace"),
        ] {
            let rules = ContentRules::parse(text);
            assert_eq!((rules.ignored.len(), rules.check(good.as_bytes(), &personal)), (0, Ok(())), "{text}");
            assert!(rules.check(bad.as_bytes(), &personal).is_err(), "{text}");
        }
    }

    #[test]
    fn faulty_lines_are_reported_and_the_others_apply() {
        let rules = ContentRules::parse("minQuality many\n\nuseCracklib 1\nclass-x\ncheckRDN 1");
        assert_eq!(rules.ignored.iter().map(|text| &text[..6]).collect::<Vec<_>>(), ["line 1", "line 3", "line 4"]);
        assert!(rules.checks_rdn);
    }
}
