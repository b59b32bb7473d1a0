"""Test scenarios S9, S10 and S12 in namespaces: on-call staff get alerts on a third machine and approve or veto a
failover.

Neither the delay arbiter (alert first, failover later) nor the manual one (alert only) makes a failover safe, so
fencing still comes first.
"""

from __future__ import annotations

import json
import time
from typing import Any

import pytest

from quorate.lab.kernel import boottime_ns
from quorate.lab.stacks.quorate import BIN
from tests.waiting import until

from .live import SHORT_TOKEN_MS
from .third_party import NODES, THIRD, ThirdPartyCluster, with_switch

pytestmark = pytest.mark.namespaces

ANSWERS_PORT, HOOK_PORT = 5483, 8080
ALARM_MS, TAKEOVER_MS = 500, 15_000  # time enough to answer, on a busy machine too
MANUAL = '\n[[arbiters]]\nname = "person"\nkind = "manual"\n'
DELAY = f"""
[[arbiters]]
name = "night"
kind = "delay"
[arbiters.options]
alarm_ms = {ALARM_MS}
takeover_ms = {TAKEOVER_MS}
"""
RECEIVER = f'[alerts]\nanswer_listen = "0.0.0.0:{ANSWERS_PORT}"\nanswer_url = "http://{{node}}:{ANSWERS_PORT}"\n'

# The webhook of the on-call staff. It logs one line per request.
HOOK = f"""
import http.server, json
class Desk(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        with open("/var/log/desk", "a") as file:
            file.write(json.dumps([self.path, body]) + "\\n")
        self.send_response(204)
        self.end_headers()
http.server.ThreadingHTTPServer(("", {HOOK_PORT}), Desk).serve_forever()
"""
PRESS = """
import sys, urllib.error, urllib.request
address, _, query = sys.argv[1].partition("?")
try:
    print(urllib.request.urlopen(urllib.request.Request(address, query.encode(), method="POST"), timeout=20).status)
except urllib.error.HTTPError as error:
    print(error.code)
"""


class Duty(ThirdPartyCluster):
    """A cluster that asks Anna first, and escalates to Bob after three seconds without an answer."""

    def __init__(self, arbiters: str) -> None:
        desk = {"/etc/desk.py": (HOOK, 0o644), "/etc/press.py": (PRESS, 0o644), "/var/log/desk": ("", 0o644)}
        super().__init__(
            RECEIVER + arbiters,
            with_switch(),
            f"{BIN}/python /etc/desk.py",
            two_node=True,
            node_files={THIRD: desk},
            token_ms=SHORT_TOKEN_MS,
        )
        people = "".join(
            f'<recipient id="{name}" value="http://{THIRD}:{HOOK_PORT}/{name}"/>' for name in ("anna", "bob")
        )
        asks = (("quorate-ask", "true"), ("quorate-escalate-after", "3s"), ("quorate-kinds", "takeover"))
        pairs = "".join(f'<nvpair id="duty-{name}" name="{name}" value="{value}"/>' for name, value in asks)
        xml = (
            '<configuration><alerts><alert id="duty" path="http"><select><select_fencing/></select>'
            f'<meta_attributes id="duty-m">{pairs}</meta_attributes>{people}</alert></alerts></configuration>'
        )
        self.lab.run("n1", ["cibadmin", "--modify", "--allow-create", "--xml-text", xml])

    def mark(self) -> int:
        return len(self.lab.read(THIRD, "/var/log/desk").splitlines())

    def told(self, mark: int) -> list[tuple[str, dict[str, Any]]]:
        """Return (recipient, body) for each alert since the mark."""
        rows = [json.loads(line) for line in self.lab.read(THIRD, "/var/log/desk").splitlines()[mark:]]
        return [(path.strip("/"), body) for path, body in rows]

    def asked(self, mark: int, about: str) -> list[tuple[str, dict[str, str]]]:
        """Return (recipient, links by answer) for each request to approve a failover from the node `about`."""
        return [
            (who, {word: answer["url"] for word, answer in body["answers"].items()})
            for who, body in self.told(mark)
            if "answers" in body and body["event"]["node"] == about
        ]

    def press(self, link: str) -> int:
        """Open the link and press its button. Return the HTTP status."""
        return int(self.lab.run(THIRD, [f"{BIN}/python", "/etc/press.py", link]).stdout)

    def say(self, node: str, word: str, about: str) -> None:
        self.lab.run(node, [f"{BIN}/quorate", "takeover", word, about])


@pytest.fixture(scope="module")
def manual() -> Duty:
    return Duty(MANUAL)


@pytest.fixture(scope="module")
def delayed() -> Duty:
    return Duty(DELAY)


def test_s10_s12_the_answer_to_the_alert_takes_over_once(manual: Duty) -> None:
    """The active node loses power. Nothing moves until Bob, who is asked after Anna, approves. Anna answers
    too late.
    """
    cluster = manual
    serving, other = cluster.settle()
    mark, fault_at = cluster.mark(), boottime_ns()
    cluster.lab.power_off(serving)
    until(lambda: len(dict(cluster.asked(mark, serving))) == 2, "both were asked")
    questions = cluster.asked(mark, serving)
    # The agents of two recipients run side by side, so the order of arrival says nothing.
    order = [(int(body["event"]["node_sequence"]), who) for who, body in cluster.told(mark) if "answers" in body]
    assert min(order)[1] == "anna"
    links = dict(reversed(questions))
    assert not cluster.lab.has_address(other)
    assert cluster.press(links["bob"]["now"]) == 200
    answered = boottime_ns()
    cluster.lab.await_answer(answered, 60, [other])
    assert cluster.lab.taken_at(other, fault_at) > cluster.lab.confirmed_at(serving, fault_at)
    assert [cluster.press(link) for link in (links["bob"]["now"], links["anna"]["no"])] == [409, 409]


def test_s10_the_heartbeats_are_cut_and_a_command_decides(manual: Duty) -> None:
    """Both nodes are alive. The active one continues. The other waits for approval, fences it, and only then starts."""
    cluster = manual
    serving, other = cluster.settle()
    mark, fault_at = cluster.mark(), boottime_ns()
    cluster.lab.cut(serving, "net1")
    until(lambda: bool(cluster.asked(mark, serving)), "somebody is asked")
    time.sleep(3)
    assert cluster.lab.orders_since(fault_at) == []
    assert cluster.lab.has_address(serving) and not cluster.lab.has_address(other)
    answers = {r.answer for r in cluster.lab.client_requests() if r.answer is not None and r.started_at >= fault_at}
    assert answers == {serving}
    cluster.lab.expect_fencing(serving)
    cluster.say(other, "now", serving)
    cluster.lab.await_answer(boottime_ns(), 60, [other])
    assert cluster.lab.taken_at(other, fault_at) > cluster.lab.confirmed_at(serving, fault_at)


def test_s9_the_takeover_comes_at_its_time_unless_a_person_says_no_or_now(delayed: Duty) -> None:
    cluster = delayed
    serving, other = cluster.settle()
    mark, fault_at = cluster.mark(), boottime_ns()
    cluster.lab.power_off(serving)
    until(lambda: bool(cluster.told(mark)), "the alarm")
    assert not cluster.lab.has_address(other)
    cluster.lab.await_answer(fault_at + 10**9, 60, [other])
    assert cluster.lab.taken_at(other, fault_at) - fault_at > TAKEOVER_MS * 1_000_000

    serving, other = cluster.settle()
    mark, fault_at = cluster.mark(), boottime_ns()
    cluster.lab.power_off(serving)
    until(lambda: bool(cluster.asked(mark, serving)), "the alarm")
    assert cluster.press(cluster.asked(mark, serving)[0][1]["no"]) == 200
    time.sleep(TAKEOVER_MS / 1000 + 3)
    assert not cluster.lab.has_address(other), "a person has said no"
    cluster.say(other, "now", serving)
    cluster.lab.await_answer(boottime_ns(), 60, [other])
    assert set(NODES) == {serving, other}
