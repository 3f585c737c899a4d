//! The names and permissions of external users.

use holdfast_access::{Identity, LdapGroups, PermissionSource, Scopes, Source, belongs_to_provider};
use holdfast_machines::meta::UserInfo;

const ACCOUNT: &str = "system:serviceaccount:shop:orders";

fn user(hash: &str, tag: &str) -> Option<UserInfo> {
    Some(UserInfo { hash: hash.into(), tags: vec![tag.into()] })
}

#[test]
fn a_stored_user_admits_only_the_provider_that_it_names() {
    let issuer = || Source::Issuer("https://a.test".into());
    for (name, source, stored, is_admitted) in [
        ("admin", issuer(), user("hash", "administrator"), false),
        ("admin", issuer(), user("", "administrator"), false),
        ("admin", issuer(), user("", "auth:ldap"), false),
        ("admin", issuer(), user("", "auth:https://a.test/other"), false),
        ("admin", issuer(), None, false),
        ("admin", issuer(), user("", "auth:https://a.test"), true),
        ("admin", Source::Ldap, user("", "auth:ldap"), true),
        ("admin", Source::ServiceAccount, user("", ""), false),
        (ACCOUNT, Source::ServiceAccount, user("", "management"), true),
        (ACCOUNT, Source::ServiceAccount, user("hash", ""), false),
        (ACCOUNT, Source::ServiceAccount, None, false),
        (ACCOUNT, Source::Ldap, user("", "auth:ldap"), false),
    ] {
        let tags = Identity::external(name, source, None).and_then(|it| it.admitted(stored.clone())).map(|it| it.tags);
        assert_eq!(tags.ok(), stored.clone().filter(|_| is_admitted).map(|it| it.tags), "{name} {stored:?}");
        assert!(!is_admitted || belongs_to_provider(name, &stored.unwrap()));
    }
}

#[test]
fn scopes_never_come_with_a_stored_or_reserved_name() {
    let admitted =
        |name: &str, stored| Identity::external(name, Source::Ldap, Some(Scopes::default()))?.admitted(stored);
    assert!(admitted("ann", None).is_ok() && admitted("ann", user("", "auth:ldap")).is_err());
    let long = "a".repeat(256);
    for name in ["", "rmq-internal", ACCOUNT, "a\nb", &long] {
        assert!(admitted(name, None).is_err(), "{name}");
    }
}

#[test]
fn groups_match_however_their_dn_is_spelled() {
    let groups = LdapGroups::new(&[(r"CN=Sales\, Köln, DC=test".into(), vec!["read:*/{username}".into()])].into());
    for (dn, matches) in [
        (r"cn=sales\2C k\C3\B6ln,dc=test", true),
        (r"cn = SALES\, KÖLN,dc=test", true),
        (r"cn=sales\,köln,dc=test", false),
        (r"cn=sales%2C köln,dc=test", false),
        (r"cn=sales\, köln\,dc=test", false),
    ] {
        let scopes = groups.identity("ann", &[dn.into()]).map(|it| it.scopes().unwrap().texts());
        assert_eq!(scopes.ok(), matches.then(|| vec!["read:*/ann".to_owned()]), "{dn}");
    }
    assert_eq!(LdapGroups::new(&[].into()).identity("ann", &[]).unwrap().permissions, PermissionSource::Stored);
}

#[test]
fn a_loopback_user_is_refused_from_other_hosts() {
    let users = holdfast_access::LoopbackUsers::parse(r#"["guest"]"#).unwrap();
    let cases = [
        ("127.0.0.1", true),
        ("::1", true),
        ("::ffff:127.0.0.1", true),
        ("127.0.0.6", false),
        ("192.0.2.1", false),
        ("", false),
    ];
    for (from, is_accepted) in cases {
        assert_eq!(users.refusal("guest", from.parse().ok()).is_none(), is_accepted, "{from}");
        assert_eq!(users.refusal("ann", from.parse().ok()), None);
    }
}
