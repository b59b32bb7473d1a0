"""Tests of `quorate apply` against a manager.

They cover settings and nodes, clusters that must not be changed, and concurrent changes.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator

import msgspec
import pytest
from lxml import etree

from quorate.model.cib import Cib, Operation, apply
from quorate.model.messages import protocol
from quorate.model.messages.peer_requests import CheckSettingsResult
from quorate.model.messages.settings import NodeSettings, SettingsChange, SettingsQuery, SettingsReply
from quorate.model.settings import Settings
from quorate.model.settings.agreed import AgreedSettings
from quorate.tools.changes.cluster import SettingsCheckReports, SettingsClient
from tests.messages import has_message
from tests.unit.tools.fake_manager import FakeManager

from .desk import CIB, SETTINGS, WEB, Desk, document

SLOWER = "token_ms = 2000\n" + SETTINGS
THREE = (
    SETTINGS.replace("two_node = true", "").replace('" }', '", node3 = "127.0.0.3" }')
    + '[[nodes]]\nname = "node3"\nid = 3\n'
)


class Manager(FakeManager):
    """A fake manager with settings.

    `presence` is that of node2. `before_patch` is a concurrent change, made once just before the patch.
    """

    def __init__(self, directory: str) -> None:
        super().__init__(directory)
        self.cib = Cib.parse(CIB.encode())
        self.agreed = msgspec.structs.replace(
            AgreedSettings.from_settings(Settings.parse('node = "node1"\n' + SETTINGS, "")), epoch=1, cluster_id="x"
        )
        self.presence = "online"
        self.is_quorate = True
        self.objections: tuple[str, ...] = ()
        self.settings_refusal = ""
        self.before_patch: Callable[[], object] | None = None

    @property
    def changes(self) -> list[str]:
        return [
            type(request).__name__ for request in self.asked if isinstance(request, SettingsChange | protocol.CibChange)
        ]

    def query_fitness(self, agreed: AgreedSettings) -> SettingsCheckReports:
        now = time.time() * 1000
        return SettingsCheckReports(
            by_node={"node2": CheckSettingsResult(objections=self.objections, wall_ms=int(now))},
            problems={},
            query_start_ms=now,
            query_end_ms=now,
        )

    def modify(self, section: str, xml: str) -> None:
        assert apply(self.cib, Operation(kind="modify", section=section, xml=xml.encode(), allow_create=True)).rc == 0

    def _work(self, request: protocol.Request) -> protocol.Answer:
        if isinstance(request, protocol.CibChange) and self.before_patch is not None:
            faster, self.before_patch = self.before_patch, None
            faster()
        if isinstance(request, SettingsChange) and self.settings_refusal:
            return SettingsReply(serial=request.serial, rc=107, message=self.settings_refusal)
        if isinstance(request, SettingsChange):
            self.agreed = request.new_settings
        if isinstance(request, SettingsChange | SettingsQuery):
            nodes = (
                NodeSettings(node="node1", is_member=True),
                NodeSettings(node="node2", is_member=self.presence == "online"),
            )
            return SettingsReply(serial=request.serial, agreed=self.agreed, nodes=nodes)
        return super()._work(request)

    def _status(self, request: protocol.StatusQuery) -> protocol.StatusReply:
        reply = super()._status(request)
        other = msgspec.structs.replace(reply.nodes[1], presence=self.presence, has_manager=self.presence == "online")
        return msgspec.structs.replace(
            reply, nodes=(reply.nodes[0], other), quorate=self.is_quorate, votes=1 + other.has_manager
        )


@pytest.fixture
def manager(desk: Desk, monkeypatch: pytest.MonkeyPatch, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Manager]:
    run = str(tmp_path_factory.mktemp("run"))  # socket paths have a length limit
    monkeypatch.delenv("CIB_file")
    monkeypatch.setenv("QUORATE_RUN", run)
    desk.config.parent.mkdir()
    desk.config.write_text('node = "node1"\n' + SETTINGS)
    with Manager(run) as fake:
        monkeypatch.setattr(SettingsClient, "check_settings_on_nodes", lambda _, agreed: fake.query_fitness(agreed))
        yield fake


def test_a_node_and_resources_come_with_one_document(desk: Desk, manager: Manager) -> None:
    text = document(WEB + "node node3 attributes standby=on\nlocation far web 10: node3\n", settings=THREE)
    result = desk.told(text, "--check")
    assert "node node3 is added (id 3): 127.0.0.3 on net0" in result["settings"] and manager.changes == []
    assert not any("ence" in action for action in result["outage"]["actions"])
    desk.applied(text)
    assert manager.changes == ["SettingsChange", "CibChange"] and manager.agreed.node_names == (
        "node1",
        "node2",
        "node3",
    )


def test_a_mistake_in_one_part_leaves_the_other_one_alone(desk: Desk, manager: Manager) -> None:
    desk.refused(document(WEB.replace("state=", "stat="), settings=SLOWER))
    manager.objections = ("link net0: port 5405 is in use",)
    assert desk.refused(document(settings=SLOWER)) == "node2: link net0: port 5405 is in use"
    assert manager.changes == []


def test_a_failure_after_the_settings_says_what_was_changed(desk: Desk, manager: Manager) -> None:
    manager.refuse[str(protocol.CibChange.__struct_config__.tag)] = protocol.Reply(
        serial=0, rc=106, message="no quorum"
    )
    result = desk.told(document(settings=SLOWER))
    assert (result["exit_code"], result["changed"], result["summary"]) == (
        106,
        True,
        "Changed before this error: settings.",
    )
    manager.refuse.clear()
    assert desk.applied(document(settings=SLOWER))["settings"] == []


@pytest.mark.parametrize(
    ("right", "wrong", "sentence"),
    [
        ("id = 2\n", "", "node node2 has the id 2 in the cluster; write id = 2"),
        ("node2", "nod2", "give a new node a new id, or rename it first: quorate node rename node2 nod2"),
        ('kind = "udp"', 'kind = "udp"\nnumber = 3', "write number = 0"),
        ("[quorum]", 'engine = "corosync"\n[quorum]', "`quorate engine corosync`"),
    ],
)
def test_changes_that_a_document_cannot_make_are_refused(
    desk: Desk, manager: Manager, right: str, wrong: str, sentence: str
) -> None:
    assert sentence in desk.refused(SETTINGS.replace(right, wrong))
    assert manager.changes == []


def test_a_node_is_removed_only_when_it_was_stopped(desk: Desk, manager: Manager) -> None:
    alone = 'cluster = "test"\n[[nodes]]\nname = "node1"\nid = 1\n'
    assert "quorate stop --node node2" in desk.refused(alone, code=107)
    manager.presence = "left"
    assert "node node2 is removed" in desk.applied(alone)["settings"]


@pytest.mark.parametrize("presence", ["lost", "unseen"])
def test_a_change_is_refused_while_a_node_is_unreachable(desk: Desk, manager: Manager, presence: str) -> None:
    manager.presence = presence
    for options in ((), ("--check",)):
        assert "node2 is unreachable and may still run services; start or" in desk.refused(
            document(), *options, code=107
        )
    desk.refused(SLOWER, "--force", code=107)
    assert manager.changes == []
    desk.applied(document(), "--force")
    assert desk.unchanged(document())["warnings"] == ["node2 is unreachable and may still run services"]


def test_the_fencing_alone_is_changed_while_a_node_is_lost(desk: Desk, manager: Manager) -> None:
    desk.applied(document("primitive power stonith:fence_laboratory params pcmk_host_list=node1\n"), "--force")
    manager.presence = "lost"
    repair = "primitive power stonith:fence_laboratory params pcmk_host_list=node2\n"
    assert "repair only its fencing" in desk.refused(document(repair + "property batch-limit=7\n"), code=107)
    desk.applied(document(repair))


def test_a_node_that_is_known_to_be_off_gives_a_warning(desk: Desk, manager: Manager) -> None:
    manager.presence = "down"
    assert "node2 is not up; it gets all changes when it starts" in desk.applied(document(settings=SLOWER))["warnings"]


def test_a_partition_without_quorum_fails_even_the_check(desk: Desk, manager: Manager) -> None:
    manager.presence, manager.is_quorate = "lost", False
    assert (
        desk.refused(SETTINGS, "--check", "--force", code=106)
        == "node1 has no quorum (1 of 2 votes); start or reconnect node2"
    )


def test_without_a_manager_it_says_to_start_quorate(desk: Desk, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("CIB_file")
    assert "quorate is not running on this machine; start it" in desk.refused(document(), code=102)


def test_a_standby_between_plan_and_change_is_not_lost(desk: Desk, manager: Manager) -> None:
    standby = '<node id="2"><instance_attributes id="s"><nvpair id="p" name="standby" value="on"/></instance_attributes></node>'
    manager.before_patch = lambda: manager.modify("nodes", standby)
    desk.applied(document())
    assert b'name="standby"' in etree.tostring(manager.cib.configuration) and manager.cib.find_id("web") is not None


def test_a_plan_that_has_changed_is_not_executed(desk: Desk, manager: Manager) -> None:
    theirs = '<resources><primitive id="server" class="ocf" provider="pacemaker" type="Dummy"/></resources>'
    manager.before_patch = lambda: manager.modify("resources", theirs)
    assert "has changed since the plan was made" in desk.refused(document(), code=103)
    assert manager.cib.find_id("web") is None


def test_a_service_that_does_not_start_is_reported_after_the_wait(desk: Desk, manager: Manager) -> None:
    result = desk.told(document(), "--wait", "5")  # this manager starts nothing
    assert (result["exit_code"], result["changed"]) == (113, True)
    assert result["errors"] == ["address, server did not start; `quorate explain address` says why"]


def test_keys_of_the_machine_are_left_to_local(desk: Desk, manager: Manager) -> None:
    (warning,) = desk.unchanged('log_file = "/var/log/q"\n' + SETTINGS)["warnings"]
    assert "differs in log_file" in warning and "--local" in warning


def test_the_loser_of_two_changes_of_the_settings_exits_103(
    desk: Desk, manager: Manager, monkeypatch: pytest.MonkeyPatch
) -> None:
    manager.settings_refusal = "refused"
    assert desk.refused(SLOWER, code=107) == "refused"

    def let_another_client_win(_: SettingsClient) -> None:
        manager.agreed = msgspec.structs.replace(manager.agreed, epoch=manager.agreed.epoch + 2)

    monkeypatch.setattr(SettingsClient, "await_managers", let_another_client_win)
    assert "another change of the settings" in desk.refused(SLOWER, code=103)


def test_an_outage_that_is_not_timed_is_not_none_and_passes_no_limit(desk: Desk, manager: Manager) -> None:
    desk.applied(document(WEB + "property two-nodes-without-defence=accepted\n"))
    desk.shell.path.write_bytes(manager.cib.serialize())
    desk.settle()
    manager.cib = Cib.parse(desk.shell.path.read_bytes())
    changed = document(WEB.replace("10.0.0.100", "10.0.0.101"))
    timed = desk.told(changed, "--check")["outage"]
    assert list(timed["away_s"]) == ["address", "server"] and min(timed["away_s"].values()) > 0, timed["timing_notes"]
    desk.config.unlink()  # Without the settings, there is no cluster to simulate.
    result = desk.told(changed, "--check")
    assert result["summary"] == "Predicted outage: address, server will be interrupted (not timed)."
    assert result["outage"]["away_s"] == {} and result["outage"]["timing_notes"]
    assert "could not be predicted" in desk.refused(changed, "--max-outage", "600", code=107)


def test_a_short_token_shows_its_price_and_stays_if_a_document_names_none(desk: Desk, manager: Manager) -> None:
    assert has_message(" ".join(desk.applied(f"token_ms = 1000\n{SETTINGS}")["warnings"]), "advice.token-short")
    desk.unchanged(SETTINGS)
    assert "token_min_ms is above" in desk.refused(f"token_min_ms = 2000\n{SETTINGS}")
    assert manager.agreed.token_ms == 1000
