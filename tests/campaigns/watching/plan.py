"""The random choices for one seed of `python -m tests.campaigns --services`: the cluster, its service, and one disturbance of
that service, such as a manual restart or a crash.

The service is a resource group of a virtual IP, a mount and a server. In the scenario "primary-restart" it is a
promotable database instead.
"""

from __future__ import annotations

import random
from collections.abc import Sequence

import msgspec

from quorate.model.ids import MILLISECOND, SECOND
from tests.campaigns.daily.configuration import (
    ConfigurationPiece,
    format_cib,
    format_nvset,
    format_operation,
    format_primitive,
)
from tests.campaigns.shipped import SHORT_TOKEN_MS, choose_token_ms

ADDRESS, MOUNT, SERVER = "address", "mount", "server"
GROUP = (ADDRESS, MOUNT, SERVER)
VIRTUAL_IP, MOUNT_POINT = "10.0.0.100", "/srv"
PREFERRED_NODE = "n1"
# The disturbances that take a service down on purpose for a while (a "gap").
GAP_SCENARIOS = ("restart", "upgrade", "interface-restart", "remount", "primary-restart")
SCENARIOS = (
    *GAP_SCENARIOS,
    "crash",
    "crash-and-failed-start",
    "slow-recovery",
    "lost-pid-file",
    "move",
    "unkillable",
    "failing-writes",
    "crash-burst",
)
PROCESS_LAYOUTS = ("daemon", "wrapper", "supervised", "interpreter")


class Plan(msgspec.Struct, frozen=True, kw_only=True):
    """The random choices of one seed."""

    act: str  # the name of the disturbance, from `SCENARIOS`
    node_count: int = msgspec.field(name="size")
    process_layout: str = msgspec.field(name="shape")  # how the server's processes are arranged (see `processes.py`)
    has_helper: bool  # the server starts a helper process that other programs use too
    interval_s: int  # the monitor interval
    migration_threshold: int = msgspec.field(name="threshold")  # 0 means none
    on_fail: str
    is_sticky: bool  # the resources have a resource-stickiness of 100, instead of 0
    has_failed_before: bool  # the server has already crashed once
    knows_exits: bool  # the kernel reveals how a process has exited
    # A kernel event reports that the service has stopped. It arrives once after each of these delays, so never if there
    # are none.
    event_delays: tuple[int, ...]
    disturbance_delay_ns: int = msgspec.field(name="phase_ns")  # the time from the idle cluster to the disturbance
    gap_ns: int  # the duration of the disturbance
    disk_full_ns: int = msgspec.field(name="full_ns")  # how long the directories of the serving node are full
    # the disk space that the node has reserved for its state is enough for all of `disk_full_ns`
    has_reserve: bool
    token_ms: int = SHORT_TOKEN_MS

    @property
    def node_names(self) -> list[str]:
        return [f"n{number + 1}" for number in range(self.node_count)]

    @property
    def is_promotable(self) -> bool:
        return self.act == "primary-restart"

    @property
    def has_prompt_events(self) -> bool:
        return bool(self.event_delays) and min(self.event_delays) < SECOND

    def build_cib(self) -> bytes:
        meta = {"migration-threshold": str(self.migration_threshold or "INFINITY")}
        monitor = {"on_fail": self.on_fail} if self.on_fail else {}
        if self.is_promotable:
            promoted_monitor = format_operation(SERVER, "monitor", self.interval_s - 1, 20, role="Promoted", **monitor)
            server = format_primitive(
                SERVER, "Database", meta=meta, monitor_interval_s=self.interval_s, operations=promoted_monitor
            )
            xml = f'<clone id="site">{format_nvset("site", "meta_attributes", {"promotable": "true"})}{server}</clone>'
        else:
            parameters = {ADDRESS: {"ip": VIRTUAL_IP}, MOUNT: {"setting": MOUNT_POINT}, SERVER: {}}
            members = (
                format_primitive(name, "Service", parameters[name], meta, self.interval_s, "", **monitor)
                for name in GROUP
            )
            xml = f'<group id="site">{"".join(members)}</group>'
        site_resource = ConfigurationPiece(
            id="site", xml=xml, constraints=f'<rsc_location id="home" rsc="site" node="{PREFERRED_NODE}" score="50"/>'
        )
        return format_cib(
            self.node_names,
            [site_resource],
            {"stonith-enabled": "true", "dc-deadtime": "10s"},
            100 if self.is_sticky else 0,
        )


def draw_plan(seed: int, scenarios: Sequence[str] = ()) -> Plan:
    rng = random.Random(f"{seed}/services")
    scenario = rng.choice(scenarios or (*SCENARIOS, *GAP_SCENARIOS))
    interval_s, threshold = rng.choice((10, 30, 60)), rng.choice((0, 1, 1, 2, 3))
    prompt_delay, late_delay = rng.randint(1, 60) * MILLISECOND, rng.randint(1_000, 15_000) * MILLISECOND
    gap_ms = rng.choice((500, 2_000, 10_000, rng.randint(100, 18_000), rng.randint(18_000, 50_000)))
    writes_fail = scenario == "failing-writes" or rng.random() < 0.15
    plan = Plan(
        act=scenario,
        node_count=rng.choice((2, 2, 3)),
        process_layout="supervised" if scenario == "slow-recovery" else rng.choice(PROCESS_LAYOUTS),
        has_helper=rng.random() < 0.4,
        interval_s=interval_s,
        migration_threshold=threshold,
        on_fail=rng.choice(("",) * 9 + ("fence", "standby", "block")),
        is_sticky=rng.random() < 0.7,
        has_failed_before=threshold != 1 and scenario != "primary-restart" and rng.random() < 0.3,
        knows_exits=rng.random() < 0.6,
        event_delays=rng.choice(
            ((prompt_delay,),) * 6 + ((prompt_delay, late_delay), (prompt_delay, prompt_delay), (late_delay,), ())
        ),
        disturbance_delay_ns=rng.randint(0, interval_s * 1_000) * MILLISECOND,
        gap_ns=gap_ms * MILLISECOND,
        disk_full_ns=rng.randint(2, 70) * SECOND if writes_fail else 0,
        has_reserve=not writes_fail or scenario == "failing-writes" or rng.random() < 0.6,
        token_ms=choose_token_ms(seed),
    )
    # After an event, a node waits a limited time for the service to return. A gap can outlast that wait only if the
    # monitor interval is long, so some seeds get a long interval and a longer gap.
    has_long_interval = rng.random() < 0.1
    return msgspec.structs.replace(plan, interval_s=120, gap_ns=2 * plan.gap_ns) if has_long_interval else plan
