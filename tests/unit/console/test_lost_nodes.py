"""What the console says about lost nodes."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from quorate.console.metrics.page import format_metrics
from quorate.console.reading.texts import message_text
from quorate.console.values import Resource, Text
from quorate.model.sentences import say
from quorate.model.words import table
from tests.console import samples
from tests.console.standin import StandIn

from .clusters import facts
from .pages_helpers import page
from .readings_helpers import AT, LOST, history, node, read, recorded, reply


def test_an_instance_on_a_lost_node_may_still_run() -> None:
    clone = '<clone id="pings"><primitive id="ping" class="ocf" provider="pacemaker" type="Dummy"/></clone>'
    started = history("ping", recorded("ping", "start", AT - 300))
    states = (node(1, started), node(2, started), node(3, started, state=LOST))
    status = read(reply(*states, presences=("online", "online", "lost"), resources=clone))
    assert "Runs on n1 and n2; may still run on n3" in page(StandIn(status), "/").text_content()


@pytest.mark.parametrize(("lost_node", "is_shortened"), [("db1", True), ("db2", False)])
def test_a_note_does_not_repeat_the_headline(lost_node: str, is_shortened: bool) -> None:
    note = message_text(say("manager.unfenced", node=lost_node, services="web", look="", command="confirm"), "warning")
    text = page(StandIn(replace(samples.LOST, notes=(note,))), "/").text_content()
    assert f"Only if the machine {lost_node} itself" in text
    assert ("is not fenced" not in text) == is_shortened


def test_a_lost_node_is_never_said_to_run_nothing() -> None:
    status = read(reply(node(1), node(2, state=LOST), presences=("online", "lost")))
    assert "It is unknown what runs here" in page(StandIn(status), "/nodes/n2").text_content()


def test_the_safe_remedy_is_the_first_button() -> None:
    device = Resource(id="power", kind="primitive", agent="stonith:fence_sim", state="disabled")
    status = replace(
        samples.LOST, resources=(device,), verdict=Text(text="db1 is lost", command="crm resource start power")
    )
    buttons = page(StandIn(status), "/").xpath("//*[@class='question']//a")
    assert buttons[0].get("href").startswith("/act/run?resource=power")
    assert ["main" in button.get("class") for button in buttons] == [True] + [False] * (len(buttons) - 1)


@pytest.mark.parametrize("part", ["pages", "cluster", "why", "doctor", "proving", "forms"])
def test_chinese_has_one_term_for_each_thing(part: str) -> None:
    text = " ".join(table("chinese", part).values())
    assert [term for term in ("备用", "来宾", "同处", "请打开 {node") if term in text] == []


def test_a_service_that_is_only_on_a_lost_node_is_not_up_in_the_metrics() -> None:
    started = (history(name, recorded(name, "start", AT - 300)) for name in ("ip", "server"))
    lost = reply(node(1), node(2, *started, state=LOST), presences=("online", "lost"))
    assert 'resource="web"} 0' in "".join(
        line for line in format_metrics(facts(lost)).decode().splitlines() if line.startswith("quorate_resource_up")
    )
