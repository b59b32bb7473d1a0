"""What one seed plays: a group of an address, a mount and a server, and one disturbance of it."""

from __future__ import annotations

import random
from collections.abc import Sequence

import msgspec

from quorate.model.ids import MILLISECOND, SECOND
from quorate.simulation.campaigns.daily.configuration import Piece, document, operation, pairs, primitive

ADDRESS, MOUNT, SERVER = "address", "mount", "server"
GROUP = (ADDRESS, MOUNT, SERVER)
IP, DIRECTORY = "10.0.0.100", "/srv"
HOME = "n1"
GAP_ACTS = ("restart", "upgrade", "interface-restart", "remount", "primary-restart")
ACTS = (
    *GAP_ACTS,
    "crash",
    "crash-and-failed-start",
    "slow-recovery",
    "lost-pid-file",
    "move",
    "unkillable",
    "failing-writes",
)
SHAPES = ("daemon", "wrapper", "supervised", "interpreter")


class Plan(msgspec.Struct, frozen=True, kw_only=True):
    """The draw of one seed.

    `shape` names the server's processes (`processes.py`). `threshold` is 0 if there is none.
    `phase_ns` is the time from the quiet cluster to the disturbance, and `gap_ns`
    how long the disturbance lasts. `has_failed_before`: the server has crashed once already. `knows_exits`: the kernel reveals how a
    process has exited. `event_delays` has one entry for each copy of an event, and none if events are lost. `full_ns` is how long the
    directories of the serving node are full. `has_reserve`: the room that it has kept for its state lasts that long."""

    act: str
    size: int
    shape: str
    has_helper: bool
    interval_s: int
    threshold: int
    on_fail: str
    is_sticky: bool
    has_failed_before: bool
    knows_exits: bool
    event_delays: tuple[int, ...]
    phase_ns: int
    gap_ns: int
    full_ns: int
    has_reserve: bool

    @property
    def names(self) -> list[str]:
        return [f"n{number + 1}" for number in range(self.size)]

    @property
    def is_promotable(self) -> bool:
        return self.act == "primary-restart"

    @property
    def has_prompt_events(self) -> bool:
        return bool(self.event_delays) and min(self.event_delays) < SECOND

    def build_cib(self) -> bytes:
        meta = {"migration-threshold": str(self.threshold or "INFINITY")}
        monitor = {"on_fail": self.on_fail} if self.on_fail else {}
        if self.is_promotable:
            promoted = operation(SERVER, "monitor", self.interval_s - 1, 20, role="Promoted", **monitor)
            server = primitive(SERVER, "Database", meta=meta, monitor_s=self.interval_s, operations=promoted)
            xml = f'<clone id="site">{pairs("site", "meta_attributes", {"promotable": "true"})}{server}</clone>'
        else:
            parameters = {ADDRESS: {"ip": IP}, MOUNT: {"setting": DIRECTORY}, SERVER: {}}
            members = (
                primitive(name, "Service", parameters[name], meta, self.interval_s, "", **monitor) for name in GROUP
            )
            xml = f'<group id="site">{"".join(members)}</group>'
        home = Piece(id="site", xml=xml, constraints=f'<rsc_location id="home" rsc="site" node="{HOME}" score="50"/>')
        return document(
            self.names, [home], {"stonith-enabled": "true", "dc-deadtime": "10s"}, 100 if self.is_sticky else 0
        )


def draw_plan(seed: int, acts: Sequence[str] = ()) -> Plan:
    draw = random.Random(f"{seed}/services")
    act = draw.choice(acts or (*ACTS, *GAP_ACTS))
    interval_s, threshold = draw.choice((10, 30, 60)), draw.choice((0, 1, 1, 2, 3))
    prompt, late = draw.randint(1, 60) * MILLISECOND, draw.randint(1_000, 15_000) * MILLISECOND
    gap_ms = draw.choice((500, 2_000, 10_000, draw.randint(100, 18_000), draw.randint(18_000, 50_000)))
    writes_fail = act == "failing-writes" or draw.random() < 0.15
    plan = Plan(
        act=act,
        size=draw.choice((2, 2, 3)),
        shape="supervised" if act == "slow-recovery" else draw.choice(SHAPES),
        has_helper=draw.random() < 0.4,
        interval_s=interval_s,
        threshold=threshold,
        on_fail=draw.choice(("",) * 9 + ("fence", "standby", "block")),
        is_sticky=draw.random() < 0.7,
        has_failed_before=threshold != 1 and act != "primary-restart" and draw.random() < 0.3,
        knows_exits=draw.random() < 0.6,
        event_delays=draw.choice(((prompt,),) * 6 + ((prompt, late), (prompt, prompt), (late,), ())),
        phase_ns=draw.randint(0, interval_s * 1_000) * MILLISECOND,
        gap_ns=gap_ms * MILLISECOND,
        full_ns=draw.randint(2, 70) * SECOND if writes_fail else 0,
        has_reserve=not writes_fail or act == "failing-writes" or draw.random() < 0.6,
    )
    is_slow = draw.random() < 0.1  # a gap can outlast the node's patience only between two monitors that are far apart
    return msgspec.structs.replace(plan, interval_s=120, gap_ns=2 * plan.gap_ns) if is_slow else plan
