//! Readings whose choices count only if they change the result.

use super::Scene;

/// The most combinations that one trial reads.
const MOST_READINGS: usize = 32;

impl Scene<'_> {
    /// Reads something that most choices leave as it is, such as whether a policy is about this queue. If all
    /// options of its new choices agree, the scene forgets them, because each would multiply the scenes.
    pub(crate) fn trial<T: PartialEq>(&self, read: impl Fn() -> T) -> T {
        let made = self.choices.borrow().len();
        let lookups = self.failed_lookups.borrow().len();
        let own = self.script.take();
        let (mut scripts, mut results) = (vec![vec![0; made]], Vec::new());
        let mut do_agree = true;
        while do_agree && let Some(script) = scripts.pop() {
            self.script.replace(script);
            results.push(read());
            if self.choices.borrow().len() > made {
                scripts.extend(self.other_scripts());
                self.choices.borrow_mut().truncate(made);
                self.failed_lookups.borrow_mut().truncate(lookups);
            }
            do_agree = results.first() == results.last() && results.len() < MOST_READINGS;
        }
        self.script.replace(own);
        results.pop().filter(|_| do_agree).unwrap_or_else(read)
    }
}
