"""One run of `quorate simulate`: a cluster with fencing goes through random faults, and must then recover.

No service may ever run twice. The developers' campaigns in `tests/campaigns` try more set-ups, and check more rules.
"""

from __future__ import annotations

from collections import Counter

import msgspec

from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.messages import protocol
from quorate.model.settings import Settings

from .cluster import FENCE_DEVICE_ID, LINKS, SimulatedCluster
from .engines.heartbeat import HeartbeatEngines
from .faults.table import FAULTS
from .idle import busy_reason, check_idle_cluster, describe_wrong_service
from .observers import Observer
from .world import Violation, World, format_violation

CLUSTER_SIZES = (2, 3, 5)
# Each of these ends by itself, so that no operator has to repair anything.
FAULT_NAMES = (
    "power-cut", "blackout", "disk-full", "kill-manager", "kill-engine", "stop-process", "partition", "one-way-cut",
    "cut-link", "service-dies",
)  # fmt: skip
FAULT_PHASE_NS = 70 * SECOND
SETTLE_TIMEOUT_NS = 600 * SECOND
SERVICES = ("address", "database", "web")


class RunOutcome(msgspec.Struct, frozen=True, kw_only=True):
    """The result of one seed."""

    fault_counts: Counter[str]
    virtual_ns: int
    digest: int  # A checksum of the trace.
    violation: str  # The broken rule, or "".
    trace: tuple[str, ...]  # It is empty without a violation.


class _SingleOwnerRule(Observer):
    def __init__(self, cluster: SimulatedCluster) -> None:
        self._cluster = cluster

    def on_service_started(self, node: str, resource: str) -> None:
        if resource in SERVICES and len(owners := self._cluster.owners(resource)) > 1:
            raise Violation("two-owners", f"{resource} is active on {' and '.join(owners)}")


def run_seed(seed: int) -> RunOutcome:
    """Simulate the cluster and the faults of a seed. A violation is returned, not raised."""
    world = World(seed)
    names = [f"n{number + 1}" for number in range(world.random_stream("size").choice(CLUSTER_SIZES))]
    cluster = SimulatedCluster.from_settings(world, _make_settings(names), _format_cib(names), HeartbeatEngines)
    cluster.observers.append(_SingleOwnerRule(cluster))
    fault_counts: Counter[str] = Counter()
    violation = ""
    try:
        _settle(cluster)
        _inject_faults(cluster, fault_counts)
        _settle(cluster)
    except Exception as error:  # A crash of the simulated core is a finding too.
        violation = format_violation(error)
    return RunOutcome(
        fault_counts=fault_counts,
        virtual_ns=world.now,
        digest=world.digest,
        violation=violation,
        trace=tuple(world.trace) if violation else (),
    )


def _inject_faults(cluster: SimulatedCluster, fault_counts: Counter[str]) -> None:
    """Inject random faults, and return when the last has ended."""
    world, rng = cluster.world, cluster.world.random_stream("faults")
    names = rng.sample(FAULT_NAMES, 3)  # With all kinds at once, the worst would hide the effects of the others.
    phase_end = last_end = world.now + FAULT_PHASE_NS
    while world.now < phase_end:
        name = rng.choice(names)
        if fault := FAULTS[name].fault_class.draw(cluster, rng):
            fault.inject(cluster)
            fault_counts[name] += 1
            world.note("fault", f"{name}: {fault.format_trace_line()}")
            last_end = max(last_end, world.now + (fault.duration_ns or 0))
        world.run_until(world.now + rng.randint(100, 20_000) * MILLISECOND)
    world.run_until(max(world.now, last_end))


def _settle(cluster: SimulatedCluster) -> None:
    """Switch on the nodes and clean up failures, as an operator would, until everything runs. Then check the status."""
    world = cluster.world
    deadline = world.now + SETTLE_TIMEOUT_NS
    while world.now < deadline:
        for node in cluster.nodes.values():
            if node.has_departed or node.has_given_up:
                node.power_off()
            if not node.machine.is_on:
                node.boot()
        if world.wait_for(lambda: not _unsettled_reason(cluster), 40 * SECOND, SECOND):
            check_idle_cluster(cluster)
            return
        serial, request = cluster.new_request("cleanup")
        cluster.ask("n1", protocol.ClearHistory(serial=serial, request=request))
    raise Violation("no-convergence", _unsettled_reason(cluster))


def _unsettled_reason(cluster: SimulatedCluster) -> str:
    for name, node in cluster.nodes.items():
        if node.manager is None or len(node.manager.situation.online) < len(cluster.nodes):
            return f"{name} does not see all nodes"
    return busy_reason(cluster) or describe_wrong_service(cluster)


def _make_settings(names: list[str]) -> Settings:
    lines = ['cluster = "simulated"', f'node = "{names[0]}"']
    for number, name in enumerate(names, 1):
        lines += ["[[nodes]]", f'name = "{name}"', f"id = {number}"]
    for network, link in enumerate(LINKS):
        addresses = ", ".join(f'{name} = "10.{network}.0.{number}"' for number, name in enumerate(names, 1))
        lines += ["[[links]]", f'name = "{link}"', 'kind = "udp"', f"port = {5405 + network}"]
        lines.append(f"addresses = {{ {addresses} }}")
    return Settings.parse("\n".join(lines), "quorate.toml")


def _format_cib(names: list[str]) -> bytes:
    """Return a CIB with one fence device, and the services in a group."""
    nodes = "".join(f'<node id="{number}" uname="{name}"/>' for number, name in enumerate(names, 1))
    services = "".join(
        f'<primitive id="{name}" class="ocf" provider="simulated" type="Service">'
        f'<operations><op id="{name}-monitor" name="monitor" interval="10s" timeout="20s"/></operations></primitive>'
        for name in SERVICES
    )
    return (
        '<cib admin_epoch="0" epoch="1" num_updates="0"><configuration><crm_config/>'
        f'<nodes>{nodes}</nodes><resources><primitive id="{FENCE_DEVICE_ID}" class="stonith" type="fence_sim">'
        f'<instance_attributes id="fence"><nvpair id="hosts" name="pcmk_host_list" value="{" ".join(names)}"/>'
        f'</instance_attributes></primitive><group id="site">{services}</group></resources><constraints/>'
        "</configuration><status/></cib>"
    ).encode()
