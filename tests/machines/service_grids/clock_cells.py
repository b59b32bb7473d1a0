"""The table of the clock grid: a feature that may read the time, against whose wall clock is wrong, and how.

A feature gets a function `step`, and calls it at the moment at which a step of the clock is most likely to do harm.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from datetime import UTC, datetime
from functools import partial
from typing import Any

import msgspec

from quorate.lab.kernel import boottime_ns
from tests.machines.nemesis.judge import SECOND
from tests.machines.parity.interviewer import LIST_COMMAND
from tests.machines.parity.story import Incident

from .cell import FAR, NODES, Cell, Engine, Home
from .places import MONITOR_S
from .site import BOOT_S, Site

Step = Callable[[], None]
HOUR, YEAR = 3600, 365 * 86400
LIMIT_S = 25  # This is the length of a failure timeout, a move's lifetime and a shutdown lock.
_STEPS_S = {"+40s": 40, "-40s": -40, "+2h": 2 * HOUR, "-2h": -2 * HOUR, "+15y": 15 * YEAR, "-15y": -15 * YEAR}
# In Berlin, 02:00 becomes 03:00 at the first moment, and 03:00 becomes 02:00 at the second.
_SPRING, _AUTUMN = (datetime(2030, month, day, 1, tzinfo=UTC).timestamp() for month, day in ((3, 31), (10, 27)))
_INCIDENT_TOLERANCE_S = 3


def check_monitors(site: Site, step: Step) -> None:
    step()
    count = site.count_monitors()
    time.sleep(3 * MONITOR_S)
    site.expect("the monitors keep their interval", lambda: 2 <= site.count_monitors() - count <= 4, 0)
    site.expect_recovery()


def _isolate(site: Site, node: str, while_off: Step = lambda: None) -> None:
    """Let a node reach nothing until it is fenced, and expect the other one to serve."""
    other = site.spare if node == site.home else site.home
    site.lab.set_fence_device_reachable(node, False)
    site.cut(node, *(machine for machine in site.lab.plan.nodes if machine != node))
    site.expect("the lost node is fenced", lambda: not site.lab.is_on(node))
    while_off()
    site.cut(node)
    site.lab.set_fence_device_reachable(node, True)
    site.expect_owner(other, "the other node serves", 30)
    site.expect_complete()


def fail_over(site: Site, step: Step) -> None:
    step()
    _isolate(site, site.home)
    site.expect_owner(site.home, "the service fails back")


def fence_twice(site: Site, step: Step) -> None:
    """The first fencing must not be taken for the second."""
    fail_over(site, lambda: None)
    fail_over(site, step)
    history = site.type(site.spare, f"stonith_admin --history {site.home} --verbose --output-as=xml")
    if history.count('status="success"') != len(site.list_shots()) or 'status="pending"' in history:
        site.untruths.append("the fencing history")


def fence_with_tolerance(site: Site, step: Step) -> None:
    """DRBD's handler fences like this. It promotes on success, so an old fencing must not count."""

    def fence() -> None:
        count = len(site.list_shots())
        site.type(site.home, f"stonith_admin --reboot {site.spare} --tolerance 5")
        site.expect("a success means a fencing", lambda: len(site.list_shots()) > count, 0)
        time.sleep(BOOT_S)
        site.expect_complete()

    fence()
    step()
    fence()


def boot(site: Site, step: Step) -> None:
    """The node boots with a wrong clock, serves, fences its peer, and then gets the right time."""
    _isolate(site, site.home, step)
    site.expect_owner(site.home, "the service fails back")
    _isolate(site, site.spare)
    check_monitors(site, partial(site.set_clock, site.home, 0))


def restart_cluster(site: Site, step: Step) -> None:
    for node in (site.spare, site.home):
        site.stop_stack(node)
    step()
    for node in NODES:
        site.start_stack(node)
    site.expect_complete()
    site.expect_owner(site.home, "the service starts")
    site.type(site.home, f"crm node standby {site.home}")
    site.expect_owner(site.spare, "a standby moves it", 30)


def _expect_return(site: Site, step: Step) -> None:
    """Expect the service to stay on the spare for about the limit."""
    site.expect_owner(site.spare, "the service moves", 15)
    step()
    has_returned = site.wait(lambda: site.owner == site.home, LIMIT_S - 15)
    site.expect("it does not return early", lambda: not has_returned, 0)
    site.expect_owner(site.home, "it returns in time", 35)


def expire_failure(site: Site, step: Step) -> None:
    site.expect_recovery()
    _expect_return(site, step)


def end_move(site: Site, step: Step) -> None:
    site.type(site.home, f"crm_resource --move --resource db --node {site.spare} --lifetime PT{LIMIT_S}S")
    _expect_return(site, step)


def end_lock(site: Site, step: Step) -> None:
    site.stop_stack(site.home)
    step()
    has_moved = site.wait(lambda: site.owner == site.spare, LIMIT_S - 15)
    site.expect("the lock holds", lambda: not has_moved, 0)
    site.expect_owner(site.spare, "the lock ends in time", 35)
    site.start_stack(site.home)


def _step_first(feature: Callable[[Site, Step], None], site: Site, step: Step) -> None:
    step()
    feature(site, lambda: None)


def cross_date(site: Site, step: Step) -> None:
    """A rule prefers the spare from an hour ahead. The clock steps into that time, and back."""
    start = datetime.fromtimestamp(time.time() + HOUR, UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
    site.type(site.home, f"crm -F configure location later db rule 200: '#uname' eq {site.spare} and date gt {start}")
    time.sleep(MONITOR_S)
    step()
    site.expect_owner(site.spare, "the rule applies", 45)
    for node in NODES:
        site.set_clock(node, 0)
    site.expect_owner(site.home, "the rule no longer applies", 45)


def cross_summer_time(change_at: float, site: Site, _: Step) -> None:
    """A rule prefers the spare from 03:00. That hour comes with the change in spring, and does not in autumn."""
    ahead_s = change_at - LIMIT_S - time.time()
    for node in NODES:
        site.set_clock(node, ahead_s)
    rule = f"rule 200: '#uname' eq {site.spare} and date spec hours=3"
    site.type(site.home, f"crm -F configure location night db {rule}")
    site.wait(lambda: site.owner == site.spare, LIMIT_S + 20)
    late_s = time.time() + ahead_s - change_at
    expected_owner = site.spare if change_at == _SPRING else site.home
    site.expect("the rule follows the local time", lambda: site.owner == expected_owner and late_s > 0, 0)


class _Incidents(msgspec.Struct):
    incidents: tuple[Incident, ...]


def time_incident(site: Site, step: Step) -> None:
    """The clock steps during an outage, whose length both nodes must still report."""
    lost_at = boottime_ns()
    site.cut_power(site.home)
    time.sleep(3)
    step()
    site.expect_owner(site.spare, "the other node serves")
    downtime_s = (boottime_ns() - lost_at) / SECOND
    site.expect_complete()

    def is_true(node: str) -> bool:
        incidents = msgspec.json.decode(site.type(node, LIST_COMMAND) or '{"incidents": []}', type=_Incidents).incidents
        outages = [service for incident in incidents for service in incident.services if service.resource == "db"]
        site.note(f"the outage took {downtime_s:.1f} s, and {node} lists {outages}")
        return any(
            outage.up_at is not None
            and outage.downtime_min_s - _INCIDENT_TOLERANCE_S
            < downtime_s
            < outage.downtime_max_s + _INCIDENT_TOLERANCE_S
            and outage.downtime_max_s < downtime_s + 10
            for outage in outages
        )

    if site.checkout and not site.wait(lambda: all(map(is_true, NODES)), 20, interval_s=5):
        site.untruths.append("the downtime in the incident")


def hold_claim(site: Site, step: Step) -> None:
    def is_free() -> bool:
        return site.lab.run(site.spare, ["quorate", "claim", "job", "--", "true"], check=False).returncode == 0

    site.type(site.home, f"quorate claim job --wait 60 --for {LIMIT_S} -- true")
    step()
    is_early = site.wait(is_free, LIMIT_S - 15, interval_s=3)
    site.expect("the claim holds", lambda: not is_early, 0)
    site.expect("the claim ends in time", is_free, 35, interval_s=3)


def move_connection(site: Site, step: Step) -> None:
    """The connection moves there and back, and the remote node is then lost."""
    for host in (site.spare, site.home):
        site.type(site.home, f"crm_resource --move --resource {FAR} --node {host}")
        time.sleep(MONITOR_S)
        step()
    site.expect_recovery()
    site.cut_power(FAR)
    site.expect("the service fails over", lambda: site.owner in NODES)


_EXPIRY = {"service_options": f"meta migration-threshold=1 failure-timeout={LIMIT_S}s"}
_LOCK = {"configuration": f"property shutdown-lock=true shutdown-lock-limit={LIMIT_S}s"}
_BERLIN = {"zones": dict.fromkeys(NODES, "Europe/Berlin")}
# Each feature has its function, its fields of a cell, and its cells as WHO.HOW.
# WHO is `active` or `standby`, with `-dc` if that node is the DC; or `all`; or `far`, the remote node or the arbiter.
# HOW is a step; or `1970`; or `skew` and a step with which the machine boots; or `zone` if it alone is in Shanghai.
_TABLE: dict[str, tuple[Callable[[Site, Step], None], dict[str, Any], str]] = {
    "monitors": (check_monitors, {}, "active-dc.-2h active.+15y all.1970"),
    "failover": (fail_over, {}, "standby.-15y standby-dc.+40s active.skew+15y"),
    "fenced-twice": (fence_twice, {}, "all.-2h standby.-40s"),
    "tolerance": (fence_with_tolerance, {"ordered_fencings": 2}, "all.-2h"),
    "boot": (boot, {}, "active.1970 active-dc.+15y"),
    "restart": (restart_cluster, {}, "all.1970 standby.-15y"),
    "incident": (time_incident, {}, "standby.-2h all.+2h"),
    "failure-timeout": (expire_failure, _EXPIRY, "all.-40s standby-dc.+2h active.skew-2h"),
    "failure-timeout-later": (partial(_step_first, expire_failure), _EXPIRY, "all.-2h all.1970"),
    "lifetime": (end_move, {}, "all.+2h active.zone standby.zone"),
    "lifetime-later": (partial(_step_first, end_move), {}, "all.+15y active.-40s"),
    "shutdown-lock": (end_lock, _LOCK, "standby-dc.-2h active.skew+2h"),
    "shutdown-lock-later": (partial(_step_first, end_lock), _LOCK, "active.-2h all.+15y"),
    "date-rule": (cross_date, {"configuration": "property cluster-recheck-interval=30s"}, "all.+2h active-dc.+15y"),
    "spring": (partial(cross_summer_time, _SPRING), _BERLIN, "all.berlin"),
    "autumn": (partial(cross_summer_time, _AUTUMN), _BERLIN, "all.berlin"),
    "remote": (move_connection, {"place": "remote"}, "far.1970 active-dc.-2h standby.skew+2h"),
    "arbiter": (fail_over, {"part": "arbiter"}, "far.-2h standby.-15y all.+40s"),
    "claim": (hold_claim, {"part": "store"}, "active.-2h all.+15y"),
}
_QUICK = ("monitors.active-dc.-2h", "monitors.all.1970", "monitors.active.+15y")


def _act(feature: Callable[[Site, Step], None], who: str, how: str, site: Site) -> None:
    machines = {"active": [site.home], "standby": [site.spare], "far": [FAR], "all": list(site.lab.plan.nodes)}[who]

    def step() -> None:
        ahead_s = 1 - time.time() if how == "1970" else _STEPS_S.get(how)
        for machine in machines if ahead_s else ():
            site.set_clock(machine, ahead_s or 0)

    feature(site, step)


def _make_cell(index: int, name: str) -> Cell:
    """Return a cell. A machine that is different from its boot on is n2, whichever node becomes the DC."""
    feature, role, how = name.split(".")
    function, fields, _ = _TABLE[feature]
    who = role.removesuffix("-dc")
    home: Home = "dc" if role in ("active-dc", "standby", "all") else "not-dc"
    if how == "zone" or how.startswith("skew"):
        home = "n2" if who == "active" else "n1"
        difference = {"zones": {"n2": "Asia/Shanghai"}} if how == "zone" else {"ahead_s": {"n2": _STEPS_S[how[4:]]}}
        fields = fields | difference
    engine: Engine = "corosync" if index % 2 and "part" not in fields else "heartbeat"
    act = partial(_act, function, who, how)
    return Cell(name=name, act=act, home=home, engine=engine, has_own_clocks=True, is_quick=name in _QUICK, **fields)


_NAMES = [f"{feature}.{words}" for feature, (_, _, cells) in _TABLE.items() for words in cells.split()]
CELLS = {name: _make_cell(index, name) for index, name in enumerate(_NAMES)}
