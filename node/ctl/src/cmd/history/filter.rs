//! The options that select changes.

use bindery_proto::admin::ChangeFilter;
use clap::Args;
use time::format_description::well_known::Rfc3339;
use time::{Duration, OffsetDateTime};

const UNIT_SECONDS: [(char, i64); 5] = [('s', 1), ('m', 60), ('h', 3_600), ('d', 86_400), ('w', 604_800)];

#[derive(Debug, Args)]
pub struct FilterArgs {
    /// Show only entries that have or had this name [default: all entries and settings]
    #[arg(value_name = "DN")]
    dn: Option<String>,
    /// Include the entries below DN
    #[arg(long, requires = "dn")]
    subtree: bool,
    /// Show only changes that this user made, also while acting as another
    #[arg(long, value_name = "DN")]
    by: Option<String>,
    /// Begin at this time: an age (30m, 2h, 7d), a date in UTC (2025-03-01) or an RFC 3339 time
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    since: Option<u64>,
    /// Include what the password policy records about logins
    #[arg(long)]
    logins: bool,
}

impl FilterArgs {
    pub fn into_message(self) -> ChangeFilter {
        let FilterArgs { dn, subtree, by, since, logins } = self;
        ChangeFilter { dn: dn.unwrap_or_default(), subtree, by, since_us: since, logins }
    }
}

/// Returns microseconds since 1970.
pub fn parse_time(text: &str) -> Result<u64, &'static str> {
    time_at(text, OffsetDateTime::now_utc()).ok_or(
        "expected an age such as 90s, 30m, 2h, 7d or 4w, a date such as 2025-03-01, \
         or a time such as 2025-03-01T14:30:00Z",
    )
}

fn time_at(text: &str, now: OffsetDateTime) -> Option<u64> {
    let time = match UNIT_SECONDS.iter().find_map(|(unit, seconds)| Some((text.strip_suffix(*unit)?, seconds))) {
        Some((count, seconds)) => {
            now.saturating_sub(Duration::seconds(i64::from(count.parse::<u32>().ok()?) * seconds))
        }
        None => OffsetDateTime::parse(text, &Rfc3339)
            .or_else(|_| OffsetDateTime::parse(&format!("{text}T00:00:00Z"), &Rfc3339))
            .ok()?,
    };
    u64::try_from(time.unix_timestamp_nanos().max(0) / 1_000).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ages_dates_and_times_are_understood() {
        let parse = |text| time_at(text, OffsetDateTime::UNIX_EPOCH + Duration::days(8));
        for text in ["7d", "1w", "168h", "1970-01-02", "1970-01-02T02:00:00+02:00"] {
            assert_eq!(parse(text), Some(86_400_000_000), "{text}");
        }
        assert_eq!(parse("9999w"), Some(0));
        for text in ["", "7", "d", "-1d", "2025-02-30", "2025-03-01T14:30:00", "yesterday"] {
            assert_eq!(parse(text), None, "{text}");
        }
    }
}
