//! Sorts, filters and paginates the lists that the management API returns, according to RabbitMQ's query parameters.
//!
//! These are `sort`, `sort_reverse`, `columns`, and with `page` also `page_size`, `name` and `use_regex`. Holdfast adds
//! `search`, which also looks in fields other than the name.
//!
//! A list is filtered and sorted by the few fields that this needs. Only the objects of the page are then written, one
//! after the other, and only with the columns that are asked for.

use std::cmp::Ordering;
use std::collections::BTreeMap;

use axum::extract::Query;
use axum::http::StatusCode;
use axum::response::IntoResponse;
use holdfast_machines::meta::Pattern;
use holdfast_server::threads::runtimes::long_work;
use serde_json::{Map, Value as Json, json};
use tokio::sync::{Semaphore, SemaphorePermit};

use crate::request_guards::authentication::Caller;
use crate::responses::errors::Refusal;
use crate::responses::field_selection::{Fields, part};
use crate::{ApiResult, json as answer};

const PAGE_SIZE: usize = 100;
const MAX_PAGE_SIZE: usize = 500;
/// Objects that are equal in the field that `sort` names are sorted by these fields.
const BY_NAME: [&str; 2] = ["vhost", "name"];
/// The texts in which `search` looks, besides the values of `client_properties`.
const SEARCHED: [&str; 7] = [
    "name",
    "vhost",
    "policy",
    "operator_policy",
    "user",
    "user_provided_name",
    "connection_details.user_provided_name",
];
/// How many long lists are in memory at the same time. Further requests wait.
const LONG_LISTS: usize = 4;

pub(crate) type QueryParams = Query<BTreeMap<String, String>>;

/// Answers with the part of `items` that the query asks for.
pub(crate) fn list(items: Vec<Json>, params: &QueryParams) -> ApiResult {
    Listing::of(&params.0)?.respond(&items, |item, out| out.add_all(item))
}

/// The same for a list whose order matters. It keeps that order, unless the query has `sort`.
pub(crate) fn ranked_list(items: Vec<Json>, params: &QueryParams) -> ApiResult {
    let mut listing = Listing::of(&params.0)?;
    listing.order.truncate(listing.order.len() - BY_NAME.len());
    listing.respond(&items, |item, out| out.add_all(item))
}

/// The same for a list that may be long. `items` gets the objects when it is this request's turn, and `write` writes
/// one of them.
pub(crate) async fn long_list<T>(
    params: &QueryParams,
    items: impl Future<Output = Result<Vec<T>, Refusal>>,
    write: impl Fn(&T, &mut Fields),
) -> ApiResult {
    let listing = Listing::of(&params.0)?;
    let _permit = long_list_permit().await;
    let items = items.await?;
    long_work(move || listing.respond(&items, write)).await
}

/// Waits until there is capacity for another long list.
pub(crate) async fn long_list_permit() -> Option<SemaphorePermit<'static>> {
    static PERMITS: Semaphore = Semaphore::const_new(LONG_LISTS);
    PERMITS.acquire().await.ok()
}

/// Answers with an empty list. For objects that RabbitMQ has and Holdfast does not, such as extensions.
pub(crate) async fn no_objects(_: Caller, params: QueryParams) -> ApiResult {
    list(Vec::new(), &params)
}

/// Answers with the columns of one object that the query asks for.
pub(crate) fn one(item: Json, params: &QueryParams) -> ApiResult {
    answer(match params.0.get("columns") {
        Some(columns) => only(&item, &paths(columns)),
        None => item,
    })
}

pub(crate) fn flag(params: &QueryParams, name: &str) -> bool {
    params.0.get(name).is_some_and(|value| value == "true")
}

/// Whether the answer needs one of these fields, or a part of one.
pub(crate) fn needs(params: &QueryParams, fields: &[&str]) -> bool {
    params.0.get("columns").is_none_or(|columns| paths(columns).iter().any(|path| fields.contains(&path[0])))
}

/// What a query asks of a list.
pub(crate) struct Listing<'a> {
    /// The paths by which the list is sorted, the most important first.
    order: Vec<&'a str>,
    is_reversed: bool,
    columns: Option<Vec<Vec<&'a str>>>,
    /// The number and size of the page. Without a page, the filters below are not set.
    page: Option<(usize, usize)>,
    name: Option<NameFilter>,
    /// In small letters.
    words: Option<String>,
}

/// The objects of an answer, in their order.
pub(crate) struct SelectedItems<'a, T> {
    pub(crate) items: Vec<&'a T>,
    pub(crate) counts: Counts,
}

/// How many objects a list has, and how many of them pass the filters.
#[derive(Clone, Copy)]
pub(crate) struct Counts {
    total: usize,
    filtered: usize,
}

impl<'a> Listing<'a> {
    pub(crate) fn of(params: &'a BTreeMap<String, String>) -> Result<Self, Refusal> {
        let given = |name: &str| params.get(name).map(String::as_str).filter(|value| !value.is_empty());
        let page = page(params)?;
        let name = given("name").filter(|_| page.is_some());
        Ok(Self {
            order: given("sort").into_iter().chain(BY_NAME).collect(),
            is_reversed: given("sort_reverse") == Some("true"),
            columns: params.get("columns").map(|columns| paths(columns)),
            page,
            name: name.map(|name| NameFilter::new(name, given("use_regex") == Some("true"))).transpose()?,
            words: given("search").filter(|_| page.is_some()).map(str::to_lowercase),
        })
    }

    /// Whether a page is asked for, and sorted by none but these fields.
    pub(crate) fn is_page_by(&self, fields: &[&str]) -> bool {
        self.page.is_some() && self.order.iter().all(|path| fields.contains(path))
    }

    pub(crate) fn respond<T>(&self, items: &[T], write: impl Fn(&T, &mut Fields)) -> ApiResult {
        let SelectedItems { items, counts } = self.choose(items, &write)?;
        self.respond_with(counts, items, write)
    }

    /// Filters and sorts the list, and finds the page.
    pub(crate) fn choose<'b, T>(
        &self,
        items: &'b [T],
        write: impl Fn(&T, &mut Fields),
    ) -> Result<SelectedItems<'b, T>, Refusal> {
        let fields = |item: &T, wanted: &[&str]| part(Some(wanted), |out| write(item, out));
        let searched: Vec<&str> = SEARCHED.into_iter().map(field_of).chain(["client_properties"]).collect();
        let passes = |item: &&T| {
            let has_name =
                |filter: &NameFilter| filter.passes(fields(item, &["name"])["name"].as_str().unwrap_or_default());
            self.name.as_ref().is_none_or(has_name)
                && self.words.as_ref().is_none_or(|words| has_words(&fields(item, &searched), words))
        };
        let needed: Vec<&str> = self.order.iter().map(|path| field_of(path)).collect();
        let with_key = |item: &'b T| {
            let fields = fields(item, &needed);
            (self.order.iter().map(|path| at(&fields, path).clone()).collect::<Vec<Json>>(), item)
        };
        let mut sorted: Vec<(Vec<Json>, &T)> = items.iter().filter(passes).map(with_key).collect();
        sorted.sort_by(|(a, _), (b, _)| {
            a.iter().zip(b).map(|(a, b)| compare(a, b)).find(|order| order.is_ne()).unwrap_or(Ordering::Equal)
        });
        if self.is_reversed {
            sorted.reverse();
        }
        let counts = Counts { total: items.len(), filtered: sorted.len() };
        let (page, size) = self.page.unwrap_or((1, usize::MAX));
        let first = (page - 1).saturating_mul(size);
        if first > sorted.len() {
            let reason = format!("Page out of range, page: {page} page size: {size}, len: {}", sorted.len());
            return Err(Refusal::new(StatusCode::BAD_REQUEST, "page_out_of_range", reason));
        }
        Ok(SelectedItems { items: sorted.iter().skip(first).take(size).map(|(_, item)| *item).collect(), counts })
    }

    /// Answers with objects that are chosen already.
    pub(crate) fn respond_with<T>(&self, counts: Counts, items: Vec<&T>, write: impl Fn(&T, &mut Fields)) -> ApiResult {
        let headers = [("cache-control", "no-cache"), ("content-type", "application/json")];
        Ok((headers, self.text(counts, items, write)).into_response())
    }

    fn text<T>(&self, counts: Counts, items: Vec<&T>, write: impl Fn(&T, &mut Fields)) -> Vec<u8> {
        let mut text = Vec::new();
        if let Some((page, size)) = self.page {
            let head = json!({
                "total_count": counts.total,
                "filtered_count": counts.filtered,
                "item_count": items.len(),
                "page": page,
                "page_size": size,
                "page_count": counts.filtered.div_ceil(size),
            });
            text.extend(head.to_string().trim_end_matches('}').bytes().chain(*br#","items":"#));
        }
        let wanted: Option<Vec<&str>> = self.columns.as_ref().map(|paths| paths.iter().map(|path| path[0]).collect());
        text.push(b'[');
        for (place, item) in items.into_iter().enumerate() {
            let mut object = part(wanted.as_deref(), |out| write(item, out));
            if let Some(columns) = &self.columns {
                object = only(&object, columns);
            }
            text.extend((place > 0).then_some(b','));
            serde_json::to_writer(&mut text, &object).expect("JSON can be written to memory");
        }
        text.push(b']');
        text.extend(self.page.map(|_| b'}'));
        text
    }
}

/// The number and size of the page, if one is asked for.
fn page(params: &BTreeMap<String, String>) -> Result<Option<(usize, usize)>, Refusal> {
    let number = |name: &str| params.get(name).map(|text| text.parse::<usize>().unwrap_or(0));
    let Some(page) = number("page") else { return Ok(None) };
    let size = number("page_size").unwrap_or(PAGE_SIZE);
    if page == 0 || size == 0 || size > MAX_PAGE_SIZE {
        let reason = format!("`page` must be above 0, and `page_size` from 1 to {MAX_PAGE_SIZE}");
        return Err(Refusal::new(StatusCode::BAD_REQUEST, "invalid_pagination_parameters", reason));
    }
    Ok(Some((page, size)))
}

/// Which names a query asks for. Letter case makes no difference.
enum NameFilter {
    /// In small letters.
    Part(String),
    Pattern(Pattern),
}

impl NameFilter {
    fn new(wanted: &str, is_regex: bool) -> Result<Self, Refusal> {
        if !is_regex {
            return Ok(Self::Part(wanted.to_lowercase()));
        }
        let pattern = Pattern::bounded(&format!("(?i){wanted}"));
        pattern.map(Self::Pattern).map_err(|why| Refusal::bad(format!("`name` cannot be used: {why}")))
    }

    fn passes(&self, name: &str) -> bool {
        match self {
            Self::Part(part) => name.to_lowercase().contains(part),
            Self::Pattern(pattern) => pattern.matches(name),
        }
    }
}

/// Whether each of these words is in the name of an object, of its virtual host or of its policies, in its user or in what
/// the client has said about itself. The words are in small letters.
fn has_words(item: &Json, words: &str) -> bool {
    let properties = item["client_properties"].as_object().into_iter().flat_map(|it| it.values());
    let texts = SEARCHED.iter().map(|path| at(item, path)).chain(properties).filter_map(Json::as_str);
    let texts: Vec<String> = texts.map(str::to_lowercase).collect();
    words.split_whitespace().all(|word| texts.iter().any(|text| text.contains(word)))
}

/// The field of an object in which a path begins.
fn field_of(path: &str) -> &str {
    path.split_once('.').map_or(path, |(field, _)| field)
}

/// The value at a path such as `message_stats.publish`.
fn at<'a>(item: &'a Json, path: &str) -> &'a Json {
    path.split('.').fold(item, |value, key| &value[key])
}

/// Compares two values. Numbers come before other values, and a missing value counts as 0, as in RabbitMQ.
fn compare(a: &Json, b: &Json) -> Ordering {
    let number = |value: &Json| if value.is_null() { Some(0.0) } else { value.as_f64() };
    match (number(a), number(b)) {
        (Some(a), Some(b)) => a.total_cmp(&b),
        (Some(_), None) => Ordering::Less,
        (None, Some(_)) => Ordering::Greater,
        (None, None) => match (a.as_str(), b.as_str()) {
            (Some(a), Some(b)) => a.cmp(b),
            _ => a.to_string().cmp(&b.to_string()),
        },
    }
}

fn paths(columns: &str) -> Vec<Vec<&str>> {
    columns.split(',').filter(|column| !column.is_empty()).map(|column| column.split('.').collect()).collect()
}

/// Keeps only these columns of an object, and of the objects in its lists.
fn only(item: &Json, columns: &[Vec<&str>]) -> Json {
    match item {
        Json::Object(fields) => {
            let mut kept = Map::new();
            for (name, value) in fields {
                let below: Vec<Vec<&str>> =
                    columns.iter().filter(|path| path[0] == name).map(|path| path[1..].to_vec()).collect();
                if below.iter().any(Vec::is_empty) {
                    kept.insert(name.clone(), value.clone());
                } else if !below.is_empty() {
                    kept.insert(name.clone(), only(value, &below));
                }
            }
            Json::Object(kept)
        }
        Json::Array(items) => Json::Array(items.iter().map(|item| only(item, columns)).collect()),
        other => other.clone(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ask(query: &str) -> Result<Json, Refusal> {
        let nested = json!({"b": 1, "c": 2});
        let item = |name: &str, messages: u64| json!({"name": name, "vhost": "/", "messages": messages, "a": nested});
        let items = vec![item("Orders", 3), item("bills", 20), item("orders.eu", 1)];
        let pairs = query.split('&').filter_map(|pair| pair.split_once('='));
        select(&items, pairs, |item, out| out.add_all(item))
    }

    fn select<'a, T>(
        items: &[T],
        query: impl IntoIterator<Item = (&'a str, &'a str)>,
        write: impl Fn(&T, &mut Fields),
    ) -> Result<Json, Refusal> {
        let params = query.into_iter().map(|(key, value)| (key.to_owned(), value.to_owned())).collect();
        let listing = Listing::of(&params)?;
        let chosen = listing.choose(items, &write)?;
        Ok(serde_json::from_slice(&listing.text(chosen.counts, chosen.items, write)).expect("JSON"))
    }

    /// Regression: each page of 100 queues cost as much as all 10,000.
    #[test]
    fn only_the_page_is_written_and_only_its_columns() {
        let numbers: Vec<u64> = (0..1000).collect();
        // The query, the first name, and for how many objects the field `costly` is computed.
        let cases = [
            ("page=2&page_size=10", "q010", 10),
            ("page=1&page_size=10&sort=messages", "q999", 10),
            ("page=1&page_size=10&search=q5&sort_reverse=true", "q599", 10),
            ("page=1&page_size=10&columns=name", "q000", 0),
            ("page=1&page_size=10&name=q12&sort=costly.size&columns=name", "q120", 10),
        ];
        for (query, first, expected) in cases {
            let computed = std::cell::Cell::new(0);
            let write = |number: &u64, out: &mut Fields| {
                out.add("name", || format!("q{number:03}"));
                out.add("messages", || 1000 - number);
                out.add("costly", || json!({ "size": computed.replace(computed.get() + 1) }));
            };
            let page = select(&numbers, query.split('&').filter_map(|pair| pair.split_once('=')), write).unwrap();
            assert_eq!((page["items"][0]["name"].as_str(), computed.get()), (Some(first), expected), "{query}");
        }
    }

    #[test]
    fn lists_are_sorted_filtered_and_paged() {
        // The query, and the names in the answer.
        let cases = [
            ("", "Orders bills orders.eu"),
            ("sort=messages", "orders.eu Orders bills"),
            ("sort=messages&sort_reverse=true", "bills Orders orders.eu"),
            ("name=orders", "Orders bills orders.eu"), // Without `page`, `name` filters nothing.
            ("page=1&name=ORDERS", "Orders orders.eu"),
            ("page=1&name=^b|eu$&use_regex=true", "bills orders.eu"),
            ("page=1&name=^(?!ORDERS)&use_regex=true", "bills"),
            ("page=1&name=^orders$&use_regex=true", "Orders"),
            ("page=2&page_size=2", "orders.eu"),
        ];
        for (query, expected) in cases {
            let found = ask(query).unwrap();
            let items = found["items"].as_array().or(found.as_array()).unwrap();
            let names: Vec<_> = items.iter().map(|item| item["name"].as_str().unwrap()).collect();
            assert_eq!(names.join(" "), expected, "{query}");
        }
        let page = ask("page=1&page_size=1&name=orders").unwrap();
        let counts = ["total_count", "filtered_count", "item_count", "page_count"].map(|key| page[key].as_u64());
        assert_eq!(counts, [3, 2, 1, 2].map(Some));
    }

    #[test]
    fn a_search_finds_objects_by_all_that_names_them() {
        let properties = json!({"connection_name": "checkout", "product": "Pika", "capabilities": {"x": true}});
        let client =
            json!({"name": "10.0.0.7:4711 -> m0", "vhost": "Shop", "user": "mary", "client_properties": properties});
        for words in ["", "4711", "shop", "MARY", "checkout", "pika", "check pika", "  pika  shop "] {
            assert!(has_words(&client, &words.to_lowercase()), "{words}");
        }
        for words in ["capabilities", "pika john", "4712"] {
            assert!(!has_words(&client, words), "{words}");
        }
        let channel = json!({"name": "a (1)", "connection_details": {"user_provided_name": "Checkout"}});
        assert!(has_words(&channel, "checkout"));
        assert_eq!(ask("page=1&search=orders eu").unwrap()["filtered_count"], 1);
        let queue = json!({"name": "orders", "vhost": "/", "policy": "Short-Lived", "operator_policy": null});
        assert!(has_words(&queue, "short order") && !has_words(&queue, "null"));
    }

    #[test]
    fn columns_may_be_nested() {
        assert_eq!(ask("columns=name,a.b").unwrap()[1], json!({"name": "bills", "a": {"b": 1}}));
    }

    #[test]
    fn invalid_pages_are_refused() {
        for query in ["page=0", "page=x", "page=1&page_size=501", "page=9", "page=1&name=(&use_regex=true"] {
            assert!(ask(query).is_err(), "{query}");
        }
    }
}
