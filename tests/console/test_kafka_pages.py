"""The console's pages for Kafka and for one user in a real browser, with real clients and a cluster of their own."""

import json
import re
import time
import uuid
from typing import Any

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic
from playwright.sync_api import Locator, expect

import test_console
from dev_cluster import MARKUP
from test_console import PATIENCE_MS, SCREEN, ConsoleTest, cluster_and_browser  # noqa: F401

pytestmark = [pytest.mark.ci, pytest.mark.needs("browser", "console-checks")]

TIMEOUT = PATIENCE_MS / 1000
PHONE = {"width": 390, "height": 844}
# The records' own times begin yesterday, and are a minute apart.
START = int(time.time()) - 86_400


def api(path: str, **options: Any) -> Any:
    return test_console.cluster.api(path, **options)


def settings(client: str) -> dict[str, Any]:
    return {"bootstrap.servers": test_console.cluster.members()[1]["kafka"], "client.id": client, "log_level": 0}


def time_of(record: int) -> str:
    return time.strftime("%Y-%m-%d %H:%M:%S", time.localtime(START + 60 * record))


class KafkaTest(ConsoleTest):
    def fill(self, partitions: int = 3) -> None:
        """Makes a topic with 120 records, and a stopped group that has read two of each partition."""
        self.topic, self.group = (f"{it}-{uuid.uuid4().hex[:4]}" for it in ("payments", "billing/eu"))
        api(f"holdfast/topics/%2F/{self.topic}", method="PUT", partitions=partitions)
        self.addCleanup(api, f"holdfast/topics/%2F/{self.topic}", method="DELETE")
        # A page that is still open would ask for the deleted topic.
        self.addCleanup(self.close_pages)
        self.producer = Producer(settings("checkout") | {"allow.auto.create.topics": False, "enable.idempotence": True})
        self.addCleanup(delattr, self, "producer")
        for n in range(120):
            value = json.dumps({"payment": n, "cents": 499 + 37 * n})
            self.producer.produce(self.topic, value, f"customer-{n % 40}", n % partitions, timestamp=(START + 60 * n) * 1000, headers={"via": MARKUP})
        self.assertEqual(self.producer.flush(TIMEOUT), 0)
        self.consumer = Consumer(settings("invoicer") | {"group.id": self.group, "enable.auto.commit": False})
        self.addCleanup(self.consumer.close)
        # Unlike a commit, this waits for the coordinator.
        self.committed()
        self.consumer.commit(offsets=[TopicPartition(self.topic, n, 2) for n in range(partitions)], asynchronous=False)

    def committed(self) -> list[int]:
        return [it.offset for it in self.consumer.committed([TopicPartition(self.topic, n) for n in range(3)], TIMEOUT)]

    def card(self, name: str) -> Locator:
        return self.page.get_by_role("region", name=name, exact=True)

    def click(self, name: str) -> None:
        self.page.get_by_role("button", name=name, exact=True).click()

    def follow(self, name: str) -> None:
        self.page.get_by_role("link", name=name, exact=True).first.click()
        expect(self.page.get_by_role("heading", level=1)).to_have_text(name)

    def open_one(self, kind: str, name: str) -> None:
        self.go(kind)
        self.page.get_by_role("searchbox").fill(name)
        self.follow(name)

    def look(self, name: str) -> None:
        """The page is accessible, and nothing in it scrolls sideways on a phone."""
        self.assert_accessible(self.page, name)
        for screen in PHONE, SCREEN:
            self.page.set_viewport_size(screen)  # type: ignore[arg-type]
            self.picture(f"{name}-{screen['width']}", whole=self.page.get_by_role("dialog").count() == 0)
            self.assertFalse(self.page.evaluate("[...document.querySelectorAll('html, dialog, .scrolls')].some(it => it.scrollWidth > it.clientWidth)"), name)


class Tour(KafkaTest):
    def test_from_a_topic_to_its_clients_and_its_group(self) -> None:
        self.fill()
        self.consumer.subscribe([self.topic])
        self.assertEqual(len(self.consumer.consume(114, TIMEOUT)), 114)
        self.open_one("Topics", self.topic)
        expect(self.card("Records").locator("summary").first).to_contain_text('"payment": 119')
        self.card("Records").locator("summary").first.click()
        expect(self.card("Records").locator("dd").first).to_have_text(MARKUP)
        expect(self.row("checkout")).to_contain_text("producer")
        expect(self.row(self.group)).to_contain_text("active114")
        expect(self.card("Partitions").locator(".state")).to_have_text(["running"] * 3)
        self.look("topic")
        self.card("Partitions").get_by_role("link", name="1", exact=True).click()
        expect(self.card("Publishers")).to_contain_text("checkout")
        expect(self.card("Consumers")).to_contain_text("invoicer")
        self.picture("partition", whole=True)
        self.follow("checkout")
        expect(self.card("Topics")).to_contain_text(self.topic)
        self.look("kafka-connection")
        self.go("Groups")
        expect(self.row(self.group)).to_contain_text(f"active{self.topic}1114")
        self.look("groups")
        self.follow(self.group)
        expect(self.card("Members")).to_contain_text(f"{self.topic}: 0, 1 and 2")
        self.look("group")


@pytest.mark.slow
class Actions(KafkaTest):
    def search(self, **fields: str) -> None:
        for name in "text", "key", "partitions", "start", "until":
            self.card("Records").locator(f"[name={name.replace('start', 'from')}]").fill(fields.get(name, ""))
        self.click("Search")

    def test_create_configure_grow_produce_and_delete(self) -> None:
        self.go("Topics")
        self.click("New topic")
        self.page.get_by_label("retention.ms", exact=True).fill("12h")
        self.look("new-topic")
        self.agree("Create", name="prices", partitions="2")
        expect(self.card("Settings")).to_contain_text("43200000 (12 h)")
        self.click("Configure")
        self.page.get_by_label("cleanup.policy").select_option("compact,delete")
        self.page.get_by_label("retention.ms", exact=True).fill("")
        self.look("configure")
        self.agree("Save")
        expect(self.card("Overview")).to_contain_text("compacted, 7 d")
        self.do("Add partitions", "Add", total="4")
        expect(self.card("Partitions").get_by_role("link")).to_have_count(4)
        self.click("Produce")
        self.look("produce")
        self.agree("Produce", key="tea", value=MARKUP, partition="3")
        expect(self.card("Records").locator("summary")).to_contain_text(f"tea {MARKUP}partition 3 · offset 0")
        self.do("Delete", "Delete the topic")
        self.assertNotIn({"name": "prices"}, api("holdfast/topics?columns=name"))

    def test_search_and_follow(self) -> None:
        self.fill()
        self.open_one("Topics", self.topic)
        status, records = self.card("Records").get_by_role("status"), self.card("Records").locator("summary")
        self.search()
        expect(status).to_contain_text("Paused after 50 matches.")
        self.assertAlmostEqual(self.page.get_by_role("progressbar").evaluate("it => it.value"), 50 / 120)
        self.look("search")
        self.click("Continue")
        expect(records).to_have_count(100)
        for fields, found in (
            ({"key": "customer-1"}, 3),
            ({"text": '"PAYMENT": 11'}, 11),
            ({"start": "38", "partitions": "0, 2"}, 4),
            ({"start": time_of(10), "until": time_of(14)}, 5),
        ):
            self.search(**fields)
            expect(status).to_contain_text(f"Searched to the end. Found {found} records")
            expect(records).to_have_count(found)
        self.search(start="2026-02-30", text="fresh")
        expect(self.card("Records")).to_contain_text("That is not a valid time")
        self.click("Follow")
        expect(status).to_contain_text("Following.")
        for value in "fresh 1", "other", "fresh 2":
            self.producer.produce(self.topic, value, partition=1)
        self.producer.flush(TIMEOUT)
        expect(records).to_have_text([re.compile("^fresh 2"), re.compile("^fresh 1")])
        self.click("Stop")
        expect(status).to_contain_text("Stopped. Found 2 records among 3")

    def test_a_reset_applies_its_preview_and_a_group_is_deleted(self) -> None:
        self.fill()
        self.open_one("Groups", self.group)
        self.click("Reset offsets")
        self.page.get_by_label("To", exact=True).fill("latest")
        self.look("reset")
        self.click("Preview")
        expect(self.page.get_by_text("The group will skip up to 114 records.")).to_be_visible()
        self.page.keyboard.press("Enter")
        self.look("preview")
        self.assertEqual(self.committed(), [2, 2, 2])
        self.producer.produce(self.topic, "after the preview")
        self.producer.flush(TIMEOUT)
        self.agree("Reset the offsets")
        self.assertEqual(self.committed(), [40, 40, 40])
        expect(self.card("Lag").locator("b")).to_have_text("1")
        self.do("Delete", "Delete the group")
        self.assertNotIn({"name": self.group}, api("holdfast/groups?columns=name"))

    def test_a_stopped_group_gives_one_warning(self) -> None:
        self.fill(12)
        api("global-parameters/findings", method="PUT", value=[{"type": "group", "pattern": f"^{self.group}$", "max-age-seconds": 0}])
        self.addCleanup(api, "global-parameters/findings", method="DELETE")
        warnings = self.card("Findings").get_by_role("listitem").filter(has_text="behind by")
        expect(warnings).to_have_text([re.compile(f"^Group {self.group} has no members")])
        self.look("stopped-group")
        self.assertEqual(warnings.count(), 1)
        self.assertEqual(api("holdfast/stream-consumers?min_lag_ms=3600000"), [])
        warnings.get_by_role("link").click()
        expect(self.page.get_by_label("What needs you")).to_contain_text("Start its consumers.")

    def test_a_user_is_offered_only_what_is_allowed(self) -> None:
        self.fill()
        api("users/writer", method="PUT", password="secret", tags="management")
        api("permissions/%2F/writer", method="PUT", configure="", write=f"^{self.topic}$", read="")
        self.page = self.open()
        self.log_in(self.page, "secret", "writer")
        self.open_one("Topics", self.topic)
        expect(self.card("Settings")).to_contain_text("cleanup.policy")
        expect(self.page.get_by_role("main").get_by_role("button")).to_have_text(["Produce"])

    def test_long_names_leave_space_for_the_lag(self) -> None:
        vhost, name = "production-europe-west-payments", "dbserver1.inventory.customer_shipping_addresses"
        api(f"vhosts/{vhost}", method="PUT")
        self.addCleanup(api, f"vhosts/{vhost}", method="DELETE")
        self.addCleanup(self.close_pages)
        api(f"permissions/{vhost}/guest", method="PUT", configure=".*", write=".*", read=".*")
        api(f"queues/{vhost}/{name}", method="PUT", durable=True, arguments={"x-queue-type": "stream", "x-max-age": "7D", "x-max-length-bytes": 10**10})
        for kind in "Topics", "Streams":
            self.go(kind)
            expect(self.row(name)).to_be_visible()
            self.assertFalse(self.page.locator(".scrolls").evaluate("it => it.scrollWidth > it.clientWidth"), kind)

    def test_the_page_of_a_user(self) -> None:
        api("users/shop", method="PUT", password="secret", tags="monitoring")
        api("permissions/%2F/shop", method="PUT", configure="", write="^orders$", read=".*")
        api("topic-permissions/%2F/shop", method="PUT", exchange="amq.topic", write="^eu", read="")
        api("user-limits/shop/max-connections", method="PUT", value=17)
        acls = [{"resource_type": "group", "name": MARKUP, "pattern_type": "prefix", "operation": it} for it in ("Read", "Describe")]
        api("holdfast/acls/%2F/shop", method="PUT", acls=acls, managed_by_operator=True)
        self.go("Users and virtual hosts")
        expect(self.row("shop").filter(has_text="^orders$")).to_contain_text("and Kafka ACLs")
        api("permissions/%2F/shop", method="PUT", configure="", write="", read="")
        expect(self.card("Users")).to_contain_text("only Kafka ACLs")
        api("permissions/%2F/shop", method="PUT", configure="", write="^amq.default$", read="")
        self.follow("shop")
        expect(self.page.get_by_text("publish to every queue and Kafka partition")).to_be_visible()
        api("permissions/%2F/shop", method="PUT", configure="", write="^orders$", read=".*")
        expect(self.card("Tags and limits")).to_contain_text("17")
        expect(self.card("Topic permissions")).to_contain_text("amq.topic^eunothing")
        expect(self.card("Kafka ACLs")).to_contain_text(f"{MARKUP} prefixRead, Describe")
        expect(self.page.get_by_text("ACLs add to them")).to_be_visible()
        self.look("user")
        # So responds a member of 0.5.0.
        self.page.route("**/users/shop/acls", lambda route: route.fulfill(status=404, json={"reason": "Not Found"}))
        self.page.reload()
        expect(self.card("Permissions")).to_contain_text("nothing^orders$.*")
        expect(self.card("Kafka ACLs")).to_have_count(0)
        expect(self.page.get_by_role("alert")).to_have_count(0)
        self.close_pages()
        self.complaints = [text for text in self.complaints if "404" not in text]


@pytest.mark.slow
class ManyTopics(KafkaTest):
    def test_500_topics_are_paged_sorted_and_searched(self) -> None:
        # The first page would ask for every new partition.
        self.go("Policies")
        self.fill(12)
        admin = AdminClient(settings("admin"))
        for first in range(0, 499, 50):
            for future in admin.create_topics([NewTopic(f"events-{n:03}", 1) for n in range(first, min(499, first + 50))]).values():
                future.result(TIMEOUT)
        self.go("Streams")
        expect(self.page.get_by_text("There is no stream yet")).to_be_visible()
        self.go("Queues")
        expect(self.page.get_by_text("6 queues", exact=True)).to_be_visible()
        self.go("Topics")
        rows = self.page.locator("tbody tr")
        expect(self.page.get_by_text("500 topics")).to_be_visible()
        expect(rows).to_have_count(50)
        self.click("Next")
        expect(rows.first).to_contain_text("events-050")
        self.click("Largest lag")
        expect(rows.first).to_have_text(re.compile(f"^{self.topic}/running7 d12120.*196$"))
        self.look("topics")
        self.page.get_by_role("searchbox").fill("events-49")
        expect(rows).to_have_count(9)
        for order in "name", "max_lag":
            began = time.monotonic()
            api(f"holdfast/topics?page=1&page_size=50&sort={order}")
            print(f"a page of 500 topics by {order}: {(time.monotonic() - began) * 1000:.0f} ms")
