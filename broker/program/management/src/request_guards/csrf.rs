//! CSRF protection: rejects cross-origin requests, since the browser adds the user's stored credentials to them.
//!
//! Behind a proxy, `Host` may name the member, and other headers the host that the browser has asked. They need no
//! setting: a page of another site can add a header only if the member allows it in answer to the browser's `OPTIONS`,
//! which it never does.

use axum::http::HeaderMap;

use crate::responses::errors::Refusal;

pub(crate) fn check_origin(headers: &HeaderMap) -> Result<(), Refusal> {
    match !headers.contains_key("origin") || is_own(headers) {
        true => Ok(()),
        false => Err(Refusal::not_authorised(
            "requests of other web sites are refused; a proxy must pass on `Host`, or set `X-Forwarded-Host`",
        )),
    }
}

fn is_own(headers: &HeaderMap) -> bool {
    // Each proxy adds a value at the end.
    let first = |name: &str| headers.get(name)?.to_str().ok()?.split(',').next().map(str::trim);
    // Only the browser can set this header. It does so for HTTPS and for localhost.
    if first("sec-fetch-site") == Some("same-origin") {
        return true;
    }
    let Some((scheme, origin)) = first("origin").and_then(|origin| origin.split_once("://")) else { return false };
    let usual_port = if scheme == "https" { ":443" } else { ":80" };
    let is_origin = |host: &str| host.strip_suffix(usual_port).unwrap_or(host).eq_ignore_ascii_case(origin);
    let forwarded = first("forwarded").into_iter().flat_map(|pairs| pairs.split(';'));
    let forwarded = forwarded.filter_map(|pair| pair.trim().split_once('='));
    let forwarded = forwarded.filter(|(key, _)| key.eq_ignore_ascii_case("host"));
    let hosts = [first("host"), first("x-forwarded-host")].into_iter().flatten();
    let mut hosts = hosts.chain(forwarded.map(|(_, host)| host.trim_matches('"')));
    let port = first("x-forwarded-port");
    hosts.any(|host| is_origin(host) || port.is_some_and(|port| is_origin(&format!("{host}:{port}"))))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_from_pages_of_other_origins_are_refused() {
        let cases: [(_, &[_], _); _] = [
            (None, &[], true),
            (Some("http://localhost:15672"), &[], true),
            (Some("http://localhost:8080"), &[], false),
            (Some("https://evil.example"), &[], false),
            (Some("null"), &[], false),
            (Some("https://mq.example"), &[("x-forwarded-host", "mq.example")], true),
            (Some("https://mq.example"), &[("x-forwarded-host", "MQ.example:443, inner")], true),
            (Some("http://mq.example:81"), &[("x-forwarded-host", "mq.example"), ("x-forwarded-port", "81")], true),
            (Some("http://mq.example:81"), &[("x-forwarded-host", "mq.example")], false),
            (Some("https://evil.example"), &[("x-forwarded-host", "mq.example")], false),
            (Some("http://mq.example:81"), &[("forwarded", "for=10.0.0.1;Host=\"mq.example:81\"")], true),
            (Some("https://evil.example"), &[("forwarded", "for=evil.example;host=mq.example")], false),
            (Some("https://mq.example"), &[("sec-fetch-site", "same-origin")], true),
            (Some("https://evil.mq.example"), &[("sec-fetch-site", "same-site")], false),
        ];
        for (origin, more, is_taken) in cases {
            let mut headers = HeaderMap::new();
            for (name, value) in more.iter().copied().chain([("host", "localhost:15672")]) {
                headers.insert(name, value.parse().expect("a value"));
            }
            if let Some(origin) = origin {
                headers.insert("origin", origin.parse().expect("an origin"));
            }
            assert_eq!(check_origin(&headers).is_ok(), is_taken, "{origin:?} {more:?}");
        }
    }
}
