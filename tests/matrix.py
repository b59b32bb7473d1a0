"""Print a matrix of cluster states for review: the facts of each state, then what each status view says about it.

Run it with `python -m tests.matrix` or `make simulate ONLY=matrix`. The reader judges whether each view's first sentence is true,
whether it is the most important one, and whether the suggested next step helps. The states and their expected message
codes are in tests/unit/diagnosis/doctor/test_verdict.py.
"""

from __future__ import annotations

from collections.abc import Iterator

from lxml import html

from quorate.console.reading.snapshot import build_snapshot
from quorate.console.reading.status import build_console_status as console_status
from quorate.diagnosis.doctor import MachineFacts, RunningClusterFacts, examine_cluster
from quorate.model.cib import Cib
from quorate.model.dates.zones import UTC, LocalTime
from quorate.model.messages.peer_requests import MachineProblem
from quorate.model.messages.protocol import StatusReply
from quorate.model.state.fencings import FencingAttempts
from quorate.tools.doctor import text as doctor_text
from quorate.tools.doctor.gathering import GatheredFacts
from quorate.tools.explain.overview import format_overview
from quorate.tools.monitor.status import build_status
from quorate.tools.monitor.text import BANNER_PREFIX, render
from tests.console.standin import StandIn, application
from tests.unit.console.asking import ask
from tests.unit.diagnosis.doctor import clusters
from tests.unit.diagnosis.doctor.states import NOW, State
from tests.unit.diagnosis.doctor.verdict_helpers import MATRIX

_PRESENCES = {
    "online": "is up",
    "lost": "has vanished without a word, and nobody has confirmed that its power is off",
    "down": "is powered off (confirmed)",
    "left": "was shut down cleanly by an administrator",
}
_KINDS = {"primitive": "service", "group": "group of services"}
_IN_REST = ("Resource management is DISABLED", "The cluster will")  # crm_mon's own status lines
_MEANINGS = {"1": "error", "2": "wrong argument", "5": "not installed", "7": "not running"}


def truth(state: State, more: dict[str, object]) -> Iterator[str]:
    """Yield the facts of a state, read from the CIB and the test's parameters without using quorate's status code."""
    root = state.cib.root
    names = {str(i): f"n{i}" for i in range(1, len(state.presences) + 1)}
    for name, presence in zip(names.values(), state.presences, strict=True):
        yield f"{name} {_PRESENCES[presence]}"
    for pair in root.iterfind("configuration/crm_config//nvpair"):
        yield f"cluster option {pair.get('name')}={pair.get('value')}"
    for node in root.iterfind("configuration/nodes/node"):
        for pair in node.iterfind(".//nvpair"):
            yield f"node {node.get('uname')} has {pair.get('name')}={pair.get('value')}"
    for pair in root.iterfind("configuration/rsc_defaults//nvpair"):
        yield f"default of all services {pair.get('name')}={pair.get('value')}"
    yield from _configured(root.find("configuration/resources"), "")
    for each in root.iterfind("configuration/constraints/*"):
        yield "constraint: " + " ".join(
            [each.tag.removeprefix("rsc_"), *(f"{name}={value}" for name, value in each.items())]
        )
    for each in root.iterfind("status/tickets/ticket_state"):
        yield f"ticket {each.get('id')}: granted={each.get('granted')}"
    for node in root.iterfind("status/node_state"):
        for resource in node.iter("lrm_resource"):
            yield f"on {node.get('uname')}: {resource.get('id')}: " + ", then ".join(map(_operation, resource))
        for pair in node.iterfind("transient_attributes//nvpair"):
            yield f"on {node.get('uname')}: {pair.get('name')}={pair.get('value')}"
    for name, value in more.items():
        yield from _beside(name, value)


def _beside(name: str, value: object) -> Iterator[str]:
    """Yield the facts that are not in the CIB."""
    if name == "fences":
        for fence in value:  # type: ignore[attr-defined]
            when = "an earlier boot of " if fence.boot_id == "former" else ""
            yield f"fencing of {when}{fence.target} with {fence.device}, because {fence.cause}: {fence.state} {fence.reason}".rstrip()
    elif name == "arbiter":
        kind = {"manual": "a person is asked before a lost node's services are taken over; nobody has answered yet"}
        yield kind.get(value.kind, f"an arbiter of kind {value.kind} has a vote")  # type: ignore[attr-defined]
    elif name == "incidents":
        for fact in (fact for incident in value for fact in incident.facts):  # type: ignore[attr-defined]
            yield f"earlier on {fact.node}: {fact.operation} of {fact.resource} {fact.kind.value}: {fact.reason_text}"
    elif name == "silent":
        yield "that arbiter does not answer"
    elif name == "links":
        yield "of the two heartbeat links to n2, a is down and b is up"
    elif name == "configuration_synced":
        yield "n1, where one looks, has not received the cluster's state yet: what it knows is from before it was started"


def _configured(element: object, inside: str) -> Iterator[str]:
    for each in element:  # type: ignore[attr-defined]
        if each.tag not in ("primitive", "group", "clone"):
            continue
        kind = "fence device" if each.get("class") == "stonith" else _KINDS.get(each.tag, each.tag)
        options = "".join(
            f", {pair.get('name')}={pair.get('value')}" for pair in each.iterfind("meta_attributes/nvpair")
        )
        yield f"configured{inside}: {kind} {each.get('id')}{options}"
        yield from _configured(each, f" in {each.get('id')}")


def _operation(record: object) -> str:
    get = record.get  # type: ignore[attr-defined]
    at = f"{(int(get('last-rc-change')) - NOW)} s"
    if get("op-status") == "-1":
        return f"{get('operation')} is under way"
    rc = get("rc-code")
    ended = {"0": "worked", "8": "worked (is promoted)"}.get(rc) or f"failed with {rc} ({_MEANINGS.get(rc, '')})"
    return f"{get('operation')} {ended} at {at}"


def told(found: StatusReply) -> Iterator[tuple[str, str]]:
    """Yield the name of each status view and the text that its user sees."""
    now, cib = LocalTime(NOW, UTC), Cib.parse(found.cib or b"")
    lines = render(build_status(cib.root, now, reply=found)).splitlines()
    first = [line for line in lines if line.startswith(BANNER_PREFIX) or any(each in line for each in _IN_REST)]
    yield "crm status", "\n".join(first or ["(no line of its own above the summary)"])
    yield "quorate explain", format_overview(cib.root, NOW, found, as_json=False)
    yield "quorate doctor", _doctor(found, cib)
    page = console_status(build_snapshot(found, now), {})
    yield "console, first page", _console(StandIn(page))
    yield "API, verdict of /status", f"{page.verdict.level}: {page.verdict.text} [{page.verdict.command}]"


def _doctor(found: StatusReply, cib: Cib) -> str:
    """Return the first two findings and the last line of `quorate doctor`, on an otherwise healthy machine."""
    silent = [
        MachineProblem(
            is_fatal=False, place=f"arbiter {each.name}", localized_message="it does not answer", code="arbiter-faulty"
        )
        for each in found.arbiters
        if each.last_verdict == "silent"
    ]
    tried = {node.name: FencingAttempts(succeeded_at=NOW - 3600, device="power") for node in found.nodes}
    machine, settings = MachineFacts(problems=tuple(silent)), clusters.sized(len(found.nodes))
    facts = clusters.facts(
        settings,
        cib,
        now=NOW,
        fencing_attempts=tried,
        machine=machine,
        running_cluster=RunningClusterFacts(status=found),
    )
    diagnosis = examine_cluster(facts)
    gathered = GatheredFacts(facts=facts, sources="quorate.toml, this machine and the running cluster")
    paragraphs = doctor_text.format_report(diagnosis, gathered).split("\n\n")[1:]
    return "\n".join([*paragraphs[:-1][:2], "...", paragraphs[-1].splitlines()[-1]])


def _console(cluster: StandIn) -> str:
    page = html.document_fromstring(ask(application(cluster), "GET", "/").text)
    (verdict,) = page.xpath("//section[contains(@class, 'verdict')]")
    below = verdict.xpath(
        "following-sibling::section[@class='question']/* | following-sibling::p[contains(@class, 'note')]"
    )
    return "\n".join(line for each in (*verdict, *below) if (line := " ".join(" ".join(each.itertext()).split())))


def main() -> None:
    for number, (name, (state, more, _)) in enumerate(MATRIX.items(), 1):
        print(f"\n## {number}. {name}\nTrue state (times count from the moment of looking):")
        for line in truth(state, more):
            print(f"- {line}")
        for place, text in told(state.reply(**more)):
            print(f"\n{place}:")
            print("\n".join(f"    {line}".rstrip() for line in text.splitlines()))


if __name__ == "__main__":
    main()
