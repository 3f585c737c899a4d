//! Builds responses: sorted, filtered and paginated lists, time series for charts, AMQP field tables, and errors.

pub(crate) mod errors;
pub(crate) mod field_selection;
pub(crate) mod field_tables;
pub(crate) mod pagination;
mod time_series;
