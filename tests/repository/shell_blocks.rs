//! Shell blocks can be pasted into an unconfigured zsh, the shell of macOS. At its prompt, `#` starts no comment.

use crate::pages::files_in;

/// Returns whether a word of the script begins with a `#` that is neither quoted nor escaped.
fn has_comment(script: &str) -> bool {
    let (mut quote, mut begins_word) = (None, true);
    let mut letters = script.chars();
    while let Some(letter) = letters.next() {
        match (quote, letter) {
            (None, '#') if begins_word => return true,
            (None | Some('"'), '\\') => _ = letters.next(),
            (None, '"' | '\'') => quote = Some(letter),
            (Some(open), _) if open == letter => quote = None,
            _ => {}
        }
        begins_word = letter.is_whitespace() || ";&|(".contains(letter);
    }
    false
}

#[test]
fn a_quoted_number_sign_is_no_comment() {
    for script in ["# a", "a # it's", "a \"it's\";# b", "a '\\' # b", "a\n# b"] {
        assert!(has_comment(script), "{script}");
    }
    for script in ["a 'b #c'", "a \"\\\" #b\"", "a b#c", "a \\#b", "jq '\n #'"] {
        assert!(!has_comment(script), "{script}");
    }
}

#[test]
fn no_shell_block_has_a_comment() {
    let (mut commented, mut count) = (String::new(), 0);
    for (file, text) in files_in(&[""], &["md"]) {
        for block in text.split("```").skip(1).step_by(2) {
            if let Some(("sh" | "bash" | "zsh" | "shell" | "console", script)) =
                block.split_once('\n')
            {
                count += 1;
                if has_comment(script) {
                    commented += &format!("{}:\n{script}\n", file.display());
                }
            }
        }
    }
    assert!(
        commented.is_empty(),
        "move these comments into the text:\n{commented}"
    );
    assert!(count > 50, "only {count} blocks were found");
}
