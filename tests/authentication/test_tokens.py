"""OAuth 2 tokens as the AMQP password and on the management API."""

import json
import time
from base64 import b64encode
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from urllib.parse import urlencode

import pika
import pytest
from pika.exceptions import ChannelClosedByBroker, ConnectionClosedByBroker

from identity import ALGORITHMS, EVERYTHING, WithProvider, http, until

pytestmark = pytest.mark.ci


class Logins(WithProvider):
    @classmethod
    def setUpClass(cls) -> None:
        super().setUpClass()
        provider = cls.provider
        keys = cls.site.file("keys.json", "\ufeff" + json.dumps(provider.call("manual/keys")))
        stored = provider.settings("stored", keysFile=keys, rights="Stored", onExpiry="Keep")
        cls.broker.start(issuers=[provider.settings(provider.url), provider.settings(provider.manual), stored])

    def test_client_credentials_of_a_real_provider(self) -> None:
        form = urlencode({"grant_type": "client_credentials", "resource": "urn:mq", "scope": f"{EVERYTHING} rabbitmq.tag:management"})
        _, response = http("POST", f"{self.provider.url}/token", form.encode(), f"Basic {b64encode(b'orders:secret').decode()}", self.site.ca)
        token = json.loads(response)["access_token"]
        self.assert_publishes(self.connect(token, "admin"))
        self.assertEqual(self.broker.api("GET", "whoami", token)[1], {"name": "orders", "tags": ["management"], "is_internal_user": False})
        shown = f'user: orders\nsource: {self.provider.url}\ntags: ["management"]\nscopes: ["configure:*/*","write:*/*","read:*/*"]\n'
        self.assertEqual(self.broker.authenticate_user(token), shown)

    def test_every_algorithm(self) -> None:
        for key in ALGORITHMS:
            with self.subTest(key):
                self.connect(self.provider.token({"key": key}))

    def test_a_token_from_a_file_with_a_bom_and_crlf(self) -> None:
        self.connect(f"\ufeff{self.provider.token()}\r\n")

    def test_a_large_token(self) -> None:
        token = self.provider.token(scope=f"{EVERYTHING} rabbitmq.tag:management", groups=[f"{it:036}" for it in range(1100)])
        self.assertGreater(len(token), 55 << 10)
        self.connect(token).update_secret(token, "again")
        self.assertEqual(self.broker.api("PUT", "queues/%2F/large", token, durable=True)[0], 201)

    def test_bad_tokens_are_refused_and_the_log_says_why(self) -> None:
        token = self.provider.token
        reasons = {
            token(exp=1000): "the token expired",
            token(nbf=int(time.time()) + 1800): "not valid for another",
            token({"alg": "none"}): 'algorithm is "none"',
            token({"alg": "HS256"}): 'algorithm is "HS256"',
            token(aud="other"): 'audience is "other", expected "rabbitmq"',
            token(iss="other"): 'issuer is "other"',
            token({"key": "real"}): 'key "real" is not among',
            token({"key": "real", "kid": "RS256"}): "signature does not match",
            token(sub="admin"): "has the name of a stored user",
            token(sub="admin", iss="stored"): "with the tag auth:stored",
        }
        with ThreadPoolExecutor(len(reasons)) as pool:
            list(pool.map(self.assert_refused, reasons, reasons.values()))
            for reason in reasons.values():
                self.broker.process.logs(reason)
            opaque, *others = pool.map(lambda it: self.broker.api("GET", "whoami", it), ["opaque", *reasons])
        self.assertEqual((opaque[0], others), (401, [opaque] * len(reasons)))
        self.assert_refused("opaque", "not a signed JWT")
        self.assertNotIn("eyJ", self.broker.process.log())

    def test_scopes_limit_a_connection(self) -> None:
        token = self.provider.token(scope="rabbitmq.configure:%2F/{sub}.* rabbitmq.write:%2F/amq.* rabbitmq.write:%2F/amq.topic/{sub}.*")
        connection = self.connect(token, "admin")
        self.assert_publishes(connection, "ann.1")
        with self.assertRaisesRegex(ChannelClosedByBroker, "configure access.*user 'ann'"):
            self.assert_publishes(connection, "bob.1")
        for key, user, words in [("bob.new", "ann", "403"), ("ann.new", "admin", "406")]:
            channel = connection.channel()
            channel.confirm_delivery()
            channel.basic_publish("amq.topic", "ann.new", b"", pika.BasicProperties(user_id="ann"))
            with self.assertRaisesRegex(ChannelClosedByBroker, words):
                channel.basic_publish("amq.topic", key, b"", pika.BasicProperties(user_id=user))
        self.broker.api("PUT", "vhosts/closed")
        self.assertRaises(pika.exceptions.ProbableAccessDeniedError, self.connect, token, vhost="closed")

    def test_expiry_closes_only_connections_that_are_neither_renewed_nor_kept(self) -> None:
        self.broker.store_user("kept", "auth:stored")
        # On a slow machine, a token may expire before it is used.
        for lifetime_s in [1, 5, 30]:
            end = time.time() + lifetime_s
            try:
                kept = self.connect(self.provider.token(exp=end, iss="stored", sub="kept"))
                renewed, expiring = (self.connect(self.provider.token(exp=end)) for _ in range(2))
                renewed.update_secret(self.provider.token(), "renewal")
                break
            except pika.exceptions.AMQPConnectionError:
                self.assertGreater(time.time(), end)
        self.assert_closed(expiring, "320.*the token has expired")
        self.assert_publishes(renewed)
        self.assert_publishes(kept)

    def test_a_renewal_cancels_the_consumers_that_it_does_not_allow(self) -> None:
        connection, cancelled = self.connect(self.provider.token()), list[str]()
        channel = connection.channel()
        channel.basic_qos(prefetch_count=1)
        channel.add_on_cancel_callback(lambda frame: cancelled.append(frame.method.consumer_tag))
        for name, kind in [("allowed", "quorum"), ("queue", "quorum"), ("stream", "stream")]:
            channel.queue_declare(name, durable=True, arguments={"x-queue-type": kind})
            channel.basic_consume(name, lambda *_: None, consumer_tag=name)
        connection.update_secret(self.provider.token(scope="rabbitmq.read:*/allowed rabbitmq.configure:*/*"), "fewer scopes")
        self.assertEqual([channel.queue_declare(it, passive=True).method.consumer_count for it in ["allowed", "queue"]], [1, 0])
        connection.process_data_events()
        self.assertEqual(cancelled, ["queue", "stream"])

    def test_renewals_need_the_same_user_issuer_and_virtual_host(self) -> None:
        token = self.provider.token
        for secret in ["secret", token(sub="bob"), token({"key": "real"}, iss=self.provider.url), token(scope="rabbitmq.read:other/*")]:
            with self.assertRaisesRegex(ConnectionClosedByBroker, "530.*New secret was refused"):
                self.connect(token()).update_secret(secret, "renewal")
        self.connect("secret", "admin").update_secret("unread", "renewal")

    def test_changes_of_stored_users_close_only_their_namesakes(self) -> None:
        self.broker.store_user("tagged", "auth:stored")
        tagged = self.connect(self.provider.token(iss="stored", sub="tagged"))
        namesake, other = (self.connect(self.provider.token(sub=name)) for name in ["new", "ann"])
        for name, connection in [("tagged", tagged), ("new", namesake)]:
            self.assert_publishes(connection)
            self.broker.store_user(name)
            self.assert_closed(connection, "320")
        self.assert_publishes(other)

    def test_links_and_definitions(self) -> None:
        administrator, policymaker = (self.provider.token(scope=f"{EVERYTHING} rabbitmq.tag:{tag}") for tag in ["administrator", "policymaker"])
        api, shovel = self.broker.api, {"src-uri": "amqp://", "src-queue": "from", "dest-uri": "amqp://", "dest-queue": "to"}
        self.assertIn("a link outlives", api("PUT", "parameters/shovel/%2F/s", policymaker, value=shovel)[1]["reason"])
        self.assertEqual(api("PUT", "parameters/shovel/%2F/s", administrator, value=shovel)[0], 201)
        until(lambda: "running" in str(api("GET", "shovels")), self.broker.process.log)
        self.assertEqual(api("PUT", "vhosts/made", administrator)[0], 201)
        self.assertLess(api("POST", "definitions", administrator, vhosts=[{"name": "imported"}])[0], 300)
        exported = json.dumps(api("GET", "definitions", administrator)[1])
        self.assertTrue('"imported"' in exported and '"ann"' not in exported, exported)


@pytest.mark.slow
class Recipes(WithProvider):
    """The manual's settings for hosted providers, with tokens that have the claims of theirs."""

    def signed(self, **claims: object) -> str:
        usual = {"iss": self.provider.manual, "sub": "ann", "exp": int(time.time()) + 3600}
        return str(self.provider.call("sign", [{"key": "RS256", "claims": usual | claims}])[0])

    def test_entra_id_auth0_and_okta(self) -> None:
        for claim in "roles", "permissions", "scp":
            self.broker.start(issuers=[self.provider.settings(self.provider.manual, audience="api", scopePrefix="rabbitmq.", scopeClaims=[claim])])
            self.assert_publishes(self.connect(self.signed(aud="api", **{claim: EVERYTHING.split()})))

    def test_cognito(self) -> None:
        aliases = {name: EVERYTHING.split() for name in ("mq/orders", "developers")}
        audiences = {"audience": "first", "additionalAudiences": ["second"], "audienceClaim": "client_id"}
        scopes = {"scopePrefix": "rabbitmq.", "scopeClaims": ["cognito:groups"], "scopeAliases": aliases}
        self.broker.start(issuers=[self.provider.settings(self.provider.manual, **audiences, **scopes)])
        self.assert_publishes(self.connect(self.signed(client_id="first", scope="mq/orders")))
        self.assert_publishes(self.connect(self.signed(client_id="second", **{"cognito:groups": ["developers"]})))
        self.assert_refused(self.signed(client_id="third", scope="mq/orders"), '`client_id` is "third", expected "first" or "second"')
        # An ID token.
        self.assert_refused(self.signed(aud="first", scope="mq/orders"), "`client_id` is null")
        self.assert_recorded("`client_id` is null")

    def test_b2c(self) -> None:
        url, settings = self.provider.url, self.provider.settings
        issuer, discovery = f"{url}/id/v2.0/", f"{url}/tenant/v2.0/.well-known/openid-configuration?p=B2C_1_signin"
        self.broker.start(issuers=[settings(it, discoveryUrl=discovery, scopeClaims=["scp"]) for it in (issuer, f"{url}/other")])
        self.assert_publishes(self.connect(self.signed(iss=issuer, aud="rabbitmq", scp=EVERYTHING)))
        self.assert_refused(self.signed(iss=f"{url}/other", aud="rabbitmq", scp=EVERYTHING), "`url` must be the same")


@pytest.mark.slow
class Keys(WithProvider):
    def setUp(self) -> None:
        self.provider.call("control", {"keys": ["RS256"], "fault": None})
        self.restart()
        self.broker.reports(self.provider.manual, 1)

    def restart(self) -> None:
        self.broker.start(issuers=[self.provider.settings(self.provider.manual)])

    def test_rotation_costs_one_fetch_and_ends_the_old_key(self) -> None:
        old, began = self.provider.token(), time.monotonic()
        self.connect(old)
        self.provider.call("control", {"keys": ["next"], "fetches": 0})
        self.connect(self.provider.token({"key": "next"}))
        self.assert_refused(old, 'key "RS256" is not among')
        self.assertLessEqual(self.provider.call("control")["fetches"], 1 + (time.monotonic() - began) // 10)

    def test_known_keys_outlast_every_fault_and_a_restart(self) -> None:
        faults = {"down": "/manual/keys", "garbage": "not a JSON Web Key Set", "huge": "length limit", "redirect": "302", "slow": "no response"}
        for fault, words in faults.items():
            self.provider.call("control", {"fault": fault})
            self.restart()
            self.assert_serves_stored_users()
            self.broker.reports(self.provider.manual, 0)
            self.broker.process.logs(words)
            self.assert_publishes(self.connect(self.provider.token()))
        self.assert_refused(self.provider.token({"key": "next"}), "the known keys stay in use")
        self.provider.call("control", {"fault": None})
        self.broker.reports(self.provider.manual, 1)

    def test_settings_that_do_not_fit_the_issuer_are_explained(self) -> None:
        url, settings = self.provider.url, self.provider.settings
        self.broker.start(issuers=[settings(url, caFile=None), settings(f"{url}/"), settings("named", jwksUrl=f"{url}/jwks")])
        self.assert_refused(self.provider.token({"key": "real"}, iss=url), "invalid peer certificate")
        self.broker.process.logs("`url` must be the same")
        self.connect(self.provider.token({"key": "real"}, iss="named"))

    def test_a_thousand_logins_cost_at_most_three_times_as_much_as_with_a_password(self) -> None:
        def cpu_ms() -> int:
            return 10 * sum(map(int, Path(f"/proc/{self.broker.process.child.pid}/stat").read_text().split()[13:15]))

        def cost_ms(passwords: list[str]) -> int:
            before = cpu_ms()
            for password in passwords:
                self.broker.connect(password, "admin").close()
            return cpu_ms() - before

        tokens = self.provider.call("sign", [{"key": "RS256", "claims": self.provider.claims(jti=str(it))} for it in range(1000)])
        cost_ms(["secret"])
        with_password, with_tokens = cost_ms(["secret"] * 1000), cost_ms(tokens)
        print(f"CPU of 1,000 logins: {with_password} ms with a cached password, {with_tokens} ms with distinct RS256 tokens")
        self.assertLessEqual(with_tokens, 3 * with_password)
