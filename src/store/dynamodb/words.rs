//! The vocabulary of DynamoDB's messages. None of these words reveals anything about an item.

/// Codes whose messages describe the caller, a table or the store, and never an item.
pub(super) const CODES_WITHOUT_ITEMS: [&str; 20] = [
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
    "ResourceNotFoundException",
    "ServiceUnavailable",
    "Throttling",
    "ThrottlingException",
    "TransactionConflictException",
    "TransactionInProgressException",
    "UnrecognizedClientException",
];

/// Keywords and functions of expressions, types, and codes of canceled writes.
pub(super) const OF_EXPRESSIONS: [&str; 42] = [
    "ADD",
    "AND",
    "B",
    "BETWEEN",
    "BOOL",
    "BS",
    "DELETE",
    "EOF",
    "IN",
    "L",
    "M",
    "N",
    "NOT",
    "NS",
    "NULL",
    "OR",
    "REMOVE",
    "S",
    "SET",
    "SS",
    "add",
    "and",
    "attribute_exists",
    "attribute_not_exists",
    "attribute_type",
    "begins_with",
    "contains",
    "delete",
    "if_not_exists",
    "list_append",
    "not",
    "or",
    "remove",
    "set",
    "size",
    "None",
    "ConditionalCheckFailed",
    "ItemCollectionSizeLimitExceeded",
    "ProvisionedThroughputExceeded",
    "ThrottlingError",
    "TransactionConflict",
    "ValidationError",
];

/// The parts of a path to a member of a request, apart from names.
pub(super) const OF_PATHS: [&str; 17] = [
    "clientRequestToken",
    "conditionCheck",
    "conditionExpression",
    "delete",
    "expressionAttributeNames",
    "expressionAttributeValues",
    "item",
    "key",
    "m",
    "member",
    "put",
    "returnValuesOnConditionCheckFailure",
    "tableName",
    "transactItems",
    "update",
    "updateExpression",
    "value",
];

/// Limits that messages name, and counts of errors.
pub(super) const NUMBERS: [&str; 19] = [
    "0", "1", "2", "3", "4MB", "25", "32", "36", "38", "99", "100", "255", "300", "400", "400KB",
    "1024", "2048", "4096", "65535",
];

/// Returns whether a word, in any case, may appear in a message that quotes nothing.
pub(super) fn is_of_messages(word: &str) -> bool {
    let word = word.to_ascii_lowercase();
    word.ends_with("exception") && word.bytes().all(|byte| byte.is_ascii_lowercase())
        || OF_MESSAGES
            .split_ascii_whitespace()
            .any(|known| known == word)
}

const OF_MESSAGES: &str = "\
    input unhandled a access action actions actual add after aggregate aggregated all allow allowed already also an \
    and another any append apply are argument arguments as at attempted attempting attribute \
    attributes attributename attributevalue attributevaluelist attributevalues authorized b be been \
    before being between beyond binary bool boolean both bs but by byte bytes cancellation cancelled \
    canceled cannot can't cause caused character characters check clause clauses client \
    clientrequesttoken code collection comparison comparisonoperator condition conditional \
    conditioncheck conditionexpression conflict conflicts constraint contain contained contains \
    convert converted correct could create credentials data decrypt defined definition delete \
    datatypes deeply deletion denied depth deserialize detected different digit digits disabled distinct document \
    does don't down duplicate duplicates dynamodb each either element elements empty enabled \
    encryption end equal equals error errors exact exactly exceed exceeded exceeding exceeds exist \
    existing exists expected exponent expression expressionattributenames \
    expressionattributevalues expressions failed field fields for format found from function given \
    greater has hash hashkey have higher if in include includes including incorrect index indexes \
    indexkey indexname inside internal into invalid is isn't it item items its key keys keyschema \
    keyword kms l large larger later least length less level levels limit limits list lists \
    literal longer lower m magnitude many map maps match matches max maximum may mb member members \
    message minimum mismatch missing more multiple must n name named names near negative nested \
    nesting new no non none not ns null number numbers numeric of of2048 old on once one only operand \
    operands operation operations operator operators or order other over overflow overlap part \
    parameter parameters parentheses parse partition path paths pattern per please point position primary \
    provide provided put range read reached reason reasons redundant refer reference refers regular remove \
    request requested requests required reserved resource returnvalues rewrite s same satisfy schema \
    second secondary see sequence service serialize server set sets should significant single size sizes \
    small smaller some something sort specific specified specify ss start stored store storing \
    string strings structure supplied support supported syntax table tablename tables than that the \
    them there these this throttled throughput throughputs to token tokens too total transact \
    transaction transactions transactitem transactitems try two type types unable under underflow \
    unexpected union unique unit units unknown unprocessed unrecognized unsupported unused update \
    updated updateexpression updates use used user uses using utf valid validation \
    validationerror value values was were when where which while whose with within without would \
    write writes wrong you your zero \
    conditionalcheckfailed itemcollectionsizelimitexceeded provisionedthroughputexceeded \
    throttlingerror transactionconflict requestentitytoolarge";
