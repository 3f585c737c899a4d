"""The manual's recipe for Keycloak, with a real one."""

import json
import shutil
from urllib.parse import urlencode

import pytest

from identity import EVERYTHING, INSTALLED, Process, WithBroker, http

pytestmark = [pytest.mark.slow, pytest.mark.needs("keycloak")]

AUDIENCE = {
    "name": "audience",
    "protocol": "openid-connect",
    "protocolMapper": "oidc-audience-mapper",
    "config": {"included.custom.audience": "rabbitmq", "access.token.claim": "true"},
}
MAPPERS = {"orders": [AUDIENCE], "unmapped": []}
REALM = {
    "realm": "shop",
    "enabled": True,
    "roles": {"realm": [{"name": "developer"}]},
    "clients": [{"clientId": name, "secret": "secret", "serviceAccountsEnabled": True, "protocolMappers": it} for name, it in MAPPERS.items()],
    "users": [{"username": f"service-account-{name}", "enabled": True, "serviceAccountClientId": name, "realmRoles": ["developer"]} for name in MAPPERS],
}


class Keycloak(WithBroker):
    def start_keycloak(self) -> str:
        """Returns the issuer's URL."""
        home, port = shutil.copytree(INSTALLED / "keycloak", self.site.folder / "keycloak"), self.site.port()
        (home / "data/import").mkdir(parents=True)
        (home / "data/import/shop-realm.json").write_text(json.dumps(REALM))
        listeners = "--http-host=127.0.0.1", f"--http-port={self.site.port()}", f"--https-port={port}"
        tls = f"--https-certificate-file={self.site.ca}", f"--https-certificate-key-file={self.site.folder}/tls.key"
        java = "-Xmx512m -XX:TieredStopAtLevel=1 -XX:+UseSerialGC"
        server = Process(self.site, home / "bin/kc.sh", "start-dev", "--import-realm", *listeners, *tls, JAVA_OPTS=java)
        for stage in "augmentation completed", "Initializing database schema", "Initializing master realm", "Listening on":
            server.logs(stage)
        return f"https://127.0.0.1:{port}/realms/shop"

    def test_a_realm_role_grants_permissions(self) -> None:
        def token(client: str) -> str:
            form = urlencode({"grant_type": "client_credentials", "client_id": client, "client_secret": "secret"})
            return str(json.loads(http("POST", f"{url}/protocol/openid-connect/token", form.encode(), ca=self.site.ca)[1])["access_token"])

        url = self.start_keycloak()
        claims = {"usernameClaims": ["preferred_username"], "scopeClaims": ["realm_access.roles"], "scopeAliases": {"developer": EVERYTHING.split()}}
        self.broker.start(issuers=[{"url": url, "audience": "rabbitmq", "caFile": str(self.site.ca), **claims}])
        self.assert_publishes(self.connect(token("orders")))
        self.assertIn("user: service-account-orders", self.broker.authenticate_user(token("orders")))
        self.assert_refused(token("unmapped"), "aud")
