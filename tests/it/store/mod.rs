//! `DynamoDbStore`: its tables and connections, and what a batch does if the store is slow or down.

pub mod connections;
mod dynamodb;
mod health;
mod outages;
mod warm_up;
