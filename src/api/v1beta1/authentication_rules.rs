//! CEL rules with which the API server rejects an invalid `spec.authentication` of a cluster.
//!
//! They repeat the checks of `holdfast_admin::authentication`, apart from the syntax of scopes, which would cost too
//! much in CEL.

use super::Rule;

const ISSUER: &[&str] = &[".issuers[]"];
const LDAP: &[&str] = &[".authentication.ldap"];
const HTTP: &[&str] = &[".authentication.http"];
const HTTPS: &str = "(?i)https://[^/?# ]+[^ ]*";
const ATTRIBUTE: &str = "[-A-Za-z0-9.:]+";

pub fn rules() -> Vec<Rule> {
    issuers().into_iter().chain(ldap()).chain(http()).chain(client_ids()).collect()
}

fn http() -> Vec<Rule> {
    vec![
        Rule::pattern(
            &[".http.userUrl", ".http.vhostUrl", ".http.resourceUrl", ".http.topicUrl"],
            "(?i)https?://[^/?#@ ]+([/?][^# ]*)?",
            "must be an HTTP or HTTPS URL without a password",
        ),
        Rule::new(
            HTTP,
            "has(self.vhostUrl) == has(self.resourceUrl) && has(self.vhostUrl) == has(self.topicUrl)",
            "set vhostUrl, resourceUrl and topicUrl, or none of them",
        ),
        Rule::new(
            HTTP,
            "!(has(self.caSecretName) || has(self.clientCertSecretName)) || self.userUrl.matches('^(?i)https')",
            "certificates have no effect without TLS: write https:// in userUrl",
        ),
    ]
}

fn client_ids() -> Vec<Rule> {
    let is_harmless = |key| {
        format!("!(self.?{key}.enabled.orValue(false) && self.?{key}.clientIdMustMatch.orValue('') == 'Certificate')")
    };
    vec![
        Rule::new(
            &[".mqtt.clientIdMustMatch", ".webMqtt.clientIdMustMatch"],
            "self == 'User'",
            "Certificate needs a listener with TLS",
        ),
        Rule::new(
            &[".spec.listeners"],
            format!(
                "self.?certificateLogin.mode.orValue('Off') != 'Off' || ({} && {})",
                is_harmless("mqtts"),
                is_harmless("webMqttTLS")
            ),
            "'clientIdMustMatch: Certificate' needs certificateLogin",
        ),
    ]
}

fn issuers() -> Vec<Rule> {
    vec![
        // Without discovery, the URL is only compared with a claim.
        Rule::new(
            ISSUER,
            format!(
                "self.url.matches('^{HTTPS}$') || (!has(self.console) && (has(self.jwksUrl) || has(self.keysSecretName)) \
                 && !(self.url in ['', 'ldap']))"
            ),
            "url must be the tokens' claim iss, an HTTPS URL such as https://id.example.com/realms/shop",
        ),
        Rule::new(
            &[".authentication.issuers"],
            "self.all(one, self.exists_one(other, other.url == one.url))",
            "a url is listed twice: keep one entry for each issuer",
        ),
        Rule::new(&[".issuers[].audience", ".console.clientId"], "self != ''", "must not be empty"),
        Rule::pattern(&[".jwksUrl", ".discoveryUrl"], HTTPS, "must be an HTTPS URL"),
        Rule::new(
            ISSUER,
            "!has(self.discoveryUrl) || has(self.console) || !(has(self.jwksUrl) || has(self.keysSecretName))",
            "discoveryUrl has no effect with given keys and no console: remove it",
        ),
        Rule::new(ISSUER, "!has(self.jwksUrl) || !has(self.keysSecretName)", "set either jwksUrl or keysSecretName"),
        Rule::new(
            ISSUER,
            "self.?rights.orValue('') != 'Stored' || (!has(self.scopePrefix) && size(self.?scopeClaims.orValue([])) == 0 \
             && size(self.?scopeAliases.orValue({})) == 0)",
            "'rights: Stored' ignores scopes: remove scopePrefix, scopeClaims and scopeAliases",
        ),
        Rule::new(
            &[".console.parameters"],
            "self.all(name, !name.matches('^(client_id|code_challenge(_method)?|redirect_uri|response_(mode|type)|scope|state)$'))",
            "the console sets client_id, code_challenge*, redirect_uri, response_*, scope and state: remove them",
        ),
    ]
}

fn ldap() -> Vec<Rule> {
    vec![
        Rule::pattern(
            &[".ldap.urls[]"],
            "(?i)ldaps?://[^/?# ]+/?",
            "must be ldaps://HOST[:PORT], or ldap://HOST[:PORT] for StartTLS",
        ),
        Rule::new(LDAP, "has(self.userDnPattern) != has(self.userSearch)", "set either userSearch or userDnPattern"),
        Rule::new(
            LDAP,
            "!self.?insecure.orValue(false) || self.urls.exists(it, it.matches('^(?i)ldap:'))",
            "insecure has no effect on ldaps://: remove it, and name the server's CA in caSecretName",
        ),
        Rule::new(
            LDAP,
            "!has(self.groupSearch) || size(self.?groups.orValue({})) > 0",
            "groupSearch has no effect without groups: add groups, or remove it",
        ),
        Rule::new(
            &[".userDnPattern"],
            format!("self.matches('^{ATTRIBUTE}=[$][{{]username[}}],')"),
            "must be a DN that begins with the user's name, such as uid=${username},ou=people,dc=example,dc=com",
        ),
        Rule::pattern(
            &[".userBindPattern"],
            r"[$][{]username[}]@[^@$\\\\]+|[^@$\\\\]+\\\\[$][{]username[}]",
            r"must be ${username}@DOMAIN or DOMAIN\${username}",
        ),
        Rule::new(LDAP, "!has(self.userBindPattern) || has(self.userSearch)", "userBindPattern needs userSearch"),
        Rule::new(
            LDAP,
            "self.?nestedGroupDepth.orValue(0) == 0 || (size(self.?groups.orValue({})) > 0 \
             && !(has(self.groupSearch) && self.groupSearch.attribute.matches('^(?i)memberUid$')))",
            "nestedGroupDepth has no effect without groups, or with memberUid: remove it",
        ),
        Rule::new(&["Search.base"], "self.contains('=')", "must be a DN, such as ou=people,dc=example,dc=com"),
        Rule::pattern(
            &["Search.attribute"],
            ATTRIBUTE,
            "must be the name of one attribute, such as uid, and no filter",
        ),
        Rule::new(
            &[".ldap.groups"],
            "self.all(group, group.contains('='))",
            "each key must be a group's whole DN, such as cn=mq,ou=groups,dc=example,dc=com",
        ),
    ]
}
