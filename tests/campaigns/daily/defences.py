"""Simulation scenarios that test the cluster's protection against split brain (its "defence"): a stop that fails, a
fence device that fails for a while, and no fencing at all.

A scenario takes a `SimulatedDay`: one run of `python -m tests.campaigns --daily`, with its cluster and helpers. It returns a
description of what it did, or "" if it could not run. `day.crm` runs a command and returns its exit code, so a true
result means failure. Resource ids such as "one", "vip" and "mail" come from the module `configuration`.
"""

from __future__ import annotations

from collections.abc import Callable

from quorate.model.ids import MILLISECOND, SECOND
from quorate.simulation.cluster import FenceDevice
from quorate.simulation.faults.nodes import ActionsFail, PowerCut, ServiceDies
from quorate.simulation.faults.surroundings import FenceDeviceTrouble

from .configuration import format_nvset
from .run import SimulatedDay
from .scenarios import RESTART_TIMEOUT_S, DailyScenario, check_recovers, configuration_of, heal_network, isolate_node

SBD_DEVICE = "sbd"
FENCING_DEADLINE_S = 30  # A node with a failed stop is fenced within this time, which includes its other stops.
HANGING_ATTEMPT_S = 65  # The longest that one attempt with a hanging device takes.
UNSAFE_OPTIONS = {"no-quorum-policy": "ignore", "stonith-enabled": "false"}
ACCEPT_RISK_OPTION = "two-nodes-without-defence"


def _active_on_one_node(day: SimulatedDay, *resources: str) -> list[str]:
    return [resource for resource in resources if len(day.cluster.owners(resource)) == 1]


def _wait_until(day: SimulatedDay, condition: Callable[[], bool], seconds: int) -> bool:
    return day.world.wait_for(condition, seconds * SECOND, 200 * MILLISECOND)


def stop_that_fails(day: SimulatedDay) -> str:
    """Make a stop fail. The node must be fenced exactly once, and the resource must then run elsewhere."""
    if not day.wait_healthy():
        return ""
    resource = day.rng.choice(_active_on_one_node(day, "one", "httpd", "store", "shop", "mail") or [""])
    if not resource:
        return ""
    owner = day.cluster.owners(resource)[0]
    machine, boot = day.cluster.all_nodes[owner].machine, day.cluster.all_nodes[owner].machine.boot_count
    fault = ActionsFail(node=owner, resource=resource, operations=("stop",))
    fault.inject(day.cluster)
    day.crm(f"node standby {owner}")
    if not _wait_until(day, lambda: not machine.is_on or machine.boot_count > boot, FENCING_DEADLINE_S):
        day.fail(
            f"{resource} could not be stopped on {owner}",
            f"the node is not fenced after {FENCING_DEADLINE_S} s",
            "not-fenced",
        )
    fault.repair(day.cluster)
    check_recovers(day, resource, RESTART_TIMEOUT_S, f"could not be stopped on {owner}, which was fenced")
    _wait_until(day, lambda: machine.is_on and day.wait_idle(0), 40)
    day.wait(5_000, 5_000)
    if machine.boot_count > boot + 1 or not machine.is_on:
        day.fail(f"{resource} could not be stopped on {owner}", "the node is fenced more than once", "fenced-again")
    day.crm(f"node online {owner}")
    return f"{resource} cannot be stopped on {owner}"


def device_fails(day: SimulatedDay) -> str:
    """Lose a node while its fence device is broken. No other node may start its services until the device works again."""
    if not day.wait_healthy():
        return ""
    resource = day.rng.choice(_active_on_one_node(day, "one", "vip", "vm", "mail", "app") or [""])
    if not resource:
        return ""
    owner = day.cluster.owners(resource)[0]
    hangs, is_partitioned, broken_s = day.rng.random() < 0.3, day.rng.random() < 0.5, day.rng.randint(3, 30)
    fault = FenceDeviceTrouble(hang_probability=1.0) if hangs else FenceDeviceTrouble(fail_probability=1.0)
    fault.inject(day.cluster)
    if is_partitioned:
        isolate_node(day, owner)
    else:
        day.fencing_checker.allow_fencing(owner)
        PowerCut(node=owner).inject(day.cluster)
    day.wait(broken_s * 1_000, broken_s * 1_000)
    if (
        not is_partitioned
        and not day.cluster.all_nodes[owner].machine.is_on
        and (new_owners := day.cluster.owners(resource))
    ):
        # the failover did not wait for fencing
        day.fail(f"{owner} is lost and could not be fenced", f"{resource} is active on {new_owners[0]}", "not-awaited")
    fault.repair(day.cluster)
    # The pause between fencing attempts keeps doubling, so the next attempt may be up to `broken_s` away.
    check_recovers(
        day,
        resource,
        broken_s + RESTART_TIMEOUT_S + hangs * HANGING_ATTEMPT_S,
        f"was on {owner}, whose fence device works again",
    )
    heal_network(day)
    return (
        f"{owner} is {'cut off' if is_partitioned else 'without power'}, "
        f"and its fence device {'hangs' if hangs else 'fails'} for {broken_s} s"
    )


def feigned_fencing(day: SimulatedDay) -> str:
    """Leave `fence_sbd` configured after a migration from SBD, so that it writes a poison pill that nothing reads.

    A node is cut off while the real fence device is broken. No other node may start its services until that device
    works again.
    """
    resource = (
        day.rng.choice(_active_on_one_node(day, "one", "vip", "vm", "mail", "app") or [""])
        if day.wait_healthy()
        else ""
    )
    hosts = format_nvset(
        SBD_DEVICE, "instance_attributes", {"pcmk_host_list": " ".join(day.node_names), "devices": "/dev/sbd"}
    )
    if not resource or not day.write_section(
        "resources", f'<primitive id="{SBD_DEVICE}" class="stonith" type="fence_sbd">{hosts}</primitive>'
    ):
        return ""
    day.wait_idle()
    owners = day.cluster.owners(resource)
    day.cluster.devices[SBD_DEVICE], fault = FenceDevice(always_lies=True), FenceDeviceTrouble(fail_probability=1.0)
    broken_s = day.rng.randint(5, 20)
    if len(owners) == 1:
        fault.inject(day.cluster)
        isolate_node(day, owners[0])
        day.wait(broken_s * 1_000, broken_s * 1_000)
        fault.repair(day.cluster)
        check_recovers(
            day, resource, broken_s + RESTART_TIMEOUT_S, f"was on {owners[0]}, whose fence device works again"
        )
        heal_network(day)
    remove_sbd_device(day)
    return f"{' '.join(owners)} is cut off, the fence device fails for {broken_s} s, and {SBD_DEVICE} says that it has done it"


def remove_sbd_device(day: SimulatedDay) -> None:
    configuration = configuration_of(day)
    if configuration is not None and configuration.find(f"resources/primitive[@id='{SBD_DEVICE}']") is not None:
        day.crm(f"-F configure delete {SBD_DEVICE}")


def dies_meanwhile(day: SimulatedDay) -> str:
    """Crash a service while the fencing of an unrelated lost node hangs. Its recovery must not wait for that fencing."""
    if (
        # Skip clusters with a remote node. The service may prefer that node, and reconnecting to it does have to wait
        # for the fencing.
        day.cluster.remotes or not day.wait_healthy()
    ):
        return ""
    configuration = configuration_of(day)
    is_sticky = configuration is not None and configuration.xpath(
        "rsc_defaults//nvpair[@name='resource-stickiness' and @value > 0]"
    )
    resource = day.rng.choice(_active_on_one_node(day, "one", "vip", "httpd", "vm") or [""])
    if not is_sticky or not resource:
        return ""
    (owner,) = day.cluster.owners(resource)
    lost_node = day.rng.choice([name for name in day.node_names if name != owner])
    machine, fault = day.cluster.nodes[lost_node].machine, FenceDeviceTrouble(hang_probability=1.0)
    fault.inject(day.cluster)
    day.fencing_checker.allow_fencing(lost_node)
    PowerCut(node=lost_node).inject(day.cluster)
    day.wait(4_000, 15_000)
    if day.cluster.owners(resource) == [owner]:
        ServiceDies(node=owner, resource=resource).inject(day.cluster)
        check_recovers(day, resource, RESTART_TIMEOUT_S, f"died on {owner} while the fence device of {lost_node} hangs")
    fault.repair(day.cluster)
    _wait_until(day, lambda: machine.is_on and day.wait_idle(0), 2 * HANGING_ATTEMPT_S)
    return f"{resource} died on {owner} while {lost_node} is lost and its fence device hangs"


def without_defence(day: SimulatedDay) -> str:
    """Disable fencing and quorum, as many tutorials recommend, and cut a node off.

    Nothing may run twice, unless the operator has explicitly accepted that risk.
    """
    if not day.wait_healthy() or day.crm(
        "-F configure property " + " ".join(f"{name}={value}" for name, value in UNSAFE_OPTIONS.items())
    ):
        return ""
    accepts_risk = day.rng.random() < 0.2 and day.crm(f"-F configure property {ACCEPT_RISK_OPTION}=accepted") == 0
    day.owner_checker.is_split_brain_accepted = accepts_risk
    day.wait_idle(10 * SECOND)
    name = day.rng.choice(day.node_names)
    isolate_node(day, name)
    day.wait(3_000, 20_000)
    heal_network(day)
    day.wait_idle()
    restore_protection(day)
    return f"nothing keeps the nodes apart{', as the operator insists' if accepts_risk else ''}, and {name} is cut off"


def restore_protection(day: SimulatedDay) -> None:
    """Turn fencing and the quorum policy back on, and withdraw the acceptance of the risk."""
    configuration = configuration_of(day)
    options = (
        {}
        if configuration is None
        else {pair.get("name"): pair.get("value") for pair in configuration.iterfind("crm_config//nvpair")}
    )
    if any(options.get(name) == value for name, value in UNSAFE_OPTIONS.items()):
        day.crm("-F configure property stonith-enabled=true no-quorum-policy=stop")
    if options.get(ACCEPT_RISK_OPTION) == "accepted":
        day.crm(f"-F configure property {ACCEPT_RISK_OPTION}=refused")


SCENARIOS: dict[str, DailyScenario] = {
    run.__name__.replace("_", "-"): run
    for run in (stop_that_fails, device_fails, feigned_fencing, dies_meanwhile, without_defence)
}
