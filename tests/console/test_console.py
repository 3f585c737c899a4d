"""The console in a real browser, with a cluster of three members: each page, each action, and a member that dies.

A test fails if the browser has logged an error, or if a name in a page has run as a script.
"""

import json
import os
import re
import signal
import time
import unittest
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from pathlib import Path
from typing import Any
from urllib.parse import quote

import pika
import pytest
from playwright.sync_api import (
    Browser,
    Locator,
    Page,
    Playwright,
    Route,
    expect,
    sync_playwright,
)

import proxy
from dev_cluster import MARKUP, DevCluster
from harness.brokers import RUN
from servers import CACHE

pytestmark = [pytest.mark.ci, pytest.mark.needs("browser", "console-checks")]

BROKER = Path(RUN.program)
AXE = CACHE / "console-checks/node_modules/axe-core/axe.min.js"
BROWSER = os.environ.get("HOLDFAST_BROWSER", "/usr/bin/chromium")
PICTURES = os.environ.get("HOLDFAST_PICTURES")
SCREEN = {"width": 1280, "height": 800}
# Members start, elect leaders and repair replicas while pages are open. A slow machine may need this long.
PATIENCE_MS = 60_000

# Finds texts that were broken into several lines, although they are single words or must stay on one line.
BROKEN = """() => {
  const walker = document.createTreeWalker(document.querySelector("main"), NodeFilter.SHOW_TEXT);
  const broken = [];
  for (let text = walker.nextNode(); text; text = walker.nextNode()) {
    const parent = text.parentElement;
    const isOneLine = !/\\s/.test(text.data.trim()) || parent.closest("th, button, .number, .state");
    const range = document.createRange();
    range.selectNodeContents(text);
    const lines = new Set([...range.getClientRects()].map(line => Math.round(line.top)));
    if (isOneLine && lines.size > 1 && !parent.closest(".long")) broken.push(text.data);
  }
  return broken;
}"""

cluster: DevCluster
playwright: Playwright
browser: Browser


@pytest.fixture(scope="module", autouse=True)
def cluster_and_browser() -> Iterator[None]:
    global cluster, playwright, browser
    expect.set_options(timeout=PATIENCE_MS)
    with ExitStack() as stack:
        cluster = DevCluster(BROKER)
        stack.callback(cluster.stop)
        cluster.fill()
        playwright = stack.enter_context(sync_playwright())
        browser = stack.enter_context(playwright.chromium.launch(executable_path=BROWSER, args=["--no-sandbox"]))
        yield


class ConsoleTest(unittest.TestCase):
    def setUp(self) -> None:
        self.complaints: list[str] = []
        self.pages: list[Page] = []
        # This also runs if the log-in fails.
        self.addCleanup(self.close_pages)
        self.page = self.open()
        self.log_in(self.page)

    def tearDown(self) -> None:
        self.close_pages()
        self.assertEqual(self.complaints, [])

    def close_pages(self) -> None:
        while self.pages:
            page = self.pages.pop()
            # A route that is still fetching its answer would raise its error in the next test.
            page.unroute_all(behavior="ignoreErrors")
            page.context.close()

    def open(self, member: int = 0, scheme: Any = "light") -> Page:
        context = browser.new_context(viewport=SCREEN, color_scheme=scheme, accept_downloads=True)  # type: ignore[arg-type]
        page = context.new_page()
        self.pages.append(page)
        page.set_default_timeout(PATIENCE_MS)
        page.on("pageerror", lambda error: self.complaints.append(str(error)))
        page.on("console", lambda message: self.complaints.append(message.text) if message.type == "error" else None)
        page.on("dialog", lambda dialog: self.complaints.append(f"a script opened a dialog: {dialog.message}"))
        page.goto(cluster.console(member))
        return page

    def try_log_in(self, page: Page, password: str, user: str = "guest") -> None:
        page.get_by_label("User").fill(user)
        page.get_by_label("Password").fill(password)
        page.get_by_role("button", name="Log in").click()

    def log_in(self, page: Page, password: str = "guest", user: str = "guest") -> None:
        """Returns once the first page is shown."""
        self.try_log_in(page, password, user)
        expect(page.get_by_role("navigation")).to_contain_text(f"User {user}")

    def go(self, name: str, page: Page | None = None) -> None:
        """Returns once the page has replaced the one before, whose elements a test could take for its own."""
        page = page or self.page
        page.get_by_role("navigation").get_by_role("link", name=name, exact=True).click()
        expect(page).to_have_title(re.compile(f"^{name} · "))
        expect(page.get_by_role("heading", level=1)).to_be_visible()

    def hold(self, pattern: str) -> Callable[[], None]:
        """Holds back matching requests. The returned function waits for one, and then lets all of them go on."""
        held: list[Route] = []
        is_holding = True
        self.page.route(pattern, lambda route: held.append(route) if is_holding else route.continue_())

        def release() -> None:
            nonlocal is_holding
            deadline = time.monotonic() + PATIENCE_MS / 1000
            while not held:
                self.assertLess(time.monotonic(), deadline, f"no request matches {pattern}")
                self.page.wait_for_timeout(20)
            is_holding = False
            for route in held:
                route.continue_()

        return release

    def open_queue(self, name: str) -> None:
        self.go("Queues")
        self.page.get_by_label("Search queues").fill(name)
        self.page.get_by_role("link", name=name, exact=True).click()
        expect(self.page.get_by_role("heading", level=1)).to_have_text(name)

    def do(self, button: str, then: str, **fields: str) -> None:
        """Clicks a button of the page, fills in the fields of the dialog, and clicks its button `then`."""
        self.page.get_by_role("main").get_by_role("button", name=button, exact=True).click()
        self.agree(then, **fields)

    def agree(self, then: str, **fields: str) -> None:
        dialog = self.page.get_by_role("dialog")
        for name, value in fields.items():
            field = dialog.locator(f"[name={name}]")
            if field.evaluate("it => it.tagName") == "SELECT":
                field.select_option(value)
            else:
                field.fill(value)
        dialog.get_by_role("button", name=then, exact=True).click()
        expect(dialog).to_have_count(0)

    def row(self, text: str) -> Locator:
        return self.page.get_by_role("row").filter(has_text=text)

    def assert_accessible(self, page: Page, where: str) -> None:
        page.evaluate(AXE.read_text())
        found = page.evaluate("axe.run().then(it => it.violations.map(one => [one.id, one.nodes.map(node => node.html)]))")
        self.assertEqual(found, [], where)

    def picture(self, name: str, *, whole: bool = False) -> None:
        if PICTURES:
            self.page.screenshot(path=Path(PICTURES) / f"{name}.png", full_page=whole)


@pytest.mark.slow
class BehindAProxy(ConsoleTest):
    def test_changes_can_be_made_below_a_prefix(self) -> None:
        server = proxy.start(cluster.console(0))
        self.addCleanup(server.server_close)
        self.addCleanup(server.shutdown)
        self.page.goto(f"http://127.0.0.1:{server.server_port}{proxy.PREFIX}/")
        self.log_in(self.page)
        self.go("Definitions")
        self.do("New parameter", "Set", name="through-a-proxy", value="1")
        self.addCleanup(cluster.api, "global-parameters/through-a-proxy", method="DELETE")
        self.assertEqual(cluster.api("global-parameters/through-a-proxy")["value"], 1)


class LogIn(ConsoleTest):
    def test_a_wrong_password_is_refused(self) -> None:
        page = self.open()
        self.try_log_in(page, "wrong")
        expect(page.get_by_role("alert")).to_have_text("The name or the password is wrong.")
        self.close_pages()
        # The browser itself logs each answer that is an error.
        self.complaints = [text for text in self.complaints if "401" not in text]

    def test_after_logging_out_the_log_in_comes_back(self) -> None:
        self.page.get_by_role("button", name="Log out").click()
        expect(self.page.get_by_role("button", name="Log in")).to_be_visible()
        self.page.reload()
        expect(self.page.get_by_role("button", name="Log in")).to_be_visible()


    def test_each_page_names_the_cluster_the_version_and_the_user(self) -> None:
        name = cluster.api("cluster-name")["name"]
        for page in ("Queues", "Definitions"):
            self.go(page)
            navigation = self.page.get_by_role("navigation")
            expect(navigation).to_contain_text(name)
            expect(navigation).to_contain_text(re.compile(r"Version \d+\.\d+"))
            expect(navigation).to_contain_text("User guest")
            expect(self.page).to_have_title(f"{page} · {name} · Holdfast")
        self.open_queue("orders")
        self.page.get_by_role("button", name="Purge").click()
        expect(self.page.get_by_role("dialog")).to_contain_text(f"On cluster {name}.")

    def test_a_user_is_offered_only_what_is_allowed(self) -> None:
        cluster.api("users/mary", method="PUT", password="secret", tags="management")
        self.addCleanup(cluster.api, "users/mary", method="DELETE")
        cluster.api("permissions/%2F/mary", method="PUT", configure="", write="", read="^orders$")
        page = self.page = self.open()
        self.log_in(page, "secret", "mary")
        expect(page.get_by_role("heading", level=1)).to_have_text("Queues")
        links = page.get_by_role("navigation").get_by_role("listitem")
        expect(links).to_have_text(["Queues", "Streams", "Topics", "Groups", "Exchanges", "Connections", "Channels", "Policies", "Quotas"])
        expect(self.row("orders")).to_be_visible()
        self.picture("tag-management")
        for name in ("Queues", "Streams", "Topics", "Exchanges", "Policies"):
            self.go(name)
            expect(page.get_by_role("button", name="New")).to_have_count(0)
        self.open_queue("orders")
        buttons = page.locator("h1 + .actions").get_by_role("button")
        expect(buttons).to_have_text(["Move messages", "Purge"])
        expect(page.get_by_label("Ready messages").locator("details")).not_to_have_count(0)
        self.open_queue("failed")
        expect(page.get_by_label("Figures")).to_contain_text("ready")
        expect(buttons).to_have_count(0)
        expect(page.get_by_label("Ready messages")).to_have_count(0)
        expect(page.get_by_role("alert")).to_have_count(0)


class Pages(ConsoleTest):
    def test_the_first_screen_says_what_is_wrong_without_scrolling(self) -> None:
        with_publisher = cluster.connect("checkout", member=1)
        for zone in ("zone-1", "zone-2", "zone-3"):
            expect(self.page.get_by_text(f"If {zone} is lost now, everything goes on.")).to_be_visible()
        full = self.page.get_by_role("listitem").filter(has_text="thumbnails")
        expect(full).to_contain_text("full with 50 messages: publishes are rejected")
        expect(full).to_contain_text("Start its consumers. No policy can raise its limit, the argument x-max-length")
        expect(self.page.get_by_role("listitem").filter(has_text="failed")).to_contain_text("dead letters")
        height = self.page.evaluate("document.documentElement.scrollHeight")
        self.assertLessEqual(height, SCREEN["height"])
        self.picture("cluster")
        self.page.set_viewport_size({"width": 390, "height": 844})
        expect(full).to_be_in_viewport(ratio=1)
        with_publisher.close()

    def test_the_chart_shows_the_first_rates(self) -> None:
        line = self.page.get_by_label("Rates").locator("polyline").first
        expect(line).to_have_attribute("points", re.compile(r"\S \S"))
        points = str(line.get_attribute("points")).split()
        self.assertGreaterEqual(len(set(points)), 2)
        expect(self.page.locator(".times span")).to_have_text([re.compile(r"^\d\d:\d\d:\d\d$")] * 3)
        self.page.get_by_label("Time span").select_option("hour")
        expect(self.page.locator(".times")).to_contain_text(re.compile(r"^(\d\d):(\d\d:\d\d)\d\d:\d\d:\d\d(?!\1)\d\d:\2$"))
        expect(self.page.locator(".scale span")).to_have_text([re.compile(r"^[\d.,]+/s$")] * 3)

    def test_the_chart_begins_with_the_minutes_before_the_visit(self) -> None:
        line = self.page.get_by_label("Rates").locator("polyline").first
        # Members record rates every 10 s. Without them, the line would only begin 2 s before the visit, at 299 of 320.
        deadline = time.monotonic() + PATIENCE_MS / 1000
        begins = 320.0
        while begins > 200:
            self.assertLess(time.monotonic(), deadline, begins)
            with self.page.expect_response("**/api/overview?msg_rates_age=310&msg_rates_incr=10"):
                self.page.reload()
            expect(line).to_have_attribute("points", re.compile(r"\d"))
            begins = float(str(line.get_attribute("points")).split(",")[0])
        self.picture("chart-begins")

    def test_the_name_of_a_cluster_is_neither_red_nor_amber(self) -> None:
        self.addCleanup(cluster.api, "global-parameters/cluster_name", method="DELETE")
        card = self.page.get_by_label("Cluster", exact=True)
        # The colour of a single letter follows its number. These are the first, the last and one between.
        for name in (chr(360), chr(719), "h"):
            cluster.api("global-parameters/cluster_name", method="PUT", value=name)
            self.page.reload()
            expect(card).to_contain_text(name)
            red, green, blue = (int(part) for part in re.findall(r"\d+", card.evaluate("it => getComputedStyle(it).backgroundColor"))[:3])
            self.assertLess(red, max(green, blue), name)

    def test_a_warning_of_the_start_is_on_every_page(self) -> None:
        warning = f"/var/lib/rabbitmq is not used, since it holds {MARKUP}"
        self.page.route("**/api/holdfast/about", lambda route: route.fulfill(json=route.fetch().json() | {"warnings": [warning]}))
        for name in "Queues", "Exchanges":
            self.go(name)
            expect(self.page.get_by_text(warning)).to_be_visible()

    def test_a_slow_disk_is_named(self) -> None:
        def slow(route: Any) -> None:
            answer = route.fetch()
            report = answer.json()
            report["members"][1]["write_ms"] = 740
            report["members"][2] |= {"still_ms_per_second": 610, "write_ms": 5, "slowest_write_ms": 612}
            route.fulfill(response=answer, json=report)

        self.page.route("**/api/holdfast/cluster", slow)
        expect(self.page.locator("p.trouble").get_by_text("slow disk: a write takes 740 ms")).to_be_visible()
        expect(self.page.get_by_text("See what else uses this disk.")).to_have_count(1)
        # An average of the last writes would hide that some of them took long.
        still = self.page.get_by_role("article").filter(has_text="slow: stands still 61 % of the time")
        expect(still).to_contain_text("slowest write612 ms")

    def test_a_member_whose_clock_is_off_is_named(self) -> None:
        def off(route: Any) -> None:
            answer = route.fetch()
            report = answer.json()
            # The offsets are added to those that the members measure.
            offsets_ms = {"dev-0": 1_500, "dev-1": 90_000_000, "dev-2": -150_000}
            for member in report["members"]:
                member["clock_offset_ms"] = (member["clock_offset_ms"] or 0) + offsets_ms[member["name"]]
            route.fulfill(response=answer, json=report)

        self.page.route("**/api/holdfast/cluster", off)
        cards = self.page.get_by_role("article")
        expect(cards.filter(has_text="its clock is 1 d ahead")).to_contain_text("dev-1")
        expect(cards.filter(has_text="its clock is 2 min behind")).to_contain_text("dev-2")
        expect(self.page.get_by_text("Check the time service of its node.")).to_have_count(2)

    def test_a_member_that_stands_still_is_named_as_slow(self) -> None:
        """The process of dev-1 is stopped for most of each second, as on a node that lacks processor time."""
        pid = int(cluster.members()[1]["pid"])
        slow = self.page.locator("p.trouble").get_by_text(re.compile(r"slow: stands still \d\d % of the time"))
        deadline = time.monotonic() + PATIENCE_MS / 1000
        try:
            while slow.count() == 0:
                self.assertLess(time.monotonic(), deadline, self.page.get_by_label("Members by zone").text_content())
                os.kill(pid, signal.SIGSTOP)
                self.page.wait_for_timeout(450)
                os.kill(pid, signal.SIGCONT)
                self.page.wait_for_timeout(150)
        finally:
            os.kill(pid, signal.SIGCONT)
        expect(slow).to_have_count(1)
        expect(self.page.get_by_text("It gets too little processor time.")).to_be_visible()
        self.picture("slow-member")

    def test_a_member_that_is_slower_than_its_peers_is_named_with_the_cause(self) -> None:
        own = DevCluster(BROKER, avoids_slow_members=True)
        self.addCleanup(own.stop)
        pid, deadline = int(own.members()[1]["pid"]), time.monotonic() + PATIENCE_MS / 1000
        report = own.api("holdfast/cluster")
        while not any(it["name"] == "dev-1" and it["slow"] for it in report["members"]):
            self.assertLess(time.monotonic(), deadline, report)
            for _ in range(5):
                os.kill(pid, signal.SIGSTOP)
                time.sleep(0.3)
                os.kill(pid, signal.SIGCONT)
                time.sleep(0.03)
            report = own.api("holdfast/cluster")
        # As during its recovery, when no other figure shows it.
        for member in report["members"]:
            member["still_ms_per_second"] = 0
        self.page.route("**/api/holdfast/cluster", lambda route: route.fulfill(json=report))
        card = self.page.get_by_role("article").filter(has_text="slow CPU: the wait for CPU takes")
        for text in "dev-1", "Other members lead its queues", "check its CPU limit":
            expect(card).to_contain_text(text)

    def test_a_nearly_full_disk_needs_attention(self) -> None:
        def full(route: Any) -> None:
            answer = route.fetch()
            report = answer.json()
            for member, part in zip(report["members"], (0.03, 0.5, 0.5), strict=True):
                member |= {"disk_total_bytes": 100 << 30, "disk_free_bytes": part * (100 << 30), "disk_limit_bytes": 1 << 30}
            route.fulfill(response=answer, json=report)

        self.page.route("**/api/holdfast/cluster", full)
        zones = self.page.get_by_label("Members by zone")
        expect(zones.get_by_text(re.compile("^disk .* full$"))).to_have_text(["disk 97 % full"])
        expect(zones).to_contain_text("Publishers wait once only 1 GiB is free. Make room on it, or enlarge it.")
        # These are the disk, the full queue and the dead letters.
        worst = "3 things need attention The worst: thumbnails is full with 50 messages: publishes are rejected"
        expect(self.page.get_by_role("heading", level=1)).to_have_text(worst)
        expect(self.page.get_by_label("Members, links and archive")).to_contain_text("disk 97 % full")
        self.picture("nearly-full")

    def test_the_archive_says_from_when_to_when_a_restore_is_possible(self) -> None:
        self.go("Archive")
        expect(self.page.get_by_role("main")).to_contain_text("This cluster has no archive.")
        archiving = DevCluster(BROKER, archive=True)
        self.addCleanup(archiving.stop)
        page = self.page
        page.goto(archiving.console(1))
        self.log_in(page)
        self.go("Archive")
        expect(page.get_by_label("State")).to_contain_text("The archive is healthy.")
        expect(page.get_by_label("A restore is possible").locator("time").first).to_have_text(re.compile(r"^20.*T.*Z$"))
        self.picture("archive")

        first = archiving.api("archive", member=1)["first_point"]
        trouble: dict[str, Any] = {
            "state": "storeRefuses",
            "message": MARKUP,
            "gaps": [{"from_ms": 0, "to_ms": None}],
            "backups": [{"name": MARKUP, "point": first, "bytes": 2048}],
        }
        page.route("**/api/archive", lambda route: route.fulfill(json=route.fetch().json() | trouble))
        expect(page.get_by_label("State")).to_contain_text(f"The archive is rejected by object storage.{MARKUP}")
        expect(page.get_by_label("Gaps")).to_contain_text("1970-01-01T00:00:00.000Z to now")
        expect(page.get_by_label("Backups")).to_contain_text(f"(point {first['point']}), 2 KiB")
        self.assert_accessible(page, "Archive")
        trouble["superseded"] = {"by": "east", "promotion": "failover", "point": first, "tail_archived": False}
        expect(page.get_by_label("State")).to_contain_text("are not all in the archive yet")
        self.picture("archive-trouble")
        self.go("Cluster")
        expect(page.get_by_role("heading", level=1)).to_contain_text("The archive is fenced by east")

    def test_a_slow_member_is_told_from_a_missing_leader(self) -> None:
        """The members answer as they do when the leader of `orders` needs more than 3 seconds for its report."""
        expect(self.page.get_by_label("Members by zone")).to_contain_text("dev-0")

        def slow_queues(route: Any) -> None:
            answer = route.fetch()
            found = answer.json()
            listed = found.get("items", [found]) if isinstance(found, dict) else found
            for queue in (queue for queue in listed if queue.get("name") == "orders"):
                queue["stale_since_ms"] = (time.time() - 5) * 1000
            route.fulfill(response=answer, json=found)

        def slow_member(route: Any) -> None:
            answer = route.fetch()
            found = answer.json()
            for member in (member for member in found["members"] if member["name"] == "dev-2"):
                member |= {"answers": False, "stale_since_ms": (time.time() - 5) * 1000}
            route.fulfill(response=answer, json=found)

        self.page.route("**/api/queues**", slow_queues)
        self.page.route("**/api/queues/**", slow_queues)
        self.page.route("**/api/holdfast/cluster", slow_member)
        zones = self.page.get_by_label("Members by zone")
        expect(zones.get_by_text("is slow to respond")).to_have_count(1)
        expect(zones).to_contain_text(re.compile(r"figures \d+ m?s old"))
        expect(self.page.get_by_label("Findings")).not_to_contain_text("orders")
        self.picture("slow-member")
        self.go("Queues")
        row = self.row("orders")
        expect(row).to_contain_text(re.compile(r"dev-\d is slow to respond"))
        expect(row).to_contain_text(re.compile(r"figures \d+ m?s old"))
        expect(row).not_to_contain_text("–")
        self.picture("slow-queues")
        row.get_by_role("link").click()
        expect(self.page.get_by_label("Figures")).to_contain_text(re.compile(r"dev-\d is slow to respond"))
        expect(self.page.get_by_label("What needs you")).to_be_hidden()

    def test_each_page_is_fit_for_screen_readers_in_both_colours(self) -> None:
        names = ["Cluster", "Queues", "Exchanges", "Connections", "Channels", "Memory", "Users and virtual hosts", "Policies", "Definitions"]
        for scheme in ("light", "dark"):
            page = self.open(scheme=scheme)
            self.log_in(page)
            for name in names:
                self.go(name, page)
                self.assert_accessible(page, f"{name}, {scheme}")
            page.goto(f"{cluster.console()}#/queues/%2F/orders")
            expect(page.get_by_text("up to date").first).to_be_visible()
            self.assert_accessible(page, f"a queue, {scheme}")

    def test_the_keyboard_reaches_what_a_page_offers(self) -> None:
        self.go("Queues")
        expect(self.row("orders")).to_be_visible()
        self.page.get_by_label("Search queues").focus()
        self.page.keyboard.press("Tab")
        # The list of virtual hosts is only visible if other tests have created some.
        if self.page.get_by_label("Virtual host").is_visible():
            self.page.keyboard.press("Tab")
        expect(self.page.get_by_role("button", name="New queue")).to_be_focused()
        self.page.keyboard.press("Enter")
        expect(self.page.get_by_role("dialog")).to_be_visible()
        self.page.keyboard.press("Escape")
        expect(self.page.get_by_role("dialog")).to_have_count(0)


@pytest.mark.slow
class Queues(ConsoleTest):
    def test_a_queue_is_declared_filled_emptied_and_deleted(self) -> None:
        self.go("Queues")
        self.do("New queue", "Declare", name="new", arguments='{"x-max-length": 9}')
        expect(self.page.get_by_role("heading", level=1)).to_have_text("new")
        self.page.get_by_role("button", name="Publish").click()
        # A message from a queue's page always goes to this queue, so there is no routing key to enter.
        expect(self.page.get_by_role("dialog").get_by_label("Routing key")).to_have_count(0)
        self.agree("Publish", payload=MARKUP, properties=json.dumps({"headers": {"from": MARKUP}}))
        waiting = self.page.get_by_label("Ready messages")
        waiting.get_by_text(MARKUP).first.click()
        expect(waiting.get_by_text(MARKUP)).to_have_count(3)
        self.do("Purge", "Purge the queue")
        expect(waiting).to_contain_text("None.")
        self.do("Delete", "Delete the queue")
        expect(self.page.get_by_role("heading", level=1)).to_have_text("Queues")
        self.assertNotIn("new", [queue["name"] for queue in cluster.api("queues")])

    def test_a_queue_is_paused_and_resumed(self) -> None:
        self.addCleanup(cluster.api, "holdfast/queues/%2F/invoices/resume", method="POST")
        self.open_queue("invoices")
        self.do("Pause", "Pause deliveries")
        expect(self.page.get_by_label("What needs you")).to_contain_text("It is paused for")
        self.picture("queue-paused")
        self.go("Queues")
        expect(self.row("invoices")).to_contain_text("paused")
        self.picture("queues-paused")
        self.open_queue("invoices")
        self.do("Resume", "Resume deliveries")
        expect(self.page.get_by_role("button", name="Pause", exact=True)).to_be_visible()

    def test_held_groups_lead_to_the_consumer_that_holds_them(self) -> None:
        self.go("Queues")
        retry = json.dumps({"x-delayed-retry-type": "all", "x-delayed-retry-min": 600_000})
        self.do("New queue", "Declare", name="steps", groups="header:order", arguments=retry)
        self.addCleanup(cluster.api, "queues/%2F/steps", method="DELETE")
        connection = cluster.connect("stuck-worker", member=2)
        channel = connection.channel()
        channel.confirm_delivery()
        for order in [MARKUP] * 3 + ["order-0"] + [f"order-{number}" for number in range(12)]:
            channel.basic_publish("", "steps", b"step", pika.BasicProperties(headers={"order": order}))
        channel.basic_reject(next(channel.consume("steps"))[0].delivery_tag)
        expect(self.page.get_by_label("Figures")).to_contain_text("unacked12")

        groups, unacked = self.page.get_by_label("Message groups"), self.page.get_by_label("Unacknowledged messages")
        for card in groups, unacked:
            card.get_by_role("button", name="Refresh").click()
        expect(groups.get_by_label("Largest").get_by_role("row").nth(1)).to_contain_text(MARKUP)
        expect(groups.get_by_label("Held back").get_by_role("row")).to_contain_text(["Waits for", "retry 1 in", "an ack"])
        expect(unacked.get_by_role("link", name="stuck-worker")).to_have_count(10)
        self.assert_accessible(self.page, "a queue with groups")
        self.picture("queue-groups", whole=True)
        unacked.get_by_role("button", name="Newer").click()
        expect(unacked.get_by_role("link", name="stuck-worker")).to_have_count(2)
        unacked.get_by_role("button", name="Close connection").first.click()
        self.agree("Close the connection")
        self.assertRaises(pika.exceptions.ConnectionClosedByBroker, connection.sleep, PATIENCE_MS / 1000)

    def test_a_missing_exchange_for_dead_letters_is_named(self) -> None:
        cluster.api("vhosts/mail", method="PUT")
        self.addCleanup(cluster.api, "vhosts/mail", method="DELETE")
        cluster.api("exchanges/mail/bounced", method="PUT", type="fanout")
        self.go("Queues")
        self.page.get_by_role("button", name="New queue").click()
        suggested = self.page.locator("#names-dead option")
        expect(suggested.and_(self.page.locator("[value=dead]"))).to_have_count(1)
        self.page.get_by_role("dialog").get_by_label("Virtual host").select_option("mail")
        expect(suggested.and_(self.page.locator("[value=bounced]"))).to_have_count(1)
        expect(suggested.and_(self.page.locator("[value=dead]"))).to_have_count(0)
        self.agree("Declare", name="letters", dead="bouncd")
        settings = self.page.get_by_label("Settings")
        expect(settings).to_contain_text("This exchange does not exist: dead letters are lost.")
        self.picture("exchange-missing")
        cluster.api("exchanges/mail/bouncd", method="PUT", type="fanout")
        expect(settings).not_to_contain_text("does not exist")

    def test_the_question_before_a_deletion_names_who_uses_the_queue(self) -> None:
        cluster.api("queues/%2F/used", method="PUT", arguments={"x-dead-letter-exchange": "dead"})
        self.addCleanup(cluster.api, "queues/%2F/used", method="DELETE")
        till, worker = cluster.connect("till"), cluster.connect("worker", member=1)
        till.channel().basic_publish("", "used", b"x")
        worker.channel().basic_consume("used", lambda *_: None)
        self.open_queue("used")
        expect(self.page.get_by_label("Publishers", exact=True)).to_contain_text("till")
        expect(self.page.get_by_label("Consumers")).to_contain_text("worker")
        self.page.get_by_role("main").get_by_role("button", name="Delete", exact=True).click()
        dialog = self.page.get_by_role("dialog")
        expect(dialog).to_contain_text("It is in use: till publishes to it, and 1 consumer gets its messages.")
        expect(dialog).to_contain_text("Messages that are still in the queue are deleted, not dead-lettered.")
        self.picture("queue-delete")
        dialog.get_by_role("button", name="Cancel").click()
        till.close()
        worker.close()

    def test_names_and_messages_with_markup_are_text(self) -> None:
        self.open_queue(MARKUP)
        self.open_queue("orders")
        expect(self.page.get_by_label("Ready messages").locator("details")).not_to_have_count(0)
        self.page.get_by_label("Ready messages").locator("summary").first.click()
        expect(self.page.get_by_label("Ready messages")).to_contain_text("onerror=")
        self.assertEqual(self.page.locator("main img").count(), 0)
        self.picture("queue")

    def test_a_look_consumes_nothing(self) -> None:
        self.open_queue("orders")
        expect(self.page.get_by_label("Ready messages").locator("details")).to_have_count(20)
        self.page.get_by_role("button", name="Later").click()
        expect(self.page.get_by_text("21 to 40")).to_be_visible()
        connection = cluster.connect("reader")
        method, _, _ = connection.channel().basic_get("orders")
        self.assertFalse(method.redelivered)
        self.assertEqual(method.message_count, 39)
        connection.close()

    def test_messages_are_indented_and_filtered(self) -> None:
        self.open_queue("orders")
        messages = self.page.get_by_label("Ready messages")
        expect(messages.locator("details")).to_have_count(20)
        messages.locator("summary").first.click()
        expect(messages.locator("pre").first).to_contain_text(re.compile(r'^{\n  "order": \d+,\n  "note": ".*"\n}$'), use_inner_text=True)
        self.picture("message")
        text = self.page.get_by_label("Filter these messages")
        for wanted in ('"ORDER": 7,', '"number":7}'):  # In a body and in a header.
            text.fill(wanted)
            expect(messages.locator("details")).to_have_count(1)
        text.fill("no such text")
        expect(messages).to_contain_text('None of these 20 has "no such text" in its key, headers or body.')

    def test_a_queue_says_what_is_wrong_with_it(self) -> None:
        self.open_queue("thumbnails")
        expect(self.page.get_by_label("What needs you")).to_contain_text("It is full with 50 messages: publishes are rejected.")
        self.open_queue("orders")
        expect(self.page.get_by_label("Figures")).to_contain_text("ready")
        expect(self.page.get_by_label("What needs you")).to_be_hidden()

    def test_a_limit_of_the_user_makes_a_finding(self) -> None:
        cluster.api("global-parameters/findings", method="PUT", value=[{"pattern": "^failed$", "max-age-seconds": 0}])
        with ExitStack() as ending:
            ending.callback(cluster.api, "global-parameters/findings", method="DELETE")
            self.open_queue("failed")
            advice = self.page.get_by_label("What needs you")
            expect(advice).to_contain_text("It has a message that has waited for")
        expect(advice).not_to_contain_text("has waited for")

    def test_a_queue_says_which_of_its_limits_counts(self) -> None:
        self.addCleanup(cluster.api, "policies/%2F/most", method="DELETE")
        words = "applies, since it is smaller"
        for limit, overruled in ((500, f"max-lengthx-max-length {words} 500"), (40, f"x-max-lengthmax-length {words} 50")):
            cluster.api("policies/%2F/most", method="PUT", pattern="^thumbnails$", definition={"max-length": limit})
            self.open_queue("thumbnails")
            expect(self.page.get_by_label("Settings")).to_contain_text(overruled)
            self.picture(f"limit-{limit}")
        expect(self.page.get_by_label("What needs you")).to_contain_text("Start its consumers, or raise max-length in its policy.")

    def test_a_page_shows_what_it_knows_before_thousands_of_queues_are_listed(self) -> None:
        release = self.hold("**/api/queues/%2F?disable_stats=true&columns=name,vhost**")
        self.open_queue("failed")
        expect(self.page.get_by_label("Figures")).to_contain_text("ready")
        expect(self.page.get_by_label("Ready messages").locator("details")).not_to_have_count(0)
        expect(self.page.get_by_label("What needs you")).to_contain_text("dead letters")
        expect(self.page.get_by_label("Publishers")).not_to_contain_text("It gets the dead letters of")
        release()
        expect(self.page.get_by_label("Publishers")).to_contain_text("It gets the dead letters of")

    def test_rows_are_marked_until_they_have_the_new_order(self) -> None:
        self.go("Queues")
        expect(self.row("orders")).to_be_visible()
        release = self.hold("**/api/queues?**sort=consumers**")
        self.page.get_by_role("button", name="Consumers").click()
        rows = self.page.locator(".list")
        expect(rows).to_have_attribute("aria-busy", "true")
        expect(rows).to_contain_text("Loading …")
        release()
        expect(rows).not_to_have_attribute("aria-busy", "true")
        expect(rows).not_to_contain_text("Loading …")

    def test_dead_letters_go_back_to_the_queue_that_they_left(self) -> None:
        self.open_queue("failed")
        expect(self.page.get_by_label("What needs you")).to_contain_text("4 dead letters. Find the cause, then")
        self.do("Retry dead letters", "Send back", died="invoices", count="3")
        expect(self.page.get_by_label("Figures")).to_contain_text("ready1")
        self.page.get_by_role("button", name="Move messages").click()
        dialog = self.page.get_by_role("dialog")
        dialog.get_by_label("To queue").fill("invoice")
        dialog.get_by_role("button", name="Move").click()
        expect(dialog.get_by_role("alert")).to_have_text("The virtual host / has no queue invoice.")
        self.agree("Move", queue="invoices")
        expect(self.page.get_by_label("Figures")).to_contain_text("ready0")
        self.open_queue("invoices")
        expect(self.page.get_by_label("Figures")).to_contain_text("ready10")
        # The browser itself writes down each answer that is an error.
        self.complaints = [text for text in self.complaints if "404" not in text]

    def fill_with_failures(self, name: str) -> None:
        """Declares a queue, and another one with 30 dead letters of it, three of which name a timeout."""
        connection = cluster.connect("set-up")
        channel = connection.channel()
        channel.confirm_delivery()
        channel.queue_declare(f"{name}-failed", durable=True)
        dead = {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": f"{name}-failed"}
        channel.queue_declare(name, durable=True, arguments=dead)
        for number in range(30):
            body = json.dumps({"number": number, "why": f"{MARKUP} timeout" if number % 10 == 3 else "no such customer"})
            channel.basic_publish("", name, body.encode(), pika.BasicProperties(delivery_mode=2))
        for method, _, _ in channel.consume(name):
            channel.basic_reject(method.delivery_tag, requeue=False)
            if method.delivery_tag == 30:
                break
        channel.cancel()
        connection.close()
        for queue in (name, f"{name}-failed"):
            self.addCleanup(cluster.api, f"queues/%2F/{queue}", method="DELETE")

    def test_single_messages_are_retried_deleted_and_moved(self) -> None:
        self.fill_with_failures("one")
        self.open_queue("one-failed")
        messages = self.page.get_by_label("Ready messages")
        failed = messages.locator("details").filter(has_text='"number": 3,')
        failed.locator("summary").click()
        retry = messages.get_by_role("button", name="Retry message")
        retry.scroll_into_view_if_needed()
        self.picture("message-actions")
        retry.click()
        dialog = self.page.get_by_role("dialog")
        expect(dialog).to_contain_text("It goes back to the queue one, which it left as a dead letter (rejected).")
        self.picture("message-retry")
        self.agree("Send back")
        expect(self.page.get_by_text("1 message moved.")).to_be_visible()
        expect(failed).to_have_count(0)
        # The button that had the focus is gone. The keyboard goes on from the list.
        expect(messages).to_be_focused()
        self.assertEqual([json.loads(it["payload"])["number"] for it in cluster.api("holdfast/queues/%2F/one/messages")], [3])

        messages.locator("details").filter(has_text='"number": 13,').locator("summary").click()
        messages.get_by_role("button", name="Delete message").click()
        for named in ("one-failed", "Key one", f'{{"number": 13, "why": {json.dumps(MARKUP)[:-1]}'):
            expect(dialog).to_contain_text(named)
        self.assert_accessible(self.page, "the question before a deletion")
        self.picture("message-delete")
        self.agree("Delete 1 message")
        expect(self.page.get_by_text("1 message deleted.")).to_be_visible()
        self.assertEqual(len(cluster.api("holdfast/queues/%2F/one-failed/messages?count=100")), 28)
        expect(self.page.get_by_label("Figures")).to_contain_text("ready28")

        messages.locator("summary").first.click()
        messages.get_by_role("button", name="Move message").click()
        self.agree("Move", queue="one")
        expect(self.page.get_by_label("Figures")).to_contain_text("ready27")
        self.assertEqual([json.loads(it["payload"])["number"] for it in cluster.api("holdfast/queues/%2F/one/messages")], [3, 0])

    def test_messages_are_found_in_the_whole_queue_and_deleted_together(self) -> None:
        self.fill_with_failures("many")
        self.open_queue("many-failed")
        messages = self.page.get_by_label("Ready messages")
        expect(messages.locator("details")).to_have_count(20)
        self.page.get_by_label("Filter these messages").fill("timeout")
        expect(messages.locator("details")).to_have_count(2)
        messages.get_by_role("button", name="Search the whole queue").click()
        expect(messages).to_contain_text("All 30 messages searched, 3 found")
        expect(messages.locator("details")).to_have_count(3)
        messages.get_by_label("Choose all shown").check()
        messages.get_by_label("Choose message 2").uncheck()
        self.picture("messages-chosen")
        self.assert_accessible(self.page, "chosen messages")
        messages.get_by_role("button", name="Delete 2 chosen").click()
        expect(self.page.get_by_role("dialog").get_by_role("listitem")).to_have_count(2)
        self.picture("messages-delete")
        # Meanwhile, another client consumes the first of the two chosen messages. It is the fourth in the queue.
        connection = cluster.connect("consumer")
        channel = connection.channel()
        taken = [channel.basic_get("many-failed")[0].delivery_tag for _ in range(4)]
        channel.basic_ack(taken[-1])
        connection.close()
        self.agree("Delete 2 messages")
        expect(self.page.get_by_text("1 message deleted. 1 message consumed by others meanwhile.")).to_be_visible()
        expect(messages).to_contain_text("All 28 messages searched, 1 found")
        messages.get_by_role("button", name="Back to all messages").click()
        expect(messages.locator("details")).to_have_count(20)

    def test_thousands_of_queues_can_be_searched_and_sorted(self) -> None:
        self.go("Queues")
        self.page.get_by_role("button", name="Ready").click()
        expect(self.page.get_by_role("row").nth(1)).to_contain_text("thumbnails")
        self.page.get_by_label("Search queues").fill("no such queue")
        expect(self.page.get_by_text('Nothing here has "no such queue" in its name, virtual host or policy.')).to_be_visible()

    def test_only_names_that_users_choose_are_broken(self) -> None:
        long = "a_name_without_a_space_" * 8
        for place in (f"queues/%2F/{long}", f"exchanges/%2F/{long}"):
            cluster.api(place, method="PUT")
            self.addCleanup(cluster.api, place, method="DELETE")
        connection = cluster.connect(long)
        connection.channel()
        for page, rows in (("Queues", 6), ("Exchanges", 8), ("Connections", 1), ("Channels", 1)):
            self.go(page)
            expect(self.row(long)).to_have_count(1)
            self.picture(f"long-{page.lower()}")
            self.assertGreater(self.page.locator("tbody tr").count(), rows - 1)
            self.assertEqual(self.page.evaluate(BROKEN), [], page)
            width = self.page.evaluate("document.documentElement.scrollWidth")
            self.assertLessEqual(width, SCREEN["width"], page)
        connection.close()

    def test_lists_can_be_limited_to_one_virtual_host(self) -> None:
        cluster.api("vhosts/a%2Fb", method="PUT")
        self.addCleanup(cluster.api, "vhosts/a%2Fb", method="DELETE")
        cluster.api("queues/a%2Fb/c%2Fd", method="PUT")
        self.go("Queues")
        self.page.get_by_label("Virtual host").select_option("a/b")
        expect(self.page.get_by_text("1 queue", exact=True)).to_be_visible()
        expect(self.row("c/d")).to_be_visible()
        self.go("Exchanges")
        expect(self.row("amq.topic")).to_have_count(1)
        expect(self.row("shop")).to_have_count(0)
        self.go("Connections")
        expect(self.page.get_by_text("0 connections")).to_be_visible()
        self.go("Queues")
        self.page.get_by_label("Virtual host").select_option("All virtual hosts")
        expect(self.row("orders")).to_be_visible()


@pytest.mark.slow
class Others(ConsoleTest):
    def test_an_exchange_shows_where_a_key_goes(self) -> None:
        self.go("Exchanges")
        self.do("New exchange", "Declare", name="mail", type="topic")
        expect(self.page.get_by_role("heading", level=1)).to_have_text("mail")
        self.do("Add binding", "Bind", to="failed", key="mail.#")
        self.page.get_by_label("Routing key").fill("mail.new")
        self.page.get_by_role("button", name="Show").click()
        expect(self.page.get_by_label("Where would this key go?")).to_contain_text("failed")
        self.page.get_by_role("button", name="Remove the binding to failed").click()
        self.agree("Remove the binding")
        expect(self.page.get_by_text("Nothing is bound to it")).to_be_visible()
        self.do("Delete", "Delete the exchange")
        self.page.get_by_role("link", name="shop", exact=True).click()
        expect(self.page.get_by_label("Bindings")).to_contain_text("thumbnails")
        self.picture("exchange")

    def test_connections_and_exchanges_show_who_causes_the_load(self) -> None:
        quiet, busy = cluster.connect("quiet"), cluster.connect("busy", member=1)
        channel = busy.channel()
        self.go("Connections")
        # Rates are means of the last seconds, so the client publishes until one is shown.
        first = self.page.get_by_role("row").nth(1)
        deadline = time.monotonic() + PATIENCE_MS / 1000
        # The text of a row is that of its cells without spaces between: one channel, then the rate.
        while not re.search(r"^busy.*running1[1-9][\d.]*/s", first.text_content() or ""):
            self.assertLess(time.monotonic(), deadline, first.text_content())
            for _ in range(20):
                channel.basic_publish("shop", "nowhere", b"x" * 1000)
            busy.process_data_events(0.2)
        self.picture("connections")
        expect(first).to_contain_text(re.compile(r"[\d.]+ KiB/s"))
        first.get_by_role("link").click()
        expect(self.page.get_by_role("main")).to_contain_text(re.compile(r"KiB received, .* sent"))
        self.picture("connection")
        self.go("Exchanges")
        expect(self.row("shop")).to_contain_text(re.compile(r"[1-9][\d.]*/s0/s"))
        quiet.close()
        busy.close()

    def test_a_queue_names_those_who_fill_and_empty_it(self) -> None:
        checkout, importer, worker = (cluster.connect(name, member=at) for at, name in enumerate(("checkout", "importer", "worker")))
        channel, other, reader = checkout.channel(), importer.channel(), worker.channel()
        reader.queue_declare("parcels", durable=True)
        self.addCleanup(cluster.api, "queues/%2F/parcels", method="DELETE")
        reader.queue_bind("parcels", "shop", "parcel.#")
        for _ in range(30):
            channel.basic_publish("shop", "parcel.new", b"x")
        for _ in range(10):
            other.basic_publish("", "parcels", b"x")
        reader.basic_qos(prefetch_count=5)
        reader.basic_consume("parcels", lambda *_: None)
        self.open_queue("parcels")
        publishers = self.page.get_by_label("Publishers", exact=True)
        expect(publishers.get_by_role("row").filter(has_text="checkout")).to_contain_text(re.compile(r"guest[\d.]+/s30$"))
        expect(publishers.get_by_role("row").filter(has_text="importer")).to_contain_text(re.compile(r"guest[\d.]+/s10$"))
        expect(publishers).to_contain_text(re.compile(r"Through (shop|default exchange) [\d.]+/s, "))
        expect(self.page.get_by_label("Consumers")).to_contain_text("worker")
        self.picture("publishers")
        publishers.get_by_role("link", name="shop").click()
        expect(self.page.get_by_role("heading", level=1)).to_have_text("shop")
        expect(publishers.get_by_role("row").filter(has_text="checkout")).to_contain_text("guest")
        expect(publishers).not_to_contain_text("importer")
        expect(self.page.get_by_label("Queues", exact=True)).to_contain_text("parcels")
        self.picture("exchange-publishers")
        publishers.get_by_role("link", name="checkout").click()
        expect(self.page.get_by_label("Channels", exact=True)).to_contain_text(re.compile(r"shop [\d.]+/sparcels [\d.]+/s"))
        self.picture("connection-paths")
        for connection in (checkout, importer, worker):
            connection.close()
        self.open_queue("failed")
        expect(publishers).to_contain_text("It gets the dead letters of invoices and orders.")

    def test_connections_are_found_by_all_that_names_them(self) -> None:
        till, reporter = cluster.connect("till"), cluster.connect("reporter")
        self.go("Connections")
        for words, is_found in (("till", True), ("GUEST pika till", True), ("reporter", False)):
            self.page.get_by_label("Search connections").fill(words)
            expect(self.row("reporter")).to_have_count(0 if is_found else 1)
            expect(self.row("till")).to_have_count(1 if is_found else 0)
        self.go("Channels")
        self.page.get_by_label("Search channels").fill("nobody")
        expect(self.page.get_by_text('has "nobody" in its name, user, virtual host or application.')).to_be_visible()
        till.close()
        reporter.close()

    def test_memory_shows_who_holds_what_and_frees_it(self) -> None:
        shop = cluster.connect("shop")
        self.go("Memory")
        self.page.get_by_label("Search holdings").fill("connections")
        held = self.row("guest").first
        expect(held).to_contain_text(re.compile(r"/guestconnectionsdev-\d"))
        self.picture("memory")
        held.get_by_role("button", name="Free").click()
        expect(self.page.get_by_role("dialog")).to_contain_text("For guest in /, this closes all connections.")
        self.agree("Free")
        with self.assertRaisesRegex(Exception, "to free memory"):
            shop.sleep(60)

    def test_channels_lead_to_their_connections(self) -> None:
        shop, worker = cluster.connect("shop"), cluster.connect("worker", member=1)
        shop.channel(7)
        channel = worker.channel()
        channel.basic_qos(prefetch_count=3)
        queue = channel.queue_declare("", exclusive=True).method.queue
        for _ in range(5):
            channel.basic_publish("", queue, b"task")
        channel.basic_consume(queue, lambda *_: None)
        self.go("Channels")
        # The text of a row is that of its cells without spaces between: consumers, prefetch, unacknowledged, rates.
        expect(self.row("worker")).to_contain_text(re.compile(r"-> dev-1 \(1\)guest/133[\d.]+/s[\d.]+/s$"))
        expect(self.row("shop")).to_contain_text(re.compile(r"-> dev-0 \(7\)guest/0no limit00/s0/s$"))
        self.picture("channels")
        self.page.get_by_role("button", name="Unacked").click()
        expect(self.page.get_by_role("row").nth(1)).to_contain_text("worker")
        self.page.get_by_label("Search channels").fill("dev-0 (7)")
        expect(self.row("worker")).to_have_count(0)
        self.row("shop").get_by_role("link").click()
        expect(self.page.get_by_role("heading", level=1)).to_have_text("shop")
        shop.close()
        worker.close()

    def test_a_connection_is_closed(self) -> None:
        connection = cluster.connect(MARKUP, member=2)
        self.go("Connections")
        self.row(MARKUP).get_by_role("link").click()
        expect(self.page.get_by_role("heading", level=1)).to_have_text(MARKUP)
        expect(self.page.get_by_role("main")).to_contain_text("-> dev-2, Pika")
        self.picture("connection-named")
        self.go("Connections")
        self.row(MARKUP).get_by_role("button").click()
        expect(self.page.get_by_role("heading", name="Close the connection")).to_contain_text(MARKUP)
        self.picture("connection-close")
        self.agree("Close the connection")
        with self.assertRaises(pika.exceptions.ConnectionClosedByBroker):
            connection.channel()

    def test_users_and_virtual_hosts_come_and_go(self) -> None:
        self.go("Users and virtual hosts")
        self.do("New virtual host", "Create", name="tenant", kind="quorum")
        self.do("New user", "Create", name=MARKUP, password="secret", tag="monitoring", vhost="tenant")
        expect(self.row(MARKUP)).to_contain_text("monitoring")
        self.row(MARKUP).get_by_role("button", name="Permissions").click()
        self.agree("Set", vhost="tenant", write="^mine")
        expect(self.row(MARKUP)).to_contain_text("write ^mine")
        self.row(MARKUP).get_by_role("button", name="Password").click()
        self.agree("Set", password="other")
        self.row(MARKUP).get_by_role("button", name="Password").click()
        self.page.get_by_label("Close the user's connections").check()
        self.agree("Set", password="other")
        expect(self.page.get_by_text("the connections are closed")).to_be_visible()
        self.row(MARKUP).get_by_role("button", name="Limits").click()
        self.agree("Set", **{"max-connections": "100", "max-channels": "7"})
        expect(self.row(MARKUP)).to_contain_text("100 connections, 7 channels")
        self.row(MARKUP).get_by_role("button", name="Limits").click()
        self.agree("Set", **{"max-connections": ""})
        expect(self.row(MARKUP).get_by_role("cell", name="7 channels", exact=True)).to_be_visible()
        self.page.get_by_role("button", name="Limits of virtual host tenant").click()
        self.agree("Set", **{"max-queues": "0"})
        expect(self.page.get_by_role("cell", name="0 queues", exact=True)).to_be_visible()
        self.assertEqual(cluster.api("vhost-limits/tenant"), [{"vhost": "tenant", "value": {"max-queues": 0}}])
        self.picture("users")
        self.row(MARKUP).get_by_role("button", name="Delete").click()
        self.agree("Delete the user")
        self.page.get_by_role("button", name="Delete tenant").click()
        self.agree("Delete the virtual host")
        expect(self.page.get_by_role("button", name="Delete tenant")).to_have_count(0)
        self.assertEqual([user["name"] for user in cluster.api("users")], ["guest"])

    def test_a_quota_is_set_and_its_use_is_shown(self) -> None:
        self.go("Users and virtual hosts")
        self.do("New virtual host", "Create", name="limited")
        self.page.get_by_role("button", name="Limits of virtual host limited").click()
        self.agree("Set", **{"max-stored-bytes": "0", "max-publish-messages-per-second": "250"})
        self.go("Quotas")
        expect(self.row("max-stored-bytes")).to_contain_text("100 %")
        expect(self.row("max-publish-messages-per-second")).to_contain_text("250")
        self.go("Users and virtual hosts")
        self.page.get_by_role("button", name="Delete limited").click()
        self.agree("Delete the virtual host")

    def test_a_new_object_replaces_none_of_the_same_name(self) -> None:
        name = "a.b|(c)"  # In a pattern, these characters would have a meaning.
        rules = {"pattern": "^none$", "definition": {"max-length": 7}}
        forms: tuple[tuple[str, str, str, dict[str, Any], dict[str, str]], ...] = (
            ("Users and virtual hosts", "user", "users", {"password": "secret", "tags": "administrator"}, {"password": "other"}),
            ("Users and virtual hosts", "virtual host", "vhosts", {"description": "first"}, {}),
            ("Policies", "policy", "policies/%2F", rules, {"definition": '{"expires": 60000}'}),
            ("Policies", "operator policy", "operator-policies/%2F", rules, {"definition": '{"expires": 60000}'}),
            ("Definitions", "parameter", "global-parameters", {"value": 1}, {"value": "2"}),
            ("Exchanges", "exchange", "exchanges/%2F", {"type": "topic"}, {"type": "topic"}),
            ("Queues", "queue", "queues/%2F", {"durable": True}, {}),
        )
        for page, kind, where, content, fields in forms:
            one = f"{where}/{quote(name, safe='')}"
            cluster.api(one, method="PUT", **content)
            self.addCleanup(cluster.api, one, method="DELETE")
            contents = f"{where}?columns=name,password_hash,tags,description,definition,value,type,arguments"
            before = [it for it in cluster.api(contents) if it["name"] == name]
            self.go(page)
            self.page.get_by_role("button", name=f"New {kind}", exact=True).click()
            dialog = self.page.get_by_role("dialog")
            for field, value in {"name": name, **fields}.items():
                entry = dialog.locator(f"[name={field}]")
                entry.select_option(value) if field == "type" else entry.fill(value)
            dialog.locator("menu button").last.click()
            expect(dialog.get_by_role("alert")).to_contain_text(f"The {kind} {name} exists already.")
            self.picture(f"exists-{kind.replace(' ', '-')}")
            dialog.get_by_role("button", name="Cancel").click()
            self.assertEqual([it for it in cluster.api(contents) if it["name"] == name], before)

    def test_a_policy_says_which_queues_it_matches(self) -> None:
        self.go("Policies")
        self.page.get_by_role("button", name="New policy").click()
        self.page.get_by_role("dialog").locator("[name=pattern]").fill("^(orders|invoices)$")
        expect(self.page.get_by_role("dialog")).to_contain_text("It matches 2 queues: ")
        # The form suggests no settings.
        expect(self.page.get_by_role("dialog").get_by_label("Sets")).to_be_empty()
        self.agree("Set", name="shop", definition='{"max-length": 1000}')
        expect(self.row("max-length")).to_contain_text("2 queues: ")
        self.page.get_by_role("button", name="Delete shop").click()
        self.agree("Delete the policy")
        expect(self.page.get_by_text("None. A policy sets limits")).to_be_visible()

    def test_all_queues_of_a_policy_are_listed_and_found(self) -> None:
        for number in range(6):
            cluster.api(f"queues/%2F/part-{number}", method="PUT", durable=True)
            self.addCleanup(cluster.api, f"queues/%2F/part-{number}", method="DELETE")
        cluster.api("policies/%2F/pieces", method="PUT", pattern="^part-", definition={"max-length": 1000})
        self.addCleanup(cluster.api, "policies/%2F/pieces", method="DELETE")
        self.go("Policies")
        row = self.row("^part-")
        row.get_by_text("6 queues: part-0, part-1, part-2 and 3 more").click()
        links = row.get_by_role("link")
        expect(links).to_have_text([f"part-{number}" for number in range(6)])
        # The list stays open when the page draws the table again.
        with self.page.expect_response("**/api/operator-policies"), self.page.expect_response("**/api/queues?**"):
            pass
        expect(links).to_have_count(6)
        self.picture("policy-queues")
        self.go("Queues")
        self.page.get_by_label("Search queues").fill("piece")
        expect(self.page.get_by_text("6 of ")).to_be_visible()
        expect(self.row("part-5")).to_be_visible()

    def test_a_policy_says_which_queues_it_takes_from_others(self) -> None:
        for name, priority in (("most", 0), ("short-life", 2)):
            pattern = "^(orders|invoices)$" if name == "most" else "^failed$"
            cluster.api(f"policies/%2F/{name}", method="PUT", pattern=pattern, priority=priority, definition={"message-ttl": 10**9})
            self.addCleanup(cluster.api, f"policies/%2F/{name}", method="DELETE")
        self.go("Policies")
        expect(self.row("most")).to_contain_text("2 queues")
        self.page.get_by_role("button", name="New policy").click()
        dialog = self.page.get_by_role("dialog")
        dialog.get_by_label("Name").fill("all")
        expect(dialog).to_contain_text("invoices and orders would follow this one instead of most.")
        expect(dialog).to_contain_text("failed would still follow short-life: its priority is higher.")
        self.picture("policy-takes")
        dialog.get_by_label("Name").fill("other")
        expect(dialog).to_contain_text("invoices and orders would still follow most: of equal priorities, the first by name applies.")
        dialog.get_by_label("Priority").fill("1")
        expect(dialog).to_contain_text("invoices and orders would follow this one instead of most.")
        dialog.get_by_role("button", name="Cancel").click()
        self.page.get_by_role("button", name="Change most").click()
        dialog.get_by_label("Pattern").fill("^orders$")
        expect(dialog).to_contain_text("invoices would follow none instead of most.")
        dialog.get_by_role("button", name="Cancel").click()
        self.assertEqual(self.page.evaluate(BROKEN), [])
        self.picture("policies-two")

    def test_operator_policies_are_set_and_changed(self) -> None:
        self.go("Policies")
        self.page.get_by_role("button", name="New operator policy").click()
        self.agree("Set", name="most", pattern="^orders$", definition='{"max-length": 1000}')
        card = self.page.get_by_label("Operator policies")
        expect(card.get_by_role("row").filter(has_text="most")).to_contain_text("1 queue: orders")
        self.page.get_by_role("button", name="Change most").click()
        self.agree("Set", definition='{"max-length": 2000}')
        expect(card).to_contain_text('{"max-length":2000}')
        self.picture("policies")
        self.assertEqual(cluster.api("policies"), [])
        self.page.get_by_role("button", name="Delete most").click()
        self.agree("Delete the operator policy")
        expect(card).to_contain_text("None.")

    def test_definitions_go_out_and_in(self) -> None:
        self.go("Definitions")
        with self.page.expect_download() as saved:
            self.page.get_by_role("button", name="Download").click()
        text = saved.value.path().read_text()
        definitions = json.loads(text)
        self.assertIn("orders", [queue["name"] for queue in definitions["queues"]])
        definitions["vhosts"].append({"name": "imported"})
        for content in ("\ufeff" + json.dumps(definitions, indent=2).replace("\n", "\r\n"), "{"):
            file = {"name": "definitions.json", "mimeType": "application/json", "buffer": content.encode()}
            self.page.get_by_label("Definitions file").set_input_files(file)  # type: ignore[arg-type]
            self.page.get_by_role("button", name="Import").click()
            words = "definitions.json is not JSON" if content == "{" else "definitions.json is imported"
            expect(self.page.get_by_text(words)).to_be_visible()
        self.assertIn("imported", [vhost["name"] for vhost in cluster.api("vhosts")])

    def test_the_cluster_gets_a_name(self) -> None:
        self.addCleanup(cluster.api, "global-parameters/cluster_name", method="DELETE")
        self.go("Definitions")
        self.page.get_by_role("button", name="Change cluster_name").click()
        for value, words in (("<b>orders", "is not valid JSON"), ('"<b>orders"', "cluster_name is set.")):
            self.page.get_by_label("Value").fill(value)
            self.page.get_by_role("button", name="Set", exact=True).click()
            expect(self.page.get_by_text(words).last).to_be_visible()
        expect(self.page.get_by_label("Global parameters")).to_contain_text('"<b>orders"')
        self.assertEqual(cluster.api("cluster-name"), {"name": "<b>orders"})
        self.go("Queues")
        expect(self.page.get_by_role("navigation")).to_contain_text("<b>ordersVersion")

    def test_an_import_names_what_it_refuses(self) -> None:
        self.go("Definitions")
        queues = [{"name": name, "vhost": "/", "durable": True, "arguments": {"x-max-length": 7}} for name in ("orders", "imported")]
        self.addCleanup(cluster.api, "queues/%2F/imported", method="DELETE")
        file = {"name": "some.json", "mimeType": "application/json", "buffer": json.dumps({"queues": queues}).encode()}
        self.page.get_by_label("Definitions file").set_input_files(file)  # type: ignore[arg-type]
        self.page.get_by_role("button", name="Import").click()
        expect(self.page.get_by_text("1 object of some.json could not be imported:")).to_be_visible()
        expect(self.page.get_by_text("All others are imported.")).to_be_visible()
        expect(self.page.get_by_role("listitem").filter(has_text="queues orders: ")).to_contain_text("inequivalent arg")
        self.picture("import-refused")
        # The browser itself logs each answer that is an error.
        self.complaints = [text for text in self.complaints if "400" not in text]


@pytest.mark.slow
class Streams(ConsoleTest):
    def test_a_stream_is_declared_read_reset_trimmed_and_deleted(self) -> None:
        page = self.page
        self.go("Streams")
        self.do("New stream", "Declare", name="events", age="")
        expect(page.get_by_label("What needs you")).to_contain_text("It keeps everything, until the disk is full")
        connection = cluster.connect("billing-service", 1)
        channel = connection.channel()
        channel.confirm_delivery()
        for number in range(45):
            channel.basic_publish("", "events", json.dumps({"order": number, "note": MARKUP}).encode())
        channel.basic_qos(prefetch_count=5)
        for tag in (MARKUP, "audit"):
            arguments = {"x-stream-automatic-offset-tracking": tag == MARKUP, "x-stream-offset": 10}
            channel.basic_consume("events", lambda *_: None, consumer_tag=tag, arguments=arguments)
        # The list of queues leads to the stream's own page.
        self.open_queue("events")
        names, messages = page.get_by_label("Named consumers"), page.get_by_label("Messages", exact=True)
        expect(names.get_by_role("cell")).to_contain_text([MARKUP, "active", "10", "35"])
        expect(self.row("audit").get_by_role("cell")).to_contain_text(["billing-service", "audit", "15", "30", "5", "5"])
        shown = messages.get_by_role("status")
        for button, offsets in ("Later", "20 to 39"), ("Newest", "25 to 44"), ("Earlier", "5 to 24"), ("Oldest", "0 to 19"):
            messages.get_by_role("button", name=button).click()
            expect(shown).to_have_text(f"Offsets {offsets}")
        for place, text in ("2026-02-30", "That is not a valid position"), ("2999-01-01 09:41", "The next message gets offset 45"), ("41", '"order": 44'):
            messages.get_by_label("Show messages from").fill(place)
            page.keyboard.press("Enter")
            expect(messages).to_contain_text(text)
        messages.locator("summary").first.click()
        for scheme in ("dark", "light"):
            page.emulate_media(color_scheme=scheme)
            self.assert_accessible(page, f"a stream, {scheme}")
            self.picture(f"stream-{scheme}", whole=True)
        connection.close()
        self.do("Reset", "Reset the offset", place="40")
        expect(names.get_by_role("cell")).to_contain_text([MARKUP, "no consumer", "40", "5"])
        self.do("Trim", "Trim the stream", place="42")
        expect(page.get_by_label("Figures")).to_contain_text("first offset42")
        self.go("Streams")
        self.do("New stream", "Declare", name="clicks", partitions="2", mib="512")
        self.addCleanup(cluster.api, "stream/super-streams/%2F/clicks", method="DELETE")
        expect(self.row("clicks-1")).to_contain_text(re.compile("partition 1.*7 d or 512 MiB"))
        expect(self.row("events")).to_contain_text("no limit")
        self.assert_accessible(page, "streams")
        self.picture("streams")
        self.row("events").get_by_role("link").click()
        self.do("Forget", "Delete the offset")
        expect(names).to_contain_text("Named consumers (0)")
        self.do("Delete", "Delete the stream")
        expect(self.row("clicks-0")).to_be_visible()
        expect(self.row("events")).to_have_count(0)


@pytest.mark.slow
class Links(ConsoleTest):
    def test_a_shovel_says_what_blocks_it_and_moves_once_that_is_gone(self) -> None:
        with cluster.connect("filler") as connection:
            channel = connection.channel()
            channel.confirm_delivery()
            channel.queue_declare("outbox", durable=True)
            channel.exchange_declare("outward", "fanout", durable=True)
            for _ in range(3):
                channel.basic_publish("", "outbox", b"a letter")
        for path in ("queues/%2F/outbox", "exchanges/%2F/outward", "queues/%2F/sent"):
            self.addCleanup(cluster.api, path, method="DELETE")
        self.go("Links")
        self.do("New shovel", "Create", name=MARKUP, vhost="/", others='{"src-queue": "outbox", "dest-exchange": "outward"}')
        row = self.row(MARKUP)
        expect(row.locator(".state")).to_have_text("blocked")
        expect(row).to_contain_text("3 under way")
        expect(row.locator("b.long")).to_contain_text(re.compile("bind", re.IGNORECASE))
        self.assert_accessible(self.page, "Links")
        self.picture("links")
        self.go("Cluster")
        expect(self.page.get_by_role("heading", level=1)).to_contain_text("attention")
        expect(self.page.get_by_label("Members, links and archive")).to_contain_text(f"The link {MARKUP} in / is blocked")
        self.assert_accessible(self.page, "Cluster")

        with cluster.connect("binder") as connection:
            channel = connection.channel()
            channel.queue_declare("sent", durable=True)
            channel.queue_bind("sent", "outward")
        self.go("Links")
        expect(row).to_contain_text("3 moved since its last start")
        for button, state in (("Pause", "paused"), ("Resume", "running"), ("Restart", "running")):
            row.get_by_role("button", name=f"{button} ").click()
            expect(row.locator(".state")).to_have_text(state)
        row.get_by_role("button", name="Delete ").click()
        self.agree("Delete the shovel")
        expect(row).to_have_count(0)

    def test_an_upstream_that_refuses_the_log_in_is_shown_without_its_password(self) -> None:
        self.go("Links")
        address = cluster.members()[0]["amqp"]
        self.do("New upstream", "Create", name="west", vhost="/", uri=f"amqp://nobody:hush-hush@{address}")
        policy = {"pattern": "^shop$", "apply-to": "exchanges", "definition": {"federation-upstream": "west"}}
        cluster.api("policies/%2F/federated", 0, "PUT", **policy)
        self.addCleanup(cluster.api, "policies/%2F/federated", method="DELETE")
        row = self.row("federated exchange")
        expect(row.locator(".state")).to_have_text("down")
        expect(row).to_contain_text("ACCESS_REFUSED")
        expect(self.page.get_by_role("main")).not_to_contain_text("hush-hush")
        self.picture("links-down")
        row.get_by_role("button", name="Delete west").click()
        self.agree("Delete the upstream")
        expect(row).to_have_count(0)


@pytest.mark.slow
class Failures(ConsoleTest):
    def test_another_member_dies_while_the_page_is_open(self) -> None:
        own = DevCluster(BROKER, respawn=False)
        self.addCleanup(own.stop)
        own.fill()

        def roomy(route: Any) -> None:
            """The disk of the machine that runs the test may be nearly full, which would need attention, too."""
            answer = route.fetch()
            report = answer.json()
            for member in report["members"]:
                member["disk_free_bytes"] = member["disk_total_bytes"]
            route.fulfill(response=answer, json=report)

        self.page.route("**/api/holdfast/cluster", roomy)
        self.page.goto(own.console())
        self.log_in(self.page)
        expect(self.page.get_by_text("everything goes on.")).to_have_count(3)
        own.kill(2)
        expect(self.page.get_by_text("does not respond", exact=True)).to_be_visible()
        stops = "If zone-2 is lost now, nobody can log in or declare anything, and 5 queues stop"
        expect(self.page.get_by_text(stops)).to_be_visible()
        expect(self.page.get_by_label("Findings")).to_contain_text("dev-2 cannot be reached, with replicas of 5 queues. Start dev-2, or replace it.")
        expect(self.page.get_by_text("Everything goes on without zone-3.")).to_be_visible()
        # These are the member, the full queue and the dead letters.
        expect(self.page.get_by_role("heading", level=1)).to_contain_text("3 things need attention")
        # A queue with a missing copy is also shown with its other problems.
        expect(self.page.get_by_label("Findings")).to_contain_text("4 dead letters")
        self.picture("member-lost")
        self.go("Queues")
        expect(self.row("orders")).to_contain_text("1 replica missing")
        self.go("Cluster")
        # Without a majority, the rates of these messages must fall, although nobody reports new ones.
        publisher = own.connect("publisher")
        channel = publisher.channel()
        channel.confirm_delivery()
        for _ in range(100):
            channel.basic_publish("", "failed", b"m")
        own.kill(1)
        headline = "Quorum lost: nobody can publish or log in. Start dev-1 or dev-2."
        expect(self.page.get_by_role("heading", level=1)).to_have_text(headline)
        stopped = "nobody can publish to 5 queues or consume, since quorum is lost. Start dev-1 or dev-2."
        expect(self.page.get_by_label("Findings")).to_contain_text(stopped)
        # Without a majority, the page no longer says what the loss of a zone would do.
        expect(self.page.get_by_text("is lost now")).to_have_count(0)
        expect(self.page.get_by_label("Repairs under way")).to_contain_text("None can begin before a majority")
        rates = self.page.get_by_label("Rates").locator(".key")
        expect(rates).to_have_text(["0/s published", "0/s delivered"])
        self.picture("majority-lost")
        self.go("Queues")
        expect(self.row("orders")).to_contain_text("quorum lost")
        self.row("orders").get_by_role("link").click()
        expect(self.page.get_by_label("What needs you")).to_contain_text("Quorum lost, so nobody can publish or consume.")
        expect(self.page.get_by_label("Replicas")).to_contain_text("dev-0 waits for the others")
        self.picture("queue-majority-lost")

    def test_the_member_that_serves_the_page_dies_and_comes_back(self) -> None:
        expect(self.page.get_by_label("Members by zone")).to_contain_text("dev-0")

        def die_before_answering(route: Any) -> None:
            cluster.kill(0)
            route.continue_()

        # Kill the member during a request. After a kill between two requests, it could be back before the second one.
        self.page.route("**/api/holdfast/cluster", die_before_answering, times=1)
        alert = self.page.get_by_role("alert")
        expect(alert).to_contain_text("The member dev-0, which serves this page, does not respond.")
        expect(alert).to_contain_text(re.compile(r"What you see below is from \d\d:\d\d:\d\d\. Every member has the console"))
        self.picture("own-member-lost")
        expect(self.page.get_by_role("alert")).to_have_count(0)
        expect(self.page.get_by_label("Members by zone")).to_contain_text("dev-0")
        # The browser itself logs each request that got no answer.
        self.complaints = [text for text in self.complaints if "Failed to load resource" not in text]
