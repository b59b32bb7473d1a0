"""Tests that what an untrusted remote node sends affects only that node, and cannot make the manager raise an
exception.
"""

from __future__ import annotations

import json

import msgspec
import pytest

from quorate.core import events as ev
from quorate.core.remotes import rights
from quorate.core.replication import guard
from quorate.model.cib import status
from quorate.model.cib.private import get_any_attribute, set_private_attribute
from quorate.model.cib.update_marks import property_set_xml
from quorate.model.messages import protocol, remote
from quorate.model.sentences import LocalizedText, say
from quorate.model.update import RESULT_ATTRIBUTE, Updates, parse_order_result
from tests.unit.core.manager.requests_helpers import change
from tests.unit.core.manager.rig import ManagerRig
from tests.unit.core.remotes.rights_helpers import ask, attribute, node, on_node, result

__all__ = ["node"]

NESTED = '{"x":' + "[" * 3000


def set_on_member(
    node: ManagerRig, name: str, value: str = "1000", *, private: bool = False, request: str = ""
) -> None:
    asked = protocol.AttributeSet(
        serial=1, request=request or f"member-{name}-{value}", name=name, value=value, private=private
    )
    assert node.ask(asked).rc == 0


def public(node: ManagerRig, name: str, on: str = "n1") -> str | None:
    return status.get_attribute(node.manager.state.cib, on, name)


def hide_as_earlier_release(node: ManagerRig, on: str, name: str) -> None:
    """Store what a mixed cluster has left behind, in which a remote node could make a name private on members."""
    assert set_private_attribute(node.manager.state.cib, on, name, "7")


@pytest.mark.parametrize("name", ["pingd", "terminate", "standby", "master-db", "#health-disk", "#watchdog-unarmed"])
def test_its_private_attribute_stays_public_on_members(node: ManagerRig, name: str) -> None:
    ask(node, attribute(name, "far", private=True))
    set_on_member(node, name, "0")
    assert public(node, name) == "0"
    assert public(node, name, "far") is None


def test_it_cannot_hide_a_promotion_score_of_a_member(node: ManagerRig) -> None:
    assert ask(node, attribute("master-db", "n1", private=True)).rc == 0
    assert public(node, "master-db") == "1"


def test_its_public_attribute_stays_private_on_members(node: ManagerRig) -> None:
    assert ask(node, attribute("cookie", "far")).rc == 0
    set_on_member(node, "cookie", private=True)
    set_on_member(node, "cookie", "2")
    assert public(node, "cookie") is None and get_any_attribute(node.manager.state.cib, "n1", "cookie") == "2"


def test_a_name_that_it_has_hidden_before_the_upgrade_is_public_when_it_is_set_again(node: ManagerRig) -> None:
    hide_as_earlier_release(node, "far", "pingd")
    hide_as_earlier_release(node, "n1", "pingd")
    assert public(node, "pingd") is None
    set_on_member(node, "pingd", "7")
    assert public(node, "pingd") == "7"


def test_a_new_view_publishes_what_it_has_hidden_and_nothing_else(node: ManagerRig) -> None:
    set_on_member(node, "cookie", private=True)
    for name in ("pingd", "cookie", "#left-running"):
        hide_as_earlier_release(node, "far", name)
        hide_as_earlier_release(node, "n1", name)
    node.form()
    assert [public(node, name) for name in ("pingd", "cookie", "#left-running")] == ["7", None, None]


def test_a_report_of_disabled_parts_from_a_rolling_upgrade_stays_private(node: ManagerRig) -> None:
    for on in ("far", "n1"):
        hide_as_earlier_release(node, on, "#disabled-parts")
    node.form()
    assert public(node, "#disabled-parts") is None


@pytest.mark.parametrize("name", ["#uname", "#kind", "#found-twice-web", "#node-unfenced", "#store", "x" * 600])
def test_it_sets_no_attribute_of_the_cluster(node: ManagerRig, name: str) -> None:
    assert ask(node, protocol.AttributeSet(serial=1, request="r", node="far", name=name, value="n1")).rc == 4


def test_it_neither_stores_nor_deletes_an_attribute_of_the_cluster(node: ManagerRig) -> None:
    xml = on_node("far", "colour", 'uname="far" type="remote"').replace(b'name="colour"', b'name="#uname"')
    assert ask(node, change(2, xml, section="nodes")).rc == 4
    status.set_attribute(node.manager.state.cib, "far", "#found-twice-web", "1 n1 far")
    assert ask(node, attribute("twice", "far", pattern=True)).rc == 4
    assert ask(node, attribute("^colour", "far", pattern=True)).rc == 0


NEEDED_IDS = (
    "quorate-update-update-emptied",
    "cli-ban-web-on-n1",
    "nodes-1",
    "nodes-1-standby",
    "cib-bootstrap-options-maintenance-mode",
)


@pytest.mark.parametrize("taken", [*sorted(guard.INTERNAL_SET_IDS), *NEEDED_IDS])
def test_it_takes_no_id_that_the_cluster_needs(node: ManagerRig, taken: str) -> None:
    xml = on_node("far", "colour", 'uname="far" type="remote"')
    for usual in (b'"nodes-far"', b'"nodes-far-colour"'):
        assert ask(node, change(2, xml.replace(usual, f'"{taken}"'.encode()), section="nodes")).rc == 4


def test_it_invents_no_nodes(node: ManagerRig) -> None:
    assert ask(node, attribute("master-db", "nowhere")).rc == 4


def test_its_delay_does_not_hold_back_the_value_of_a_member(node: ManagerRig) -> None:
    assert ask(node, attribute("master-db", "n1", delay_ms=86_400_000)).rc == 0
    assert node.ask(protocol.AttributeSet(serial=1, request="own", name="master-db", value="100", wait=False)).rc == 0
    assert public(node, "master-db") == "100"


def test_it_does_not_take_all_places_for_delays(node: ManagerRig) -> None:
    for number in range(60):
        assert ask(node, attribute(f"a{number}", "far", delay_ms=60_000)).rc == 0
    assert public(node, "a0", "far") is None and public(node, "a59", "far") == "1"


def test_its_request_id_does_not_cancel_the_request_of_a_member(node: ManagerRig) -> None:
    step = protocol.AttributeSet(serial=1, request="same", node="far", name="count", value="+=1")
    assert ask(node, step).rc == ask(node, step).rc == 0
    set_on_member(node, "pingd", request="same")
    assert (public(node, "pingd"), public(node, "count", "far")) == ("1000", "1")


def test_it_reports_no_result_of_a_connection(node: ManagerRig) -> None:
    forged = msgspec.structs.replace(result("db", "stop", "far"), provider="pacemaker", agent="remote")
    assert not rights.is_result_acceptable(node.manager.state.cib, {}, "far", forged)


def test_nested_json_in_its_attributes_counts_as_no_value(node: ManagerRig) -> None:
    for name in (RESULT_ATTRIBUTE, "#left-running"):
        assert ask(node, protocol.AttributeSet(serial=1, request=name, node="far", name=name, value=NESTED)).rc == 0
    node.give(ev.WallClock(wall_time=2_000_000_000))
    assert isinstance(node.ask(protocol.StatusQuery(serial=1)), protocol.StatusReply)
    assert parse_order_result(NESTED) is None


def test_its_update_result_fits_into_the_configuration() -> None:
    survey = {"manager": "m" * 9000, "kept_back": ["k" * 200] * 900}
    word = parse_order_result(json.dumps({"boot_id": "b", "problem": "\uffff\x00" * 900, "survey": survey}))
    assert word is not None and len(word.text) < 64 * 1024
    assert property_set_xml(Updates(request_id=word.problem))


def test_a_message_that_is_too_deep_to_pass_on_is_refused() -> None:
    text: LocalizedText = "why"
    for _ in range(100):
        text = say("flaws.and-remedy", problem=text, remedy="")
    message = remote.ActionOutcome(entry=msgspec.structs.replace(result("db", "stop", "far"), localized_reason=text))
    with pytest.raises(msgspec.DecodeError, match="nested"):
        remote.decode_from_remote(remote.encode(message))
