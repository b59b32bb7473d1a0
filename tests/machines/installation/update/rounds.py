"""What is tried on the machines. Each round leaves the cluster whole, and answers with lines for the table. It raises Trouble when the
update did not do what it promises."""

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
OFF_SECONDS = 15  # unless the fence device switches it on before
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


def require(is_so: bool, what: str) -> None:
    if not is_so:
        raise Trouble(what)


@contextmanager
def _customer(site: Site) -> Iterator[Customer]:
    """It is served at the beginning and at the end."""
    customer = Customer(site.machines.name, ADDRESS, PORT)
    try:
        until("the client is served", lambda: customer.is_served)
        yield customer
        until("the client is served", lambda: customer.is_served)
    finally:
        customer.end()


def _seconds(values: list[float]) -> str:
    return ", ".join(f"{each:.1f} s" for each in values) or "none"


def _begin(site: Site, asked: str, options: str = "") -> str:
    """Answers with the plan."""
    code, plan = site.machines.ask(asked, f"quorate update --yes --no-wait --watch 12 {options}", seconds=1800)
    print(plan, flush=True)
    require(code == 3, f"the update has not begun: {plan}")
    return plan


def _resumed(site: Site, asked: str) -> None:
    until("all are back", lambda: not re.search("OFFLINE|UNCLEAN|pending", site.said(asked, "crm_mon -1")))
    site.type(asked, "crm resource cleanup; crm_resource --wait")
    code, said = site.machines.ask(asked, "quorate update resume --no-wait", seconds=600)
    require(code == 3, f"the update does not go on: {said}")
    require((run := site.ended(asked))["step"] == "done", f"after `resume`: {run['text']}")


def with_reboot(site: Site) -> Iterator[str]:
    """The command is typed on a node that reboots. Somebody has changed the package's configuration file."""
    version, boots = site.source.publish(NEEDS_REBOOT), site.boots()
    site.on_all(lambda name: f"echo 'mine = 1' >>{SETTINGS}")
    with _customer(site) as customer:
        plan = _begin(site, "c1")
        run = site.ended("c1")
    print(site.said("c1", "quorate update status; quorate history updates"), flush=True)
    require(run["step"] == "done", run["text"])
    require({*site.versions().values()} == {version}, f"the nodes have {site.versions()}")
    require(not {*boots.values()} & {*site.boots().values()}, "a node has not rebooted")
    require(
        all(f"{SETTINGS}.dpkg-dist" in " ".join(node["notes"]) for node in run["nodes"]), "the kept file is not named"
    )
    planned, allowed = (
        [float(each) for each in re.findall(rf"{words} ([\d.]+) s", plan)] for words in ("for about", "time-outs allow")
    )
    told = f"outages {_seconds(customer.outages)}; the plan said about {_seconds(planned)}, and its time-outs allow {_seconds(allowed)}"
    require(len(customer.outages) <= len(planned) and sum(customer.outages) <= sum(allowed), told)
    yield f"a package that needs a reboot: all three rebooted; {told}"


def broken(site: Site) -> Iterator[str]:
    """The new server does not start. Then a mended one comes."""
    bad = site.source.publish(is_broken=True)
    with _customer(site) as customer:
        _begin(site, "c1")
        run = site.ended("c1")
        site.type("c1", "crm_resource --wait")
    print(site.said("c1", "crm_mon -1; quorate update status"), flush=True)
    reached = [name for name, version in site.versions().items() if version == bad]
    require(run["step"] == "stopped" and len(reached) == 1, f"{run['text']}; it has reached {reached}")
    yield f"a package that breaks the service: reached {reached[0]} only; outages {_seconds(customer.outages)}; {run['text']}"
    mended = site.source.publish()
    _resumed(site, "c1")
    require({*site.versions().values()} == {mended}, f"the nodes have {site.versions()}")
    yield "the mended package, after `quorate update resume`: on all three"


def refused(site: Site) -> Iterator[str]:
    """Each costs no outage."""
    site.source.publish()
    before = site.versions()
    lock = "import fcntl, time; f = open('/var/lib/dpkg/lock-frontend', 'w'); fcntl.lockf(f, fcntl.LOCK_EX); time.sleep(3600)"
    dead = "/etc/apt/sources.list.d/dead.list"
    for what, cause, remedy, sentence in (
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
        code, said = site.machines.ask("c1", "quorate update --yes", seconds=1800)
        site.type("c2", remedy)
        require(code == 1 and sentence in said and site.versions() == before, f"{what}: exit code {code}: {said}")
        yield f"{what}: refused; {next(line for line in said.splitlines() if sentence in line)}"


def _cut(
    site: Site, node: str, step: str, begin: Callable[[], object], *, of_leader: bool = True
) -> tuple[dict[str, Any], str]:
    """Answers with the run when it has stopped or is done, and a line."""
    asked = next(name for name in MEMBERS if name != node)
    with _customer(site) as customer, ThreadPoolExecutor() as pool:
        reached = pool.submit(site.await_line, node if step == "installing" else asked, STEPS[step])
        begun = pool.submit(begin)
        reached.result()
        if step == "installing":
            until("the package's script runs", lambda: site.machines.ask(node, "test -e /run/shop-installs")[0] == 0)
        victim, seen = site.last_words(asked)
        victim = victim if of_leader else node
        site.machines.order("off", victim)
        say(f"{victim} has lost its power: {seen}")
        time.sleep(OFF_SECONDS)
        site.machines.order("on", victim)
        begun.result()
        run = site.ended(asked)
        site.settle()
    require(run["step"] in ("done", "stopped"), run["text"])
    whose = f"the leader {victim}" if of_leader else victim
    return (
        run,
        f"power of {whose} cut in the step {step} of {node}: outages {_seconds(customer.outages)}; {run['text']}",
    )


def leader(site: Site) -> Iterator[str]:
    """One run of the node that serves. The DC loses its power in each step in turn, and the run is resumed after each stop."""
    site.source.publish(SLOW)
    (node,), before = site.owners(), site.versions()
    run = {"step": "done"}
    for step in STEPS:
        is_new = run["step"] == "done"
        if is_new and site.versions()[node] != before[node]:
            site.source.publish(SLOW)
        command = f"--yes --without-drill --watch 12 --only {node}" if is_new else "resume"
        typed = f"crm resource cleanup; crm_resource --wait; quorate update {command} --no-wait"
        run, line = _cut(site, node, step, partial(site.machines.ask, node, typed, seconds=1800))
        yield line
    if run["step"] != "done":
        _resumed(site, node)
    require(site.versions() == {**before, node: str(site.source.version)}, f"the nodes have {site.versions()}")
    yield f"after these power cuts the run is done, and only {node} has the new package"


def node_cut(site: Site) -> Iterator[str]:
    """In the middle of a package's script."""
    version, (node,) = site.source.publish(SLOW), site.owners()
    run, line = _cut(
        site, node, "installing", partial(_begin, site, node, f"--only {node} --without-drill"), of_leader=False
    )
    require(
        run["step"] == "done" and site.versions()[node] == version, f"{run['text']}; the nodes have {site.versions()}"
    )
    yield line


def reboots(site: Site) -> Iterator[str]:
    """All systems reboot in the same second, as unattended-upgrades has them do."""
    folder = "/etc/systemd/logind.conf.d"
    site.on_all(
        lambda name: f"mkdir -p {folder}; printf '[Login]\\nInhibitDelayMaxSec=30min\\n' >{folder}/zz-quorate.conf"
    )
    site.on_all(lambda name: "systemctl kill --signal=HUP systemd-logind; systemd-inhibit --list | grep quorate")
    boots, most = site.boots(), 0
    with _customer(site) as customer:
        site.on_all(lambda name: f"{NEEDS_REBOOT}; shutdown -r +0")

        def have_rebooted() -> bool:
            nonlocal most
            told = [
                site.said(name, "cat /proc/sys/kernel/random/boot_id; test -S /run/quorate/courier.sock && echo in")
                for name in boots
            ]
            most = max(most, sum(not each.endswith("in") for each in told))
            return all(each.endswith("in") and each.split()[0] not in boots.values() for each in told)

        until("all have rebooted", have_rebooted)
        site.settle()
    require(most == 1, f"{most} nodes were out at once")
    yield f"`shutdown -r` on all three at once: one after the other; outages {_seconds(customer.outages)}"


def remote(site: Site) -> Iterator[str]:
    site.add_remote()
    version = site.source.publish(NEEDS_REBOOT)
    with _customer(site) as customer:
        _begin(site, "c1", f"--only {REMOTE}")
        run = site.ended("c1")
    require(run["step"] == "done" and run["nodes"][0]["rebooted"], run["text"])
    require(site.versions((REMOTE,)) == {REMOTE: version}, "the remote node has not got the package")
    site.settle()
    yield f"a remote node: installed and rebooted; outages {_seconds(customer.outages)}"


ROUNDS: dict[str, Round] = {
    "reboot": with_reboot,
    "broken": broken,
    "refused": refused,
    "leader": leader,
    "node-cut": node_cut,
    "reboots": reboots,
    "remote": remote,
}
