"""The console's single sign-on, with a real provider in a real browser."""

import os
import time

import pytest
from playwright.sync_api import Browser, expect, sync_playwright

from identity import PATIENCE_S, WithProvider

pytestmark = [pytest.mark.slow, pytest.mark.needs("browser")]

TOKEN = "JSON.parse(sessionStorage['holdfast-tokens']).access"


class Console(WithProvider):
    browser: Browser

    @classmethod
    def setUpClass(cls) -> None:
        super().setUpClass()
        expect.set_options(timeout=PATIENCE_S * 1000)
        chromium = cls.enterClassContext(sync_playwright()).chromium
        cls.browser = chromium.launch(executable_path=os.environ.get("HOLDFAST_BROWSER", "/usr/bin/chromium"), args=["--no-sandbox"])
        cls.addClassCleanup(cls.browser.close)

    def start(self, **client: str) -> None:
        aliases = {"developer": ["rabbitmq.tag:management", "rabbitmq.read:%2F/orders"]}
        console = {"label": "<Shop>", "parameters": {"resource": "urn:mq", "prompt": "login"}} | client
        self.broker.start(issuers=[self.provider.settings(self.provider.url, scopeClaims=["realm_access.roles"], scopeAliases=aliases, console=console)])
        self.page = self.enterContext(self.browser.new_context(ignore_https_errors=True)).new_page()
        self.page.set_default_timeout(PATIENCE_S * 1000)

    def begin(self, address: str = "") -> None:
        self.page.goto(self.broker.console + address)
        self.page.get_by_role("button", name="Continue with <Shop>").click()
        expect(self.page.get_by_label("Account")).to_be_visible()

    def sign_on(self, account: str, address: str = "") -> None:
        self.begin(address)
        self.page.get_by_label("Account").fill(account)
        self.page.keyboard.press("Enter")

    def test_login_refresh_and_logout(self) -> None:
        self.start(clientId="public")
        self.assert_publishes(self.connect("secret", "admin"))
        page, address = self.page, "#/queues/%2F/orders"
        self.sign_on("ann", address)
        expect(page.get_by_role("navigation")).to_contain_text("User ann")
        expect(page).to_have_url(self.broker.console + address)
        expect(page.get_by_role("button", name="Purge")).to_be_visible()
        expect(page.get_by_role("button", name="Delete")).to_have_count(0)
        for hours in [1, 2]:
            before = page.evaluate(TOKEN)
            with page.expect_response(lambda it, old=before: it.ok and old not in it.request.headers.get("authorization", old)):  # type: ignore[misc]
                page.clock.set_fixed_time(time.time() + 3600 * hours)
        page.get_by_role("button", name="Log out").click()
        self.assertEqual(page.evaluate("sessionStorage.length"), 0)
        page.get_by_label("User").fill("admin")
        page.get_by_label("Password").fill("secret")
        page.keyboard.press("Enter")
        expect(page.get_by_role("navigation")).to_contain_text("User admin")

    def test_a_confidential_client_follows_its_secret(self) -> None:
        self.start(clientId="confidential", clientSecretFile=self.site.file("secret", "wrong"))
        self.sign_on("ann")
        expect(self.page.get_by_role("alert")).to_contain_text("Single sign-on has failed")
        self.broker.process.logs("invalid_client")
        self.site.file("secret", "a:b +%\r\n")
        self.sign_on("ann")
        expect(self.page.get_by_role("navigation")).to_contain_text("User ann")

    def test_failures_end_at_the_login_page(self) -> None:
        self.start(clientId="public")
        for account, words in [("nobody", "access_denied"), ("bob", "does not accept your token")]:
            self.sign_on(account)
            expect(self.page.get_by_role("alert")).to_contain_text(words)
        self.broker.process.logs("no scope of the token")
        self.begin()
        self.page.goto(f"{self.broker.console}?code=other&state=other")
        expect(self.page.get_by_role("alert")).to_contain_text("did not begin in this tab")
