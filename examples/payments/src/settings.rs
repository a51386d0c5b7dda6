//! The function's settings from its environment.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use lambda_idempotency::Retention;

/// The function's tables, its retention of payments, and its use of requests.
#[derive(Clone, Debug)]
pub struct Settings {
    /// The table of idempotency records: `IDEMPOTENCY_TABLE`.
    pub idempotency_table: String,
    /// The table of payments: `PAYMENTS_TABLE`.
    pub payments_table: String,
    /// The table of balances: `ACCOUNTS_TABLE`.
    pub accounts_table: String,
    /// The ledger of the payment provider: `CHARGES_TABLE`. Without it, there is no provider.
    pub charges_table: Option<String>,
    /// The retention of records: `RETENTION_DAYS`, or the library's default if it is not set.
    pub retention: Retention,
    /// The longest wait of a commit for others of its batch, in milliseconds: `GROUP_LINGER_MS`. Without it,
    /// each payment takes requests of its own.
    pub group_linger: Option<Duration>,
    /// Whether the function sets when a failed payment comes back, and sends those that can never succeed to the
    /// dead-letter queue: `RETRY_CONTROL=true`. Its role has to allow it.
    pub retry_control: bool,
    /// The namespace of the function's CloudWatch metrics: `METRICS_NAMESPACE`. Default `payments`.
    pub metrics_namespace: String,
}

impl Settings {
    /// Reads the environment variables of this process.
    ///
    /// # Errors
    ///
    /// Names the first variable that is missing or that can't be used.
    pub fn from_env() -> Result<Self, SettingsError> {
        Self::read(|name| std::env::var(name).ok())
    }

    fn read(variable: impl Fn(&str) -> Option<String>) -> Result<Self, SettingsError> {
        let variable = |name| variable(name).filter(|value| !value.trim().is_empty());
        let table = |name, purpose| {
            variable(name).ok_or_else(|| {
                SettingsError(format!(
                    "the environment variable {name} is not set: it names the table {purpose}"
                ))
            })
        };
        let retention = variable("RETENTION_DAYS")
            .map(|days| whole("RETENTION_DAYS", &days, "days"))
            .transpose()?;
        let linger = variable("GROUP_LINGER_MS")
            .map(|millis| whole("GROUP_LINGER_MS", &millis, "milliseconds"))
            .transpose()?;
        Ok(Self {
            idempotency_table: table("IDEMPOTENCY_TABLE", "of idempotency records")?,
            payments_table: table("PAYMENTS_TABLE", "of payments")?,
            accounts_table: table("ACCOUNTS_TABLE", "of balances")?,
            charges_table: variable("CHARGES_TABLE"),
            retention: retention.map_or_default(Retention::days),
            group_linger: linger.map(Duration::from_millis),
            retry_control: variable("RETRY_CONTROL").is_some_and(|value| value == "true"),
            metrics_namespace: variable("METRICS_NAMESPACE")
                .unwrap_or_else(|| "payments".to_owned()),
        })
    }
}

/// Reads a whole number of these units.
fn whole<N: FromStr>(name: &str, value: &str, units: &str) -> Result<N, SettingsError> {
    value.trim().parse().map_err(|_| {
        SettingsError(format!(
            "the environment variable {name} is {value:?}: it must be a whole number of {units}"
        ))
    })
}

/// An environment variable that is missing or that can't be used.
pub struct SettingsError(String);

impl fmt::Display for SettingsError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl fmt::Debug for SettingsError {
    /// Writes the sentence alone, because `main` prints the error that it returns in this form.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for SettingsError {}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(variables: &[(&str, &str)]) -> Result<Settings, SettingsError> {
        Settings::read(|name| {
            let (_, value) = variables.iter().find(|(known, _)| *known == name)?;
            Some((*value).to_owned())
        })
    }

    const TABLES: [(&str, &str); 3] = [
        ("IDEMPOTENCY_TABLE", "records"),
        ("PAYMENTS_TABLE", "payments"),
        ("ACCOUNTS_TABLE", "accounts"),
    ];

    #[test]
    fn the_error_names_the_variable_that_is_missing_or_empty() {
        for (left_out, _) in TABLES {
            let others =
                TABLES.map(|(name, value)| (name, if name == left_out { "" } else { value }));
            for variables in [&others[..], &[]] {
                let error = read(variables)
                    .expect_err("a table has no name")
                    .to_string();
                assert!(variables.is_empty() || error.contains(left_out), "{error}");
                assert!(error.contains("_TABLE") && !error.contains('\n'), "{error}");
            }
        }
    }

    #[test]
    fn a_provider_is_optional() -> Result<(), SettingsError> {
        assert_eq!(read(&TABLES)?.charges_table, None);
        let with = |name| read(&[&TABLES[..], &[("CHARGES_TABLE", name)]].concat());
        assert_eq!(with(" ")?.charges_table, None);
        assert_eq!(with("charges")?.charges_table.as_deref(), Some("charges"));
        Ok(())
    }

    #[test]
    fn the_retention_is_in_days_and_optional() -> Result<(), SettingsError> {
        assert_eq!(read(&TABLES)?.retention, Retention::default());
        let with = |days| read(&[&TABLES[..], &[("RETENTION_DAYS", days)]].concat());
        assert_eq!(with("42")?.retention, Retention::days(42));
        for days in ["soon", "-1", "1.5"] {
            let error = with(days).expect_err("not a number of days").to_string();
            assert!(error.contains("RETENTION_DAYS"), "{error}");
        }
        Ok(())
    }
    #[test]
    fn requests_are_shared_only_if_a_linger_is_set() -> Result<(), SettingsError> {
        assert_eq!(read(&TABLES)?.group_linger, None);
        let with = |millis| read(&[&TABLES[..], &[("GROUP_LINGER_MS", millis)]].concat());
        assert_eq!(with("20")?.group_linger, Some(Duration::from_millis(20)));
        for millis in ["20ms", "-1", "0.5"] {
            let error = with(millis).expect_err("not a number of milliseconds");
            assert!(error.to_string().contains("GROUP_LINGER_MS"), "{error}");
        }
        Ok(())
    }
}
