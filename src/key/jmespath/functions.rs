//! The functions that this crate adds to JMESPath.
//!
//! These are the functions of Powertools, such as `powertools_json`, and replacements for
//! `to_number` and `to_string` that do not round numbers. Three more functions are internal: the
//! crate inserts calls to them into the parsed expression.

use std::io::Read as _;

use ::jmespath::ast::{Ast, Comparator};
use ::jmespath::functions::{ArgumentType, CustomFunction, Signature};
use ::jmespath::{Context, ErrorReason, JmespathError, Rcvar, Runtime, Variable};
use flate2::read::MultiGzDecoder;

use super::{narrow, value};
use crate::json::{Raw, decode_base64};

/// The size limit for the output of `powertools_base64_gzip`. A Lambda event has at most 6 MB, but
/// a small compressed body can expand to gigabytes.
const MAX_UNPACKED_BYTES: u64 = 16 * 1024 * 1024;

type Decode = fn(&str) -> Result<Rcvar, &'static str>;

/// Registers this module's functions with a JMESPath runtime. The runtime must already have the
/// built-in functions, because `to_number` and `to_string` are replaced here.
pub(super) fn register(runtime: &mut Runtime) {
    let on_text: [(&str, Decode); 3] = [
        ("powertools_json", |text| narrow::from_json(text, &[&[]])),
        ("powertools_base64", |text| string(base64(text)?)),
        ("powertools_base64_gzip", |text| {
            string(unpacked(&base64(text)?)?)
        }),
    ];
    for (name, decode) in on_text {
        add(
            runtime,
            name,
            &[ArgumentType::String, ArgumentType::Null],
            move |argument| match argument.as_string() {
                Some(text) => decode(text).map_err(|fault| format!("{name}: {fault}")),
                None => Ok(Variable::Null.into()),
            },
        );
    }
    let text = ArgumentType::Union(vec![ArgumentType::String, ArgumentType::Null]);
    add_with(
        runtime,
        narrow::JSON_PARTS,
        vec![text, ArgumentType::Array],
        |text, paths| match (
            text.as_string(),
            paths.first().and_then(|paths| paths.as_array()),
        ) {
            (Some(text), Some(paths)) => {
                let paths = paths
                    .iter()
                    .filter_map(|path| Some(path.as_array()?.as_slice()));
                narrow::from_json(text, &paths.collect::<Vec<_>>())
                    .map_err(|fault| format!("powertools_json: {fault}"))
            }
            _ => Ok(Variable::Null.into()),
        },
    );
    add(runtime, REQUIRED, &[ArgumentType::Any], |part| {
        if value::is_nothing(part) {
            Err(REQUIRED.to_owned())
        } else {
            Ok(part.clone())
        }
    });
    add(runtime, ORDERED, &[ArgumentType::Any], |operand| {
        if operand.is_string() {
            Err(
                "it orders a string, but `<`, `<=`, `>` and `>=` compare only numbers. Compare \
                 numbers, or compute the same key with `key_by` or `Key::from_fn`"
                    .to_owned(),
            )
        } else {
            Ok(operand.clone())
        }
    });
    add(runtime, "to_number", &[ArgumentType::Any], |argument| {
        Ok(match &**argument {
            Variable::String(text) => match serde_json::from_str(text).map(Raw::number) {
                Ok(Some(number)) => value::number(number),
                _ => Variable::Null.into(),
            },
            Variable::Number(_) | Variable::Object(_) => argument.clone(),
            _ => Variable::Null.into(),
        })
    });
    add(runtime, "to_string", &[ArgumentType::Any], |argument| {
        Ok(match &**argument {
            // As the text "null", a missing id would be the key of all messages that lack it.
            Variable::String(_) | Variable::Null => argument.clone(),
            other => value::text(Some(&value::to_json(other))),
        })
    });
}

/// The name of the internal function that fails if its argument is `null` or blank, and also the
/// text of its error. The name contains spaces, so a user's expression can't call it.
pub(super) const REQUIRED: &str = "a required part";

/// Rewrites the expression so that it fails if a part of the key is missing. Each element of a list
/// such as `[tenant, id]`, or of an object, is wrapped in a call to [`REQUIRED`] if it ends up in
/// the key. Otherwise all messages of a tenant that lack `id` would share one key.
pub(super) fn require_parts(ast: &mut Ast) {
    let require = |part: &mut Ast| {
        require_parts(part);
        wrap_in_call(part, REQUIRED);
    };
    match ast {
        Ast::MultiList { elements, .. } => elements.iter_mut().for_each(require),
        Ast::MultiHash { elements, .. } => elements
            .iter_mut()
            .for_each(|member| require(&mut member.value)),
        Ast::Or { lhs, rhs, .. } => [lhs, rhs].into_iter().for_each(|side| require_parts(side)),
        Ast::Subexpr { rhs, .. }
        | Ast::Projection { rhs, .. }
        | Ast::And { rhs, .. }
        | Ast::Condition { then: rhs, .. } => require_parts(rhs),
        Ast::Function { name, args, .. }
            if ["to_string", "to_array", "not_null", "merge"].contains(&name.as_str()) =>
        {
            args.iter_mut().for_each(require_parts)
        }
        _ => {}
    }
}

/// The name of the internal function that fails if its argument is a string.
const ORDERED: &str = "an ordered operand";

/// Rewrites the expression so that it fails if `<`, `<=`, `>` or `>=` meets a string. Python orders
/// strings, but here such a filter would select nothing, and different messages would share a key.
pub(super) fn reject_ordered_strings(ast: &mut Ast) {
    match ast {
        Ast::Comparison {
            comparator,
            lhs,
            rhs,
            ..
        } => {
            for operand in [lhs, rhs] {
                reject_ordered_strings(operand);
                if !matches!(comparator, Comparator::Equal | Comparator::NotEqual) {
                    wrap_in_call(operand, ORDERED);
                }
            }
        }
        Ast::Function { args: parts, .. }
        | Ast::MultiList {
            elements: parts, ..
        } => parts.iter_mut().for_each(reject_ordered_strings),
        Ast::MultiHash { elements, .. } => elements
            .iter_mut()
            .for_each(|member| reject_ordered_strings(&mut member.value)),
        Ast::Projection { lhs, rhs, .. }
        | Ast::And { lhs, rhs, .. }
        | Ast::Or { lhs, rhs, .. }
        | Ast::Subexpr { lhs, rhs, .. }
        | Ast::Condition {
            predicate: lhs,
            then: rhs,
            ..
        } => {
            reject_ordered_strings(lhs);
            reject_ordered_strings(rhs);
        }
        Ast::Expref { ast: node, .. }
        | Ast::Flatten { node, .. }
        | Ast::Not { node, .. }
        | Ast::ObjectValues { node, .. } => reject_ordered_strings(node),
        Ast::Identity { .. }
        | Ast::Field { .. }
        | Ast::Index { .. }
        | Ast::Literal { .. }
        | Ast::Slice { .. } => {}
    }
}

fn wrap_in_call(argument: &mut Ast, function: &str) {
    *argument = Ast::Function {
        offset: 0,
        name: function.to_owned(),
        args: vec![argument.clone()],
    };
}

/// Adds a function of one argument, which has one of these types.
fn add(
    runtime: &mut Runtime,
    name: &str,
    types: &[ArgumentType],
    function: impl Fn(&Rcvar) -> Result<Rcvar, String> + Send + Sync + 'static,
) {
    let inputs = vec![ArgumentType::Union(types.to_vec())];
    add_with(runtime, name, inputs, move |first, _| function(first));
}

/// Adds a function with these argument types. `function` gets the first argument and a slice of the
/// remaining ones.
fn add_with(
    runtime: &mut Runtime,
    name: &str,
    inputs: Vec<ArgumentType>,
    function: impl Fn(&Rcvar, &[Rcvar]) -> Result<Rcvar, String> + Send + Sync + 'static,
) {
    let function = move |arguments: &[Rcvar], context: &mut Context<'_>| {
        let result = arguments
            .split_first()
            .map(|(first, others)| function(first, others));
        result
            .unwrap_or_else(|| Ok(Variable::Null.into()))
            .map_err(|fault| JmespathError::from_ctx(context, ErrorReason::Parse(fault)))
    };
    let function = CustomFunction::new(Signature::new(inputs, None), Box::new(function));
    runtime.register_function(name, Box::new(function));
}

fn base64(text: &str) -> Result<Vec<u8>, &'static str> {
    decode_base64(text).ok_or("its argument is not Base64")
}

fn unpacked(bytes: &[u8]) -> Result<Vec<u8>, &'static str> {
    let mut unpacked = Vec::new();
    let mut reader = MultiGzDecoder::new(bytes).take(MAX_UNPACKED_BYTES + 1);
    match reader.read_to_end(&mut unpacked) {
        Ok(_) if unpacked.len() as u64 > MAX_UNPACKED_BYTES => {
            Err("its argument has more than 16 MiB when it is unpacked")
        }
        Ok(_) => Ok(unpacked),
        Err(_) => Err("its argument is not packed with gzip"),
    }
}

fn string(bytes: Vec<u8>) -> Result<Rcvar, &'static str> {
    match String::from_utf8(bytes) {
        Ok(text) => Ok(Variable::String(text).into()),
        Err(_) => Err("its argument decodes to bytes that are not UTF-8"),
    }
}

/// Returns the name of a function that the expression calls and the runtime does not have.
pub(super) fn unknown<'a>(ast: &'a Ast, runtime: &Runtime) -> Option<&'a str> {
    find(ast, &|node| match node {
        Ast::Function { name, .. } if runtime.get_function(name).is_none() => Some(name.as_str()),
        _ => None,
    })
}

/// Visits the nodes of the expression, and returns the first `Some` that `pick` returns.
fn find<'a, T>(ast: &'a Ast, pick: &impl Fn(&'a Ast) -> Option<T>) -> Option<T> {
    let all = |parts: &'a [Ast]| parts.iter().find_map(|part| find(part, pick));
    let both = |left: &'a Ast, right: &'a Ast| find(left, pick).or_else(|| find(right, pick));
    pick(ast).or_else(|| match ast {
        Ast::Function { args, .. } => all(args),
        Ast::MultiList { elements, .. } => all(elements),
        Ast::MultiHash { elements, .. } => {
            elements.iter().find_map(|member| find(&member.value, pick))
        }
        Ast::Comparison { lhs, rhs, .. }
        | Ast::Projection { lhs, rhs, .. }
        | Ast::And { lhs, rhs, .. }
        | Ast::Or { lhs, rhs, .. }
        | Ast::Subexpr { lhs, rhs, .. } => both(lhs, rhs),
        Ast::Condition {
            predicate, then, ..
        } => both(predicate, then),
        Ast::Expref { ast: node, .. }
        | Ast::Flatten { node, .. }
        | Ast::Not { node, .. }
        | Ast::ObjectValues { node, .. } => find(node, pick),
        Ast::Identity { .. }
        | Ast::Field { .. }
        | Ast::Index { .. }
        | Ast::Literal { .. }
        | Ast::Slice { .. } => None,
    })
}
