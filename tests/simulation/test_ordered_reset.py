"""An order to reset works for the only member too, and its outcome is reported truly."""

from unittest import mock

import pytest

from quorate.core.fencing import job_runner, requester
from quorate.model.ids import SECOND, SELF_FENCING_DEVICE
from quorate.model.words.reports import format_report
from tests.campaigns.shell import run_crm
from tests.simulation.regressions import assert_catches
from tests.simulation.watchdog_cluster import LOCK, WatchdogCluster


def collect_log(site):
    lines = []
    site.on_report = lambda _, report: lines.append(format_report(report.code, report.fields))
    return lines


def test_a_lone_survivor_resets_itself_after_a_failed_stop():
    def scenario():
        site = WatchdogCluster(2, settings=LOCK)
        site.nodes["n2"].power_off()
        site.wait(15)
        log = collect_log(site)
        site.set_result("n1", "stop", rc=1)
        site.crm("configure location away db -inf: n1", "n1")
        site.wait(40)
        assert (site.reset, site.owners("db")) == (["n1"], []), "still blocked"
        site.crm("configure delete away", "n1")
        site.wait(5)
        assert site.owners("db") == ["n1"]
        assert not any("n1 is fenced" in line for line in log)

    assert_catches(
        mock.patch.object(requester.FenceRequester, "_must_reset_itself", lambda *_: False), scenario, "still blocked"
    )


@pytest.mark.parametrize(("size", "settings"), [(3, ""), (2, LOCK)], ids=["three", "pair"])
def test_a_new_boot_proves_the_reset(size, settings):
    def scenario():
        site = WatchdogCluster(size, settings=settings)
        site.cluster.world.after(3 * SECOND, site.nodes["n1"].boot)
        site.crm("-F node fence n1")
        site.wait(3)
        manager = site.nodes["n2"].manager
        assert [fence.result.confirmed for fence in manager.state.fences.values()] == [True]
        assert "n1" not in manager._cluster.promises.expired_in_term, "the new boot counts as off"
        assert site.reset == ["n1"] and site.owners("db")

    assert_catches(mock.patch.object(job_runner, "NEW_BOOT_DEVICE", SELF_FENCING_DEVICE), scenario, "counts as off")


def test_a_node_that_cannot_be_reset_gets_the_true_reason():
    site = WatchdogCluster()

    def assert_refused(node, reason):
        site.wait(4)
        code, output = run_crm(site.cluster, "n2", f"-F node fence {node}")
        assert code == 1 and reason in output

    site.nodes["n3"].ask_to_stop()
    assert_refused("n3", "already counts as stopped")
    site.nodes["n3"].start_software()
    site.wait(5)
    site.crm("node maintenance n1")
    assert_refused("n1", "maintenance mode")
    site.nodes["n1"].power_off()
    assert_refused("n1", "crm node clearstate n1")


def test_the_log_calls_the_wait_self_fencing():
    site = WatchdogCluster()
    log = collect_log(site)
    site.crm("-F node fence n1")
    assert any("device self-fencing" in line for line in log)
    assert not any(SELF_FENCING_DEVICE in line for line in log)


@pytest.mark.parametrize(("action", "resets"), [("reboot", ["n1"]), ("off", [])])
def test_a_broken_service_does_not_keep_the_last_node_down(action, resets):
    site = WatchdogCluster(2, settings=LOCK, options={"stonith-action": action})
    site.nodes["n2"].power_off()
    site.wait(15)
    site.cluster.agents.failing_actions |= {("n1", "web", "start"), ("n1", "web", "stop")}
    site.crm("-F configure primitive web ocf:simulated:Service", "n1")
    site.wait(70)
    assert (site.reset, site.owners("db")) == (resets, ["n1"])


def test_an_order_that_ends_quorum_is_reported_as_unconfirmed():
    site = WatchdogCluster()
    site.nodes["n3"].ask_to_stop()
    site.wait(3)
    code, output = run_crm(site.cluster, "n2", "-F node fence n1")
    assert code == 1 and "n1 was ordered to reset" in output
