//! `letters`: prints the messages of a queue, or saves and deletes some of them.

use std::collections::BTreeSet;
use std::slice;
use std::time::SystemTime;

use aws_sdk_sqs::types::Message;
use serde_json::{Map, Value, json};

use super::queue::Queue;
use super::{backup, event};
use crate::args::Letters;
use crate::clients::Clients;
use crate::failure::Failure;
use crate::interrupt;
use crate::output::{Exit, Progress, print_if_read, tell};

/// Prints or deletes messages, and releases all others, whatever happens.
pub(crate) async fn letters(arguments: Letters) -> Result<Exit, Failure> {
    let sqs = Clients::connect_for([&arguments.queue]).await?.sqs;
    let mut queue = Queue::open_by_name(&sqs, &arguments.queue, None, arguments.yes).await?;
    let exit = print_and_delete(&mut queue, &arguments).await;
    queue.give_back().await;
    Ok(exit?.or_worse(queue.release_exit()))
}

async fn print_and_delete(queue: &mut Queue<'_>, arguments: &Letters) -> Result<Exit, Failure> {
    let prints_all = arguments.ids.is_empty();
    let mut missing = BTreeSet::from_iter(arguments.ids.iter().map(String::as_str));
    let mut found = Vec::new();
    let mut read = 0;
    let progress = Progress::new("messages", Some(queue.size));
    while prints_all || !missing.is_empty() {
        let messages = queue.next().await?;
        if messages.is_empty() {
            break;
        }
        read += messages.len();
        progress.clear();
        for message in messages {
            let is_named = missing.remove(message.message_id().unwrap_or_default());
            if !is_named && !prints_all {
                continue;
            }
            // If the output is cut off, as by `head`, the rest of the queue need not be hidden.
            if !print_if_read(&json_line(&message))? && prints_all {
                return Ok(Exit::Clean);
            }
            if arguments.delete {
                found.push(message);
            }
        }
        progress.show(read);
    }
    drop(progress);

    if prints_all && read == 0 {
        return Err(queue.nothing_received());
    }
    if prints_all || !missing.is_empty() {
        queue.tell_rest("read");
    }
    if prints_all || interrupt::is_asked() {
        return Ok(queue.exit());
    }
    for id in &missing {
        tell(&format!("not found: {id}"));
    }
    if !found.is_empty() {
        delete(queue, &found, arguments).await?;
    }
    Ok(if missing.is_empty() {
        Exit::Clean
    } else {
        Exit::Wrong
    })
}

async fn delete(
    queue: &mut Queue<'_>,
    messages: &[Message],
    arguments: &Letters,
) -> Result<(), Failure> {
    tell(
        "make sure that none of these bodies has made a call, because only that body can close its order. More: docs/operating.md#print-or-delete-dead-letters",
    );
    if arguments.dry_run {
        tell("these messages would be deleted");
        return Ok(());
    }
    if !arguments.yes {
        let question = format!("Delete these {} messages?", messages.len());
        interrupt::confirm(question, "nothing was deleted").await?;
    }
    // The question can outlast the time for which the messages are hidden.
    queue.check_deletable(messages, SystemTime::now())?;
    for message in messages {
        let id = message.message_id().unwrap_or_default();
        if interrupt::is_asked() {
            return Err(Failure::new(format!("interrupted before {id} was deleted")));
        }
        queue.check_deletable(slice::from_ref(message), SystemTime::now())?;
        backup::append(&json_line(message)).map_err(|error| {
            Failure::new(format!(
                "{id} was not deleted, because {} can't be written: {error}",
                backup::FILE
            ))
        })?;
        queue.delete(message).await?;
        tell(&format!("saved in {}, and deleted: {id}", backup::FILE));
    }
    Ok(())
}

/// Returns a message under the names that the AWS CLI uses, so that `aws sqs send-message` accepts its
/// attributes.
fn json_line(message: &Message) -> String {
    let record = event::record(message, "");
    let mut message_attributes = Map::new();
    let attributes = record.get("messageAttributes").and_then(Value::as_object);
    for (name, attribute) in attributes.into_iter().flatten() {
        let mut fields = Map::new();
        for (sqs_name, lambda_name) in [
            ("DataType", "dataType"),
            ("StringValue", "stringValue"),
            ("BinaryValue", "binaryValue"),
        ] {
            if let Some(value @ Value::String(_)) = attribute.get(lambda_name) {
                fields.insert(sqs_name.to_owned(), value.clone());
            }
        }
        message_attributes.insert(name.clone(), fields.into());
    }
    let letter = json!({
        "MessageId": message.message_id,
        "Body": message.body,
        "Attributes": record.get("attributes"),
        "MessageAttributes": message_attributes,
    });
    format!("{letter}\n")
}
