//! Advice about errors that only a person can fix.

use crate::fixed_text::FixedText::{AllActions, TheFunctions};
use crate::transaction::suspects::is_about_the_key;

const TABLE: &str = "; check the table's name, Region and account, and that it is active";

/// Returns the advice for a DynamoDB error with this code, as the end of a sentence. Several codes
/// have more than one meaning, which the message tells apart.
pub(super) fn advice(code: &str, message: &str) -> Option<String> {
    let is_of_kms = code.starts_with("KMS")
        || code == "InaccessibleEncryptionCredentialsException"
        || ["KMS key", ".kms.", "kms:", "customer master key"]
            .iter()
            .any(|word| message.contains(word))
        // These codes quote names of tables and attributes.
        || (message.contains("KMS") && !code.starts_with("Validation") && !code.starts_with("ResourceNotFound"));
    Some(match code {
        // The name of a role may have these letters, too.
        "AccessDeniedException" if is_of_kms && !message.contains("perform: dynamodb:") => {
            format!("; allow {TheFunctions} role kms:Decrypt on the KMS \
             key that encrypts the table, in its policy and in the key's")
        }
        "AccessDeniedException" => access(message),
        "ThrottlingException" | "RequestLimitExceeded" if is_of_kms => {
            "; KMS throttles the key that encrypts the table: ask for a higher quota of requests"
                .to_owned()
        }
        _ if is_of_kms => format!("; check that the KMS key that encrypts the table is enabled and not \
             scheduled for deletion, and that its policy allows {TheFunctions} role kms:Decrypt"),
        "ResourceNotFoundException" | "ResourceNotFound" => TABLE.to_owned(),
        "ExpiredTokenException" | "UnrecognizedClientException" => {
            format!("; check where {TheFunctions} credentials come from: they have expired, or belong to \
             another account or Region")
        }
        "ValidationException" | "ValidationError"
            if message.contains("Size limit exceeded for Index Key") =>
        {
            "; the partition key of an index takes 2,048 bytes, its sort key 1,024: shorten or hash the value"
                .to_owned()
        }
        "ValidationException" | "ValidationError"
            if message.contains("secondary index key") || message.contains("for Index Key") =>
        {
            "; the key of an index can't be empty, null or of another type: leave the attribute out \
             of an item that has no value for it"
                .to_owned()
        }
        _ => return None,
    })
}

/// Returns the advice for an error of a request that writes or reads a record, if it is about the key.
pub(super) fn key_of_records(message: &str) -> Option<String> {
    let advice = "; if the idempotency table has a partition key and a sort key, name both with \
                  `DynamoDbStore::composite_key`. If its only key is not the string `id`, set `AttributeNames::id`";
    is_about_the_key(message).then(|| advice.to_owned())
}

/// Returns the advice for a denied action. DynamoDB names the action and the resource; a proxy or
/// an emulator may not.
fn access(message: &str) -> String {
    let Some(action) = word_after(message, "perform: ").filter(|action| is_action(action)) else {
        return format!("; allow {TheFunctions} role dynamodb:{AllActions}");
    };
    let table = word_after(message, ":table/").and_then(|path| path.split('/').next());
    let on_table = match table {
        Some(table) if is_table(table) => format!(" on the table {table:?}"),
        _ => String::new(),
    };
    // The role's own policy does not override a boundary, or the policy of an endpoint or an organization.
    let is_of_another =
        word_after(message, "because no ").is_some_and(|policy| policy != "identity-based");
    if is_of_another || message.contains("explicit deny") {
        return format!(
            "; a policy denies {TheFunctions} role {action}{on_table}: change that policy"
        );
    }
    format!("; allow {TheFunctions} role {action}{on_table}")
}

fn word_after<'m>(message: &'m str, before: &str) -> Option<&'m str> {
    let (_, after) = message.split_once(before)?;
    let word = after.split_ascii_whitespace().next()?;
    Some(word.trim_end_matches(['.', ',', ';']))
}

fn is_action(word: &str) -> bool {
    let name = word.strip_prefix("dynamodb:").unwrap_or_default();
    !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_alphabetic())
}

fn is_table(name: &str) -> bool {
    let is_of_names = |c: char| c.is_ascii_alphanumeric() || matches!(c, '_' | '-' | '.');
    !name.is_empty() && name.chars().all(is_of_names)
}

#[cfg(test)]
mod tests {
    use super::advice;

    #[test]
    fn a_name_with_kms_in_it_gets_no_advice_on_encryption() {
        assert_eq!(advice("ValidationError", "Missing the key KMSKeyId"), None);
        let told = advice("ResourceNotFoundException", "Table: KMS-log not found");
        assert_eq!(told.as_deref(), Some(super::TABLE));
    }

    #[test]
    fn a_missing_table_has_one_advice_for_every_request() {
        for code in ["ResourceNotFoundException", "ResourceNotFound"] {
            let told = advice(code, "Requested resource not found");
            assert_eq!(told.as_deref(), Some(super::TABLE));
        }
    }

    #[test]
    fn a_denied_action_is_advised_on_its_table() {
        let denied = "User: arn:aws:sts::1:assumed-role/r/f is not authorized to perform: \
             dynamodb:UpdateItem on resource: arn:aws:dynamodb:eu-west-1:1:table/payments because \
             no identity-based policy allows the dynamodb:UpdateItem action";
        let told = advice("AccessDeniedException", denied).unwrap();
        assert_eq!(
            told,
            "; allow the function's role dynamodb:UpdateItem on the table \"payments\""
        );
        for other in [
            denied.replace("because no", "with an explicit deny in an"),
            denied.replace("identity-based", "VPC endpoint"),
            denied.replace("identity-based policy", "permissions boundary"),
        ] {
            let told = advice("AccessDeniedException", &other).unwrap();
            assert!(told.contains("a policy denies"), "{told}");
        }
        let told = advice("AccessDeniedException", "no").unwrap();
        assert!(told.contains("dynamodb:PutItem"), "{told}");
    }
}
