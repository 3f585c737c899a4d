//! The forms of answers: lists with their sorting, filters and pages, samples for charts, AMQP tables, and errors.

pub(crate) mod fields;
mod history;
pub(crate) mod lists;
pub(crate) mod refusal;
pub(crate) mod tables;
