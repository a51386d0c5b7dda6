//! Reads `IDEMPOTENCY_DISABLED`, which turns protection off for local work.
//!
//! Outside of Lambda, the value `true` does that. In Lambda the value has to be the function's own
//! name, so that a variable copied from a local setup can't leave a deployed function unprotected.

/// The environment variable that turns protection off.
const SWITCH: &str = "IDEMPOTENCY_DISABLED";

/// The environment variable by which the crate knows that it runs in Lambda, or in an emulator of
/// Lambda.
const FUNCTION_NAME: &str = "AWS_LAMBDA_FUNCTION_NAME";

/// The effect of `IDEMPOTENCY_DISABLED`. A process is protected if it uses idempotency records.
#[derive(Debug, PartialEq, Eq)]
enum Setting {
    Protected,
    Disabled,
    /// The variable is set in the Lambda function with this name, but to another value than that
    /// name, so protection stays on.
    IgnoredInLambda(String),
    /// The value is neither `true` nor `false`, so protection stays on.
    Unknown,
}

/// Returns whether this process runs without protection. Logs a line if protection is off, or if
/// the variable is ignored.
pub(super) fn is_disabled() -> bool {
    let setting = read(|name| {
        let value = std::env::var_os(name)?;
        Some(value.to_string_lossy().into_owned())
    });
    match &setting {
        Setting::Protected => {}
        Setting::Disabled => tracing::warn!(
            "PROTECTION IS OFF, because {SWITCH} is set: every delivery and every call takes effect again. \
             Use this for local work only"
        ),
        Setting::IgnoredInLambda(function) => tracing::error!(
            "{SWITCH} is ignored, because this is the Lambda function {function:?}: it stays \
             protected. Remove the variable. In Lambda, it turns protection off only if its value \
             is the function's own name"
        ),
        Setting::Unknown => tracing::warn!(
            "{SWITCH} is neither `true` nor `false`, and protection stays on; write `true` to turn it off"
        ),
    }
    setting == Setting::Disabled
}

fn read(variable: impl Fn(&str) -> Option<String>) -> Setting {
    let switch = variable(SWITCH).unwrap_or_default();
    match (switch.as_str(), variable(FUNCTION_NAME)) {
        ("" | "false", _) => Setting::Protected,
        (name, Some(function)) if name == function => Setting::Disabled,
        (_, Some(function)) => Setting::IgnoredInLambda(function),
        ("true", None) => Setting::Disabled,
        (_, None) => Setting::Unknown,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_deployed_function_is_unprotected_only_by_its_own_name() {
        let ignored = || Setting::IgnoredInLambda("pay".to_owned());
        for (switch, function, setting) in [
            (None, None, Setting::Protected),
            (None, Some("pay"), Setting::Protected),
            (Some(""), Some("pay"), Setting::Protected),
            (Some("false"), Some("pay"), Setting::Protected),
            (Some("true"), Some("pay"), ignored()),
            (Some("PAY"), Some("pay"), ignored()),
            (Some("other"), Some("pay"), ignored()),
            (Some("pay"), Some("pay"), Setting::Disabled),
            (
                Some("true"),
                Some(""),
                Setting::IgnoredInLambda(String::new()),
            ),
            (Some("true"), None, Setting::Disabled),
            (Some("false"), None, Setting::Protected),
            (Some("1"), None, Setting::Unknown),
            (Some("pay"), None, Setting::Unknown),
        ] {
            let read = read(|name| {
                let value = match name {
                    SWITCH => switch,
                    FUNCTION_NAME => function,
                    other => panic!("{other} was read"),
                };
                value.map(str::to_owned)
            });
            assert_eq!(read, setting, "{switch:?} {function:?}");
        }
    }
}
