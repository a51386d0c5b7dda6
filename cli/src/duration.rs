//! Durations on the command line, and times in the output.

use std::time::Duration;

use jiff::{Span, SpanRelativeTo, Timestamp};

/// Parses a duration such as `15m`, `7d` or `1d 12h`. A day has 24 hours.
pub(crate) fn parse_duration(text: &str) -> Result<Duration, String> {
    const ADVICE: &str = "write a duration such as 15m, 7d or 1d12h, with larger units first";
    let span: Span = text.trim().parse().map_err(|_| ADVICE)?;
    if span.get_years() != 0 || span.get_months() != 0 {
        return Err("months and years have no fixed length, so write days, such as 30d".to_owned());
    }
    let duration = span.to_duration(SpanRelativeTo::days_are_24_hours());
    Duration::try_from(duration.map_err(|_| ADVICE)?)
        .map_err(|_| "the duration must not be negative".to_owned())
}

/// Formats seconds since the epoch in RFC 3339. A time beyond the year 9999 is cut to that year's end.
pub(crate) fn format_time(seconds: u64) -> String {
    let seconds = i64::try_from(seconds).unwrap_or(i64::MAX);
    let time = Timestamp::from_second(seconds).unwrap_or(Timestamp::MAX);
    format!("{time:.0}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_duration_of_the_manual_and_the_help_keeps_its_meaning() {
        for (text, minutes) in [
            ("15m", 15),
            ("24h", 24 * 60),
            ("3d", 3 * 24 * 60),
            ("7d", 7 * 24 * 60),
            ("28d", 28 * 24 * 60),
            ("365d", 365 * 24 * 60),
            ("1d12h", 36 * 60),
            ("2 weeks", 14 * 24 * 60),
        ] {
            assert_eq!(
                parse_duration(text),
                Ok(Duration::from_mins(minutes)),
                "{text}"
            );
        }
    }

    #[test]
    fn months_years_and_negative_durations_are_rejected() {
        for text in ["1M", "1mo", "P1M", "1y", "-7d", "7d ago", "12h1d", "7", ""] {
            assert!(parse_duration(text).is_err(), "{text}");
        }
    }

    #[test]
    fn any_number_of_seconds_can_be_printed() {
        assert_eq!(format_time(1_790_000_000), "2026-09-21T14:13:20Z");
        for seconds in [253_402_300_799, u64::MAX] {
            assert!(format_time(seconds).starts_with("9999-12-"));
        }
    }
}
