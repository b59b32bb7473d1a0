"""The test rounds of `quorate update`.

Each round yields result lines and leaves all nodes online. It raises `Trouble` if the update breaks a guarantee.
"""

from __future__ import annotations

import re
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from functools import partial
from typing import Any

from tests.machines.storage.machines import Trouble, say

from ..pair import ADDRESS, until
from .customer import Customer
from .site import MEMBERS, REMOTE, Site
from .source import PORT, SETTINGS

NEEDS_REBOOT = "touch /run/reboot-required"
SLOW = "touch /run/shop-installs; sleep 10"
OFF_SECONDS = 15  # unless the fence device powers the node on sooner
STEPS = {
    "fetching": "nodes are downloading",
    "clearing": "can do without it",
    "emptying": "services are moving off",
    "installing": "begins to install",
    "checking": "could start the services",
    "returning": "accepts services again",
    "watching": "are being observed",
    "finishing": "to their configured nodes",
}
Round = Callable[[Site], Iterator[str]]


def require(condition: bool, message: str) -> None:
    if not condition:
        raise Trouble(message)


@contextmanager
def _customer(site: Site) -> Iterator[Customer]:
    """Run a client during the block. It must be served at the start and at the end."""
    customer = Customer(site.machines.name, ADDRESS, PORT)
    try:
        until("the client is served", lambda: customer.is_served)
        yield customer
        until("the client is served", lambda: customer.is_served)
    finally:
        customer.end()


def _format_seconds(values: list[float]) -> str:
    return ", ".join(f"{value:.1f} s" for value in values) or "none"


def _start_update(site: Site, via: str, options: str = "") -> str:
    """Start an update from the node `via` without waiting for it, and return the printed plan."""
    code, plan = site.machines.ask(via, f"quorate update --yes --no-wait --watch 12 {options}", seconds=1800)
    print(plan, flush=True)
    require(code == 3, f"the update did not start: {plan}")
    return plan


def _resume_update(site: Site, via: str) -> None:
    """Resume a stopped update once all nodes are back, and require that it completes."""
    until("all are back", lambda: not re.search("OFFLINE|UNCLEAN|pending", site.output_of(via, "crm_mon -1")))
    site.type(via, "crm resource cleanup; crm_resource --wait")
    code, output = site.machines.ask(via, "quorate update resume --no-wait", seconds=600)
    require(code == 3, f"the update did not resume: {output}")
    require((run := site.wait_for_run(via))["step"] == "done", f"after `resume`: {run['text']}")


def with_reboot(site: Site) -> Iterator[str]:
    """Install a package that needs a reboot and whose configuration file was edited locally.

    The command is run on a node that reboots too.
    """
    version, boots = site.source.publish(NEEDS_REBOOT), site.boot_ids()
    site.on_all(lambda name: f"echo 'mine = 1' >>{SETTINGS}")
    with _customer(site) as customer:
        plan = _start_update(site, "c1")
        run = site.wait_for_run("c1")
    print(site.output_of("c1", "quorate update status; quorate history updates"), flush=True)
    require(run["step"] == "done", run["text"])
    require({*site.versions().values()} == {version}, f"the nodes have {site.versions()}")
    require(not {*boots.values()} & {*site.boot_ids().values()}, "a node has not rebooted")
    require(
        all(f"{SETTINGS}.dpkg-dist" in " ".join(node["notes"]) for node in run["nodes"]),
        "the kept file is not reported",
    )
    planned, allowed = (
        [float(number) for number in re.findall(rf"{prefix} ([\d.]+) s", plan)]
        for prefix in ("for about", "time-outs allow")
    )
    summary = (
        f"outages {_format_seconds(customer.outages)}; the plan said about {_format_seconds(planned)}, "
        f"and its time-outs allow {_format_seconds(allowed)}"
    )
    require(len(customer.outages) <= len(planned) and sum(customer.outages) <= sum(allowed), summary)
    yield f"a package that needs a reboot: all three rebooted; {summary}"


def broken(site: Site) -> Iterator[str]:
    """Install a version whose server does not start. Then publish a fixed one and resume the update."""
    bad = site.source.publish(is_broken=True)
    with _customer(site) as customer:
        _start_update(site, "c1")
        run = site.wait_for_run("c1")
        site.type("c1", "crm_resource --wait")
    print(site.output_of("c1", "crm_mon -1; quorate update status"), flush=True)
    reached = [name for name, version in site.versions().items() if version == bad]
    require(run["step"] == "stopped" and len(reached) == 1, f"{run['text']}; it has reached {reached}")
    yield f"a package that breaks the service: reached {reached[0]} only; outages {_format_seconds(customer.outages)}; {run['text']}"
    fixed = site.source.publish()
    _resume_update(site, "c1")
    require({*site.versions().values()} == {fixed}, f"the nodes have {site.versions()}")
    yield "the fixed package, after `quorate update resume`: on all three"


def refused(site: Site) -> Iterator[str]:
    """Require that the update is refused, before any outage, for a dead repository, a locked dpkg or a full disk."""
    site.source.publish()
    before = site.versions()
    lock = "import fcntl, time; f = open('/var/lib/dpkg/lock-frontend', 'w'); fcntl.lockf(f, fcntl.LOCK_EX); time.sleep(3600)"
    dead = "/etc/apt/sources.list.d/dead.list"
    for what, cause, remedy, expected in (
        (
            "a source that does not answer",
            f"echo 'deb http://127.0.0.1:1/ ./' >{dead}",
            f"rm {dead}",
            "does not answer",
        ),
        (
            "a locked database",
            f'systemd-run --unit lock python3 -I -c "{lock}"',
            "systemctl stop lock",
            "locked or broken",
        ),
        (
            "a full disk",
            "mount -t tmpfs -o size=64k full /var/lib/quorate/update; cat /dev/zero >/var/lib/quorate/update/x; true",
            "umount /var/lib/quorate/update",
            "free some space",
        ),
    ):
        site.type("c2", cause)
        code, output = site.machines.ask("c1", "quorate update --yes", seconds=1800)
        site.type("c2", remedy)
        require(code == 1 and expected in output and site.versions() == before, f"{what}: exit code {code}: {output}")
        yield f"{what}: refused; {next(line for line in output.splitlines() if expected in line)}"


def _cut_power_in_step(
    site: Site, node: str, step: str, begin: Callable[[], object], *, of_leader: bool = True
) -> tuple[dict[str, Any], str]:
    """Call `begin`, and cut the power of the DC when the update of `node` reaches `step`.

    If `of_leader` is false, cut the power of `node` instead. Return the run once it has stopped or finished, and a
    result line.
    """
    via = next(name for name in MEMBERS if name != node)
    with _customer(site) as customer, ThreadPoolExecutor() as pool:
        reached = pool.submit(site.await_line, node if step == "installing" else via, STEPS[step])
        begun = pool.submit(begin)
        reached.result()
        if step == "installing":
            until("the package's script runs", lambda: site.machines.ask(node, "test -e /run/shop-installs")[0] == 0)
        victim, last_step = site.read_dc_and_step(via)
        victim = victim if of_leader else node
        site.machines.order("off", victim)
        say(f"{victim} has lost power: {last_step}")
        time.sleep(OFF_SECONDS)
        site.machines.order("on", victim)
        begun.result()
        run = site.wait_for_run(via)
        site.settle()
    require(run["step"] in ("done", "stopped"), run["text"])
    description = f"the leader {victim}" if of_leader else victim
    return (
        run,
        f"power of {description} cut in the step {step} of {node}: outages {_format_seconds(customer.outages)}; {run['text']}",
    )


def leader(site: Site) -> Iterator[str]:
    """Update the active node, and cut the DC's power in each step in turn. Resume the run whenever it stops."""
    site.source.publish(SLOW)
    (node,), before = site.owners(), site.versions()
    run = {"step": "done"}
    for step in STEPS:
        is_new = run["step"] == "done"
        if is_new and site.versions()[node] != before[node]:
            site.source.publish(SLOW)
        command = f"--yes --without-drill --watch 12 --only {node}" if is_new else "resume"
        script = f"crm resource cleanup; crm_resource --wait; quorate update {command} --no-wait"
        run, line = _cut_power_in_step(site, node, step, partial(site.machines.ask, node, script, seconds=1800))
        yield line
    if run["step"] != "done":
        _resume_update(site, node)
    require(site.versions() == {**before, node: str(site.source.version)}, f"the nodes have {site.versions()}")
    yield f"after these power cuts the run is done, and only {node} has the new package"


def node_cut(site: Site) -> Iterator[str]:
    """Cut the power of the node that is being updated, in the middle of the package's postinst script."""
    version, (node,) = site.source.publish(SLOW), site.owners()
    run, line = _cut_power_in_step(
        site, node, "installing", partial(_start_update, site, node, f"--only {node} --without-drill"), of_leader=False
    )
    require(
        run["step"] == "done" and site.versions()[node] == version, f"{run['text']}; the nodes have {site.versions()}"
    )
    yield line


def reboots(site: Site) -> Iterator[str]:
    """Request a reboot on all nodes in the same second, as unattended-upgrades does. They must reboot one at a time."""
    directory = "/etc/systemd/logind.conf.d"
    site.on_all(
        lambda name: (
            f"mkdir -p {directory}; printf '[Login]\\nInhibitDelayMaxSec=30min\\n' >{directory}/zz-quorate.conf"
        )
    )
    site.on_all(lambda name: "systemctl kill --signal=HUP systemd-logind; systemd-inhibit --list | grep quorate")
    boots, most_offline = site.boot_ids(), 0
    with _customer(site) as customer:
        site.on_all(lambda name: f"{NEEDS_REBOOT}; shutdown -r +0")

        def have_rebooted() -> bool:
            nonlocal most_offline
            replies = [
                site.output_of(
                    name, "cat /proc/sys/kernel/random/boot_id; test -S /run/quorate/courier.sock && echo in"
                )
                for name in boots
            ]
            most_offline = max(most_offline, sum(not reply.endswith("in") for reply in replies))
            return all(reply.endswith("in") and reply.split()[0] not in boots.values() for reply in replies)

        until("all have rebooted", have_rebooted)
        site.settle()
    require(most_offline == 1, f"{most_offline} nodes were offline at once")
    yield f"`shutdown -r` on all three at once: one after the other; outages {_format_seconds(customer.outages)}"


def remote(site: Site) -> Iterator[str]:
    site.add_remote()
    version = site.source.publish(NEEDS_REBOOT)
    with _customer(site) as customer:
        _start_update(site, "c1", f"--only {REMOTE}")
        run = site.wait_for_run("c1")
    require(run["step"] == "done" and run["nodes"][0]["rebooted"], run["text"])
    require(site.versions((REMOTE,)) == {REMOTE: version}, "the remote node did not get the package")
    site.settle()
    yield f"a remote node: installed and rebooted; outages {_format_seconds(customer.outages)}"


ROUNDS: dict[str, Round] = {
    "reboot": with_reboot,
    "broken": broken,
    "refused": refused,
    "leader": leader,
    "node-cut": node_cut,
    "reboots": reboots,
    "remote": remote,
}
