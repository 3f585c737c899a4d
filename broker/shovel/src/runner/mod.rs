//! Runs one link.

mod seam;

pub use seam::{Action, Event, Setting};
