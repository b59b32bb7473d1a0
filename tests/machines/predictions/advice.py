"""Executes the command lines that the doctor and `quorate prove` recommend, and checks that nothing gets worse."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from typing import Any

import msgspec

from .judge import Health, Result, Row, regressions
from .outages import now
from .site import Site

# The programs that act only on the lab's cluster. A node shares its kernel and /usr with the host, so no other
# program is run. A line that is neither run nor listed in `_NOT_RUN` is a miss.
_CLUSTER_PROGRAMS = re.compile(r"(quorate|crm|crm_\w+|cibadmin|stonith_admin|patronictl) ")
_NOT_RUN: Mapping[str, str] = {  # the reason, by a pattern of the line
    r"^#": "a comment",
}
_PLACEHOLDER = re.compile(r"(?<![\w-])(?!INFINITY)[A-Z][A-Z_-]{2,}\b|<\w+>|\.\.\.")


class Advice(msgspec.Struct, frozen=True):
    """The lines that one finding or one fault recommends together."""

    command: str
    lines: tuple[str, ...]


def recommendations(diagnosis: Mapping[str, Any], proof: Mapping[str, Any]) -> list[Advice]:
    """Return the advice in the JSON of the doctor and of the proof, with the commands that their sentences quote."""
    advice = []
    for finding in diagnosis["findings"]:
        quoted = re.findall(r"`([^`]* [^`]*)`", finding["remedy"])
        advice.append(Advice("doctor", tuple(dict.fromkeys((*finding["lines"], *quoted)))))
    advice += [Advice("prove", tuple(fault["remedy"])) for fault in proof["faults"]]
    return [item for item in dict.fromkeys(advice) if item.lines]


def _examine(site: Site, node: str) -> tuple[Health, list[Advice]]:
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
    pending, seen = list(current), set(current)
    if not pending:
        yield "advice", [Row(subject="none is given", result=Result.OK)]
    while pending:
        advice = pending.pop(0)
        if advice not in current:  # earlier advice has removed its cause
            site.add_leftovers()
            health, current = _examine(site, node)
        if advice in current:
            rows = [_execute(site, node, line) for line in advice.lines]
        else:
            rows = [Row(subject=line, result=Result.NOT_RUN, remark="no longer advised") for line in advice.lines]
        if any(row.result is not Result.NOT_RUN for row in rows):
            site.outages(now(), node)
            before, (health, current) = health, _examine(site, node)
            rows += [Row(subject="afterwards", result=Result.MISS, remark=text) for text in regressions(before, health)]
        pending += [item for item in current if item not in seen]
        seen.update(current)
        yield f"advice of {advice.command}", rows


def _execute(site: Site, node: str, line: str) -> Row:
    if reason := next((reason for pattern, reason in _NOT_RUN.items() if re.search(pattern, line)), ""):
        return Row(subject=line, result=Result.NOT_RUN, remark=reason)
    if not _CLUSTER_PROGRAMS.match(line) or _PLACEHOLDER.search(line):
        return Row(subject=line, result=Result.MISS, remark="advice.py does not know how to run it")
    result = site.run(node, "sh", "-c", line, codes=None)
    if result.returncode:
        remark = f"exit code {result.returncode}: {' '.join((result.stderr or result.stdout).split())[-200:]}"
        return Row(subject=line, result=Result.MISS, remark=remark)
    return Row(subject=line, result=Result.OK)
