"""Executes the command lines that the doctor and `quorate prove` recommend, and checks that nothing gets worse."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from typing import Any

from .judge import Health, Result, Row, regressions
from .outages import now
from .site import Site

# A node shares its kernel with the host, so only the cluster's own programs are run. A line that is neither run nor
# listed in `_NOT_RUN` is a miss.
_CLUSTER_PROGRAMS = re.compile(r"(quorate|crm|crm_\w+|cibadmin|stonith_admin|patronictl) ")
_NOT_RUN: Mapping[str, str] = {  # the reason, by a pattern of the line
    r"^in quorate\.toml": "a setting, not a command line",
}
_ON_EVERY_NODE = ("quorate setup",)
_PLACEHOLDER = re.compile(r"(?<![\w-])(?!INFINITY)[A-Z][A-Z_-]{2,}\b|<\w+>|\.\.\.")


Advice = tuple[str, ...]  # the lines that one finding or one fault recommends together


def recommendations(diagnosis: Mapping[str, Any], proof: Mapping[str, Any]) -> dict[Advice, str]:
    """Return the advice in the JSON of the doctor and of the proof, each with the commands that give it.

    A command that the doctor quotes in a remedy counts too, and a comment line does not.
    """
    of_doctor = [
        tuple(dict.fromkeys((*finding["lines"], *re.findall(r"`([^`]* [^`]*)`", finding["remedy"]))))
        for finding in diagnosis["findings"]
    ]
    of_proof = [tuple(line for line in fault["remedy"] if not line.startswith("#")) for fault in proof["faults"]]
    sources = {"doctor": of_doctor, "prove": of_proof}
    return {
        advice: " and ".join(command for command in sources if advice in sources[command])
        for advice in (*sources["doctor"], *sources["prove"])
        if advice
    }


def _examine(site: Site, node: str) -> tuple[Health, dict[Advice, str]]:
    diagnosis, proof = site.report(node, "doctor"), site.report(node, "prove")
    health = Health(
        placement=site.observer.placement(),
        findings={f"{finding['code']} [{finding['where']}]" for finding in diagnosis["findings"]},
        verdicts={fault["fault"]: fault["verdict"] for fault in proof["faults"]},
    )
    return health, recommendations(diagnosis, proof)


def follow_advice(site: Site) -> Iterator[tuple[str, list[Row]]]:
    """Follow each piece of advice once, also what is only recommended after an earlier one was followed."""
    site.add_leftovers()
    _, node = site.roles()
    health, current = _examine(site, node)
    pending, sources = list(current), dict(current)
    if not pending:
        yield "advice", [Row(subject="none is given", result=Result.OK)]
    while pending:
        advice = pending.pop(0)
        if advice not in current:  # earlier advice has removed its cause
            site.add_leftovers()
            health, current = _examine(site, node)
        if advice in current:
            rows = [_execute(site, node, line) for line in advice]
        else:
            rows = [Row(subject=line, result=Result.NOT_RUN, remark="no longer advised") for line in advice]
        if any(row.result is not Result.NOT_RUN for row in rows):
            site.outages(now(), node)
            before, (health, current) = health, _examine(site, node)
            rows += [Row(subject="afterwards", result=Result.MISS, remark=text) for text in regressions(before, health)]
        pending += [item for item in current if item not in sources]
        sources = current | sources
        yield f"advice of {sources[advice]}", rows


def _execute(site: Site, node: str, line: str) -> Row:
    if reason := next((reason for pattern, reason in _NOT_RUN.items() if re.search(pattern, line)), ""):
        return Row(subject=line, result=Result.NOT_RUN, remark=reason)
    if not _CLUSTER_PROGRAMS.match(line) or _PLACEHOLDER.search(line):
        return Row(subject=line, result=Result.MISS, remark="advice.py does not know how to run it")
    if fencing := re.fullmatch(r"stonith_admin --reboot (\w+)", line):  # the doctor says to type it on another node
        node = site.peer(fencing[1])
    command = line.replace("quorate set ", "quorate set --yes ")  # A person would confirm this at the terminal.
    for host in site.scenario.nodes if line in _ON_EVERY_NODE else (node,):
        result = site.run(host, "sh", "-c", command, codes=None)
        if result.returncode:
            remark = f"exit code {result.returncode}: {' '.join((result.stderr or result.stdout).split())[-200:]}"
            return Row(subject=line, result=Result.MISS, remark=remark)
    if fencing:
        site.restore()  # it also says to fence one node at a time
    return Row(subject=line, result=Result.OK)
