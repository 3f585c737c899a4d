"""The responses of three members against those that `make compat-rabbitmq` has recorded of RabbitMQ."""

from collections.abc import Iterator
from pathlib import Path

import pytest
from pika import frame, spec

import servers
from judge import FOLLOWED, LIKE_NEWER, Judge, recorded
from transcripts import Cleaner, load_cases, run_case
from wire import PATIENCE, typed_fields

with typed_fields():
    CASES = load_cases([], transient=False)


@pytest.fixture(scope="module")
def cluster(broker: Path) -> Iterator[servers.Server]:
    with typed_fields(), servers.holdfast(str(broker), members=3) as server:
        server.ready()
        yield server


@pytest.fixture(scope="module")
def cleaner(cluster: servers.Server) -> Cleaner:
    return Cleaner(cluster.ports(), cluster.management())


@pytest.fixture(scope="module")
def judge() -> Judge:
    judge = Judge(lenient=True)
    judge.transcripts = recorded()
    return judge


@pytest.mark.parametrize("case", CASES)
def test_as_in_rabbitmq(case: str, cleaner: Cleaner, judge: Judge) -> None:
    assert case in judge.transcripts[FOLLOWED], "RabbitMQ was never asked: run make compat-rabbitmq"
    is_compared = case not in judge.listed or judge.listed[case]["kind"] == LIKE_NEWER
    lines = run_case(CASES[case], cleaner, hopeful=is_compared)
    judge.transcripts["holdfast"], judge.wrong = {case: lines}, 0
    judge.judge(case, everything=False)
    assert not judge.wrong, "the output shows the difference"


def test_the_socket_stays_open_after_close_ok(cluster: servers.Server) -> None:
    with servers.logged_in(cluster.ports()[0], PATIENCE) as client:
        client.sendall(frame.Method(0, spec.Connection.Close(200, "", 0, 0)).marshal())
        assert client.recv(100) == frame.Method(0, spec.Connection.CloseOk()).marshal()
        client.settimeout(0.3)
        with pytest.raises(TimeoutError):
            client.recv(1)


def test_each_listed_difference_names_a_case(judge: Judge) -> None:
    assert set(judge.listed) <= set(CASES)
