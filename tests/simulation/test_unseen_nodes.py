"""Two of three nodes start, and the scheduler would not fence the third."""

from unittest import mock

from quorate.core.controller import machine as controller
from quorate.migration.core.configuration import PAUSE_OPTIONS
from quorate.model.messages import protocol
from tests.campaigns.shell import SimulatedConnection

from .outages import Outage
from .regressions import assert_catches


def restart_without_n3(outage):
    outage.power_off("n1", "n2", "n3")
    outage.nodes["n1"].boot()
    outage.nodes["n2"].boot()
    outage.wait(60)


def test_a_node_that_still_serves_when_a_migration_is_ended_by_hand_is_not_taken_for_stopped():
    options = " ".join(f"{name}={value}" for name, value in PAUSE_OPTIONS.items())
    outage = Outage(3, "-F configure location on-n3 web 1000: n3", f"-F configure property {options}")
    outage.cut("n3")  # Like a node that still runs Pacemaker, it keeps its service and is not heard.
    outage.power_off("n1", "n2")
    outage.nodes["n1"].boot()
    outage.nodes["n2"].boot()
    outage.wait(30)
    assert outage.crm("-F configure property maintenance-mode=false")[0] == 0
    outage.wait(30)
    assert outage.owners == ["n3"] and not outage.fenced

    outage.power_off("n3")
    outage.confirm("n3")
    outage.wait(10)
    assert outage.owners and not outage.has_run_twice


def test_a_voter_that_is_missing_from_the_cib_is_fenced_at_the_start():
    def scenario():
        outage = Outage(3)
        outage.nodes["n3"].ask_to_stop()
        outage.wait(5)
        request = protocol.NodeRemovalRequest(serial=1, request="remove", client="crm_node", node="n3")
        assert SimulatedConnection(outage.cluster, "n1").ask(request, protocol.Reply).rc == 0
        restart_without_n3(outage)
        assert outage.owners and outage.fenced == ["n3"], "stays down"

    assert_catches(mock.patch.object(controller, "with_true_nodes", lambda state: state.cib), scenario, "stays down")
