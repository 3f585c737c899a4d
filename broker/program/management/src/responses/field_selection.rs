//! Builds the JSON objects of a management API response, computing only the fields that the request needs.
//!
//! A list is sorted and filtered by a few fields, and a query may ask for only some columns.

use holdfast_engine::admin::Rate;
use serde::Serialize;
use serde_json::{Map, Value as Json, json};

pub(crate) struct Fields<'a> {
    /// `None` for all.
    wanted: Option<&'a [&'a str]>,
    object: Map<String, Json>,
}

/// Returns the object with all fields that `write` adds.
pub(crate) fn whole(write: impl FnOnce(&mut Fields)) -> Json {
    part(None, write)
}

/// The same, but only with the fields of these names.
pub(crate) fn part(wanted: Option<&[&str]>, write: impl FnOnce(&mut Fields)) -> Json {
    let mut fields = Fields { wanted, object: Map::new() };
    write(&mut fields);
    Json::Object(fields.object)
}

impl Fields<'_> {
    fn wants(&self, name: &str) -> bool {
        self.wanted.is_none_or(|wanted| wanted.contains(&name))
    }

    /// Adds a field, even if it is null.
    pub(crate) fn add<T: Serialize>(&mut self, name: &str, value: impl FnOnce() -> T) {
        self.add_json(name, || Some(json!(value())));
    }

    /// Adds a field if it has a value.
    pub(crate) fn add_some<T: Serialize>(&mut self, name: &str, value: impl FnOnce() -> Option<T>) {
        self.add_json(name, || value().map(|value| json!(value)));
    }

    /// The same for a value that is JSON already, which is not copied.
    pub(crate) fn add_json<T: Into<Option<Json>>>(&mut self, name: &str, value: impl FnOnce() -> T) {
        if self.wants(name)
            && let Some(value) = value().into()
        {
            self.object.insert(name.to_owned(), value);
        }
    }

    /// Adds a total under its name, and its rate under `NAME_details`.
    pub(crate) fn add_rate(&mut self, name: &str, rate: Rate) {
        self.add(name, || rate.total);
        self.add_json(&format!("{name}_details"), || rate_json(rate.per_1000_s as f64));
    }

    /// Adds the fields of an object that is written already.
    pub(crate) fn add_all(&mut self, object: &Json) {
        for (name, value) in object.as_object().into_iter().flatten() {
            self.add_json(name, || value.clone());
        }
    }
}

pub(crate) fn rate_json(per_1000_s: f64) -> Json {
    json!({ "rate": per_1000_s / 1000.0 })
}
