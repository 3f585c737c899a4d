//! The syntax and the truth of selectors.

use holdfast_amqp_codec::{BasicProperties, FieldTable, FieldValue, ORIGIN_HEADER, Properties, ShortStr};
use holdfast_machines::selector::{CONVERT_STRINGS, Selector};
use proptest::prelude::*;

fn with_header(name: &str, value: FieldValue) -> Properties {
    Properties::default().with_headers(FieldTable::from_entries([(name, value)]).ok().as_ref())
}

fn sample() -> Properties {
    let headers = [
        ("n", FieldValue::I32(7)),
        ("big", FieldValue::I64(i64::MAX)),
        ("f", FieldValue::F32(1.1)),
        ("s", FieldValue::text("it's 5%")),
        ("digits", FieldValue::text("12")),
        ("yes", FieldValue::Bool(true)),
        ("void", FieldValue::Void),
        ("table", FieldValue::Table(FieldTable::default())),
        ("x-größe", FieldValue::text("ß")),
        ("x-first-death-reason", FieldValue::text("expired")),
    ];
    let short = |text| Some(ShortStr::from_static(text));
    let (message_id, correlation_id, kind, expiration) = (short("ID:1"), short("c"), short("t"), short("5"));
    let (headers, timestamp) = (FieldTable::from_entries(headers).ok(), Some(2));
    BasicProperties { headers, message_id, correlation_id, kind, expiration, timestamp, ..Default::default() }.encode()
}

fn selects(text: &str, message: &Properties) -> bool {
    Selector::parse(text).unwrap_or_else(|error| panic!("{text}: {error}")).matches(message, 0)
}

/// Neither an unknown condition nor its negation selects a message.
fn assert_truth(expected: Option<bool>, conditions: &str) {
    for text in conditions.split(';') {
        let found = [text, &format!("NOT ({text})")].map(|text| selects(text, &sample()));
        assert_eq!(found, [expected == Some(true), expected == Some(false)], "{text}");
    }
}

#[test]
fn true_conditions() {
    assert_truth(
        Some(true),
        "n = 7; n = 7.0; n = 7L; n + 1 = 010; n = 0x7; 0xE-7 = n; n = .7e1; n = 70E-1; n = 7.; f = 1.1f; f > 1.1; n <= 7; n >= 7;
         big > 9223372036854775806; big + 1 = -9223372036854775808; 1 + n * 2 = 15; (1 + n) * 2 = 16; n - 2 - 3 = 2;
         n / 2 = 3.5; n % 4 = 3; -n = - +7; n / 0 > big; s = 'it''s 5%'; s <> ''; s IN ('z', 'it''s 5%', 'a');
         s NOT IN ('it'); s LIKE 'it_s%'; s like '%!%' escape '!'; s NOT LIKE 'IT%'; n BETWEEN 7 AND 7 AND yes;
         n NOT BETWEEN 8 AND absent; absent IS NULL; void is null; N IS NULL; table IS NOT NULL; absent = NULL; n <> NULL;
         yes; yes = true; (n = 7) = yes; absent OR yes; yes OR yes AND FALSE; NOT n = 8; \"x-größe\" LIKE '_';
         n /* seven */ = -- really\n 7; JMSMessageID = 'ID:1'; JMSCorrelationID = 'c'; JMSType = 't'; JMSPriority = 4;
         JMSDeliveryMode = 'NON_PERSISTENT'; JMSTimestamp = 2000; JMSExpiration = 2005; JMSXDeliveryCount = 1;
         dlqDeliveryFailureCause = 'expired'",
    );
}

#[test]
fn false_conditions() {
    assert_truth(
        Some(false),
        "n < 7; n > 7; n <> 7; n = '7'; n <> '7'; digits = 12; s > digits; yes = 1; table = table; n; n LIKE '7'; n IN ('7');
         s BETWEEN 1 AND 2; s NOT BETWEEN 1 AND 2; n BETWEEN 8 AND absent; absent AND FALSE; NOT yes AND FALSE; n % 0 = 0;
         s LIKE 'it'; s LIKE '%!_' ESCAPE '!'; s LIKE '.*'; JMSRedelivered",
    );
}

#[test]
fn unknown_conditions() {
    assert_truth(
        None,
        "absent; absent = 1; absent <> 1; void = void; absent + 1 > 0; -absent < 0; s * 2 = 1; absent AND yes; absent OR FALSE;
         absent IN ('a'); absent NOT IN ('a'); absent LIKE '%'; absent NOT LIKE '%'; n BETWEEN 1 AND absent; JMSXGroupID = ''",
    );
}

#[test]
fn strings_are_numbers_only_with_the_prefix() {
    assert!(selects(&format!("{CONVERT_STRINGS}digits > 9 AND digits / 8 = 1.5 AND digits <> '12.0'"), &sample()));
    assert!(!selects(&format!("{CONVERT_STRINGS}s > 0 OR s <= 0"), &sample()));
}

#[test]
fn an_error_has_its_position_in_characters() {
    let cases = [
        ("", "1: expected a name or a value"),
        ("größe = = 1", "9: expected a name or a value"),
        ("a != 1", "3: expected a name, a value, or an operator"),
        ("a = 1 b", "7: expected an operator"),
        ("(a = 1", "7: expected )"),
        ("a = 'b", "5: this string is not closed"),
        ("a + 1", "1: expected a condition"),
        ("a AND 'b'", "7: expected a condition"),
        ("a > 'b'", "5: expected a number"),
        ("a IN (1)", "7: expected a string"),
        ("a NOT NULL", "7: expected BETWEEN"),
        ("a LIKE 'b' ESCAPE ''", "8: expected one character"),
        ("a = 9223372036854775808", "5: the number"),
        ("a = 09", "5: the number"),
        ("XPATH '/a'", "1: functions, XPATH"),
        (&"(".repeat(60_000), "102: it is nested"),
        (&"NOT ".repeat(10_000), "405: it is nested"),
        (&"-".repeat(60_000), "102: it is nested"),
        (&"a".repeat(70_000), "65537: it is longer"),
        (&format!("a LIKE '%{}%'", "_".repeat(65)), "8: its LIKE patterns"),
        (&"a LIKE '%b%' OR ".repeat(65), "1032: its LIKE patterns"),
    ];
    for (text, expected) in cases {
        let error = Selector::parse(text).expect_err(text).to_string();
        assert!(error.starts_with(&format!("invalid selector at position {expected}")), "{text:.40}: {error}");
    }
}

#[test]
fn long_chains_and_patterns_need_neither_stack_nor_backtracking() {
    assert!(selects(&format!("{}yes", "n = 1 OR ".repeat(7_000)), &sample()));
    assert!(selects(&format!("{}0 = 210000", "n+".repeat(30_000)), &sample()));
    let long = with_header("s", FieldValue::text(&"a".repeat(60_000)));
    assert!(!selects(&format!("s LIKE '{}b%'", "%a".repeat(20_000)), &long));
}

#[test]
fn erlang_terms_have_the_same_meaning() {
    let selected = r#"'true'. ; {'>',{'ident',<<"n">>},{'-',1.0E-3}}. ; {'=',{'*',2,{'-',9,2}},14}. ; {'<>',<<"\"">>,<<"\\">>}. ;
        {'and',{'not_null',{'ident',<<"s">>}},{'or','false',{'ident',<<"yes">>}}}. ; {'not_between',1,2,3}. ;
        {'like',{'ident',<<"s">>},<<"%!%">>,<<"!">>}. ; {'not_like',<<"a">>,<<"b">>,'no_escape'}. ; {in, <<"a">>, [<<"b">>, <<"a">>]}."#;
    for text in selected.split(';') {
        let negated = format!("{{'not',{}}}.", text.trim().trim_end_matches('.'));
        let found = [text, &negated].map(|text| Selector::parse_erlang(text).expect(text).matches(&sample(), 0));
        assert_eq!(found, [true, false], "{text}");
    }
    for wrong in ["", "n = 1", "'true'", "{'xor',1,2}.", "{'=',1}.", "<<\"a", &"{'not',".repeat(9_000)] {
        assert!(Selector::parse_erlang(wrong).is_err(), "{wrong:.40}");
    }
}

proptest! {
    #[test]
    fn like_agrees_with_a_regular_expression(pattern in "[aé€%_]{0,6}", texts in prop::collection::vec("[aé€]{0,6}", 20)) {
        let oracle = regex_lite::Regex::new(&format!("^{}$", pattern.replace('_', ".").replace('%', ".*"))).expect("valid");
        for text in texts {
            let found = selects(&format!("s LIKE '{pattern}'"), &with_header("s", FieldValue::text(&text)));
            prop_assert_eq!(found, oracle.is_match(&text), "{}", text);
        }
    }

    #[test]
    fn no_text_causes_a_panic(text in r#"([-+*/%(){},.<=>'"0-9néx ]|<<"| NOT | IN | LIKE | AND |big){0,12}"#) {
        for selector in [Selector::parse(&text), Selector::parse_erlang(&text)].into_iter().flatten() {
            selector.matches(&sample(), u32::MAX);
        }
    }

    #[test]
    fn a_forged_origin_causes_no_panic(fields in prop::collection::vec(any::<u8>(), 0..40)) {
        let origin = [&[0, 0x53, 0x73, 0xc0, fields.len() as u8][..], &fields].concat();
        selects("JMSMessageID = JMSType", &with_header(ORIGIN_HEADER, FieldValue::Octets(origin.into())));
    }
}
