//! Describes an error of DynamoDB without the values that its message may quote.
//!
//! Errors and logs of this crate never show the contents of an item, but some of DynamoDB's
//! messages do. The error's code decides how much of a message is safe. A message about the caller
//! or a table is shown up to its first quotation. Any other message is only searched for the
//! phrases of [`KNOWN_PHRASES`], and the crate prints its own copy of the phrase. If AWS rewords a
//! message, the error therefore says less, and still shows no value.

use crate::protocol::answer::SetupFault;

/// Codes whose messages describe the caller, a table or the service, and never an item.
const CODES_WITHOUT_ITEMS: [&str; 22] = [
    "AccessDenied",
    "AccessDeniedException",
    "ExpiredTokenException",
    "InaccessibleEncryptionCredentialsException",
    "IncompleteSignatureException",
    "InternalServerError",
    "InvalidSignatureException",
    "LimitExceededException",
    "MissingAuthenticationTokenException",
    "ProvisionedThroughputExceededException",
    "ReplicatedWriteConflictException",
    "RequestExpired",
    "RequestLimitExceeded",
    "RequestTimeout",
    "ResourceNotFound",
    "ResourceNotFoundException",
    "ServiceUnavailable",
    "Throttling",
    "ThrottlingException",
    "TransactionConflictException",
    "TransactionInProgressException",
    "UnrecognizedClientException",
];

const MISSING_KEY: &str = "Missing the key";
const OTHER_SCHEMA: &str = "key element does not match the schema";
const RESERVED_WORD: &str = "reserved keyword:";

/// Phrases of messages that may quote an item, each with its advice. The first match counts.
///
/// The first rows are those of messages that certainly quote a value. A value that happens to
/// contain a later phrase is then not mistaken for DynamoDB's own words.
#[rustfmt::skip]
const KNOWN_PHRASES: &[(&str, &str)] = &[
    ("cannot be converted to a numeric value", ""),
    ("contains duplicates", "; the members of a set must differ"),
    ("failed to satisfy constraint", "; check the names of the tables and the lengths of the keys"),
    (MISSING_KEY, WRONG_KEY),
    ("Type mismatch for key", WRONG_KEY),
    (OTHER_SCHEMA, WRONG_KEY),
    ("One of the required keys was not given", WRONG_KEY),
    ("Size of hashkey", "; a partition key takes at most 2,048 bytes: shorten or hash only longer values"),
    ("Aggregated size of all range keys", "; a sort key takes at most 1,024 bytes: shorten or hash only longer values"),
    ("Size limit exceeded for Index Key", LONG_INDEX_KEY),
    ("Type mismatch for Index Key", WRONG_INDEX_KEY),
    ("secondary index key", WRONG_INDEX_KEY),
    ("key attribute cannot contain an empty", "; a key can't be an empty string or empty bytes"),
    ("Cannot update attribute", "; an update can't change the key of its item"),
    ("cannot include multiple operations on one item", ""),
    (RESERVED_WORD, "; write this name as a placeholder, such as `#name`"),
    ("refers to an attribute that does not exist", MISSING_ATTRIBUTE),
    ("document path provided in the update expression is invalid", MISSING_PARENT),
    ("Two document paths overlap", "; to change a map and also its member, use a `Snapshot` of the item"),
    ("operand in the update expression has an incorrect data type", ""),
    ("Incorrect operand type", ""),
    ("must be distinct", "; compare an attribute with a value or another attribute"),
    ("exceeded the maximum allowed size", ""),
    ("Number overflow", ""),
    ("more than 38 significant digits", ""),
    ("unused in expressions", "; remove the placeholder that no expression uses"),
    ("used in expression is not defined", "; give each `:value` its value"),
    ("used in the document path is not defined", "; give each `#name` its name"),
    ("Invalid UpdateExpression", ""),
    ("Invalid ConditionExpression", ""),
    ("KMS key", UNUSABLE_KMS_KEY),
    ("KMS validation error", UNUSABLE_KMS_KEY),
];

const WRONG_KEY: &str = "; a request needs the key attributes of its table, with their types";
const WRONG_RECORD_KEY: &str = "; if the idempotency table has a partition key and a sort key, \
    name both with `DynamoDbStore::fixed_sort_key` or `DynamoDbStore::composite_key`, and check \
    the order of the arguments. If its only key is not the string `id`, set `AttributeNames::id`";
const LONG_INDEX_KEY: &str = "; the partition key of an index takes 2,048 bytes, its sort key \
    1,024: shorten or hash only longer values";
const WRONG_INDEX_KEY: &str = "; the key of an index can't be empty, null or of another type: \
    leave the attribute out of an item that has no value for it";
const MISSING_ATTRIBUTE: &str = "; read an attribute that may be missing with `if_not_exists`, \
    and write a name such as `a-b` as `#name`";
const MISSING_PARENT: &str = "; an update of a path such as `a.b` creates no map or list `a`: \
    create `a` together with the item, or use a top-level attribute";
const UNUSABLE_KMS_KEY: &str = "; check that the KMS key that encrypts the table is enabled and \
    not scheduled for deletion, and that its policy allows kms:Decrypt";

/// Returns the code of an error, the part of its message that is safe to show, and advice.
///
/// `may_be_record_key` says whether a complaint about a key can mean the key of the idempotency
/// table. It then gets advice on the store's settings.
pub(super) fn describe(code: &str, message: Option<&str>, may_be_record_key: bool) -> String {
    let Some(message) = message else {
        return format!("{code}{}", advice_on_code(code, ""));
    };
    if CODES_WITHOUT_ITEMS.contains(&code) {
        let advice = advice_on_code(code, message);
        return format!("{code}: {}{advice}", before_quotation(message));
    }
    let mut rows = KNOWN_PHRASES.iter();
    let Some(&(phrase, mut advice)) = rows.find(|(phrase, _)| message.contains(phrase)) else {
        return format!("{code} (its message is left out, because it may quote values)");
    };
    if advice == WRONG_KEY && may_be_record_key {
        advice = WRONG_RECORD_KEY;
    }
    match (phrase, name_after(message, phrase)) {
        (MISSING_KEY, Some(name)) => format!("{code}: {phrase} {name} in the item{advice}"),
        (RESERVED_WORD, Some(name)) => format!("{code}: {phrase} {name}{advice}"),
        _ => format!("{code}: {phrase}{advice}"),
    }
}

/// Returns a string up to its first quotation mark, bracket or line break. For example, the message
/// about a wrong signature also quotes the request, with the session token.
pub(super) fn before_quotation(text: &str) -> String {
    match text.split_once(['"', '\'', '`', '[', '{', '\n', '\r']) {
        Some((before, _)) => format!("{} …", before.trim_end()),
        None => text.to_owned(),
    }
}

/// Returns the word after a phrase, if that word looks like the name of an attribute.
fn name_after<'m>(message: &'m str, phrase: &str) -> Option<&'m str> {
    let (_, after) = message.split_once(phrase)?;
    let word = after.split_whitespace().next()?;
    word.starts_with(|first: char| first.is_alphabetic() || first == '_')
        .then_some(word)
}

/// Returns the mistake in the caller's setup that an error shows.
pub(super) fn setup_fault(code: &str, message: Option<&str>) -> Option<SetupFault> {
    let message = message.unwrap_or_default();
    match code {
        "AccessDenied" | "AccessDeniedException" => {
            Some(if message.contains("perform: dynamodb:") {
                SetupFault::ActionDenied
            } else if mentions_kms(message) {
                SetupFault::KmsKeyDenied
            } else {
                SetupFault::Denied
            })
        }
        "ExpiredTokenException" | "UnrecognizedClientException" => Some(SetupFault::BadCredentials),
        _ => message
            .contains(OTHER_SCHEMA)
            .then_some(SetupFault::WrongKey),
    }
}

/// DynamoDB passes a denial or throttling by KMS on under its own codes.
fn mentions_kms(message: &str) -> bool {
    message.contains("KMS") || message.contains("kms:")
}

/// Returns the advice on an error about a table or its KMS key. The text begins with a semicolon, so that
/// it can be appended to the error. It is empty if there is no advice.
fn advice_on_code(code: &str, message: &str) -> &'static str {
    match code {
        "ThrottlingException" | "RequestLimitExceeded" if mentions_kms(message) => {
            "; KMS throttles the key that encrypts the table: ask for a higher quota of requests"
        }
        "ResourceNotFound" | "ResourceNotFoundException" => {
            "; check the table's name, Region and account, and that it is active"
        }
        "InaccessibleEncryptionCredentialsException" => UNUSABLE_KMS_KEY,
        _ => "",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn invalid(message: &str) -> String {
        describe("ValidationException", Some(message), false)
    }

    #[test]
    fn nothing_around_a_known_phrase_is_shown() {
        for (phrase, _) in KNOWN_PHRASES {
            let text = invalid(&format!("Ann {phrase} 4111 Ann"));
            assert!(text.contains(phrase), "{text}");
            assert!(!text.contains("Ann") && !text.contains("4111"), "{text}");
        }
    }

    #[test]
    fn a_value_that_contains_a_phrase_is_not_taken_for_a_name() {
        for message in [
            "The parameter cannot be converted to a numeric value: Missing the key Ann",
            "Input collection [reserved keyword: Ann] contains duplicates.",
        ] {
            assert!(!invalid(message).contains("Ann"), "{message}");
        }
    }

    #[test]
    fn a_wrong_key_is_a_fault_that_the_command_can_explain() {
        let message = Some("The provided key element does not match the schema");
        let fault = setup_fault("ValidationException", message);
        assert_eq!(fault, Some(SetupFault::WrongKey));
    }

    #[test]
    fn a_name_with_kms_in_it_gets_no_advice_on_encryption() {
        let missing_table = Some("Table: KMS-log not found");
        for text in [
            invalid("Missing the key KMSKeyId in the item"),
            describe("ResourceNotFoundException", missing_table, true),
        ] {
            assert!(text.contains("KMS") && !text.contains("Decrypt"), "{text}");
        }
    }
}
