//! Turns `log.level` into filter directives.

use tracing_subscriber::filter::LevelFilter;

const DEFAULT: LevelFilter = LevelFilter::INFO;

/// Returns the directives for a level, or for a list in the syntax of `RUST_LOG`.
pub fn directives(text: &str, warnings: &mut Vec<String>) -> String {
    let parts: Vec<&str> = text.split(',').map(str::trim).filter(|part| !part.is_empty()).collect();
    let list = parts.join(",");
    if list.is_empty() {
        return of_level(DEFAULT);
    }
    if let Ok(level) = list.to_ascii_lowercase().replace("warning", "warn").parse() {
        return of_level(level);
    }
    // Any unknown word passes as the name of a module, and would silence all other modules.
    let enables_bindery = |part: &&str| part.starts_with("bindery") || part.parse::<LevelFilter>().is_ok();
    let is_misspelt = |part: &&str| !part.contains('=') && !enables_bindery(part);
    let has_level = parts.iter().any(|part| part.parse::<LevelFilter>().is_ok());
    if has_level || parts.iter().any(enables_bindery) && !parts.iter().any(is_misspelt) {
        return list;
    }
    warnings.push(format!("log.level: {text:?} names no level (error, warn, info or debug); using {DEFAULT}"));
    format!("{},{list}", of_level(DEFAULT))
}

/// Libraries are capped at `info`, because their debug output of thousands of lines per second can
/// disrupt elections. openraft and h2 are silenced because they log unanswered and cancelled
/// messages, whereas `bindery_raft` reports an unreachable peer once.
fn of_level(own: LevelFilter) -> String {
    format!("{},openraft=off,h2=off,bindery={own}", own.min(LevelFilter::INFO))
}
