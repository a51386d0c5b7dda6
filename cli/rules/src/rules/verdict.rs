//! The result of one rule for one part of a deployment.

use crate::model::Read;

/// Follows each fix that moves messages to another table or reader, to which they look new.
pub(super) const WAIT: &str = "If the function is deployed, first let its earlier messages finish: \
     see docs/changing.md#change-the-key-or-the-consumer";

/// The result of a rule, or the reason why it could not be checked.
pub(super) type Verdict = Read<Ruling>;

pub(super) enum Ruling {
    Pass,
    /// The rule is about something that this part does not have.
    Inapplicable,
    Problems(Vec<Problem>),
}

#[derive(Default)]
pub(super) struct Problem {
    pub(super) description: String,
    pub(super) template: String,
    pub(super) command: String,
    pub(super) place: Option<&'static str>,
    pub(super) topic: String,
    pub(super) demand: u64,
    pub(super) shortfall: Option<Shortfall>,
}

/// A property whose value is less than AWS accepts.
pub(super) struct Shortfall {
    pub(super) property: &'static str,
    pub(super) value: u64,
    pub(super) least: u64,
}

/// Takes a property and its value. Returns the name of the parameter that sets the property, if it
/// has that value only because its `MinValue` allows it.
pub(crate) type ParameterAtMinimum<'a> = &'a dyn Fn(&str, u64) -> Option<String>;

impl Problem {
    /// Creates a problem with its fix: the lines of a template, and a command or nothing.
    pub(super) fn new(
        description: String,
        template: impl Into<String>,
        command: impl Into<String>,
    ) -> Self {
        Self {
            description,
            template: template.into(),
            command: command.into(),
            ..Self::default()
        }
    }

    /// Names the part of the template to which the fix belongs, if it is not the rule's usual one.
    pub(super) fn in_the(mut self, place: &'static str) -> Self {
        self.place = Some(place);
        self
    }

    /// Sets a topic. The report shows one problem per topic for each rule and part.
    pub(super) fn about(mut self, topic: impl Into<String>) -> Self {
        self.topic = topic.into();
        self
    }

    /// Sets how much the fix asks for, such as a number of seconds. If the problem occurs with
    /// several parameter values, the report shows the one that asks for the most, because its fix
    /// covers the others.
    pub(super) fn demanding(mut self, demand: u64) -> Self {
        self.demand = demand;
        self
    }

    /// Moves the fix to a parameter if only its `MinValue` is too low. A fixed value in the property
    /// would replace the parameter.
    pub(super) fn traced_to_parameter(mut self, at_minimum: ParameterAtMinimum<'_>) -> Self {
        if let Some(shortfall) = self.shortfall.take()
            && let Some(parameter) = at_minimum(shortfall.property, shortfall.value)
        {
            self.description += &format!("; the MinValue of the parameter {parameter} is too low");
            self.template = format!("MinValue: {}", shortfall.least);
            self.place = Some("parameter");
        }
        self
    }
}

impl From<Problem> for Verdict {
    fn from(problem: Problem) -> Self {
        Ok(Ruling::Problems(vec![problem]))
    }
}

/// Returns a verdict of one plain problem.
pub(super) fn problem(
    description: String,
    template: impl Into<String>,
    command: impl Into<String>,
) -> Verdict {
    Problem::new(description, template, command).into()
}

/// Combines verdicts. If one could not be checked, the problems of the others are still reported.
pub(super) fn together(verdicts: impl IntoIterator<Item = Verdict>) -> Verdict {
    let mut problems = Vec::new();
    let mut otherwise = Ok(Ruling::Pass);
    for verdict in verdicts {
        match verdict {
            Ok(Ruling::Problems(found)) => problems.extend(found),
            Ok(_) => {}
            Err(why) => otherwise = otherwise.and(Err(why)),
        }
    }
    if problems.is_empty() {
        otherwise
    } else {
        Ok(Ruling::Problems(problems))
    }
}
