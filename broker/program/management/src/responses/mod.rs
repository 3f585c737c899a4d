//! Builds responses: sorted, filtered and paginated lists, time series for charts, AMQP field tables, and errors.

pub(crate) mod amqp_table_json;
pub(crate) mod errors;
pub(crate) mod field_selection;
pub(crate) mod node_names;
pub(crate) mod pagination;
mod time_series;
