//! Templates of CloudFormation and SAM, in YAML or JSON.
//!
//! `yaml` parses the text, and `document` applies the transforms. A template can be deployed in
//! many ways, depending on its parameters and conditions, and each way is called a scene (see
//! `scene`). The other modules read one part of the model from a scene, and the rules are applied
//! to each result.

// Indexing a `Value` returns null for what is missing, and never panics.
#![allow(clippy::indexing_slicing)]

mod budget;
mod document;
mod events;
mod findings;
mod flow;
mod functions;
mod mappings;
mod monitoring;
mod outbox;
mod parameters;
mod permissions;
mod relay;
mod scene;
mod sender;
mod signs;
mod tables;
mod text;
mod tree;
mod yaml;

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use self::document::{Document, Resource};
use self::scene::{FUNCTION, Scene, explore};
use crate::model::Deployment;
use crate::report::{Report, Tally};
use crate::rules;
use crate::settings::Settings;

const PSEUDO_PARAMETERS: [&str; 5] = [
    "AWS::AccountId",
    "AWS::Partition",
    "AWS::Region",
    "AWS::StackName",
    "AWS::URLSuffix",
];

/// A parsed template.
#[derive(Clone, Debug)]
pub struct Template {
    root: Value,
}

impl Template {
    /// Reads a template.
    ///
    /// # Errors
    ///
    /// If the text is neither YAML nor JSON, has no resources, or is too large or too deep.
    pub fn parse(text: &str) -> Result<Self, String> {
        Self::from_bytes(text.as_bytes())
    }

    /// Reads the content of a file, in UTF-8, or in UTF-16 with a byte order mark.
    ///
    /// # Errors
    ///
    /// As [`parse`](Self::parse), and if the bytes are not valid in that encoding.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, String> {
        let root = yaml::parse(bytes)?;
        if root["provider"].is_object() && root["Resources"].is_null() {
            return Err("this is a configuration of the Serverless Framework, not a template. Run `serverless package`, \
                        and check .serverless/cloudformation-template-update-stack.json"
                .to_owned());
        }
        if !root["Resources"].is_object() {
            return Err("not a template: it has no Resources".to_owned());
        }
        Ok(Self { root })
    }

    /// Returns whether the settings can give this parameter a value.
    pub fn has_parameter(&self, name: &str) -> bool {
        PSEUDO_PARAMETERS.contains(&name) || self.root["Parameters"].get(name).is_some()
    }

    /// Checks the template with each parameter value that it mentions: allowed values, defaults,
    /// limits, and the values in conditions and maps. Rules that only warn are checked with the
    /// defaults, but in every variant that the template's conditions allow.
    ///
    /// # Errors
    ///
    /// If the settings name a parameter that the template does not have, or a value that it does
    /// not allow. Also if the template expands too far, or an expression is too deep.
    pub fn check(&self, settings: &Settings) -> Result<Report, String> {
        for (name, value) in &settings.parameters {
            if !self.has_parameter(name) {
                return Err(format!("the template has no parameter {name}"));
            }
            let mut later = value
                .split([' ', ','])
                .skip(1)
                .filter_map(|part| part.split_once('='));
            if value.starts_with(['"', '\'']) || later.any(|(other, _)| self.has_parameter(other)) {
                return Err(format!(
                    "the value of {name} has quotes or another parameter: pass one --parameter NAME=VALUE for each"
                ));
            }
            if !parameters::takes(&self.root["Parameters"][name], value) {
                return Err(format!(
                    "the value of {name} is not among its AllowedValues: correct --parameter"
                ));
            }
        }
        let root = document::transformed(&self.root, settings)?;
        let document = Document::new(&root, settings);
        let mut whole = Deployment {
            unread: [
                parameters::open_loops(&self.root, settings),
                document.unread(),
            ]
            .concat(),
            ..Deployment::default()
        };
        let mut by_function = mappings_by_function(&document, &mut whole);
        // A part that can't be read may hold a mapping of any function.
        let is_complete = whole.unread.is_empty();
        let functions: Vec<_> = document.resources(FUNCTION.types).collect();
        let signs: Vec<_> = functions
            .iter()
            .map(|function| functions::signs(&document, *function))
            .collect();
        let mut tally = Tally::default();
        for (function, own) in functions.into_iter().zip(&signs) {
            let mut mappings = by_function.remove(function.id).unwrap_or_default();
            mappings.extend(mappings::events(function));
            if own.excluded().is_none()
                && mappings.is_empty()
                && relay::is_relay(&Scene::new(&document), function)
            {
                whole.note_relay(function.id);
                functions::check_relay(&document, function, &mut tally);
                continue;
            }
            let advice = "give it Metadata: { LambdaIdempotency: true }, or false";
            if let Some(reason) = own.against(&signs, settings, advice) {
                whole.leave_out(function.id, reason, !mappings.is_empty());
                continue;
            }
            if mappings.is_empty() && is_complete {
                whole.without_mapping.push(function.id.to_owned());
            }
            functions::check(&document, function, &mappings, &mut tally);
            outbox::check(&document, function, &mut tally);
        }
        if let Some(limit) = document.exceeded.get() {
            return Err(limit.clone());
        }
        if tally.is_empty() {
            whole
                .notes
                .push("found no Lambda function that uses the crate".to_owned());
        } else {
            whole.fixed_names = Some(text::fixed_names(&root));
            whole.not_looked_at = vec![
                "values of parameters that the template does not name",
                "policies of your organization",
                "readers in other stacks",
                "whether alarms reach anyone",
                "whether AWS accepts the template (run cfn-lint)",
            ];
        }
        Ok(rules::conclude(&whole, tally))
    }
}

/// Returns the `AWS::Lambda::EventSourceMapping` resources, grouped by each function that they may
/// invoke. A mapping whose function is not found is reported as unread.
fn mappings_by_function<'a>(
    document: &'a Document<'a>,
    whole: &mut Deployment,
) -> BTreeMap<&'a str, Vec<Resource<'a>>> {
    let mut by_function = BTreeMap::<_, Vec<_>>::new();
    for mapping in document.resources(&[mappings::MAPPING]) {
        let mut owners = Vec::new();
        let explored = explore(
            document,
            |scene| {
                scene
                    .exists(mapping)
                    .then(|| mappings::owner(scene, mapping))
            },
            |_, owner| owners.extend(owner),
        );
        let ids: BTreeSet<&str> = owners.iter().flatten().map(|owner| owner.id).collect();
        for id in ids {
            by_function.entry(id).or_default().push(mapping);
        }
        let why = owners.into_iter().find_map(Result::err).or(explored.err());
        whole
            .unread
            .extend(why.map(|why| (mapping.id.to_owned(), why)));
    }
    by_function
}
