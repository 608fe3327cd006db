use bindery_directory::command::ExistingMode;
use bindery_model::ldif::{RawRecord, Reader};

use super::*;
use crate::admin::load::job::Options;

const OPTIONS: Options = Options {
    dry_run: false,
    continue_on_error: false,
    existing: ExistingMode::Error,
    mirror: false,
    max_deletions: None,
    clear: ClearPolicy::Hash(2),
    scheme: password::Scheme::Argon2id,
    block_bytes: 1 << 20,
};

/// Parses `text` and describes the result for each record.
fn entries(text: &str, options: Options) -> Vec<String> {
    let counters = Counters::default();
    let (schema, settings) = (Schema::shipped().into(), Arc::default());
    let interpreter = Interpreter::new(options, schema, settings, IdMagic::default(), None, &counters);
    let mut reader = Reader::new(text.as_bytes());
    let mut raw = RawRecord::default();
    let mut words = Vec::new();
    while reader.read_raw(&mut raw).unwrap() {
        let parsed = raw.parse().map_err(Fault::from).and_then(|record| interpreter.entry(record));
        words.push(match parsed {
            Ok(parsed) => format!("{}:{}, {} clear", parsed.line, parsed.add.dn, parsed.clear.len()),
            Err(Fault::Entry(problem)) => format!("problem {}:{}", problem.line, problem.dn),
            Err(Fault::Stop(why)) => format!("stop: {why}"),
        });
    }
    words
}

#[test]
fn an_invalid_record_is_reported_and_parsing_continues() {
    let text = "dn: cn=1,dc=x\ncn: 1\n\ndn: cn=2,dc=x\nnonsense\n\ndn: cn=3,dc=x\nchangetype: delete\n\ndn: cn=4,dc=x\ncn: 4\n";
    assert_eq!(
        entries(text, OPTIONS),
        ["1:cn=1,dc=x, 0 clear", "problem 5:cn=2,dc=x", "problem 8:cn=3,dc=x", "10:cn=4,dc=x, 0 clear"]
    );
}

#[test]
fn clear_passwords_are_found_and_counted() {
    let entry = |at: usize| {
        format!(
            "dn: cn={at},dc=x\ncn: {at}\nUserPassword: clear\nuserPassword: {{SSHA}}cRDDKDKZJJrwJm2qjGzaqw7d2Z1vVHk=\n\n"
        )
    };
    let text = entry(1) + &entry(2) + &entry(3);
    let read = entries(&text, OPTIONS);
    assert_eq!(read[..2], ["1:cn=1,dc=x, 1 clear", "6:cn=2,dc=x, 1 clear"]);
    assert!(read[2].starts_with("stop: line 13: more than 2 clear passwords; load with"), "{read:?}");
    let refuse = Options { clear: ClearPolicy::Refuse, ..OPTIONS };
    assert_eq!(entries(&entry(1), refuse), ["problem 3:cn=1,dc=x"]);
}
