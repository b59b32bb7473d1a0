"""A failed migration leaves the state of the guest unknown, so it is checked again when the failure is cleared."""

from unittest import mock

from quorate.core.remotes.hosts import RemoteConnections
from quorate.model.cib import clearing, status
from quorate.model.ids import SECOND
from quorate.simulation.faults.nodes import ServiceDies
from tests.simulation.crossed_cluster import form_cluster
from tests.simulation.regressions import assert_catches

WITHOUT_PROBE = mock.patch.object(clearing, "_is_final_migration", lambda record: False)
WITH_STALE_MONITORS = mock.patch.object(status, "drop_monitors", lambda cib, node, resource: False)


def fail_migration(on_fail, *, step):
    """Let one step of a migration from n1 to n2 fail. If that is `migrate_to`, the guest has just died."""
    cluster = form_cluster("guest", "watchdog", "three")
    assert cluster.crm(f"configure op_defaults on-fail={on_fail}")
    assert cluster.crm("resource move vm n1")
    cluster.wait(5 * SECOND)
    if step == "migrate_to":
        ServiceDies(node="n1", resource="vm").inject(cluster)
    else:
        cluster.agents.failing_actions.add(("n2", "vm", step))
    assert cluster.crm("resource move vm n2")
    cluster.wait(10 * SECOND)
    assert any(f"ended vm {step}: 1" in line for line in cluster.world.trace)
    cluster.agents.failing_actions.clear()
    return cluster


def clean_up(cluster):
    """Return the trace of a cleanup and of its consequences."""
    length = len(cluster.world.trace)
    assert cluster.crm("resource clear vm")
    assert cluster.crm("resource cleanup")
    cluster.wait(30 * SECOND)
    return "\n".join(list(cluster.world.trace)[length:])


def test_a_guest_that_has_died_on_the_source_starts_again():
    def scenario():
        cluster = fail_migration("block", step="migrate_to")
        clean_up(cluster)
        assert cluster.owners("vm"), "down"

    assert_catches(WITHOUT_PROBE, scenario, "down")


def test_a_guest_is_monitored_again_when_the_failure_has_expired():
    def scenario():
        cluster = fail_migration("block", step="migrate_to")
        assert cluster.crm("resource clear vm")
        assert cluster.crm("resource meta vm set failure-timeout 20s")
        cluster.wait(30 * SECOND)
        assert any(
            "resource=vm node=n1 operation=monitor result=not running" in line for line in cluster.world.trace
        ), "blind"

    assert_catches(WITH_STALE_MONITORS, scenario, "blind")


def test_a_guest_that_has_arrived_despite_the_failure_is_found_on_the_target():
    def scenario():
        cluster = fail_migration("block", step="migrate_from")
        assert "vm was found running on n2" in clean_up(cluster), "not probed"
        assert cluster.owners("vm") == ["n2"]

    assert_catches(WITHOUT_PROBE, scenario, "not probed")


def test_a_guest_that_has_been_recovered_keeps_its_history():
    cluster = fail_migration("restart", step="migrate_from")
    assert cluster.owners("vm") == ["n2"]
    assert "transition-begun" not in clean_up(cluster)


def test_the_failed_move_of_a_connection_is_repeated_without_a_fencing():
    def refuse(host, effect, *_):
        return host._finish_action(effect.key, 1, "unreachable")

    def scenario():
        cluster = form_cluster("remote", "watchdog", "three")
        assert cluster.crm("configure op_defaults on-fail=block")
        assert cluster.crm("resource move edge n1")
        cluster.wait(15 * SECOND)
        with mock.patch.object(RemoteConnections, "_connect", refuse):
            assert cluster.crm("resource move edge n2")
            cluster.wait(5 * SECOND)
        assert any("operation=migrate_from result=error" in line for line in cluster.world.trace)
        assert cluster.crm("resource cleanup edge")
        cluster.wait(20 * SECOND)
        assert not any("fencing-requested" in line for line in cluster.world.trace), "fenced"
        assert cluster.owners("site") == ["edge"]

    assert_catches(mock.patch.object(clearing, "is_connection_element", return_value=False), scenario, "fenced")
