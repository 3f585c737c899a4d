//! The forms of answers: lists with their sorting, filters and pages, samples for charts, AMQP tables, and errors.

pub(crate) mod errors;
pub(crate) mod field_selection;
pub(crate) mod field_tables;
pub(crate) mod pagination;
mod time_series;
