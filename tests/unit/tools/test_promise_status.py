"""Tests of how crm_mon and `quorate status` show the nodes' promises to self-fence."""

from __future__ import annotations

import json
from pathlib import Path

from quorate.core.access.visible import filter_status
from quorate.model.cib import Cib
from quorate.model.messages.protocol import CibChange, NodePromise, StatusQuery, StatusReply
from quorate.model.self_fencing.promises import Promise
from quorate.tools.monitor import overview
from tests.messages import has_message
from tests.unit.core.manager.rig import ManagerRig
from tests.unit.tools.monitor.monitor_helpers import run

from .fake_manager import FakeManager

AUTOMATIC = Promise(off_ms=7_000, has_watchdog=True, reason="auto")
RESET = "is reset by its watchdog if it is cut off for 7 s and still runs a service (failover-time=auto)"
PAUSE = "; no watchdog protects a paused virtual machine"


def entries(*promises: Promise) -> tuple[NodePromise, ...]:
    return tuple(
        NodePromise(node=f"n{n}", promise=promise, failover_ms=9_570, is_assumed=False)
        for n, promise in enumerate(promises, 1)
    )


def lines(*promises: Promise) -> list[str]:
    return overview.format_promises(StatusReply(serial=1, promises=entries(*promises)))


def test_equal_promises_take_one_line() -> None:
    assert lines(AUTOMATIC, AUTOMATIC) == [f"each node {RESET}{PAUSE}"]
    assert lines(Promise(reason="freeze"), Promise(reason="freeze")) == [
        "each node does not self-fence (no-quorum-policy=freeze)"
    ]
    assert lines() == []


def test_different_promises_name_their_nodes() -> None:
    first, second = lines(AUTOMATIC, Promise(reason="maintenance"), AUTOMATIC)
    assert first == f"each of n1 and n3 {RESET}" and second == f"n2 does not self-fence (maintenance){PAUSE}"


def test_a_watchdog_that_is_a_fence_device_resets_an_idle_node_too() -> None:
    assert has_message(
        lines(Promise(off_ms=9_000, has_watchdog=True, resets_when_idle=True, reason="watchdog-timeout"))[0],
        "promise.by-watchdog-always",
    )


def test_quorate_status_shows_them_as_text_and_json() -> None:
    reply = StatusReply(serial=1, promises=entries(AUTOMATIC, AUTOMATIC), renewal_gap_ms=2_000)
    assert f"\nPromise:  each node {RESET}" in overview.format_status(reply)
    assert "Promise" not in overview.format_status(StatusReply(serial=1))
    data = json.loads(overview.format_json(reply))
    assert (data["promises"][0]["promise"]["off_ms"], data["renewal_gap_ms"], len(data["self_fencing"])) == (
        7_000,
        2_000,
        1,
    )


def test_crm_mon_adds_one_line_and_leaves_its_xml_alone(tmp_path: Path) -> None:
    with FakeManager(str(tmp_path)) as manager:
        plain = run(tmp_path, "-1V")
        manager.promises = entries(AUTOMATIC, AUTOMATIC)
        added = [line for line in run(tmp_path, "-1V").splitlines() if line not in plain and "Last updated" not in line]
        assert added == [f"  * Self-fencing: each node {RESET}{PAUSE}"]
        assert "Self-fencing" not in run(tmp_path, "-1")
        assert "watchdog if" not in run(tmp_path, "--output-as=xml")
        assert [entry["node"] for entry in json.loads(run(tmp_path, "-1", "--output-as=json"))["promises"]] == [
            "n1",
            "n2",
        ]


def test_a_restricted_user_learns_no_hidden_node_from_the_promises() -> None:
    reply = StatusReply(serial=1, promises=entries(AUTOMATIC))
    assert filter_status(reply, Cib.empty(), frozenset(), with_document=False).promises == ()


def test_the_banner_says_whether_a_promise_replaces_fencing() -> None:
    def banners(**settings: object) -> set[str]:
        node = ManagerRig("n1", **settings)
        node.form()
        xml = b'<crm_config><cluster_property_set id="o"><nvpair id="s" name="stonith-enabled" value="false"/></cluster_property_set>'
        change = CibChange(
            serial=1, request="r", kind="modify", section="crm_config", xml=xml + b"</crm_config>", allow_create=True
        )
        assert node.ask(change).rc == 0
        return {
            banner.code
            for banner in node.ask(StatusQuery(serial=2)).banner_messages
            if banner.code.endswith("fencing-off")
        }

    assert banners() == {"manager.fencing-off"}
    assert banners(watchdog_ms=15_000) == {"promise.fencing-off"}
