"""Sample cluster data for the console, used by the tests and for the manual's screenshots."""

from __future__ import annotations

from msgspec.structs import replace

from quorate.console.values import (
    Arbiter,
    Bar,
    Change,
    Choice,
    DownPeriod,
    Downtime,
    Effects,
    Failure,
    Fault,
    Incident,
    Level,
    Link,
    Mark,
    Node,
    NodeReasons,
    Outage,
    Place,
    Proof,
    Question,
    Reason,
    Resource,
    Status,
    Text,
    TimeLine,
    Why,
)
from quorate.model.sentences import Field, say

NOW = 1_797_823_329  # 2026-12-21 03:22:09 UTC
HOSTILE = "<img src=x onerror=alert(1)>\"'&amp;\x07\u202e{names}</script>"


def told(text: str, code: str = "", level: Level = "notice", **fields: Field) -> Text:
    return Text(text=text, code=code, level=level, localized_text=say(code, **fields) if code else None)


def running(name: str, node: str, agent: str = "ocf:heartbeat:Dummy") -> Resource:
    return Resource(id=name, kind="primitive", agent=agent, state="running", places=(Place(node=node, role="Started"),))


def group(name: str, node: str, *names: str) -> Resource:
    return Resource(
        id=name,
        kind="group",
        state="running",
        places=(Place(node=node, role="Started"),),
        children=tuple(running(each, node) for each in names),
    )


DATABASE = replace(group("database", "db2", "filesystem", "pgsql", "address"), addresses=("10.0.0.100",))
STORAGE = Resource(
    id="storage",
    kind="clone",
    state="running",
    places=(Place(node="db1", role="Unpromoted"), Place(node="db2", role="Promoted")),
    children=(running("drbd", "db2", "ocf:linbit:drbd"),),
)
WEB = running("web", "db1", "ocf:heartbeat:nginx")
FENCES = tuple(
    running(f"fence-{node}", other, "stonith:fence_ipmilan") for node, other in (("db1", "db2"), ("db2", "db1"))
)
NODES = (
    Node(name="db1", id=1, state="online", console="https://db1.example:5561/"),
    Node(
        name="db2",
        id=2,
        state="online",
        is_here=True,
        is_dc=True,
        console="https://db2.example:5561/",
        attributes={"site": "east"},
    ),
    Node(name="db3", id=3, state="online", console="https://db3.example:5561/"),
)
LINKS = tuple(
    Link(node="db2", peer=peer, name=name, kind="udp", address=f"10.{net}.0.{number}:694", is_up=True)
    for number, peer in ((1, "db1"), (3, "db3"))
    for net, name in enumerate(("front", "back"))
)
EARLIER = Incident(
    id="web-db1",
    text=told("web failed on db1", "cluster.incident-failure", "warning", resource="web", node="db1"),
    began_at=NOW - 80_000,
    ended_at=NOW - 79_993,
    nodes=("db1",),
    resources=("web",),
)

HEALTHY = Status(
    cluster="shop",
    node="db2",
    version="0.41.7",
    at=NOW,
    etag="41-7",
    verdict=told("All is well: 3 services are running, 3 nodes are online", "cluster.well", "ok", services=3, nodes=3),
    is_quorate=True,
    votes=3,
    expected_votes=3,
    dc="db2",
    nodes=NODES,
    links=LINKS,
    arbiters=(Arbiter(name="lock", kind="lock", state="granted"),),
    resources=(DATABASE, STORAGE, WEB, *FENCES),
    incidents=(EARLIER,),
)

TAKEOVER = Question(
    id="17",
    text=told("db1 is lost. Fail over its services?", "cluster.takeover", "error", node="db1"),
    node="db1",
    until=NOW + 1080,
    choices=(
        Choice(word="now", text=told("Fail over now", "cluster.say-now", "warning", node="db1")),
        Choice(word="no", text=told("Do not fail over", "cluster.say-no", node="db1")),
    ),
)
LOSS = Incident(
    id="db1-5e0c3a91",
    text=told("db1 was lost", "cluster.incident-lost", "error", node="db1"),
    began_at=NOW - 600,
    nodes=("db1",),
    resources=("web",),
)
LOST = replace(
    HEALTHY,
    etag="41-9",
    verdict=told(
        "db1 is lost. It is unknown whether web still runs there",
        "cluster.down-unseen",
        "error",
        nodes=("db1",),
        names=("web",),
        fails="",
        waits="",
    ),
    votes=2,
    questions=(TAKEOVER,),
    nodes=(replace(NODES[0], state="absent", since=NOW - 600), *NODES[1:]),
    links=tuple(replace(link, is_up=link.peer != "db1") for link in LINKS),
    resources=(
        DATABASE,
        replace(STORAGE, state="partly", places=(Place(node="db2", role="Promoted"),)),
        replace(
            WEB,
            state="unknown",
            text=told(
                "It may still run on db1, which the cluster cannot reach",
                "cluster.where-unknown",
                "error",
                nodes=("db1",),
            ),
        ),
        *FENCES,
    ),
    incidents=(LOSS, EARLIER),
)

CRASH = Failure(
    resource="pgsql",
    node="db2",
    operation="monitor",
    interval_ms=10_000,
    code=7,
    reason="not running",
    exit_reason="FATAL: could not write to file",
    at=NOW - 90,
)
FAILED = replace(
    HEALTHY,
    etag="42-1",
    verdict=told("database is down", "cluster.down", "error", names=("database",)),
    notes=(Text(text="The disk of db2 is almost full", level="warning", command="quorate doctor"),),
    resources=(
        replace(
            DATABASE,
            state="failed",
            places=(),
            children=(
                DATABASE.children[0],
                replace(DATABASE.children[1], state="failed", places=(), failures=(CRASH,)),
                replace(DATABASE.children[2], state="stopped", places=()),
            ),
            text=told(
                "monitor failed on db2: FATAL: could not write to file",
                "cluster.failed-there",
                "error",
                operation="monitor",
                node="db2",
                nodes=("db2",),
                last="",
                reason="FATAL: could not write to file",
            ),
        ),
        STORAGE,
        replace(WEB, failures=(replace(CRASH, resource="web", node="db1", exit_reason=""),)),
        *FENCES,
    ),
)
FAILED = replace(
    FAILED,
    outage=Outage(
        services=("database",),
        cause=FAILED.resources[0].text,
        next_step=told("Fix the cause", "outage.fix-and-clean-up", "error", name="pgsql"),
        commands=("crm resource cleanup pgsql",),
    ),
)


def hostile() -> Status:
    """Return a status in which every externally supplied text is an injection attempt or very long."""
    name = "x" * 120
    bad = Text(text=HOSTILE, level="error", command=HOSTILE)
    place = (Place(node=HOSTILE, role=HOSTILE),)
    failure = replace(
        CRASH, resource=HOSTILE, node=HOSTILE, operation=HOSTILE, code=99, reason=HOSTILE, exit_reason=HOSTILE * 9
    )
    inner = Resource(
        id=f"{HOSTILE}1", kind="primitive", agent=HOSTILE, state="failed", places=place, failures=(failure,), text=bad
    )
    return replace(
        HEALTHY,
        cluster=HOSTILE,
        version=HOSTILE,
        verdict=bad,
        notes=(bad,),
        outage=Outage(services=(HOSTILE,), cause=bad, next_step=bad, commands=(HOSTILE,), details=(bad,)),
        questions=(
            Question(id=HOSTILE, text=bad, node=HOSTILE, choices=(Choice(word=HOSTILE, text=bad, confirm=HOSTILE),)),
        ),
        nodes=(
            replace(NODES[1], name=HOSTILE, attributes={HOSTILE: HOSTILE}),
            replace(NODES[0], name=name, console="javascript:alert(1)"),
        ),
        links=(Link(node=HOSTILE, peer=name, name=HOSTILE, kind=HOSTILE, address=HOSTILE, is_up=False),),
        arbiters=(Arbiter(name=HOSTILE, kind=HOSTILE, state="silent", text=HOSTILE),),
        resources=(
            replace(inner, id=HOSTILE, kind="group", children=(inner,), addresses=(HOSTILE,)),
            replace(WEB, id=name),
        ),
        incidents=(replace(LOSS, id=HOSTILE, text=bad),),
    )


def why(name: str) -> Why:
    return Why(
        resource=name,
        text=told(f"{name} runs on db2 and stays there", "cluster.why-stays", "ok", name=name, nodes=("db2",)),
        nodes=(
            NodeReasons(
                node="db2",
                verdict="chosen",
                score=100,
                reasons=(
                    Reason(
                        kind="stickiness",
                        text=Text(text="it runs there, and resource-stickiness of database holds it (+100)"),
                        score=100,
                    ),
                ),
            ),
            NodeReasons(
                node="db1",
                verdict="possible",
                score=0,
                moves=(
                    Text(
                        text=f"if the score of {name} on db1 were higher by 101",
                        command=f"crm resource move {name} db1",
                    ),
                ),
            ),
            NodeReasons(
                node="db3",
                verdict="forbidden",
                score=-1_000_000,
                reasons=(
                    Reason(
                        kind="location",
                        subject="no-data-on-db3",
                        text=Text(text="location constraint no-data-on-db3 (-INFINITY)"),
                        score=-1_000_000,
                    ),
                ),
                moves=(
                    Text(
                        text="if the constraint no-data-on-db3 were removed",
                        command="crm configure delete no-data-on-db3",
                    ),
                ),
            ),
        ),
    )


def _marks() -> tuple[Mark, ...]:
    began = LOSS.began_at
    return (
        Mark(at=began, node="db1", kind="lost", text=told("db1 was lost", "cluster.mark-lost", "error", node="db1")),
        Mark(
            at=began + 1,
            node="db1",
            kind="fencing",
            text=Text(text="db2 begins to fence db1 (reboot): peer is no longer part of the cluster"),
        ),
        Mark(at=began + 6, node="db1", kind="fenced", text=Text(text="db1 is off by the word of fence-db1")),
        Mark(
            at=began + 7,
            node="db2",
            kind="start",
            text=told("web was started", "cluster.mark-start", "ok", resource="web"),
            resource="web",
        ),
        Mark(
            at=began + 48, node="db1", kind="return", text=told("db1 is back", "cluster.mark-return", "ok", node="db1")
        ),
    )


TIME_LINE = TimeLine(
    incident=replace(
        LOSS,
        text=told("db1 was lost and fenced", "cluster.incident-fenced", "warning", node="db1"),
        ended_at=LOSS.began_at + 48,
    ),
    marks=_marks(),
    downtimes=(Downtime(resource="web", min_s=8.2, max_s=8.2),),
    cause=told("db1 stopped answering on all heartbeat links", "losses.silent", node="db1", during=""),
    next_step=told("Check the power, the network and the kernel log of db1", "losses.step-node", node="db1"),
    down_periods=(DownPeriod(resource="web", began_at=LOSS.began_at, ended_at=LOSS.began_at + 8),),
    bars=(
        Bar(resource="web", node="db1", role="Started", ended_at=LOSS.began_at),
        Bar(resource="web", node="db2", role="Started", began_at=LOSS.began_at + 8),
        Bar(resource="database", node="db2", role="Started"),
        Bar(resource="storage", node="db2", role="Promoted"),
        Bar(resource="storage", node="db1", role="Unpromoted", ended_at=LOSS.began_at),
        Bar(resource="storage", node="db1", role="Unpromoted", began_at=LOSS.began_at + 50),
    ),
)

STEPS = (
    "stop address on db2",
    "stop pgsql on db2",
    "stop filesystem on db2",
    "demote storage on db2",
    "promote storage on db1",
    "start filesystem on db1",
    "start pgsql on db1",
    "start address on db1",
)
EFFECTS = Effects(
    etag="41-9",
    text=told("database is unavailable for about 4.2 s", "effects.away", names=("database",), longest_ms=4200),
    actions=tuple(Text(text=step) for step in STEPS),
    difference=(
        '- <rsc_location id="old" rsc="database" node="db2" score="50"/>',
        '+ <rsc_location id="cli-prefer-database" rsc="database" node="db1" score="INFINITY"/>',
    ),
    stopped_s={"database": 4.2},
    leftovers=(
        Text(
            text="The constraint cli-prefer-database stays until it is cleared",
            command="crm resource clear database",
        ),
    ),
    findings=(Text(text="database can run only on db1, as configured", level="warning"),),
)
CHANGE = Change(id="faster-checks", by="root", created_at=NOW - 300, effects=EFFECTS)

FAULTS = (
    Fault(
        id="c2",
        text="db1 and fence-db1 lose power",
        kind="node",
        verdict="stays-down",
        faults_at_once=2,
        services=("database",),
        why="database, until somebody confirms that db1 is off",
        remedy=("crm configure property priority-fencing-delay=10s",),
    ),
    Fault(
        id="c3",
        text="db1 loses power",
        kind="node",
        verdict="outage",
        seconds=8.2,
        services=("web",),
        why="web; db1 is fenced",
    ),
    Fault(id="c4", text="db3 loses power", kind="node", verdict="survives"),
)
PROOFS = (
    Proof(
        state="done",
        version="0.41",
        began_at=NOW - 90,
        ended_at=NOW - 60,
        faults=FAULTS,
        not_simulated=("bundle proxy",),
        fencing_problems=("fence-db2 fences nobody: the start has failed on every node",),
        is_maintained=True,
    ),
    Proof(
        state="done",
        change="faster-checks",
        version="0.41",
        began_at=NOW - 50,
        ended_at=NOW - 20,
        faults=(FAULTS[0], replace(FAULTS[1], change="worse", previous_verdict="3 s"), FAULTS[2]),
    ),
)
