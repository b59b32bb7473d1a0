"""Prints the codes and fields in the JSON documents that a checkout produces, in each of its test situations.

It runs with that checkout's `src` and `tests` on Python's path, so the status comes from that release's own manager.
"""

from __future__ import annotations

import json
from collections import defaultdict
from collections.abc import Iterator
from typing import Any

import msgspec

import quorate
from quorate.console.reading import snapshot as snapshots
from quorate.console.reading.resources import explain_placement
from quorate.console.reading.status import build_console_status
from quorate.diagnosis import doctor
from quorate.tools.explain.command import format_explanation
from quorate.tools.explain.overview import format_overview
from quorate.tools.invocation import capturing_invocation
from tests.unit.diagnosis.doctor import clusters, states, verdict_helpers


def list_situations() -> Iterator[tuple[str, Any]]:
    """Yield the name and status reply of each situation: those of the health summary, and each kind of failure."""
    for name, (state, more, _) in verdict_helpers.MATRIX.items():
        yield name, state.reply(**more)
    for task, rc, status, reason in (
        ("start", 1, 0, "no licence"), ("start", 1, 2, ""), ("start", 5, 0, ""), ("start", 6, 0, "no port"),
        ("start", 42, 0, ""), ("stop", 1, 0, "busy"), ("monitor", 7, 0, "crashed"),
    ):  # fmt: skip
        interval_ms, count = (9000, "2") if task == "monitor" else (0, "INFINITY")
        record = states.ran("app", task, rc, status=status, reason=reason, interval_ms=interval_ms)
        if status:  # An action that timed out has used all its time.
            record = record.replace('exec-time="7"', 'exec-time="20000"')
        state = states.cluster(
            states.up("power") + states.history("app", record),
            resources=states.resource("app", migration_threshold="2") + states.resource("next") + states.POWER,
            constraints='<rsc_colocation id="c" rsc="next" with-rsc="app" score="INFINITY"/>',
            attributes={1: {f"fail-count-app#{task}_{interval_ms}": count}},
        )
        yield f"{task} ends with code {rc} and status {status}", state.reply()


def list_documents(reply: Any) -> Iterator[tuple[str, Any]]:
    call = capturing_invocation("quorate", environ={"TZ": "UTC"})[0]
    now = msgspec.structs.replace(call, wall_clock=lambda: states.NOW).now()
    snapshot, cib = snapshots.build_snapshot(reply, now), snapshots.parse_cib(reply)
    yield "status", msgspec.to_builtins(msgspec.structs.replace(reply, cib=None))
    yield "/status", msgspec.to_builtins(build_console_status(snapshot, {}))
    yield "explain", json.loads(format_overview(cib.copy().root, now, reply, True))
    facts = clusters.facts(configuration=cib, running_cluster=doctor.RunningClusterFacts(status=reply), now=now)
    yield "doctor", [{"code": finding.code} for finding in doctor.examine_cluster(facts).findings]
    for name in (rsc.id for rsc in snapshot.cluster.resources if not rsc.is_fencing_device):
        text = format_explanation(cib.copy().root, now, name, None, True, reply.wait_reasons)
        yield f"explain {name}", json.loads(text)
        yield f"/resources/{name}/why", msgspec.to_builtins(explain_placement(snapshot, name))


def list_codes(value: Any, path: str) -> Iterator[tuple[str, str]]:
    """Yield each code with its path, as `code` or `code(field,field)`. Only the outermost message has its own path."""
    if isinstance(value, dict):
        if value.get("code") and not value.get("said"):
            yield path, f"{value['code']}({','.join(sorted(value.get('fields', ())))})".removesuffix("()")
        for key, child in value.items():
            yield from list_codes(child, path if path.endswith(".fields") else f"{path}.{key}")
    elif isinstance(value, list | tuple):
        for child in value:
            yield from list_codes(child, path)


def main() -> None:
    print(quorate.__path__[0])
    for situation, reply in list_situations():
        codes = defaultdict(set)
        for name, document in list_documents(reply):
            for path, code in list_codes(document, f"{name} "):
                codes[path.strip()].add(code)
        for path in sorted(codes):
            print(situation, path, " ".join(sorted(codes[path])), sep="\t")


if __name__ == "__main__":
    main()
