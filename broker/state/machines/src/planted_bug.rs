//! A macro that inserts a deliberate bug, to test that the simulator detects it.
//!
//! `mutants.rs` lists the bugs.

/// Marks the place of a planted bug, in one line that a reader can skip.
///
/// It expands to nothing unless the calling crate has the feature `mutants`. A condition or an action that does not fit
/// in the line is a function in a `planted_bugs.rs` nearby.
///
/// ```text
/// planted_bug!(ReturnForgotten => let mandatory = false);
/// planted_bug!(ReplyLost if member != me => continue);
/// ```
#[macro_export]
macro_rules! planted_bug {
    ($bug:ident $(if $condition:expr)? => let $name:ident = $wrong:expr) => {
        #[cfg(feature = "mutants")]
        let $name = match $crate::mutants::is_planted($crate::mutants::Mutant::$bug) {
            true $(if $condition)? => $wrong,
            _ => $name,
        };
    };
    ($bug:ident $(if $condition:expr)? => $action:expr) => {
        #[cfg(feature = "mutants")]
        if $crate::mutants::is_planted($crate::mutants::Mutant::$bug) $(&& $condition)? {
            $action;
        }
    };
}
