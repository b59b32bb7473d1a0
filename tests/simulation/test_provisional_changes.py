"""A cluster without data accepts provisional changes, which never displace a confirmed one (decision 0810)."""

from __future__ import annotations

import random
from unittest import mock

import pytest

from quorate.core import effects as fx
from quorate.core.manager.clients import fencing_repairs, overlap_changes
from quorate.core.replication import establish, provisional, saving, view_change
from quorate.core.replication.entry_log import EntryLog
from quorate.core.replication.state import ReplicatedState
from quorate.diagnosis.doctor import objection_to_reload
from quorate.model.messages.protocol import AttributeSet
from quorate.model.messages.settings import SettingsChange, SettingsReply
from quorate.model.settings.agreed import agreed_settings
from quorate.model.store import notes
from tests.campaigns.shell import SimulatedConnection, run_crm

from .outages import WATCHDOG, Outage
from .regressions import assert_catches

HARMLESS = "resource meta web set overlap harmless"
DATABASE = "configure primitive db ocf:simulated:Service meta requires=nothing"
EXTRA = "configure primitive extra ocf:simulated:Service meta overlap=harmless"
OTHER_AGENT = "-F configure primitive web ocf:simulated:Other meta overlap=harmless"
NO_RESTORE = mock.patch.object(establish, "restore_running_histories", lambda *_: None)
RECREATION = (
    ("configure delete web", []),
    ("configure primitive web ocf:simulated:Service meta overlap=harmless", ["n1"]),
)
STORE = '[store]\nnodes = ["n1", "n2"]\n'


class Front(Outage):
    """A cluster whose only service is harmless, and which has no fence device."""

    def __init__(self, size: int, tables: str = "") -> None:
        super().__init__(size, HARMLESS, "-F configure delete power", tables=tables)

    def mark(self, node: str, name: str) -> bool:
        """Make a change that `marks` finds, and return whether the command has called it provisional."""
        code, output = run_crm(self.cluster, node, f"configure location {name} web 1: n1")
        assert code == 0, output
        return "provisional" in output

    def state(self, node: str = "n1") -> ReplicatedState:
        return self.nodes[node].manager.state

    def boot(self, *names: str) -> None:
        for name in names:
            self.nodes[name].boot()
        self.wait(10)

    def reunite(self) -> set[str]:
        """Bring all nodes together, check that they agree, and return the changes that they have."""
        self.heal()
        self.boot(*(name for name, node in self.nodes.items() if not node.machine.is_on))
        assert len({self.state(name).digest() for name in self.nodes}) == 1 and len(self.owners) == 1
        assert not self.state().is_provisional
        return marks(self.state().cib)


def marks(cib) -> set[str]:
    return {element.get("id") for element in cib.configuration.iterfind("constraints/*")}


@pytest.fixture
def lost_forks(monkeypatch) -> list[fx.SaveFork]:
    """The forks that the nodes keep and announce."""
    forks = []

    def record(*args, **kwargs):
        effects = saving.fork_effects(*args, **kwargs)
        forks.extend(effect for effect in effects if isinstance(effect, fx.SaveFork) and effect.has_lost_changes)
        return effects

    monkeypatch.setattr(view_change, "fork_effects", record)
    return forks


@pytest.mark.parametrize(("size", "reboots"), [(2, False), (2, True), (3, False)])
def test_a_survivor_changes_only_its_harmless_services(size, reboots, lost_forks):
    front = Front(size)
    assert front.crm("configure location home web 100: n2")[0] == 0
    front.wait(3)
    front.power_off(*list(front.nodes)[1:])
    assert front.mark("n1", "one")
    if reboots:
        front.power_off("n1")
        front.boot("n1")
    assert "provisional.banner" in [message.code for message in front.status().banner_messages]
    assert front.crm(DATABASE)[0]
    for line in (
        "resource meta web delete overlap",
        "resource meta web set requires quorum",
        "configure property stonith-enabled=false two-nodes-without-defence=accepted",
        "configure property no-quorum-policy=ignore",
        "configure rsc_ticket bound site: web",
        "configure role reader read xpath:/cib",
        "node attribute n2 set terminate true",
    ):
        code, output = front.crm(line)
        assert code and "stonith_admin --confirm n2" in output, (line, output)
    for line, owners in (
        ("node standby n1", []),
        ("node online n1", ["n1"]),
        ("configure property maintenance-mode=true", ["n1"]),
        ("configure property maintenance-mode=false", ["n1"]),
        ("resource cleanup web", ["n1"]),
        ("resource stop web", []),
        *(RECREATION if size == 2 else [("resource start web", ["n1"])]),
    ):
        code, output = front.crm(line)
        front.wait(3)
        assert (code, front.owners) == (0, owners), (line, output)
    assert front.mark("n1", "two")
    assert front.reunite() == ({"two"} if size == 2 else {"home", "one", "two"}) and not lost_forks


@pytest.mark.parametrize("data", ["none", "service", "store"])
def test_only_a_cluster_without_data_needs_no_confirmation(data):
    front = Front(2, tables=STORE if data == "store" else "")
    if data == "service":
        assert front.crm(f"-F {DATABASE}")[0] == 0
    front.power_off("n2")
    cib = front.state().cib
    request = SettingsChange(serial=1, request="new", new_settings=agreed_settings(cib), replaced_node="n2")
    refusals = (
        objection_to_reload(cib, front.status(), front.settings, 0),
        front.crm("resource stop web")[0],
        SimulatedConnection(front.cluster, "n1").ask(request, SettingsReply, timeout=120).rc,
    )
    assert [bool(refusal) for refusal in refusals] == [data != "none"] * 3


@pytest.mark.parametrize("other_node", ["n2", ""], ids=["running", "disabled again"])
def test_a_store_that_was_enabled_after_the_start_counts_as_data(other_node):
    front = Front(2)
    serial, request = front.cluster.new_request("store")
    value = notes.format_attribute(notes.StoreNotes(other_node=other_node))
    front.cluster.ask(
        "n1", AttributeSet(serial=serial, request=request, name=notes.ATTRIBUTE, value=value, private=True)
    )
    front.wait(1)
    front.power_off("n2")
    assert bool(front.crm("resource stop web")[0]) == bool(other_node)


@pytest.mark.parametrize("size", [2, 3])
def test_the_change_outlasts_nodes_that_ran_and_changed_nothing(size, monkeypatch):
    monkeypatch.setattr(provisional, "_takes_minority_offers", lambda _: False)  # This must hold beside 0.3.0 too.

    def scenario():
        front = Front(size)
        others = list(front.nodes)[1:]
        for name in others:
            front.nodes[name].ask_to_stop() if size == 3 else front.power_off(name)
            front.wait(10)
        front.mark("n1", "one")
        front.power_off(*front.nodes)
        front.boot(*others)
        assert front.reunite() == {"one"}, "was lost"

    mutants = {
        2: mock.patch.object(provisional, "accept_offers", lambda *_: []),
        3: mock.patch.object(EntryLog, "_is_provisional", lambda *_: False),
    }
    assert_catches(mutants[size], scenario, "was lost")


def test_the_losing_side_keeps_a_fork_that_begins_where_the_sides_parted(lost_forks):
    def scenario():
        lost_forks.clear()
        front = Front(2)
        parting = front.state().position
        front.cut("n2")
        front.wait(5)
        for node, name in (("n1", "one"), ("n2", "two"), ("n2", "three")):
            front.mark(node, name)
        assert front.reunite() == {"two", "three"}
        assert [(marks(fork.cib), fork.common_position) for fork in lost_forks] == [({"one"}, parting)], "silently"

    assert_catches(mock.patch.object(saving, "with_provisional_change", saving.with_change), scenario, "silently")


@pytest.mark.parametrize(
    "mutant",
    [
        mock.patch.object(ReplicatedState, "confirmed_position", property(lambda state: state.position)),
        mock.patch.object(provisional, "_is_ahead", lambda *_: True),
    ],
)
def test_a_longer_provisional_fork_loses_to_a_confirmed_one_of_the_same_lineage(mutant):
    def scenario():
        front = Front(2)
        front.power_off("n1", "n2")
        for node, peer, names in (("n1", "n2", ["one"]), ("n2", "n1", ["two", "three"])):
            front.boot(node)
            front.confirm(peer, through=node)
            assert not any([front.mark(node, name) for name in names])
            front.power_off(node)
        front.boot("n1")
        front.mark("n1", "four"), front.mark("n1", "five")
        assert front.reunite() == {"two", "three"}, "was undone"

    assert_catches(mutant, scenario, "was undone")


def test_an_old_confirmation_does_not_reach_a_database_that_the_peer_has_added(lost_forks):
    def scenario():
        front = Front(2)
        front.power_off("n2")
        front.confirm("n2")
        front.power_off("n1")
        front.boot("n2")
        front.confirm("n1", through="n2")
        lines = ("configure property stonith-enabled=false two-nodes-without-defence=accepted", DATABASE)
        assert not any(run_crm(front.cluster, "n2", line)[0] for line in lines)
        front.cut("n1")
        front.boot("n1")
        assert front.mark("n1", "one")
        for line in lines:
            front.crm(line)
        front.wait(30)
        assert front.cluster.owners("db") == ["n2"], "two owners"
        assert not front.reunite() and front.cluster.owners("db") == ["n2"]
        assert [marks(fork.cib) for fork in lost_forks] == [{"one"}]

    mutant = mock.patch.object(provisional, "changes_only_harmless_services", lambda *_: True)
    assert_catches(mutant, scenario, "two owners")


@pytest.mark.parametrize("is_deleted", [True, False])
def test_a_node_that_booted_alone_stops_a_service_that_the_winner_lacks(is_deleted):
    def scenario():
        front = Front(2 if is_deleted else 3)
        if is_deleted:
            assert front.crm(EXTRA)[0] == 0
            front.wait(3)
        front.power_off("n2")
        front.cut("n2")
        front.boot("n2")
        if is_deleted:
            assert front.crm("-F configure delete extra")[0] == 0
        else:
            assert run_crm(front.cluster, "n2", EXTRA)[0] == 0 and not front.mark("n1", "one")
        front.wait(3)
        assert front.cluster.owners("extra") == ["n2"]
        front.reunite()
        assert not front.cluster.owners("extra"), "runs unnoticed"

    assert_catches(NO_RESTORE, scenario, "runs unnoticed")


def test_a_node_that_booted_alone_restarts_a_service_whose_agent_was_changed():
    def scenario():
        front = Front(2)
        front.power_off("n2")
        for line in ("node standby n1", "-F configure delete web", OTHER_AGENT):
            assert front.crm(line)[0] == 0
            front.wait(1)
        front.cut("n2")
        front.boot("n2")
        with mock.patch.object(front, "on_service_started") as on_started:
            front.reunite()
        assert on_started.call_args_list == [mock.call("n2", "web")], "old agent"

    assert_catches(NO_RESTORE, scenario, "old agent")


def test_a_confirmation_is_remembered_until_the_node_is_seen_again():
    front = Front(2)

    def reboot_and_list_commands() -> list[str]:
        front.power_off("n1", "n2")
        front.boot("n1")
        return [wait.command for wait in front.status().wait_reasons if wait.command]

    assert reboot_and_list_commands() == ["stonith_admin --confirm n2"]
    front.confirm("n2")
    front.wait(1)
    for name in ("one", "two"):
        assert not reboot_and_list_commands() and front.mark("n1", name)
    assert "n2 was confirmed off" in front.crm("status")[1]
    assert "--confirm n2" in front.crm(f"-F {DATABASE}")[1]
    front.reunite()
    assert reboot_and_list_commands() == ["stonith_admin --confirm n2"]


def test_a_change_is_judged_again_when_it_is_applied():
    front = Front(2)
    front.power_off("n2")
    with mock.patch.object(fencing_repairs, "is_in_scope", side_effect=[True, False]):
        assert front.crm("configure property no-quorum-policy=ignore")[0]
    assert not front.state().is_provisional


def test_half_a_pair_cannot_turn_the_fencing_off_after_a_deletion():
    front = Front(2)
    front.cut("n1")
    front.wait(10)
    assert front.crm("-F configure delete web")[0] == 0
    assert front.crm("-F configure property stonith-enabled=false")[0]


@pytest.mark.parametrize("tables", [WATCHDOG, ""], ids=["watchdogs", "majority"])
def test_a_deletion_waits_where_a_lost_node_can_be_presumed_off(tables):
    def scenario():
        front = Front(3, tables=tables)
        front.cut("n1")
        front.wait(10)
        assert "--confirm n2" in front.crm("-F configure delete web")[1], "was deleted"

    assert_catches(mock.patch.object(overlap_changes, "_demands_power_off", lambda _: True), scenario, "was deleted")


@pytest.mark.parametrize("seed", [0, 1, 7, *(pytest.param(seed, marks=pytest.mark.soak) for seed in range(8, 100))])
def test_no_drawn_history_undoes_a_confirmed_change_or_hides_a_loss(seed, lost_forks):
    draw, front = random.Random(seed), Front(2 + seed % 4)
    is_provisional, has_one_writer = {}, draw.random() < 0.4
    for step in range(14):
        name = draw.choice(list(front.nodes))
        if not front.nodes[name].machine.is_on:
            front.nodes[name].boot()
        elif draw.random() < 0.3:
            front.nodes[name].power_off()
        else:
            front.heal()
            front.wait(draw.choice((0, 0.05, 0.3, 2)))
            front.cut(*draw.sample(list(front.nodes), len(front.nodes) // 2))
        front.wait(draw.choice((0.01, 4, 4)))
        writer = "n1" if has_one_writer else draw.choice(list(front.nodes))
        if front.nodes[writer].manager is not None:
            code, output = run_crm(front.cluster, writer, f"configure location mark{step} web 1: n1")
            if not code:
                is_provisional[f"mark{step}"] = "provisional" in output
    lost = set(is_provisional) - front.reunite()
    assert all(is_provisional[name] for name in lost), "a confirmed change was undone"
    assert lost <= {name for fork in lost_forks for name in marks(fork.cib)}, "a change was lost silently"
    assert not (has_one_writer and lost), "a change has lost to nodes that changed nothing"
