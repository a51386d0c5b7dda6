//! The rules for alarms on queues.

use super::Feed;
use super::verdict::{Problem, Ruling, Verdict, problem};
use crate::model::Alarm;

pub(super) fn oldest_message(alarm: &Alarm) -> Verdict {
    let hidden = alarm.visibility.clone()?;
    let threshold = alarm.threshold.clone()?;
    let needed = 2 * hidden;
    if threshold >= needed {
        return Ok(Ruling::Pass);
    }
    Problem::new(
        format!(
            "a message that is done by its second receive is up to {needed} s old, and the alarm fires at \
             {threshold} s"
        ),
        format!("Threshold: {needed}"),
        "",).demanding(needed).into()
}

pub(super) fn dead_letters(feed: &Feed<'_>) -> Verdict {
    let redrive = feed.redrive()?;
    let Some((queue, has_alarm)) =
        redrive.and_then(|redrive| Some((&redrive.target, redrive.has_alarm.clone()?)))
    else {
        return Ok(Ruling::Inapplicable);
    };
    if has_alarm? {
        return Ok(Ruling::Pass);
    }
    problem(
        format!("no alarm shows messages in {queue}: they are lost when its retention ends"),
        format!(
            "{queue}Alarm: {{ Type: AWS::CloudWatch::Alarm, Properties: {{ Namespace: AWS/SQS, MetricName: \
             ApproximateNumberOfMessagesVisible, Dimensions: [{{ Name: QueueName, Value: !GetAtt {queue}.QueueName }}], \
             Statistic: Maximum, Period: 60, EvaluationPeriods: 1, Threshold: 0, ComparisonOperator: \
             GreaterThanThreshold }} }} # add your AlarmActions"
        ),
        "",
    )
}
