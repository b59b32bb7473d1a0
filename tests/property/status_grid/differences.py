"""The deliberate differences from Pacemaker 3, which docs/dev/compatibility.md lists. No other is tolerated."""

from __future__ import annotations

import re
from typing import NamedTuple

from .cells import Cell


class Difference(NamedTuple):
    """Patterns for the command lines in which a difference may occur, and for its facts."""

    lines: str
    facts: str


DIFFERENCES = {
    "version": Difference("", r"- @(api-version=2\.38|version=3\.0\.0)$|\+ @(api-version=2\.25|version=2\.1\.5)$"),
    "members of a filtered group": Difference("--resource=(app|front)", r"(- .*=1|\+ .*=2)(?<=@number_resources=.)$"),
    "failures of a group": Difference(
        "--resource=stack", r"\+ (/failures|$|Failed Resource Actions:|  \* app[ _].* on node2 )"
    ),
    "empty summary": Difference("--exclude=all --include=maint-mode", r"\+ (/summary|Cluster Summary:)$"),
    "guest connection": Difference("crm_mon.*text -n", r"\+ +\* guest\t\(ocf:pacemaker:remote\)"),
    "ticket lines": Difference("text", r"[-+] (  \* )?(held|paused|bare|named):?\s(granted|revoked)"),
    "ban of a role": Difference(
        "text", r"[-+]   \* no-promotion\tprevents dbs from running (in Promoted role|as promoted) on node2"
    ),
    "attribute of 0.4": Difference("crm_ticket.*xml -G", r"\+ /attribute\b|- /tickets\b"),
    "wrapped constraints": Difference(
        "text -c( -t held)?$", r"[-+] +</?(xpath-query|rsc_ticket|resource_set|resource_ref)\b"
    ),
    "members of a set": Difference("xml -c( -t paused)?$", r"- /resources/resource$|\+ /resources/resource\[idle\]"),
    "error messages": Difference("crm_ticket", r"\+ /status/errors|- /status/errors/error$"),
    "cleanup message": Difference("text -C.* named", r"\+ Cleaned up named$"),
}

# The command lines for which quorate keeps its released exit code, with that code and Pacemaker's.
EXIT_CODES = {
    r" -[gr] -t| -D granted -t| -C -t held": (4, 107),
    r" -G \w+( -d 5)?$": (64, 105),
    r" -D owner -t (named|nosuch)": (0, 105),
    r" -C -f -t nosuch": (105, 0),
}
NAMES = (*DIFFERENCES, "exit codes")

# Pacemaker 3 has reworded these results of operations. quorate has printed 2.1's words, which scripts may match.
RESULT_WORDS = {
    "OK": "ok", "Promoted": "promoted", "Not running": "not running", "Error occurred": "error", "Done": "complete",
    "No exit status available": "unknown",
}  # fmt: skip
_RESULT = re.compile(
    rf"""(rc_text="|status="|rc=\d+ \(|returned '|on \w+ '|status=')({"|".join(RESULT_WORDS)})(?=["')])"""
)


def restate_results(output: str) -> str:
    """Return Pacemaker's output with quorate's words for the results of operations."""
    return _RESULT.sub(lambda match: match[1] + RESULT_WORDS[match[2]], output)


def explain(cell: Cell, fact: str) -> str | None:
    """Return the name of the deliberate difference to which a fact belongs, if there is one."""
    for name, difference in DIFFERENCES.items():
        if re.search(difference.lines, cell.line) and re.match(difference.facts, fact):
            return name
    for lines, (our_code, their_code) in EXIT_CODES.items():
        code = {"+": our_code, "-": their_code}.get(fact[0])
        facts = rf". ((exit code |/status@code=){code}$|/status@message=|/status/errors$)"
        if cell.line.startswith("crm_ticket") and re.search(lines, cell.line) and re.match(facts, fact):
            return "exit codes"
    return None
