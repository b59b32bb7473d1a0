"""Test that a node that reboots and forms a view alone does not erase the status of the nodes that stayed up."""

from __future__ import annotations

from collections.abc import Callable
from unittest import mock

import pytest

from quorate.core.replication import establish, view_change
from quorate.core.replication.state import ReplicatedState
from quorate.model.cib import status
from quorate.model.ids import SECOND
from quorate.model.messages import protocol
from quorate.simulation.cluster import FenceDevice
from quorate.simulation.expected import is_ticket_granted
from tests.simulation.regressions import assert_catches

from .incident_stories import FREEZE_S, Story, freeze_peers, reboot, start_cluster
from .outages import Outage


def read_state(story: Story) -> ReplicatedState:
    return story.nodes["n2"].manager.state


def set_option(story: Story, name: str, value: str) -> None:
    """Change the configuration, which also resets the count of status updates."""
    pair = f'<nvpair id="{name}" name="{name}" value="{value}"/>'
    story.change(f'<cluster_property_set id="options">{pair}</cluster_property_set>', "crm_config")


def start_with_ticket() -> Story:
    story = start_cluster()
    story.nodes["n3"].power_off()
    story.run(10)
    story.heal()
    story.change('<tickets><ticket_state id="t" granted="true"/></tickets>', "status")
    story.change('<rsc_location id="home" rsc="mail" node="n2" score="1000"/>', "constraints")
    story.change('<rsc_ticket id="needs" rsc="mail" ticket="t" loss-policy="fence"/>', "constraints")
    story.crash()
    set_option(story, "no-quorum-policy", "freeze")
    return story


def isolate_all(story: Story, _: str) -> None:
    story.cluster.network.partition({1}, {2}, {3})
    story.cluster.on_network_changed()
    story.run(4)


@pytest.mark.parametrize("separate", [freeze_peers, isolate_all])
def test_tickets_failures_and_fencings_survive(separate: Callable[[Story, str], None]) -> None:
    def play() -> None:
        story = start_with_ticket()
        fencings = set(read_state(story).fences)
        separate(story, "n1")
        reboot(story, "n1", 2)
        story.run(4)
        story.heal()
        story.run(30)
        assert story.cluster.boot_count_of("n2") == 1, "a healthy node was fenced"
        assert story.cluster.owners("mail") == ["n2"]
        assert fencings and fencings <= set(read_state(story).fences)
        assert status.get_attribute(read_state(story).cib, "n2", "fail-count-mail#monitor_10000") == "1"

    assert_catches(mock.patch.object(view_change, "BLANK_STATUS_OFFSET", 0), play, "healthy node")


def test_a_ticket_that_the_rebooted_node_revokes_stays_revoked() -> None:
    story = start_with_ticket()
    isolate_all(story, "n1")
    reboot(story, "n1", 2)
    story.run(4)
    story.change('<tickets><ticket_state id="t" granted="false"/></tickets>', "status")
    story.heal()
    assert not story.cluster.owners("mail")


def test_a_node_that_has_shut_down_keeps_its_lock_and_is_not_fenced() -> None:
    story = start_cluster()
    story.change('<rsc_location id="home" rsc="mail" node="n3" score="1000"/>', "constraints")
    set_option(story, "shutdown-lock", "true")
    story.nodes["n3"].ask_to_stop()
    story.run(10)
    set_option(story, "no-quorum-policy", "freeze")
    story.nodes["n2"].stop_process("engine", FREEZE_S * SECOND)
    reboot(story, "n1", 2)
    story.run(60)
    assert story.cluster.boot_count_of("n3") == 1
    assert story.cluster.owners("server") and not story.cluster.owners("mail")


def force_option(story: Story) -> None:
    pair = '<nvpair id="limit" name="batch-limit" value="7"/>'
    xml = f'<cluster_property_set id="options">{pair}</cluster_property_set>'.encode()
    serial, request = story.cluster.new_request("change")
    change = protocol.CibChange(
        serial=serial, request=request, kind="modify", section="crm_config", xml=xml, forced=True
    )
    story.cluster.ask("n1", change)
    story.run(1)


def reboot_alone() -> Story:
    story = start_with_ticket()
    isolate_all(story, "n1")
    reboot(story, "n1", 2)
    story.run(4)
    return story


def test_the_status_survives_a_newer_configuration_of_the_rebooted_node() -> None:
    def play() -> None:
        story = reboot_alone()
        force_option(story)
        story.heal()
        assert story.cluster.owners("mail") == ["n2"], "a healthy node has lost its service"
        assert story.cluster.boot_count_of("n2") == 1 and read_state(story).fences
        assert read_state(story).cib.find_id("limit") is not None
        assert len({node.manager.state.digest() for node in story.nodes.values()}) == 1

    assert_catches(mock.patch.object(establish, "_pick_status_source", lambda _, newest: newest), play, "healthy node")


def test_the_status_survives_the_revocation_of_another_ticket() -> None:
    story = reboot_alone()
    story.change('<tickets><ticket_state id="other" granted="false"/></tickets>', "status")
    story.heal()
    assert story.cluster.boot_count_of("n2") == 1 and story.cluster.owners("mail") == ["n2"]


def test_a_node_that_missed_a_revocation_does_not_bring_the_ticket_back() -> None:
    def play() -> None:
        outage = Outage(3)
        outage.cluster.devices["power"] = FenceDevice(fail_probability=1.0)
        assert outage.crm("-F site ticket grant t")[0] == 0
        outage.cut("n3")
        outage.wait(10)
        assert outage.crm("-F site ticket revoke t")[0] == 0
        outage.power_off("n1", "n2")
        outage.heal()
        outage.reboot("n1")
        assert not is_ticket_granted(outage.nodes["n1"].manager.state.cib.configuration, "t"), "the ticket is back"

    mutant = mock.patch.object(establish, "_pick_status_source", lambda hellos, _: hellos[-1])
    assert_catches(mutant, play, "ticket is back")
