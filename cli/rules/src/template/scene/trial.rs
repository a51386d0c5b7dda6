//! Keeps the number of scenes small by forgetting choices that do not change a result.

use super::Scene;

/// The most combinations that one trial reads.
const MAX_READINGS: usize = 32;

impl Scene<'_> {
    /// Calls `read` for something that rarely depends on parameters, such as whether a policy is
    /// about a given queue. If every option of the choices that `read` makes gives the same result,
    /// the scene forgets those choices, because each would multiply the scenes.
    pub(crate) fn trial<T: PartialEq>(&self, read: impl Fn() -> T) -> T {
        let made = self.choices.borrow().len();
        let lookups = self.failed_lookups.borrow().len();
        let own = self.script.take();
        let mut scripts = vec![vec![0; made]];
        let mut results = Vec::new();
        let mut do_agree = true;
        while do_agree && let Some(script) = scripts.pop() {
            self.script.replace(script);
            results.push(read());
            if self.choices.borrow().len() > made {
                scripts.extend(self.other_scripts());
                self.choices.borrow_mut().truncate(made);
                self.failed_lookups.borrow_mut().truncate(lookups);
            }
            do_agree = results.first() == results.last() && results.len() < MAX_READINGS;
        }
        self.script.replace(own);
        if do_agree && let Some(result) = results.pop() {
            return result;
        }
        read()
    }
}
