//! Converts the AWS SDK's `client.put_item()`, `update_item()` and `delete_item()` into a
//! [`Write`].
//!
//! Options that only shape the response, such as `return_values`, are left out: they do not change
//! what is written, and no code can read the response of a builder that is never sent.

use aws_sdk_dynamodb::operation::delete_item::builders::DeleteItemFluentBuilder;
use aws_sdk_dynamodb::operation::put_item::builders::PutItemFluentBuilder;
use aws_sdk_dynamodb::operation::update_item::builders::UpdateItemFluentBuilder;
use aws_sdk_dynamodb::types::{Delete, Put, Update};

use super::write::Write;

/// Copies what all three requests have into the SDK's builder of an action, and builds the write. A
/// missing table stays empty, so that the validation of the transaction reports it.
macro_rules! build_write {
    ($request:ident, $action:expr) => {{
        let action = $action
            .table_name($request.get_table_name().as_deref().unwrap_or_default())
            .set_condition_expression($request.get_condition_expression().clone())
            .set_expression_attribute_names($request.get_expression_attribute_names().clone())
            .set_expression_attribute_values($request.get_expression_attribute_values().clone())
            .set_return_values_on_condition_check_failure(
                $request
                    .get_return_values_on_condition_check_failure()
                    .clone(),
            );
        let mut write = Write::from_built(action.build());
        if $request.get_expected().is_some() || $request.get_conditional_operator().is_some() {
            write.fail(
                "a transaction can't have the legacy `expected` or `conditional_operator`; write \
                 the condition as a `condition_expression`",
            );
        }
        write
    }};
}

impl From<PutItemFluentBuilder> for Write {
    fn from(request: PutItemFluentBuilder) -> Self {
        let item = request.get_item().clone().unwrap_or_default();
        build_write!(request, Put::builder().set_item(Some(item)))
    }
}

impl From<UpdateItemFluentBuilder> for Write {
    fn from(request: UpdateItemFluentBuilder) -> Self {
        let key = request.get_key().clone().unwrap_or_default();
        let expression = request.get_update_expression().as_deref();
        let update = Update::builder()
            .set_key(Some(key))
            .update_expression(expression.unwrap_or_default());
        let mut write = build_write!(request, update);
        if request.get_attribute_updates().is_some() {
            write.fail(
                "a transaction can't have the legacy `attribute_updates`; write the changes as an \
                 `update_expression`",
            );
        } else if expression.is_none() {
            write.fail(
                "an update in a transaction needs an `update_expression`; add one, or create the \
                 item with a put",
            );
        }
        write
    }
}

impl From<DeleteItemFluentBuilder> for Write {
    fn from(request: DeleteItemFluentBuilder) -> Self {
        let key = request.get_key().clone().unwrap_or_default();
        build_write!(request, Delete::builder().set_key(Some(key)))
    }
}
