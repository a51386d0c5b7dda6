//! One DynamoDB for each test's thread. The embedded one gets slow with thousands of tables.

use lambda_idempotency_testing::DynamoDb;

thread_local! {
    static DYNAMODB: DynamoDb = DynamoDb::start().unwrap();
}

pub fn of_this_test() -> DynamoDb {
    DYNAMODB.with(DynamoDb::clone)
}
