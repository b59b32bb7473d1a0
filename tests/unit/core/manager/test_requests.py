"""Tests for client requests to a single manager."""

from __future__ import annotations

import msgspec
import pytest
from lxml import etree

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.manager import Manager, ManagerConfiguration
from quorate.core.manager.clients import open_requests
from quorate.core.parts import EventContext
from quorate.core.quorum.agreement import settings_xml
from quorate.core.recording import moments
from quorate.core.replication.stored import replay_journal
from quorate.host.manager.own_attributes import AttributePublisher
from quorate.model import entries
from quorate.model.cib import status
from quorate.model.cib.patchset import create_patchset
from quorate.model.engine import group
from quorate.model.entries import Position
from quorate.model.ids import SECOND, ViewId
from quorate.model.messages import protocol
from quorate.model.sentences import say
from quorate.model.settings.agreed import AgreedSettings
from quorate.model.settings.changes import change_link, remove_node
from quorate.model.words import can_localize
from tests.campaigns.life.cluster import initial_settings
from tests.entries import make_request

from .requests_helpers import OPTION, change
from .rig import ManagerRig

ACLS = b"""<acls><acl_role id="reader"><acl_permission id="r1" kind="read" xpath="/cib/configuration/resources"/></acl_role>
<acl_target id="alice"><role id="reader"/></acl_target></acls>"""


def test_a_change_is_answered_with_its_version_and_remembered():
    node = ManagerRig()
    node.form()
    answer = node.ask(change(1, OPTION))
    assert answer.rc == 0 and answer.data["version"][1] >= 1
    fate = node.ask(protocol.Fate(serial=2, request="r1"))
    assert fate.data == {"known": True, "rc": 0, "message": ""}


def test_other_users_leave_room_for_requests_of_root(monkeypatch: pytest.MonkeyPatch):
    monkeypatch.setattr(open_requests, "OPEN_REQUESTS_MAX", 3)
    node = ManagerRig()  # before the first view every request waits
    codes = [
        getattr(node.ask(change(number, OPTION), user="hacluster" if number == 9 else "olga"), "rc", None)
        for number in range(10)
    ]
    assert codes == [None, None, None, 124, 124, 124, 124, 124, 124, None]


def test_stored_request_outcomes_are_small():
    """All members keep the last 2,000 outcomes, so a user who may change a single option could otherwise fill their
    memory.
    """
    node = ManagerRig()
    node.form()
    assert node.ask(msgspec.structs.replace(change(1, OPTION), request="x" * 501)).rc == 64
    name = "/" + "x" * 100_000
    refused = node.ask(change(2, b'<crm_config><cluster_property_set id="%b"/></crm_config>' % name.encode()))
    assert refused.rc == 78 and name in refused.message
    assert sum(len(id) + len(message) for id, (_, message) in node.manager.state.request_outcomes.items()) < 3_000


@pytest.mark.parametrize("xml", [b"<nonsense", b"<bundle", b"<primitive remote", b"<acl_permission xpath"])
def test_a_change_that_is_not_xml_is_refused(xml: bytes):
    node = ManagerRig()
    node.form()
    refused = node.ask(change(1, xml))
    assert refused.rc == 78 and "configuration.not-xml" in str(refused.localized_message)


def test_a_schema_violation_is_reported_as_a_sentence():
    node = ManagerRig()
    node.form()
    refused = node.ask(change(1, OPTION.replace(b'name="x"', b'nome="x"')))
    assert refused.localized_message.code == "configuration.invalid-and-more" and can_localize(
        refused.localized_message, "chinese"
    )
    assert refused.message == (
        "Update does not conform to the configured schema: <nvpair id='x'>, line 1: attribute nome='x' is not known here "
        "(remove it; known are: id, id-ref, name, value) (and 1 more)"
    )


def test_without_quorum_a_change_is_refused_with_a_message_and_a_forced_one_is_named():
    node = ManagerRig("n1", "n2", "n3")
    node.form()
    refused = node.ask(change(1, OPTION))
    assert refused.rc == 106 and refused.localized_message == say(
        "refusals.no-right",
        why="votes",
        remedy=say("provisional.regain-votes", problem=say("refusals.force-forks"), nodes=("n2", "n3"), node="n2"),
    )
    forced = node.ask(change(2, OPTION, forced=True))
    assert forced.rc == 0
    assert "manager.forked" in [message.code for message in node.ask(protocol.StatusQuery(serial=3)).banner_messages]


def test_before_the_first_view_a_request_waits_and_is_then_refused():
    node = ManagerRig()
    assert node.ask(change(1, OPTION)) is None
    node.pass_deadlines(21)
    assert node.answers[-1].rc == 102


def test_waiting_requests_are_executed_when_the_view_arrives():
    node = ManagerRig()
    assert node.ask(change(1, OPTION)) is None
    node.form()
    assert node.answers[-1].rc == 0


def test_a_status_query_between_two_views_is_answered_in_the_next_one():
    node = ManagerRig()
    # It has never been in a view, so there is nothing to wait for.
    assert node.ask(protocol.StatusQuery(serial=1)).quorate is False
    node.form()
    node.give(ev.FromEngine(event=group.EngineDied(cause="killed")))
    assert node.ask(protocol.StatusQuery(serial=2)) is None
    node.form()
    assert [(answer.serial, answer.quorate) for answer in node.answers] == [(2, True)]
    node.give(ev.FromEngine(event=group.EngineDied(cause="killed")))
    assert node.ask(protocol.StatusQuery(serial=3)) is None
    node.pass_deadlines(1)
    assert [(answer.serial, answer.quorate) for answer in node.answers] == [(3, False)]


def test_restricted_users_read_what_they_may_and_can_request_nothing_else():
    node = ManagerRig()
    node.form()
    enable = OPTION.replace(b'id="x" name="x" value="1"', b'id="e" name="enable-acl" value="true"')
    assert node.ask(change(1, enable)).rc == 0
    assert node.ask(change(2, ACLS, section="acls")).rc == 0
    seen = node.ask(protocol.CibQuery(serial=3), user="alice")
    assert seen.rc == 0 and b"<resources" in seen.data and b"enable-acl" not in seen.data
    assert node.ask(change(4, OPTION), user="alice").rc != 0
    assert node.ask(protocol.FenceNodeRequest(serial=5, request="f", target="n1", action="off"), user="alice").rc == 4
    assert node.ask(protocol.StatusQuery(serial=6), user="mallory").rc == 4


@pytest.mark.parametrize("span_ms", [-(2**63), 2**63 - 1])
def test_an_out_of_range_timeout_does_not_break_the_recording(span_ms: int):
    """Every user may wait for the cluster, and the recording is what shows afterwards who did what."""
    node = ManagerRig()
    node.form()
    for request in (
        protocol.WaitIdle(serial=1, timeout_ms=span_ms),
        protocol.AttributeSet(serial=2, request="a", name="a", value="1", delay_ms=span_ms),
        protocol.FenceNodeRequest(serial=3, request="f", target="n1", action="off", timeout_ms=span_ms),
    ):
        asked = ev.Asked(client=1, uid=0, user="root", request=request)
        node.effects.clear()
        node.give(asked)
        assert moments.encode_events([(node.now, asked, node.effects)])


def test_attributes_are_incremented_and_listed():
    node = ManagerRig()
    node.form()
    for serial, value in enumerate(("5", "++", "a+=2"), 1):
        assert node.ask(protocol.AttributeSet(serial=serial, request=f"a{serial}", name="a", value=value)).rc == 0
    (value,) = node.ask(protocol.AttributeQuery(serial=9, name="a", node="")).values
    assert value.value == "8"
    assert node.ask(protocol.AttributeQuery(serial=10, name="b")).rc == 105


def test_a_dampened_attribute_is_logged_once():
    node = ManagerRig()
    node.form()
    for serial in (1, 2, 3):
        node.ask(
            protocol.AttributeSet(serial=serial, request=f"d{serial}", name="load", value=str(serial), delay_ms=5000)
        )
    assert status.get_attribute(node.manager.state.cib, "n1", "load") is None
    timers = [effect.name for effect in node.effects if isinstance(effect, fx.SetTimer) and "load" in effect.name]
    assert len(timers) == 1
    node.give(ev.TimerFired(name=timers[0]))
    assert status.get_attribute(node.manager.state.cib, "n1", "load") == "3"


def test_a_query_for_a_dampened_attribute_returns_the_value_that_was_set():
    """Agents set a value and read it back, whatever the delay is."""
    node = ManagerRig()
    node.form()

    def told(value: str | None, request: str, delay_ms: int = 5000) -> str | None:
        asked = protocol.AttributeSet(serial=1, request=request, name="load", value=value, delay_ms=delay_ms)
        assert node.ask(asked).rc == 0
        answer = node.ask(protocol.AttributeQuery(serial=2, name="load", node=""))
        return answer.values[0].value if answer.rc == 0 else None

    assert told("1", "a", delay_ms=0) == "1"
    assert told("5", "b") == "5"
    assert told("++", "c") == "6"
    assert told("++", "c") == "6"  # the same request, because its reply was lost
    assert told("load+=2", "d") == "8"
    assert status.get_attribute(node.manager.state.cib, "n1", "load") == "1"
    assert told("++", "e", delay_ms=0) == "9"  # the waiting update was applied first
    assert status.get_attribute(node.manager.state.cib, "n1", "load") == "9"
    assert told(None, "f") is None


def test_an_increment_is_computed_when_it_is_applied(monkeypatch):
    """Two nodes may increment at the same time, and nobody waits for either."""
    node = ManagerRig()
    node.form()
    logged: list[entries.AttributeUpdate] = []
    monkeypatch.setattr(node.manager.attributes, "set", lambda update, delay_ms, now: logged.append(update) or [])
    assert node.ask(protocol.AttributeSet(serial=1, request="a", name="load", value="++", wait=False)).rc == 0
    assert [entry.value for entry in logged] == ["++"]


def test_attributes_that_a_node_sets_before_it_has_joined_are_not_lost():
    node = ManagerRig()
    AttributePublisher("#health-disk", node.give).publish("red")
    node.pass_deadlines(30)
    node.form()
    assert status.get_attribute(node.manager.state.cib, "n1", "#health-disk") == "red"


def test_deleting_by_a_pattern_also_deletes_waiting_updates():
    node = ManagerRig()
    node.form()
    node.ask(protocol.AttributeSet(serial=1, request="a", name="ping-a", value="1", delay_ms=5000))
    node.ask(protocol.AttributeSet(serial=2, request="b", name="ping", value=None, pattern=True))
    for timer in [
        effect.name for effect in node.effects if isinstance(effect, fx.SetTimer) and "ping-a" in effect.name
    ]:
        node.give(ev.TimerFired(name=timer))
    assert node.ask(protocol.AttributeQuery(serial=3, name="ping-a")).rc == 105
    assert status.get_attribute(node.manager.state.cib, "n1", "ping-a") is None


def test_an_unknown_node_is_neither_fenced_nor_confirmed():
    """The request is refused at once, in Pacemaker's wording."""
    node = ManagerRig()
    node.form()
    for request in (
        protocol.FenceNodeRequest(serial=1, request="f", target="n9", action="off"),
        protocol.ConfirmFencingRequest(serial=2, request="c", target="n9"),
    ):
        answer = node.ask(request)
        assert answer.rc == 105 and answer.message.startswith("n9 is not a node of this cluster")
    assert not node.manager.state.fences


def test_an_injected_failure_needs_a_history():
    node = ManagerRig()
    node.form()
    assert node.ask(protocol.ResourceFail(serial=1, request="x", resource="none", node="n1")).rc == 105


def test_a_present_node_is_not_removed():
    node = ManagerRig()
    node.form()
    answer = node.ask(protocol.NodeRemovalRequest(serial=1, request="x", node="n1"))
    assert (answer.rc, answer.localized_message) == (107, say("refusals.is-member", node="n1"))


def test_a_restarted_manager_remembers_who_is_settled():
    node = ManagerRig("n1", "n2", two_node=True)
    node.form(2)
    record = node.manager.state.record("n2")
    assert record.id == 2
    node.give(ev.FromEngine(event=group.Diagnosis(code="one-way", peer=2, link="net0", fields={})))
    facts = [effect.data for effect in node.effects if isinstance(effect, fx.SaveRestartFacts)]
    assert facts
    again = Manager(node.manager.configuration)
    stored = ev.StoredState(promised_epoch=3, position=Position(0, 0), cib=None)
    again.handle(ev.ManagerStarted(boot_id="b", incarnation=8, stored=stored, wall_time=1, facts=facts[-1]), 0)
    other_boot = Manager(node.manager.configuration)
    other_boot.handle(ev.ManagerStarted(boot_id="c", incarnation=8, stored=stored, wall_time=1, facts=facts[-1]), 0)
    assert again.replication is not None and other_boot.replication is not None
    assert again.state.presences.keys() >= other_boot.state.presences.keys()


def test_a_damaged_disk_is_reported():
    manager = Manager(ManagerConfiguration(cluster="c", node="n1", nodes=(("n1", 1, 1),)))
    stored = ev.StoredState(
        promised_epoch=1, position=Position(1, 0), cib=None, damage_report="cib-3 is damaged; cib-2 is used"
    )
    effects = manager.handle(ev.ManagerStarted(boot_id="b", incarnation=1, stored=stored, wall_time=1), 0)
    assert any(isinstance(effect, fx.Report) and effect.code == "stored-state" for effect in effects)


def test_the_journal_restores_the_same_configuration_with_its_stamps():
    node = ManagerRig()
    node.form()
    node.ask(change(1, OPTION))
    records = tuple(
        record for effect in node.effects if isinstance(effect, fx.AppendJournal) for record in effect.records
    )
    saved = [effect for effect in node.effects if isinstance(effect, fx.SaveState)]
    assert records and saved
    first = Manager(node.manager.configuration)
    stored = ev.StoredState(promised_epoch=1, position=records[-1][0], cib=first.state.cib.serialize(), journal=records)
    first.handle(ev.ManagerStarted(boot_id="b", incarnation=9, stored=stored, wall_time=1), 0)
    for name in ("cib-last-written", "update-origin", "update-client", "update-user", "epoch"):
        assert first.state.cib.root.get(name) == node.manager.state.cib.root.get(name)
    assert first.state.cib.config_digest() == node.manager.state.cib.config_digest()


def test_a_veto_of_votequorum_is_shown_at_the_top():
    node = ManagerRig()
    node.form()
    assert node.view is not None
    vetoed = group.View(id=ViewId(9, 1), nodes=(1,), members=(1,), transitional=(1,), is_quorum_vetoed=True)
    node.view = vetoed
    node.give(ev.FromEngine(event=group.ViewChanged(view=vetoed)))
    answer = node.ask(protocol.StatusQuery(serial=1))
    assert not answer.quorate
    assert say("manager.vetoed") in answer.banner_messages


def test_a_full_disk_is_shown_at_the_top_of_the_status():
    node = ManagerRig("n1")
    node.form()
    warning = say("manager.disk-full", node="n1")
    for shortage, is_told in (("full", True), ("", False)):
        node.give(ev.SaveFinished(key=77, disk_space_warning=shortage))
        assert (warning in node.ask(protocol.StatusQuery(serial=1)).banner_messages) is is_told


def test_links_are_listed_with_kind_and_address():
    node = ManagerRig("n1", "n2")
    link = group.LinkStatus(
        peer=2, link="net1", up=True, kind="udp", address="192.0.2.2:5405", received=1, lost=0, rtt_us=None
    )
    status = group.EngineStatus(engine="heartbeat", node=1, token_ms=1000, view=None, links=(link,), counters={})
    node.give(ev.FromEngine(event=status))
    node.give(ev.FromEngine(event=group.LinkChanged(peer=2, link="net1", up=False, cause="silent")))
    node.form()
    (shown,) = node.ask(protocol.StatusQuery(serial=1)).links
    assert (shown.peer, shown.kind, shown.address, shown.up) == ("n2", "udp", "192.0.2.2:5405", False)


def test_a_changed_address_is_listed_while_the_engine_keeps_running():
    """The engine still reports the address that it was started with."""
    node = ManagerRig("n1", "n2")
    former = group.LinkStatus(
        peer=2, link="net0", up=True, kind="udp", address="10.0.0.2:5405", received=1, lost=0, rtt_us=None
    )
    status = group.EngineStatus(engine="heartbeat", node=1, token_ms=1000, view=None, links=(former,), counters={})
    node.give(ev.FromEngine(event=status))
    node.give(ev.FromEngine(event=group.LinkChanged(peer=2, link="net0", up=True, cause="")))
    node.form()
    changed = change_link(AgreedSettings.from_settings(initial_settings(["n1", "n2"])), "net0", {"n2": "10.0.0.9"}, {})
    agreed = msgspec.structs.replace(changed, epoch=2, cluster_id="a")
    node.manager.state.cib.section("crm_config").append(etree.fromstring(settings_xml(agreed.text)))
    node.manager.state.cib.invalidate_caches()
    node.manager.settings.start()
    (shown,) = node.ask(protocol.StatusQuery(serial=1)).links
    assert (shown.peer, shown.address) == ("n2", "10.0.0.9")


def test_links_of_removed_nodes_or_networks_are_not_listed():
    node = ManagerRig("n1", "n2", "n3")
    node.form()
    for peer, link in ((2, "net0"), (2, "former"), (3, "net0")):
        node.give(ev.FromEngine(event=group.LinkChanged(peer=peer, link=link, up=False, cause="silent")))
    settings = initial_settings(["n1", "n2", "n3"])
    agreed = msgspec.structs.replace(remove_node(AgreedSettings.from_settings(settings), "n3"), epoch=2, cluster_id="a")
    node.manager.state.cib.section("crm_config").append(etree.fromstring(settings_xml(agreed.text)))
    node.manager.state.cib.invalidate_caches()
    node.manager.settings.start()
    (shown,) = node.ask(protocol.StatusQuery(serial=1)).links
    assert (shown.peer, shown.link, shown.kind, shown.address) == (
        "n2",
        "net0",
        "udp",
        "10.0.0.2",
    )  # according to the settings in effect


def test_nodes_without_the_new_key_are_shown_at_the_top_of_the_status():
    node = ManagerRig("n1", "n2", "n3")
    node.form(2)
    node.give(ev.FromEngine(event=group.KeyState(newest_epoch=2, sending_epoch=1, lagging_nodes=(2, 3))))
    answer = node.ask(protocol.StatusQuery(serial=1))
    assert answer.key_epoch == 2 and answer.nodes_with_old_key == ("n2", "n3")
    assert say("manager.key-changes", nodes=("n2", "n3"), epoch=2) in answer.banner_messages
    node.give(ev.FromEngine(event=group.KeyState(newest_epoch=2, sending_epoch=2, lagging_nodes=())))
    answer = node.ask(protocol.StatusQuery(serial=2))
    assert (
        answer.key_epoch == 2
        and answer.nodes_with_old_key == ()
        and "manager.key-changes" not in [message.code for message in answer.banner_messages]
    )


def test_an_engine_that_is_gone_reports_nothing_about_keys():
    node = ManagerRig("n1", "n2")
    node.form(2)
    node.give(ev.FromEngine(event=group.KeyState(newest_epoch=2, sending_epoch=1, lagging_nodes=(2,))))
    node.give(ev.FromEngine(event=group.EngineDied(cause="killed")))
    node.ask(protocol.StatusQuery(serial=1))
    node.pass_deadlines(1)
    assert node.answers[-1].nodes_with_old_key == ()


@pytest.mark.parametrize("how", ["patch", "xpath", "whole"])
def test_a_change_that_would_not_repeat_itself_without_the_status_is_kept_as_its_result(how: str):
    node = ManagerRig()
    node.form()
    node.ask(change(1, OPTION))
    node.ask(protocol.AttributeSet(serial=2, request="a", name="a", value="1"))  # the version that a patch set names
    cib = node.manager.state.cib
    target = cib.copy()
    target.root.xpath("//nvpair[@id='x']")[0].set("value", "2")
    asked = {
        "patch": {"kind": "patch", "section": None, "xml": create_patchset(cib, target)},
        "xpath": {"kind": "replace", "xpath": "//nvpair[@id='x']", "xml": b'<nvpair id="x" name="x" value="2"/>'},
        "whole": {"kind": "replace", "section": None, "xml": target.serialize()},
    }[how]
    node.effects.clear()
    answer = node.ask(msgspec.structs.replace(change(3, b""), **asked))
    assert answer.rc == 0, answer.message
    assert not any(isinstance(effect, fx.AppendJournal) for effect in node.effects)
    (saved,) = [effect for effect in node.effects if isinstance(effect, fx.SaveState)]
    assert replay_journal(saved.cib.serialize(), ()).cib.configuration.xpath("string(//nvpair[@id='x']/@value)") == "2"


def test_a_request_with_a_character_that_xml_cannot_hold_is_refused_by_name():
    node = ManagerRig()
    node.form()
    refused = node.ask(protocol.AttributeSet(serial=1, request="a", name="load\x01", value="1"))
    assert refused.rc == 64 and refused.localized_message == say(
        "refusals.character", field="name", character="'\\x01'"
    )


def test_an_unreadable_journal_claims_only_the_position_that_was_read():
    """The first record began a lineage. Without that record, this disk has only the previous lineage."""
    node = ManagerRig()
    node.form()
    node.ask(change(1, OPTION))
    good = next(record for effect in node.effects if isinstance(effect, fx.AppendJournal) for record in effect.records)
    cib = Manager(node.manager.configuration).state.cib.serialize()
    for journal, held in (
        (((Position(7, 1), b"nonsense"), (Position(7, 2), good[1])), Position(3, 40)),
        (((Position(7, 1), good[1]), (Position(7, 2), b"nonsense")), Position(7, 1)),
        (((Position(7, 1), good[1]),), Position(8, 0)),
    ):
        manager = Manager(node.manager.configuration)
        last = Position(8, 0) if held == Position(8, 0) else journal[-1][0]
        stored = ev.StoredState(promised_epoch=9, position=last, cib=cib, journal=journal, cib_position=Position(3, 40))
        manager.handle(ev.ManagerStarted(boot_id="b", incarnation=9, stored=stored, wall_time=1), 0)
        assert manager.state.position == held


def test_a_restarted_manager_still_says_that_its_configuration_is_a_fork():
    manager = Manager(ManagerRig().manager.configuration)
    stored = ev.StoredState(
        promised_epoch=1,
        position=Position(1, 1),
        cib=manager.state.cib.serialize(),
        is_dirty=True,
        fork_name="n1 by me",
    )
    manager.handle(ev.ManagerStarted(boot_id="b", incarnation=2, stored=stored, wall_time=1), 0)
    effects = manager.handle(
        ev.Asked(client=1, uid=0, user="root", request=protocol.StatusQuery(serial=1, cib=False)), 0
    )
    answer = next(effect.answer for effect in effects if isinstance(effect, fx.AnswerClient))
    assert say("manager.forked", where="n1 by me") in answer.banner_messages


def started(node: ManagerRig, resource: str) -> None:
    """Start the resource on this node, as if the DC had requested it."""
    request = make_request(
        key=f"1:1:0:{resource}", resource=resource, agent_class="lsb", provider=None, agent="x", operation="start"
    )
    for effect in node.manager.executor.handle(
        ev.EntryCommitted(entry=request, view_index=1, is_own=True), EventContext(node.now)
    ):
        if isinstance(effect, fx.RunAgent):
            node.give(ev.AgentExited(key=effect.key, rc=0, started_at=5, execution_ms=1))


def test_a_restarted_manager_without_a_group_stops_what_its_predecessor_ran():
    node = ManagerRig()
    node.form()
    started(node, "web")
    assert any(isinstance(effect, fx.SetTimer) and effect.name == "node-facts" for effect in node.effects)
    node.give(ev.TimerFired(name="node-facts"))
    facts = [effect.data for effect in node.effects if isinstance(effect, fx.SaveRestartFacts)][-1]
    stored = ev.StoredState(promised_epoch=3, position=Position(0, 0), cib=None)
    for boot_id, stops in (("b", [("stop", "web")]), ("another", [])):
        again = Manager(node.manager.configuration)
        again.handle(ev.ManagerStarted(boot_id=boot_id, incarnation=8, stored=stored, wall_time=1, facts=facts), 0)
        effects = again.handle(ev.TimerFired(name="node-no-view"), 5 * SECOND)
        assert [(e.operation, e.resource) for e in effects if isinstance(e, fx.RunAgent)] == stops


def test_without_a_group_the_policy_of_the_stored_configuration_counts():
    node = ManagerRig()
    node.form()
    started(node, "web")
    node.give(ev.TimerFired(name="node-facts"))
    facts = [effect.data for effect in node.effects if isinstance(effect, fx.SaveRestartFacts)][-1]
    node.ask(
        change(1, OPTION.replace(b'name="x"', b'name="no-quorum-policy"').replace(b'value="1"', b'value="ignore"'))
    )
    cib = node.manager.state.cib.serialize()
    assert b'value="ignore"' in cib
    again = Manager(node.manager.configuration)
    stored = ev.StoredState(promised_epoch=3, position=Position(1, 1), cib=cib)
    again.handle(ev.ManagerStarted(boot_id="b", incarnation=8, stored=stored, wall_time=1, facts=facts), 0)
    effects = again.handle(ev.TimerFired(name="node-no-view"), 5 * SECOND)
    assert not [effect for effect in effects if isinstance(effect, fx.RunAgent)]


def test_a_shutdown_by_command_has_a_deadline_too():
    """`quorate stop` and `crmadmin -K` request it through the log, and get the same deadline as a signal."""
    node = ManagerRig()
    node.form()
    node.ask(protocol.ShutdownRequest(serial=1, request="s1", node="n1"))
    armed = [e for e in node.effects if isinstance(e, fx.SetTimer) and e.name == "node-departure"]
    assert [timer.at for timer in armed] == [node.now + 20 * 60 * SECOND]
    node.effects.clear()
    node.ask(protocol.ShutdownRequest(serial=2, request="s2", node="n1"))
    assert not [e for e in node.effects if isinstance(e, fx.SetTimer) and e.name == "node-departure"], (
        "counted from the first"
    )
    node.give(ev.TimerFired(name="node-departure"))
    assert [e.mode for e in node.effects if isinstance(e, fx.StopNode)] == ["left"]
