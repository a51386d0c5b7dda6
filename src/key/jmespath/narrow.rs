//! Decodes only those parts of a JSON body that an expression uses.
//!
//! As JMESPath values, a body can take 70 times the memory of its text. So [`narrow`] works out
//! which paths the expression reads from each `powertools_json`, and replaces that call by one that
//! skips all other members.

use std::collections::BTreeMap;

use ::jmespath::ast::Ast;
use ::jmespath::{Rcvar, Variable};

use super::value;
use crate::json::Raw;

/// The name of the internal variant of `powertools_json` whose second argument lists the paths to
/// decode. The name contains spaces, so a user's expression can't call it.
pub(super) const PARTS_OF_JSON: &str = "parts of JSON";

/// The names of the members that lead to a value. An empty path is the whole value.
type Path = Vec<String>;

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
    match ast {
        Ast::Field { name, .. } => used
            .into_iter()
            .map(|path| [vec![name.clone()], path].concat())
            .collect(),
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
                *name = PARTS_OF_JSON.to_owned();
                let path = |path: Path| {
                    Variable::Array(path.iter().map(|name| value::text(Some(name))).collect())
                        .into()
                };
                args.push(Ast::Literal {
                    offset: *offset,
                    value: Variable::Array(used.into_iter().map(path).collect()).into(),
                });
            }
            needed
        }
        // A literal reads nothing, but in `a.['x']` the result depends on whether `a` exists. A
        // dummy path makes sure that `a` is decoded.
        Ast::Literal { .. } => vec![vec![String::new()]],
        _ => whole(),
    }
}

/// Decodes JSON text into a JMESPath value, but skips the object members that are not on one of
/// `paths`. Each path is an array of member names.
pub(super) fn from_json(text: &str, paths: &[Rcvar]) -> Result<Rcvar, serde_json::Error> {
    let paths = paths
        .iter()
        .filter_map(|path| Some(path.as_array()?.as_slice()));
    read(serde_json::from_str(text)?, &paths.collect::<Vec<_>>())
}

fn read(json: Raw<'_>, paths: &[&[Rcvar]]) -> Result<Rcvar, serde_json::Error> {
    let is_used_whole = paths.iter().any(|path| path.is_empty());
    let Some(members) = json.members().filter(|_| !is_used_whole) else {
        return value::from_json(json.get());
    };
    let mut used = BTreeMap::new();
    for (name, member) in members.filter_map(|(name, member)| Some((name?, member))) {
        let below = paths.iter().filter_map(|path| {
            let (first, rest) = path.split_first()?;
            (*first.as_string()? == name).then_some(rest)
        });
        let below: Vec<_> = below.collect();
        if !below.is_empty() {
            used.insert(name.into_owned(), read(member, &below)?);
        }
    }
    Ok(Variable::Object(used).into())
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
        let body = r#" {"a": 0, "a": {"b": 1e400, "c": [{"d": 2}, {"d": 3}]}, "e": {}, "f": "{\"g\": 4, \"h\": 5}"} "#;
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
