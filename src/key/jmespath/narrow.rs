//! Decodes only those parts of a JSON body that an expression uses.
//!
//! As JMESPath values, a body can take 70 times the memory of its text. So [`narrow`] works out
//! which paths the expression reads from each `powertools_json`, and replaces that call by one that
//! skips all other members and elements.

use std::collections::BTreeMap;

use ::jmespath::ast::Ast;
use ::jmespath::{Rcvar, Variable};

use super::value;
use crate::json::{Raw, without_bom};

/// The name of the internal variant of `powertools_json` whose second argument lists the paths to
/// decode. The name contains spaces, so a user's expression can't call it.
pub(super) const JSON_PARTS: &str = "parts of JSON";

/// The most values that are decoded from a string of more than [`MAX_BODY_BYTES`]. They can take
/// about 60 MB, and a packed body of 64 KB can hold millions.
const MAX_VALUES: usize = 200_000;
/// The largest message of SQS. Only an unpacked text is longer.
const MAX_BODY_BYTES: usize = 1024 * 1024;

const NOT_JSON: &str = "its argument is not JSON, or has half of a surrogate pair";
const TOO_MANY_VALUES: &str = "the expression reads more than 200,000 values from a string of more \
                               than 1 MiB. Select only the fields and indexes that the key needs";

/// The steps that lead to a value: a string for the name of a member, and a number for an index. An
/// empty path is the whole value.
type Path = Vec<Rcvar>;

fn whole() -> Vec<Path> {
    vec![Path::new()]
}

/// Rewrites each `powertools_json` in the expression to decode only the paths that are used.
/// Returns the paths that the expression may read from the SQS record.
pub(super) fn narrow(ast: &mut Ast) -> Vec<Path> {
    needs(ast, whole())
}

/// Returns the paths that `ast` reads from its input, given the paths of its result that are
/// `used`. It also rewrites the calls to `powertools_json` inside `ast`.
fn needs(ast: &mut Ast, used: Vec<Path>) -> Vec<Path> {
    let all = |node: &mut Ast| needs(node, whole());
    let below = |step: Rcvar, used: Vec<Path>| {
        let paths = used.into_iter();
        paths
            .map(|path| [vec![step.clone()], path].concat())
            .collect()
    };
    match ast {
        Ast::Field { name, .. } => below(value::text(Some(name)), used),
        Ast::Index { idx, .. } => below(Variable::Number((*idx).into()).into(), used),
        Ast::Subexpr { lhs, rhs, .. } => needs(lhs, needs(rhs, used)),
        Ast::MultiList { elements, .. } => elements.iter_mut().flat_map(all).collect(),
        Ast::MultiHash { elements, .. } => elements
            .iter_mut()
            .flat_map(|member| all(&mut member.value))
            .collect(),
        Ast::Or { lhs, rhs, .. } => [all(lhs), all(rhs)].concat(),
        Ast::Projection { lhs: node, .. } | Ast::Flatten { node, .. } => all(node),
        Ast::Function { name, args, offset } => {
            let needed = args.iter_mut().flat_map(all).collect();
            if name == "powertools_json" {
                *name = JSON_PARTS.to_owned();
                let path = |path: Path| Variable::Array(path).into();
                args.push(Ast::Literal {
                    offset: *offset,
                    value: Variable::Array(used.into_iter().map(path).collect()).into(),
                });
            }
            needed
        }
        // A literal reads nothing, but in `a.['x']` the result depends on whether `a` exists. A
        // dummy path makes sure that `a` is decoded.
        Ast::Literal { .. } => vec![vec![value::text(Some(""))]],
        _ => whole(),
    }
}

/// Decodes JSON text into a JMESPath value, but skips the members and elements that are not on one
/// of `paths`. The error is the reason, for the text of an error.
pub(super) fn from_json(text: &str, paths: &[&[Rcvar]]) -> Result<Rcvar, &'static str> {
    let json = serde_json::from_str(without_bom(text)).map_err(|_| NOT_JSON)?;
    let mut values_left = if text.len() > MAX_BODY_BYTES {
        MAX_VALUES
    } else {
        usize::MAX
    };
    read(json, paths, &mut values_left)
}

fn read(json: Raw<'_>, paths: &[&[Rcvar]], values_left: &mut usize) -> Result<Rcvar, &'static str> {
    if paths.iter().all(|path| !path.is_empty()) {
        if let Some(members) = json.members() {
            let mut used = BTreeMap::new();
            for (name, member) in members.filter_map(|(name, member)| Some((name?, member))) {
                let below = after(paths, |step| {
                    step.as_string().is_some_and(|step| *step == name)
                });
                if !below.is_empty() {
                    used.insert(name.into_owned(), read(member, &below, values_left)?);
                }
            }
            return Ok(Variable::Object(used).into());
        }
        if let Some(elements) = json.each_element() {
            return read_ends(elements, paths, values_left);
        }
    }
    *values_left = (values_left.checked_sub(json.count_values())).ok_or(TOO_MANY_VALUES)?;
    value::from_json(json.get()).map_err(|_| NOT_JSON)
}

/// Decodes the elements of an array that `paths` index. The others become `null`, or are left out if
/// that moves no indexed element: an index counts from the start, and a negative one from the end.
fn read_ends<'a>(
    elements: impl Iterator<Item = Raw<'a>> + Clone,
    paths: &[&[Rcvar]],
    values_left: &mut usize,
) -> Result<Rcvar, &'static str> {
    let index = |step: &Rcvar| Some(step.as_number()? as isize);
    let indexes = paths.iter().filter_map(|path| index(path.first()?));
    let (lowest, highest) = indexes.fold((0, -1), |(low, high), index| {
        (index.min(low), index.max(high))
    });
    let length = elements.clone().count().cast_signed();
    let mut kept = Vec::new();
    for (at, element) in (0..).zip(elements) {
        if at > highest && at - length < lowest {
            continue;
        }
        let below = after(paths, |step| {
            index(step).is_some_and(|wanted| wanted == at || wanted == at - length)
        });
        kept.push(if below.is_empty() {
            Variable::Null.into()
        } else {
            read(element, &below, values_left)?
        });
    }
    Ok(Variable::Array(kept).into())
}

/// Returns the rest of each path whose first step matches.
fn after<'a>(paths: &[&'a [Rcvar]], matches: impl Fn(&Rcvar) -> bool) -> Vec<&'a [Rcvar]> {
    let rests = paths.iter().filter_map(|path| {
        let (first, rest) = path.split_first()?;
        matches(first).then_some(rest)
    });
    rests.collect()
}

#[cfg(test)]
mod tests {
    use ::jmespath::{Context, interpret, parse};

    use super::super::RUNTIME;
    use super::*;

    fn search(expression: &str, body: &str, is_narrowed: bool) -> Option<String> {
        let mut ast = parse(expression).unwrap();
        if is_narrowed {
            narrow(&mut ast);
        }
        let found = interpret(
            &value::text(Some(body)),
            &ast,
            &mut Context::new(expression, &RUNTIME),
        );
        Some(value::to_json(&*found.ok()?))
    }

    #[test]
    fn an_expression_selects_the_same_from_the_parts_as_from_the_whole() {
        let body = r#" {"a": 0, "a": {"b": 1e400, "c": [{"d": 2}, {"d": 3}]}, "e": {}, "f": "{\"g\": 4, \"h\": 5}",
            "l": [0, [1, 2], {"m": 3, "n": 4}, 5, [], {"m": 6}]} "#;
        for rest in [
            "",
            ".a",
            ".a.b",
            ".[a.b, f]",
            ".a.[b, c]",
            ".{x: a.b, y: a}",
            ".[e || a.b]",
            ".a.c[1].d",
            ".a.c[*].d",
            ".a.c[?d > `2`]",
            ".a.c[].d",
            ".*",
            ".a.keys(@)",
            ".powertools_json(f).g",
            ".[a][0].b",
            " | a.b",
            ".a.max_by(c, &d)",
            ".f.x",
            ".x.[y]",
            ".a.['x']",
            ".a && `1`",
            ".a || `1`",
            ".not_null(x, a).b",
            ".l[0]",
            ".l[-1].m",
            ".l[6]",
            ".l[-7]",
            ".l[1][-1]",
            ".l.m",
            ".l.['x']",
            ".a[0]",
            ".l[4].['x']",
            ".[l[0], l[-1]]",
            ".[l[2].m, l[-4].n]",
            ".[l[5], l[-6], l[9], l[-9]]",
            ".[l[1], l]",
            ".[l[4] || l[3]]",
            ".l[1:3] | [0]",
            ".l[] | [2]",
        ] {
            let expression = format!("powertools_json(@){rest}");
            let whole = search(&expression, body, false).expect(rest);
            assert_eq!(search(&expression, body, true), Some(whole), "{rest}");
        }
    }

    #[test]
    fn a_member_that_the_expression_does_not_use_is_not_read() {
        let unreadable = r#"{"order": {"id": 7, "readings": ["\ud800"]}}"#;
        let expression = "powertools_json(@).[order.id]";
        assert_eq!(search(expression, unreadable, false), None);
        assert_eq!(search(expression, unreadable, true).unwrap(), "[7]");
    }
}
