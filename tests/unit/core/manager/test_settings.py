"""Tests for the cluster settings as replicated state: agreed by all nodes and changed in two steps, whatever the files
say.
"""

from __future__ import annotations

import msgspec
import pytest
from lxml import etree

from quorate.core.manager import Manager, ManagerConfiguration
from quorate.core.manager.settings.steps import removed_nodes_in_ring_refusal
from quorate.core.quorum import agreement
from quorate.model.ids import SECOND
from quorate.model.rule_versions import RULES
from quorate.model.sentences import say
from quorate.model.settings.agreed import AgreedSettings
from quorate.model.settings.changes import add_node, remove_node, set_options
from quorate.model.shared_settings import SHARED_KEYS
from quorate.model.words import in_words
from quorate.simulation import idle
from quorate.simulation.observers import Observer
from tests.campaigns.life.cluster import initial_settings, node_address
from tests.messages import has_message
from tests.simulation.virtual_time import advance_until

from .settings_helpers import Life


def test_the_first_settings_are_those_of_the_files() -> None:
    life = Life("n1", "n2")
    assert life.agreed_settings("n1") == life.agreed_settings("n2")
    agreed = life.holds()
    assert (
        agreed.epoch,
        agreed.previous_settings,
        agreed.is_equivalent(AgreedSettings.from_settings(initial_settings(["n1", "n2"]))),
    ) == (
        1,
        None,
        True,
    )
    assert agreed.cluster_id


def test_a_timeout_is_changed_everywhere_and_nothing_moves() -> None:
    life = Life("n1", "n2")
    owner = life.owners("vip")
    reply = life.tell("n2", set_options(life.holds(), {"token_ms": "3000"}))
    assert (reply.rc, reply.message) == (0, "")
    assert reply.agreed is not None and (reply.agreed.epoch, reply.agreed.token_ms, reply.agreed.previous_settings) == (
        2,
        3000,
        None,
    )
    for node in life.nodes.values():
        assert node.manager is not None and node.manager.configuration.token_ms == 3000
        assert node.machine.disk.settings == reply.agreed
    assert life.owners("vip") == owner


@pytest.mark.parametrize("size", [1, 2, 3])
def test_a_cluster_grows_and_shrinks_under_its_service(size: int) -> None:
    names = [f"n{i + 1}" for i in range(size)]
    life = Life(*names)
    owner, new = life.owners("vip"), f"n{size + 1}"
    reply = life.tell("n1", add_node(life.holds(), new, [node_address(new)]))
    assert reply.rc == 0, reply
    assert reply.agreed is not None and reply.agreed.awaited_nodes == (new,)
    life.world.run_until(life.world.now + 60 * SECOND)
    assert life.owners("vip") == owner  # nobody fences it, or waits for it
    life.add_machine(new, reply.agreed)
    advance_until(
        life,
        lambda: (
            life.agreed_settings(new) == life.agreed_settings("n1")
            and not life.holds().awaited_nodes
            and not idle.busy_reason(life)
        ),
    )
    assert life.holds().quorum.two_node is (size == 1)
    assert life.owners("vip") == owner
    refused = life.tell("n1", remove_node(life.holds(), new))
    assert (refused.rc, refused.localized_message) == (107, say("refusals.node-runs", node=new))
    life.nodes[new].ask_to_stop()
    advance_until(
        life,
        lambda: (
            life.nodes[new].has_departed
            and not any(member.is_member for member in life.tell("n1").nodes if member.node == new)
        ),
    )
    assert life.tell("n1", remove_node(life.holds(), new)).rc == 0
    manager = life.nodes["n1"].manager
    assert (
        manager is not None
        and new not in manager.state.nodes
        and f'uname="{new}"'.encode() not in manager.state.cib.serialize()
    )
    life.world.run_until(life.world.now + 60 * SECOND)
    assert life.owners("vip") == owner


def test_a_file_that_was_edited_on_one_node_counts_for_nothing_and_is_told() -> None:
    life = Life("n1", "n2")
    edited = msgspec.structs.replace(life.holds().without_change_state, token_ms=5_000)
    life.edit_settings_file("n2", edited)
    life.restart("n2")
    advance_until(life, lambda: life.agreed_settings("n2") is not None and not idle.busy_reason(life))
    reply = life.tell("n1")
    assert reply.agreed is not None and (reply.agreed.epoch, reply.agreed.token_ms) == (1, 1_000)
    assert [member.file_settings for member in reply.nodes] == [None, edited]
    for name in ("n1", "n2"):
        manager = life.nodes[name].manager
        assert manager is not None and manager.configuration.token_ms == 1_000
        (banner,) = manager.settings.banners()
        assert banner.code == "manager.file-differs" and banner.fields["node"] == "n2"
        assert has_message(in_words(banner), "settings.value", name="token_ms", value="5000", former="1000")
    assert life.tell("n2", msgspec.structs.replace(edited, epoch=1)).rc == 0  # quorate settings adopt
    reply = life.tell("n2")
    assert reply.agreed is not None and (reply.agreed.epoch, reply.agreed.token_ms) == (2, 5_000)
    assert [member.file_settings for member in reply.nodes] == [None, None]


def test_files_edited_identically_everywhere_are_adopted() -> None:
    life = Life("n1", "n2")
    edited = msgspec.structs.replace(life.holds().without_change_state, token_ms=5_000)
    for name in ("n1", "n2"):
        life.edit_settings_file(name, edited)
        life.restart(name)
    advance_until(life, lambda: life.epoch("n1") == 2 and not idle.busy_reason(life))
    assert life.holds().is_equivalent(edited)


def test_a_file_edited_before_the_last_change_is_no_proposal() -> None:
    """Once n1 is the only node, its file would count as the file of all nodes, and would bring back the removed
    node.
    """
    life = Life("n1", "n2")
    life.edit_settings_file("n1", msgspec.structs.replace(life.holds().without_change_state, token_ms=5_000))
    life.restart("n1")
    advance_until(life, lambda: life.agreed_settings("n1") is not None and not idle.busy_reason(life))
    life.nodes["n2"].ask_to_stop()
    advance_until(life, lambda: life.nodes["n2"].has_departed and not life.tell("n1").nodes[1].is_member)
    assert life.tell("n1", remove_node(life.holds(), "n2")).rc == 0
    for _ in range(2):
        life.world.run_until(life.world.now + 30 * SECOND)
        assert life.holds().node_names == ("n1",) and life.holds().token_ms == 1_000
        life.restart("n1")
        advance_until(life, lambda: life.agreed_settings("n1") is not None and not idle.busy_reason(life))


def test_nobody_changes_settings_while_a_node_may_act_by_the_former_ones() -> None:
    life = Life("n1", "n2", "n3")
    life.observers.clear()
    life.devices["power"].fail_probability = 1.0
    life.nodes["n3"].power_off()
    advance_until(life, lambda: not life.tell("n1").nodes[2].is_member)
    refused = life.tell("n1", set_options(life.holds(), {"token_ms": "3000"}), force=True)
    assert (refused.rc, refused.localized_message) == (107, say("refusals.node-may-act", node="n3"))
    life.nodes["n3"].boot()
    advance_until(life, lambda: life.tell("n1", set_options(life.holds(), {"token_ms": "3000"})).rc == 0)


def test_a_change_that_stops_everything_is_refused_unless_forced() -> None:
    life = Life("n1", "n2", "n3")
    life.nodes["n3"].ask_to_stop()
    advance_until(life, lambda: life.nodes["n3"].has_departed and not life.tell("n1").nodes[2].is_member)
    heavy = set_options(life.holds(), {"votes.n3": "5"})
    refused = life.tell("n1", heavy)
    assert (refused.rc, refused.localized_message) == (106, say("refusals.costs-quorum", votes=2, total=7, needed=4))
    assert life.epoch("n1") == 1


def test_of_two_changes_made_from_the_same_settings_one_is_refused() -> None:
    life = Life("n1", "n2")
    present = life.holds()
    assert life.tell("n1", set_options(present, {"token_ms": "3000"})).rc == 0
    late = life.tell("n2", set_options(present, {"token_ms": "4000"}))
    assert (late.rc, late.localized_message) == (107, say("refusals.settings-old", epoch=2))


def on(life: Life, engine: str) -> AgreedSettings:
    return msgspec.structs.replace(life.holds(), engine=engine)


class Stops(Observer):
    """Records which services were stopped."""

    def __init__(self) -> None:
        self.seen: list[str] = []

    def on_service_stopped(self, node: str, resource: str) -> None:
        self.seen.append(f"{resource} on {node}")


def stops_of(life: Life) -> list[str]:
    watcher = Stops()
    life.observers.append(watcher)
    return watcher.seen


def engines(life: Life) -> set[str]:
    return {node.engine_name for node in life.nodes.values()}


@pytest.mark.parametrize("size", [2, 3])
def test_all_nodes_change_their_engine_together_and_nothing_moves(size: int) -> None:
    life = Life(*[f"n{i + 1}" for i in range(size)])
    owner, stops = life.owners("vip"), stops_of(life)
    for engine in ("corosync", "heartbeat"):
        reply = life.tell("n2", on(life, engine))
        assert (reply.rc, reply.message) == (0, "")
        assert reply.agreed is not None and (reply.agreed.engine, reply.agreed.previous_settings) == (engine, None)
        assert engines(life) == {engine}
        advance_until(life, lambda: not idle.busy_reason(life))
        assert life.owners("vip") == owner
    life.world.run_until(life.world.now + 60 * SECOND)
    assert life.owners("vip") == owner and stops == []


@pytest.mark.parametrize("size", [2, 3])
def test_all_nodes_roll_back_if_one_cannot_start_the_new_engine(size: int) -> None:
    life = Life(*[f"n{i + 1}" for i in range(size)])
    owner, stops = life.owners("vip"), stops_of(life)
    life.nodes["n2"].missing_engines.add("corosync")
    reply = life.tell("n1", on(life, "corosync"))
    assert reply.rc == 107 and has_message(
        reply.message, "refusals.engine-not-met", engine="corosync", meet_ms="8 s", former="heartbeat"
    )
    advance_until(
        life,
        lambda: engines(life) == {"heartbeat"} and not idle.busy_reason(life) and not idle.describe_wrong_service(life),
    )
    assert life.holds().engine == "heartbeat" and life.epoch("n1") == 1
    assert life.owners("vip") == owner and stops == []


@pytest.mark.parametrize(("there_s", "back_s", "code"), [(6, 0, 0), (60, 5, 107)])
def test_on_a_busy_machine_engines_start_late_and_nothing_is_stopped(there_s: int, back_s: int, code: int) -> None:
    life = Life("n1", "n2", "n3")
    owner, stops = life.owners("vip"), stops_of(life)
    life.nodes[owner[0]].engine_start_delays_ns = {"corosync": there_s * SECOND, "heartbeat": back_s * SECOND}
    assert life.tell("n1", on(life, "corosync")).rc == code
    advance_until(life, lambda: not idle.busy_reason(life) and not idle.describe_wrong_service(life))
    assert engines(life) == {"heartbeat" if code else "corosync"}
    assert life.owners("vip") == owner and stops == []


def test_without_fencing_the_others_wait_for_all_stops_of_a_node_that_does_not_come_back() -> None:
    """The node stops its services one by one. `ExclusiveResourceChecker` checks that none runs twice."""
    life = Life("n1")  # so that everything starts on n1 and stays there
    for name in ("n2", "n3"):
        following = add_node(life.holds(), name, [node_address(name)])
        assert life.tell("n1", following).rc == 0
        life.add_machine(name, life.holds())
        advance_until(life, lambda: not idle.busy_reason(life) and not idle.describe_wrong_service(life))
    assert life.owners("vip") == life.owners("db") == ["n1"]
    assert life.set_option("n1", "stonith-enabled", "false")
    life.agents.duration_override = lambda node, effect: 15 * SECOND if effect.operation == "stop" else None
    life.nodes["n1"].engine_start_delays_ns = {"corosync": 200 * SECOND, "heartbeat": 200 * SECOND}
    life.request_settings("n2", on(life, "corosync"))
    advance_until(
        life, lambda: bool(life.owners("vip") and life.owners("db")) and "vip" not in life.nodes["n1"].machine.services
    )


def test_the_engine_changes_only_while_all_nodes_are_online() -> None:
    life = Life("n1", "n2", "n3")
    life.nodes["n3"].ask_to_stop()
    advance_until(life, lambda: life.nodes["n3"].has_departed and not life.tell("n1").nodes[2].is_member)
    refused = life.tell("n1", on(life, "corosync"))
    assert (refused.rc, refused.localized_message) == (107, say("refusals.engine-needs-all", nodes=("n3",), first="n3"))
    both = msgspec.structs.replace(on(life, "corosync"), token_ms=3000)
    assert life.tell("n1", both).localized_message == say("refusals.engine-alone", engine="corosync")
    assert engines(life) == {"heartbeat"}


@pytest.mark.parametrize("by_cluster", (True, False))
def test_a_file_that_the_cluster_had_no_time_to_write_is_no_proposal(by_cluster: bool) -> None:
    """The manager exited between the agreement and writing the file, so it restarts with an outdated file."""
    settings = initial_settings(["n1", "n2"])
    configuration = ManagerConfiguration.from_settings(settings, "0.1.0")
    manager = Manager(msgspec.structs.replace(configuration, is_file_generated=by_cluster))
    alone = msgspec.structs.replace(remove_node(AgreedSettings.from_settings(settings), "n2"), epoch=3, cluster_id="a")
    manager.state.cib.section("crm_config").append(etree.fromstring(agreement.settings_xml(alone.text)))
    manager.state.cib.invalidate_caches()
    manager.settings.start()
    assert (manager.settings.proposal is None) is by_cluster


def test_under_corosync_a_node_is_removed_when_its_corosync_has_left_the_ring() -> None:
    life = Life("n1", "n2", "n3")
    manager = life.nodes["n1"].manager
    assert manager is not None and manager.settings.agreed is not None
    agreed, view = msgspec.structs.replace(manager.settings.agreed, engine="corosync"), manager.situation.view
    without = remove_node(agreed, "n3")
    assert removed_nodes_in_ring_refusal(view, agreed, without) == say("refusals.still-in-ring", nodes=("n3",))
    assert removed_nodes_in_ring_refusal(view, agreed, agreed) == ""
    assert removed_nodes_in_ring_refusal(view, agreed, msgspec.structs.replace(without, engine="heartbeat"))


def test_a_node_that_has_only_the_first_step_of_a_change_learns_of_its_completion() -> None:
    """Otherwise it keeps counting a removed node, and nobody has quorum with it."""
    life = Life("n1", "n2", "n3")
    life.observers.clear()  # whom the others fence does not matter here
    life.network.partition([life.nodes["n1"].id], [life.nodes[name].id for name in ("n2", "n3")])
    life.on_network_changed()
    manager = life.nodes["n1"].manager
    assert manager is not None and manager.settings.agreed is not None
    advance_until(life, lambda: not manager.situation.rights.may_write)
    first = agreement.begin_change(manager.settings.agreed, remove_node(manager.settings.agreed, "n2"))
    manager.settings.agreed = first
    assert len(manager.settings._on_peer_settings(agreement.complete_change(first))) == 1
    manager.settings.agreed = last = agreement.complete_change(first)
    assert (
        len(manager.settings._on_peer_settings(last)) == 1
    )  # it lost the others before its engine was updated, and that engine does not know an added node
    assert manager.settings._on_peer_settings(msgspec.structs.replace(last, epoch=last.epoch - 1)) == []


def test_a_new_setting_waits_until_all_members_know_it(monkeypatch: pytest.MonkeyPatch) -> None:
    key = msgspec.structs.replace(SHARED_KEYS["token_min_ms"], rules=RULES + 1)
    monkeypatch.setitem(SHARED_KEYS, "token_min_ms", key)
    life = Life("n1", "n2")
    hellos = life.nodes["n1"].manager._cluster.replica._hellos  # type: ignore[union-attr]
    hellos["n1"] = msgspec.structs.replace(hellos["n1"], rules=RULES + 1)
    reply = life.tell("n1", set_options(life.holds(), {"token_min_ms": "250"}))
    assert reply.rc == 78 and reply.message.startswith("n2 runs a version")
    assert life.tell("n1", set_options(life.holds(), {"token_ms": "3000"})).rc == 0


def test_a_member_cannot_take_the_name_of_a_remote_node() -> None:
    life = Life("n1", "n2")
    remote = '<resources><primitive id="n3" class="ocf" provider="pacemaker" type="remote"/></resources>'
    manager = life.nodes["n1"].manager
    assert manager is not None
    cib = manager._cluster.state.cib
    cib.configuration.replace(cib.configuration.find("resources"), etree.fromstring(remote))
    cib.invalidate_caches()
    reply = life.tell("n1", add_node(life.holds(), "n3", [node_address("n3")]))
    assert reply.rc == 78 and has_message(reply.message, "refusals.remote-has-name", node="n3")
