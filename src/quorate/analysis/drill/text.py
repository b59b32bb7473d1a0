"""What `quorate drill` says."""

from __future__ import annotations

import json
from collections.abc import Iterator

from quorate.model.words import in_words

from .check import Checked

READY, WARNED, LACKING, UNSEEN = 0, 1, 2, 3  # exit codes, as of the doctor
WORDS = {"error": "CANNOT START", "warning": "MAY FAIL"}


def exit_code(checked: Checked) -> int:
    severities = {each.severity for each in checked.lacks}
    return LACKING if "error" in severities else UNSEEN if checked.unseen else WARNED if severities else READY


def of_check(checked: Checked) -> Iterator[str]:
    for node in dict.fromkeys(each.node for each in checked.lacks):
        for severity, word in WORDS.items():
            for lack in checked.lacks:
                if (lack.node, lack.severity) == (node, severity):
                    yield f"{word:<13} {' '.join(lack.services)} on {node}: {in_words(lack.said)}"
    for each in checked.unseen:
        yield f"{'NOT CHECKED':<13} {each}"
    yield from (f"{'NOTE':<13} {each}" for each in checked.notes)
    yield verdict(checked)


def verdict(checked: Checked) -> str:
    names = [service.id for service in checked.services]
    several = "s" if len(names) != 1 else ""
    if not names:
        return "There is no service to check"
    bad = sorted({each.node for each in checked.lacks if each.severity == "error"})
    if bad:
        which = [
            service.id for service in checked.services if any(each.severity == "error" for each in checked.of(service))
        ]
        return f"NOT READY: {' and '.join(bad)} could not start {', '.join(which)}. Nothing was started or stopped"
    if len(checked.nodes) < 2:
        return f"UNKNOWN: only {' and '.join(checked.nodes) or 'no node'} answered, so nothing was compared"
    places = " and ".join(checked.nodes)
    if checked.lacks:
        return f"PERHAPS: {places} differ, so a takeover may fail. Nothing was started or stopped"
    return f"READY: nothing was found that would keep {places} from starting {len(names)} service{several} ({checked.took_s:.0f} s)"


def as_json(checked: Checked) -> str:
    return json.dumps(
        {
            "exit_code": exit_code(checked),
            "verdict": verdict(checked),
            "nodes": checked.nodes,
            "services": [service.id for service in checked.services],
            "lacks": [
                {
                    "node": lack.node,
                    "services": lack.services,
                    "severity": lack.severity,
                    "code": lack.said.code,
                    "text": in_words(lack.said),
                }
                for lack in checked.lacks
            ],
            "not_checked": checked.unseen,
            "notes": checked.notes,
        },
        indent=2,
        ensure_ascii=False,
    )
