"""One trial for each predicting command: read its prediction, do the thing, and judge it by the measured outages.

A trial yields the rows of the table with the command that they judge. It undoes its own changes, and the caller brings
back the nodes that are off.
"""

from __future__ import annotations

import json
import re
import subprocess
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any

from . import claims
from .advice import follow_advice
from .clusters import CONSOLE
from .judge import STAYS_DOWN, Claim, Result, Row, judge_prediction
from .outages import Period, now
from .site import COMMAND_TIMEOUT_S, Site

Rows = Iterator[tuple[str, list[Row]]]
_DOCUMENT = "/var/lib/document.toml"


def _names(site: Site) -> set[str]:
    return {*site.scenario.services, *site.scenario.members}


def _output(result: subprocess.CompletedProcess[str]) -> str:
    return result.stdout + result.stderr


def _judge(
    site: Site, predicted: Sequence[Claim], outages: Mapping[str, Sequence[Period]], *, is_itemized: bool = False
) -> list[Row]:
    return judge_prediction(predicted, outages, site.scenario.members, is_itemized=is_itemized)


def try_console(site: Site) -> Rows:
    active, other = site.roles()
    create = ("quorate", "token", "create", "predictions", "--user", "root", "--scope", "operate", "--days", "1")
    token = site.run(other, *create).stdout.strip()

    def request_standby(query: str, *options: str) -> Any:
        url = f"http://{CONSOLE}/api/v1/nodes/{active}/standby{query}"
        argv = ("curl", "-sS", "--fail-with-body", "-H", f"Authorization: Bearer {token}", *options, "-d", "{}", url)
        return json.loads(site.run(other, *argv).stdout)

    effects = site.stack.wait_until("the console answers", lambda: request_standby("?dry_run=true"), interval_s=1)
    since = now()
    try:
        request_standby("", "-H", f'If-Match: "{effects["etag"]}"')
        outages = site.outages(since, other)
    finally:
        site.run(other, "crm", "node", "online", active)
    yield f"console: standby {active}", _judge(site, claims.claims_of_console(effects), outages)


def try_standby(site: Site) -> Rows:
    active, other = site.roles()
    since = now()
    try:
        output = _output(site.run(other, "crm", "node", "standby", active))
        outages = site.outages(since, other)
    finally:
        site.run(other, "crm", "node", "online", active)
    yield f"crm node standby {active}", _judge(site, claims.claims_of_warning(output, _names(site)), outages)


def try_stop(site: Site) -> Rows:
    active, other = site.roles()
    since = now()
    try:
        output = _output(site.run(active, "quorate", "stop", "--force"))
        outages = site.outages(since, other)
    finally:
        site.run(active, "systemctl", "start", "quorate")
    yield f"stop {active}", _judge(site, claims.claims_of_warning(output, _names(site)), outages)


def try_apply(site: Site) -> Rows:
    _, other = site.roles()
    exported = site.run(other, "quorate", "apply", "--export").stdout
    document = re.sub(rf"(primitive {site.scenario.edited} .*?revision=)1", r"\g<1>2", exported, count=1, flags=re.S)
    if document == exported:
        raise claims.UnreadableOutput(f"the exported document has no revision of {site.scenario.edited}")
    site.lab.run(other, ["tee", _DOCUMENT], input=document)
    report = json.loads(site.run(other, "quorate", "apply", "--check", "--json", _DOCUMENT, codes=(2,)).stdout)
    since = now()
    site.run(other, "quorate", "apply", "--yes", _DOCUMENT)
    yield f"apply: {site.scenario.edited}", _judge(site, claims.claims_of_apply(report), site.outages(since, other))


def try_drill(site: Site, *options: str) -> Rows:
    _, other = site.roles()
    command, drilled = " ".join(("drill", *options)), site.scenario.drilled
    site.run(other, "crm", "--wait", "resource", "clear", drilled)  # no drill begins while a move is in force
    since = now()
    result = site.run(other, "quorate", "drill", drilled, "--yes", "--json", *options, codes=(0, 1))
    outages = site.outages(since, other)
    report = json.loads(result.stdout)
    if result.returncode:
        reason = "; ".join(report["refused"])
        is_expected = command in site.scenario.refusals and site.scenario.refusals[command] in reason and not outages
        yield command, [Row(subject=drilled, result=Result.REFUSED if is_expected else Result.MISS, remark=reason)]
    else:
        yield command, _judge(site, claims.claims_of_drill(report), outages, is_itemized=True)


def try_hard_drill(site: Site) -> Rows:
    while (active := site.roles()[0]) not in site.fenced_nodes(since=0):  # the drill demands a tested fence device
        site.run(site.peer(active), "stonith_admin", "--reboot", active)
        site.restore()
    yield from try_drill(site, "--hard")


def try_power_loss(site: Site) -> Rows:
    """Judge `quorate prove` by a power cut of the active node."""
    active, other = site.roles()
    proof, fault = site.report(other, "prove"), f"{active} loses power"
    predicted = claims.claims_of_proof(proof, fault, active)
    yield f"prove: {fault}", _judge(site, predicted, site.cut_power(active, other))


def try_failed_stop(site: Site) -> Rows:
    """Judge `quorate prove` by a planned move in which a stop fails."""
    (active, other), primitive = site.roles(), site.scenario.edited
    resource = next((name for name, members in site.scenario.members.items() if primitive in members), primitive)
    fault = f"{primitive} is moved, its stop fails"
    predicted = claims.claims_of_proof(site.report(other, "prove"), fault, active)
    site.run(active, "touch", f"/run/{primitive}.unstoppable")  # the fencing removes it
    since = now()
    try:
        site.run(other, "crm", "resource", "ban", resource, active)
        site.await_fencing(active, since)
        outages = site.outages(since, other)
    finally:
        site.run(other, "crm", "resource", "clear", resource)
    yield f"prove: {fault}", _judge(site, predicted, outages)


def try_doctor(site: Site) -> Rows:
    """Cut the power of the active node and of each one that the doctor names. It must name what then stays down."""
    active, other = site.roles()
    by_node = {active: [], **claims.claims_of_doctor(site.report(other, "doctor"), _names(site))}
    for number, (node, predicted) in enumerate(by_node.items()):
        if number:
            site.restore()
        outages = site.cut_power(node, site.peer(node))
        lasting = {name: periods[-1:] for name, periods in outages.items() if periods[-1].end == STAYS_DOWN}
        yield f"doctor: loss of {node}", _judge(site, predicted, lasting)


def try_update(site: Site) -> Rows:
    """Judge the plan of an update by its run. A program that does nothing stands in for the package manager."""
    _, other = site.roles()
    for node in site.scenario.nodes:
        site.run(node, "sh", "-c", "setsid quorate updater </dev/null >>/var/log/updater.log 2>&1 &")
    site.run(other, "crm", "resource", "cleanup")  # no update begins while a failure is recorded
    site.restore()
    command = ["quorate", "update", "--program", "/bin/true", "--reboot", "never", "--watch", "1"]
    command += site.scenario.update_options
    plan = site.run(other, *command, "--plan").stdout
    since = now()
    try:
        site.run(other, *command, "--yes", "--no-wait", codes=(3,))
        _follow_update(site, other)
        outages = site.outages(since, other)
    finally:
        site.run(other, "quorate", "update", "abandon", codes=None)  # fails if the run is over, as it should be
    yield "update", _judge(site, claims.claims_of_update(plan), outages, is_itemized=True)


def _follow_update(site: Site, node: str) -> None:
    """Wait until an update is done, and switch Patroni over when it asks for that."""

    def is_over() -> bool:
        result = site.lab.run(node, ["quorate", "update", "status", "--json"], check=False)
        if not result.stdout:  # it is this node's turn
            return False
        run = json.loads(result.stdout)["run"]
        if run is not None and run["awaits_switchover_from"] and site.databases is not None:
            if site.databases.settle()[0] == run["awaits_switchover_from"]:
                site.databases.switch_over()
        return run is None or result.returncode != 3

    site.stack.wait_until("the update is over", is_over, timeout=COMMAND_TIMEOUT_S, interval_s=2, backs_off=False)
    site.run(node, "quorate", "update", "status")  # fails if the run has stopped


# In the order of their execution. The last five remove a part of the past.
TRIALS: Mapping[str, Callable[[Site], Rows]] = {
    "console": try_console,
    "standby": try_standby,
    "stop": try_stop,
    "apply": try_apply,
    "prove": try_power_loss,
    "doctor": try_doctor,
    "failed-stop": try_failed_stop,
    "drill": try_drill,
    "hard-drill": try_hard_drill,
    "update": try_update,
    "advice": follow_advice,
}
