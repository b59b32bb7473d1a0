"""Daily-campaign scenarios in which programs other than the crm shell write to the cluster.

Booth writes tickets, agents write attributes, and other programs or old files write constraints that the shell would
have spelled differently. Each scenario returns a description of what it did, or "" if it could not run.
"""

from __future__ import annotations

from quorate.model.ids import SECOND
from quorate.simulation import idle
from quorate.simulation.expected import is_granted, left_alone

from .run import Day
from .scenarios import ACTS, BACK_S, WRITES_NS, Act, _must_stand_still, _resources, configuration_of, returns

TICKET = "site-a"
BAN = "written-by-others"
TROUBLES = ("restart-manager", "restart-engine", "power", "cut", "standby", "refresh")
FIRST_MS = 24_000  # Longer than the longest monitor interval plus the monitor itself.
QUIET_MS, PLANS_MAX = 10_000, 3
BOOTH_TRIES = 20  # Booth repeats its command until it succeeds.


def booth(day: Day) -> str:
    """Grant and revoke this site's ticket as booth does, with one call of crm_ticket each, while other faults happen."""
    if "branch" not in _resources(day) and not _opens_branch(day):
        return ""
    told = []
    for _ in range(day.luck.randint(1, 3)):
        if day.luck.random() < 0.4:
            told.append(ACTS[day.luck.choice(TROUBLES)](day))
            day.wait(0, 5_000)
        is_grant = day.luck.random() < 0.5
        if not _order(day, is_grant):
            break
        told.append("the ticket is granted" if is_grant else "the ticket is revoked")
        _check_ticket(day, is_grant)
    return ", ".join(each for each in told if each)


def upgrade_with_ticket(day: Day) -> str:
    """Stop the cluster software on all nodes at once, in maintenance mode, while a service that needs a ticket is
    running.
    """
    if day.cluster.remotes or "branch" not in _resources(day) and not _opens_branch(day):
        return ""
    if not _order(day, True) or not day.is_well() or not day.cluster.owners("branch"):
        return ""
    if day.crm("-F configure property maintenance-mode=true") or not day.rests():
        return ""
    nodes = list(day.cluster.nodes.values())
    for node in day.luck.sample(nodes, len(nodes)):
        node.ask_to_stop()
        day.wait(0, 3_000)
    day.wait(10_000, 20_000)
    for node in day.luck.sample(nodes, len(nodes)):
        node.start_software()
        day.wait(0, 3_000)
    if (
        day.rests()
        and day.crm("-F configure property maintenance-mode=false") == 0
        and day.rests()
        and not day.cluster.owners("branch")
    ):
        day.must(f"all nodes were upgraded while {TICKET} was granted", "branch was stopped", "stopped-in-vain")
    return f"all nodes are upgraded together while {TICKET} is granted"


def _opens_branch(day: Day) -> bool:
    """Add the service `branch`, which may run only where the ticket is granted. Return whether that succeeded."""
    if day.crm("-F configure primitive branch ocf:simulated:Service op monitor interval=10s"):
        return False
    policy = day.luck.choice(("stop", "stop", "fence"))
    if policy == "fence":
        day.health.excuse()  # A node that has already started it is running it without the ticket.
    return day.crm(f"-F configure rsc_ticket branch-needs-it {TICKET}: branch loss-policy={policy}") == 0


def _order(day: Day, is_grant: bool) -> bool:
    """Grant or revoke the ticket as booth's `ticket_write` does, with the owner, expiry and term in the same call."""
    word, expires = ("-g", 1_700_000_600 + day.world.now // SECOND) if is_grant else ("-r", 0)
    for owner in day.cluster.owners("branch"):
        day.health.excuse(owner)  # With loss-policy=fence, it is fenced when the ticket is lost.
    for _ in range(BOOTH_TRIES):
        if (
            day.crm(
                f"-t {TICKET} {word} --force -S owner -v{int(is_grant)} -S expires -v{expires} -S term -v1",
                "crm_ticket",
            )
            == 0
        ):
            return True
        day.wait(1_000, 3_000)
    return False


def _check_ticket(day: Day, is_grant: bool) -> None:
    """Check that the cluster has applied what it confirmed to booth. Otherwise two sites, or none, would run the
    service.

    A grant may be lost with the node that accepted it, if that node loses a two-node fence race just then. That is
    safe: nothing runs without the ticket, and booth grants it again.
    """
    runs = {name: (node.machine.boot, node.manager_process.run) for name, node in day.cluster.nodes.items()}
    dc = idle.dc_of(day.cluster) if day.rests() else None
    unbroken = [runs[name] == (node.machine.boot, node.manager_process.run) for name, node in day.cluster.nodes.items()]
    stays = all(unbroken) if is_grant else any(unbroken)
    if dc is None or not stays or left_alone(dc.state.cib.configuration):
        return  # When all nodes restart, no ticket is granted.
    if is_granted(dc.state.cib.configuration, TICKET) is not is_grant:
        word = "granted" if is_grant else "revoked"
        day.must(f"booth was told that {TICKET} is {word}", "the cluster has it otherwise", "ticket-ignored")
    if not is_grant and (owners := day.cluster.owners("branch")):
        day.must(f"{TICKET} was revoked", f"branch runs on {' '.join(owners)}", "ticket-ignored")


def writing_agent(day: Day) -> str:
    """Add a clone whose agent sets an attribute at each monitor, as RabbitMQ's does. It must still be possible to stop
    the clone.
    """
    if "writers" in _resources(day):
        return ""
    kind = day.luck.choice(("Writer", "Writer", "Counter"))
    # Each new value may change the placement, so it triggers a scheduler run.
    seconds = 1 if kind == "Writer" else 5
    if day.crm(f"-F configure primitive writer ocf:simulated:{kind} op monitor interval={seconds}s timeout=20s"):
        return ""
    day.crm("-F configure clone writers writer meta notify=true interleave=true")
    if kind == "Writer" and day.is_well():
        _must_plan_nothing(day)
    if day.is_well() and day.crm("resource stop writers") == 0:
        day.rests(WRITES_NS)
        _must_stand_still(day, "writers", {"writer"})
    day.crm("-F configure delete writers writer")
    return f"a clone whose agent ({kind}) writes an attribute at each monitor"


def _must_plan_nothing(day: Day) -> None:
    """Check that rewriting an unchanged attribute does not trigger the scheduler.

    It first waits until each monitor has reported its first result. A few runs are allowed, because a failure may
    expire meanwhile.
    """
    day.wait(FIRST_MS, FIRST_MS)
    before = sum(node.plans for node in day.cluster.nodes.values())
    day.wait(QUIET_MS, QUIET_MS)
    made = sum(node.plans for node in day.cluster.nodes.values()) - before
    if made > PLANS_MAX:
        day.must(
            "an agent writes the same attribute again and again", f"{made} plans were made for it", "planned-in-vain"
        )


def _alone(day: Day) -> list[str]:
    """Return the top-level resources that run on exactly one node and could move to another."""
    return [
        each
        for each in ("one", "vm", "mail", "store", "shop")
        if each in _resources(day) and len(day.cluster.owners(each)) == 1
    ]


def ban_in_capitals(day: Day) -> str:
    """Ban a resource from its node with the name in upper case. Node names ignore case, so the resource must leave."""
    resource = day.luck.choice(_alone(day) or [""]) if day.is_well() else ""
    if not resource or not day.cluster.owners(resource):
        return ""
    (owner,) = day.cluster.owners(resource)
    name = owner.upper()
    rule = f'<rule id="{BAN}-rule" score="-INFINITY"><expression id="{BAN}-e" attribute="#uname" operation="eq" value="{name}"/></rule>'
    plain = f'<rsc_location id="{BAN}" rsc="{resource}" node="{name}" score="-INFINITY"/>'
    written = plain if day.luck.random() < 0.5 else f'<rsc_location id="{BAN}" rsc="{resource}">{rule}</rsc_location>'
    if not day.write("constraints", written):
        return ""
    if day.rests() and resource in day.cluster.places[owner].machine.services:
        day.must(f"{resource} was banned from {name}", f"it runs on {owner}", "forbidden-node")
    lift_ban(day)
    if day.is_whole():
        returns(day, resource, BACK_S, f"was banned from {name}, and is allowed again")
    return f"{resource} is banned from {name} for a moment"


def unreadable_ban(day: Day) -> str:
    """Add a ban with a date in an everyday format that rules cannot parse. It must ban nothing."""
    resource = day.luck.choice(_resources(day, "primitive", "group", "clone") or [""])
    date = day.luck.choice(("24.12.2026", "12/24/2026", "tomorrow"))
    when = f'<date_expression id="{BAN}-date" operation="gt" start="{date}"/>'
    ban = f'<rsc_location id="{BAN}" rsc="{resource}"><rule id="{BAN}-rule" score="-INFINITY">{when}</rule></rsc_location>'
    if not resource or not day.write("constraints", ban):
        return ""
    day.rests()
    lift_ban(day)
    return f"{resource} is banned from {date} on"


def lift_ban(day: Day) -> None:
    configuration = configuration_of(day)
    if configuration is not None and configuration.find(f"constraints/rsc_location[@id='{BAN}']") is not None:
        day.crm(f"-F configure delete {BAN}")


STRANGERS: dict[str, Act] = {
    run.__name__.replace("_", "-"): run for run in (booth, writing_agent, ban_in_capitals, unreadable_ban)
}
HARMLESS = {"unreadable-ban"}
# Scenarios that are drawn only when they are requested by name.
NAMED: dict[str, Act] = {"upgrade-with-ticket": upgrade_with_ticket}
