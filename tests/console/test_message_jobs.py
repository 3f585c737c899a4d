"""Finding messages, jobs and delivery rates on a queue's page, in a real browser and with a cluster of their own."""

import json
import re
import uuid
from typing import Any

import pika
import pytest
from playwright.sync_api import Locator, Route, expect

import test_console
from dev_cluster import MARKUP
from test_console import PATIENCE_MS, SCREEN, ConsoleTest, cluster_and_browser  # noqa: F401

pytestmark = [pytest.mark.ci, pytest.mark.needs("browser", "console-checks")]

PHONE = {"width": 390, "height": 844}


def api(path: str, **options: Any) -> Any:
    return test_console.cluster.api(path, **options)


class MessageJobs(ConsoleTest):
    def declare(self, arguments: dict[str, Any] | None = None) -> str:
        name = f"bills-{uuid.uuid4().hex[:4]}"
        api(f"queues/%2F/{name}", method="PUT", durable=True, arguments=arguments or {})
        return name

    def fill(self, arguments: dict[str, Any] | None = None) -> str:
        """Makes a queue with 30 messages, of which every third is of the tenant acme, and every tenth has markup."""
        name = self.declare(arguments)
        self.connection = test_console.cluster.connect("worker")
        self.addCleanup(lambda: self.connection.is_open and self.connection.close())
        self.channel = self.connection.channel()
        self.channel.confirm_delivery()
        for n in range(30):
            headers = {"n": n, "tenant": "other" if n % 3 else "acme"}
            self.channel.basic_publish("", name, f"bill {n} {'' if n % 10 else MARKUP}".encode(), pika.BasicProperties(headers=headers))
        return name

    def show(self, name: str) -> None:
        self.page.goto(f"{test_console.cluster.console()}#/queues/%2F/{name}")
        expect(self.page.get_by_role("heading", level=1)).to_have_text(name)
        self.found, self.jobs, self.dialog = self.card("Find messages"), self.card("Jobs"), self.page.get_by_role("dialog")
        expect(self.found).to_be_visible()

    def card(self, title: str) -> Locator:
        return self.page.get_by_role("region", name=title, exact=True)

    def button(self, text: str) -> Locator:
        return self.page.get_by_role("button", name=text, exact=True)

    def find(self, selector: str = "", text: str = "") -> None:
        self.found.get_by_label("Selector").fill(selector)
        self.found.get_by_label("Body contains").fill(text)
        self.button("Find").click()

    def numbers(self, name: str) -> list[int]:
        return [it["properties"]["headers"]["n"] for it in api(f"holdfast/queues/%2F/{name}/messages?count=100")]

    def allow_errors(self, status: int) -> None:
        """The browser itself logs each response that is an error."""
        self.close_pages()
        self.complaints = [text for text in self.complaints if f"status of {status}" not in text]

    def look(self, name: str) -> None:
        self.picture(name, whole=True)
        self.page.set_viewport_size(PHONE)  # type: ignore[arg-type]
        self.picture(f"{name}-phone", whole=True)
        self.assertLessEqual(self.page.evaluate("document.documentElement.scrollWidth"), PHONE["width"], name)
        self.page.set_viewport_size(SCREEN)  # type: ignore[arg-type]

    def test_matches_are_parked_and_unparked(self) -> None:
        name = self.fill({"x-message-group-by": "header:tenant"})
        self.show(name)
        self.find("holdfast_colour = 1")
        expect(self.found).to_contain_text("which is no field")
        self.find("tenant = 'acme'")
        expect(self.found).to_contain_text("10 of 30 messages match")
        self.button("Park matches").click()
        expect(self.dialog).to_contain_text("Messages that leave a group are overtaken")
        self.look("park")
        self.agree("Park messages")
        expect(self.page.get_by_text("Warning: The queue has message groups.")).to_be_visible()
        expect(self.jobs).to_contain_text(f"10 messages parked in {name}.parked.")
        expect(self.found).to_contain_text("0 of 20 messages match")
        expect(self.button("Unpark")).to_be_visible()
        self.look("parked")

        self.page.locator(".parking").get_by_role("link").click()
        expect(self.page.get_by_role("heading", level=1)).to_have_text(f"{name}.parked")
        self.find("n = 3")
        self.do("Unpark matches", "Unpark messages")
        expect(self.jobs).to_contain_text(f"1 message moved to {name}.")
        self.page.locator(".parking").get_by_role("link", name=name, exact=True).click()
        expect(self.page.get_by_role("heading", level=1)).to_have_text(name)
        self.do("Unpark", "Unpark messages")
        expect(self.jobs).to_contain_text(f"9 messages moved to {name}.")
        expect(self.button("Unpark")).to_have_count(0)
        self.assertEqual(sorted(self.numbers(name)), list(range(30)))
        self.allow_errors(400)

    def test_a_deletion_shows_its_count_and_a_sample_first(self) -> None:
        name = self.fill()
        self.show(name)
        self.find(text=MARKUP)
        expect(self.found).to_contain_text("3 of 30 messages match")
        self.found.locator("summary").nth(1).click()
        self.look("found")
        self.assert_accessible(self.page, "matches")
        self.do("Delete message", "Delete 1 message")
        expect(self.found).to_contain_text("2 of 29 messages match")
        self.button("Delete matches").click()
        expect(self.dialog.get_by_role("listitem")).to_contain_text([f"bill 0 {MARKUP}", f"bill 20 {MARKUP}"])
        self.look("delete-matches")
        # Nobody has seen this one.
        self.channel.basic_publish("", name, MARKUP.encode(), pika.BasicProperties(headers={"n": 30}))
        self.agree("Delete 2 messages")
        expect(self.jobs).to_contain_text(f"done Delete messages with {MARKUP} in the body2 messages deleted.")
        self.assertEqual(self.numbers(name), [n for n in range(31) if n not in (0, 10, 20)])
        self.assertEqual(self.page.locator("main img").count(), 0)

    def test_a_long_search_goes_on_and_can_be_stopped(self) -> None:
        def in_two_parts(route: Route) -> None:
            wanted: Any = route.request.post_data_json
            if wanted.get("selector") != "n >= 0":
                route.fallback()
            elif "from" not in wanted:
                first = route.fetch(post_data=json.dumps(wanted | {"show": 5, "count_all": False}))
                route.fulfill(response=first)
            elif held:
                route.fallback()
            else:
                held.append(route)

        held: list[Route] = []
        self.show(self.fill())
        self.page.route("**/find", in_two_parts)
        self.find("n >= 0")
        expect(self.found).to_contain_text("Searching … 5 of 5 messages match so far")
        self.button("Stop").click()
        expect(self.found).to_contain_text("Stopped.")
        self.button("Continue").click()
        held[0].continue_()
        expect(self.found.get_by_role("status")).to_have_text(re.compile(r"^30 of 30 messages match \(.*\). The first 20 are shown.$"))
        expect(self.found.locator("summary")).to_contain_text([f"bill {n} " for n in range(20)])

    def test_an_unsafe_target_needs_consent_and_a_job_is_resumed_and_cancelled(self) -> None:
        name, target = self.fill(), self.declare({"x-message-ttl": 600_000})
        self.show(name)
        self.find()
        self.button("Move matches").click()
        consent = self.dialog.get_by_label("Allow an unsafe target")
        self.dialog.get_by_label("To queue").fill(target)
        expect(consent).to_be_hidden()
        self.dialog.get_by_role("button", name="Move messages").click()
        expect(self.dialog.get_by_role("alert")).to_contain_text("has a message TTL")
        consent.check()
        self.look("consent")
        self.agree("Move messages", rate="1")
        expect(self.jobs).to_contain_text("at most 1/s")
        api(f"queues/%2F/{target}", method="DELETE")
        expect(self.jobs).to_contain_text("It is paused, since its target queue is gone.")
        expect(self.card("Figures")).to_contain_text("job paused")
        self.look("job-paused")
        self.assert_accessible(self.page, "a job")
        api(f"queues/%2F/{target}", method="PUT", durable=True)
        self.do("Resume job", "Resume the job")
        expect(self.jobs).to_contain_text("running")
        self.do("Cancel job", "Cancel the job")
        expect(self.jobs).to_contain_text("cancelled")
        expect(self.jobs.get_by_role("button")).to_have_count(0)
        self.allow_errors(400)

    def test_a_job_waits_for_a_consumer_or_closes_it(self) -> None:
        name = self.fill()
        self.channel.basic_qos(prefetch_count=1)
        next(self.channel.consume(name))
        self.show(name)
        self.find("n = 0")
        expect(self.found).to_contain_text("Consumers hold 1.")
        self.do("Park matches", "Park messages")
        expect(self.jobs).to_contain_text("It waits for consumers that hold its messages.")
        self.do("Cancel job", "Cancel the job")
        expect(self.jobs).to_contain_text("cancelled")
        self.button("Park matches").click()
        expect(self.dialog).to_contain_text("work may be repeated")
        self.dialog.get_by_label("Close consumers").check()
        self.agree("Park messages")
        self.assertRaises(pika.exceptions.ConnectionClosedByBroker, self.connection.sleep, PATIENCE_MS / 1000)
        expect(self.jobs).to_contain_text("1 message parked")

    def test_a_rate_is_set_shown_and_removed(self) -> None:
        name = self.fill({"x-max-length": 100})
        self.show(name)
        self.do("Pause", "Pause deliveries")
        expect(self.button("Set rate")).to_have_count(0)
        self.do("Resume", "Resume deliveries", rate="5")
        warning = self.page.get_by_text("Warning: The queue has a length limit.")
        expect(warning).to_be_visible()
        expect(self.card("Figures")).to_contain_text("limited to 5/s")
        self.look("rate")
        self.assert_accessible(self.page, "a warning")
        self.button("Dismiss").click()
        expect(warning).to_have_count(0)
        self.go("Queues")
        expect(self.row(name)).to_contain_text("limited to 5/s")
        expect(self.row(name).locator("[data-title=Size]")).to_have_text(re.compile(r"^\d{3} B$"))
        expect(self.row(name).locator("[data-title=Redelivered]")).to_have_text("0/s")
        self.look("queues-rate")
        self.show(name)
        self.do("Change rate", "Apply", rate="")
        self.do("Set rate", "Apply", rate="7")
        expect(self.card("Figures")).to_contain_text("limited to 7/s")

    def test_a_retry_is_offered_only_for_dead_letters(self) -> None:
        looks: list[str] = []
        self.page.on("request", lambda request: looks.append(request.url) if request.url.endswith("/find") else None)
        with self.page.expect_response("**/orders/find"):
            self.show("orders")
        for _ in range(2):
            self.page.wait_for_event("response", lambda response: response.url.endswith("/orders/jobs"))
        expect(self.button("Retry dead letters")).to_have_count(0)
        self.assertEqual(len(looks), 1)
        self.show("failed")
        expect(self.button("Retry dead letters")).to_be_visible()
        self.find("holdfast_death_reason = 'rejected'")
        self.do("Retry matches", "Retry messages")
        expect(self.jobs).to_contain_text("4 messages sent back.")
        expect(self.button("Retry dead letters")).to_have_count(0)

    def test_a_user_is_offered_only_the_jobs_that_are_allowed(self) -> None:
        name = self.fill()
        api("users/rita", method="PUT", password="secret", tags="management")
        self.page = self.open()
        self.log_in(self.page, "secret", "rita")
        for configure, write, offered in ("", "", ["Delete"]), ("", ".*", ["Move", "Delete"]), ("parked$", ".*", ["Park", "Move", "Delete"]):
            api("permissions/%2F/rita", method="PUT", configure=configure, write=write, read=".*")
            self.page.reload()
            self.show(name)
            self.find("n = 1")
            expect(self.found.get_by_role("button", name="matches")).to_have_text([f"{verb} matches" for verb in offered])
        expect(self.button("Set rate")).to_have_count(0)
        self.button("Park matches").click()
        expect(self.dialog.get_by_label("Rate")).to_be_visible()
        expect(self.dialog.get_by_label("Close consumers")).to_have_count(0)

    def test_the_rest_of_the_page_works_during_an_upgrade(self) -> None:
        reason = "searches, jobs and delivery rates work once all members run this release: finish the upgrade first"
        self.page.route(re.compile(r"/(find|jobs|resume-at-rate)$"), lambda route: route.fulfill(status=503, json={"reason": reason}))
        self.show(self.fill())
        expect(self.button("Retry dead letters")).to_be_visible()
        self.find()
        expect(self.found).to_contain_text(reason)
        self.do("Pause", "Pause deliveries")
        self.do("Resume", "Resume deliveries")
        expect(self.card("Ready messages").locator("details")).to_have_count(20)
        expect(self.page.get_by_role("alert")).to_have_count(0)
        self.allow_errors(503)
