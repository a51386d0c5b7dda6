//! The type of an item.

use std::collections::HashMap;

use aws_sdk_dynamodb::types::AttributeValue;

/// An item as the AWS SDK holds it.
pub(crate) type Item = HashMap<String, AttributeValue>;
