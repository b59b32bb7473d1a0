"""The verdict: a summary of the cluster's current state, as a list of statements (`Point`) with the most important
first.

The console, `crm_mon`, the doctor, the API and the metrics all show it. The order is: what is down, then what the next
node failure would take down, then the rest. The first point is the overall answer, so it must be true on its own. Only
what the manager or the CIB status knows is reported, and nothing that is already over.

`Said` and `Sentence` are localized messages. An arbiter is a tie-breaker outside the cluster.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence

from msgspec.structs import replace

from quorate.core.scheduler.working_set import Resource, ResourceVariant
from quorate.model.arbiters import NATURES, Nature, Verdict
from quorate.model.cib import Cib, options_at
from quorate.model.fencing.devices import read_devices
from quorate.model.messages.protocol import LinkState, StatusReply
from quorate.model.sentences import Said, Sentence, say
from quorate.model.words import problem_and_remedy

from .condition import UNDER_WAY, culprit, is_disabled, lacks_promoted, serves
from .findings import Level, Point, Rank, remark
from .next_loss import Bound, barred_by_failures, bound, crowded
from .seen import (
    AT_REST,
    ClusterStates,
    found_twice,
    more_time,
    not_tried,
    perhaps_twice,
    primitives_of,
    since,
    why_down,
)

_IF_OVER = say("cluster.if-over")  # introduces a command that undoes an operator's setting
_ONES_WORD = ("stonith_admin --confirm", "quorate takeover")  # these assert a fact, and help only if it is true
_OF_SETTINGS = (  # warnings about settings that the operator chose
    "manager.fencing-off",
    "promise.fencing-off",
    "manager.quorum-ignored",
    "manager.two-accepted",
    "manager.nodes-accepted",
)


def verdict(cib: Cib, now: int, reply: StatusReply) -> tuple[Point, ...]:
    """Return the summary of the cluster: at least one point, the most important first. `cib` is the CIB that came with
    `reply`.
    """
    if not reply.configuration_synced:
        return (remark("error", "not-joined", node=reply.node),)
    if not reply.nodes or cib.root.find("status/node_state") is None:  # hidden by ACLs
        return (remark("warning", "nodes-hidden"),)
    seen = ClusterStates(cib, now, reply)
    points = [*_down(seen), *(replace(point, rank=Rank.NEXT) for point in _next(seen))]
    return (*points, *(replace(point, rank=Rank.REST) for point in _rest(seen, points)))


def _down(seen: ClusterStates) -> Iterator[Point]:
    """Yield the points about what is down now."""
    reply, lost = seen.reply, seen.those("absent", "fencing")
    yield from found_twice(seen)
    if not _goes_on_alone(reply) and (not reply.quorate or any(waiting.stops_all for waiting in reply.waiting)):
        yield _standstill(reply)
    if seen.ws.stop_all:
        yield replace(
            remark("error", "stopped-all"), step=_IF_OVER, commands=("crm configure property stop-all-resources=false",)
        )
        return
    down = [rsc for rsc, state in seen.services if not serves(rsc) and state not in (*UNDER_WAY, "blocked", "unknown")]
    blocked = [rsc for rsc, state in seen.services if not serves(rsc) and state == "blocked"]
    unpromoted = [rsc for rsc in down if lacks_promoted(rsc) and any(part.running_on for part in primitives_of(rsc))]
    stopped = [rsc for rsc in down if rsc not in unpromoted]
    unseen = [rsc for rsc, state in seen.services if state == "unknown"]
    at_work = tuple(rsc.id for rsc, state in seen.services if state in UNDER_WAY and not serves(rsc))
    if stopped:
        found = _stopped(seen, stopped, lost)
        yield (
            _about(seen, stopped, found) if reply.quorate else replace(found, services=tuple(rsc.id for rsc in stopped))
        )
    if unpromoted:
        yield _about(seen, unpromoted, remark("error", "unpromoted", names=tuple(rsc.id for rsc in unpromoted)))
    if blocked:
        found = _about(seen, blocked, remark("error", "stuck", names=tuple(rsc.id for rsc in blocked)))
        yield replace(found, step=say("cluster.end-it", name=blocked[0].id))
    there = tuple(
        dict.fromkeys(
            node.name for rsc in unseen for part in primitives_of(rsc) for node in part.running_on if node.unclean
        )
    )
    if unseen:
        names = tuple(rsc.id for rsc in unseen)
        asked = {each.node for each in reply.questions}
        is_fenced, is_asked = {*there} <= {*seen.those("fencing")}, bool(asked & {*there})
        code = "down-fencing" if is_fenced else "down-asked" if is_asked else "down-unseen"
        told = remark(
            "error", code, names=names, nodes=there, **(_untaken(reply, names, there) if code == "down-unseen" else {})
        )
        yield replace(
            told, services=names, since=seen.lost_since, step=_step(reply, there), commands=_commands(reply, there)
        )
    if at_work:
        yield _at_work(seen, at_work)
    if fenced := tuple(name for name in seen.those("fencing") if name not in there):
        yield replace(remark("warning", "being-fenced", nodes=fenced), since=seen.lost_since)
    elif (others := tuple(name for name in lost if name not in there)) and not (stopped and reply.quorate):
        commands = _commands(reply, others)
        runs: Said = "" if down or blocked or unseen or at_work else say("cluster.and-all-run")
        # Every start has to wait until these nodes are fenced.
        is_awaited = any(node.name in others for node in reply.nodes) and seen.ws.fencing_enabled
        if runs and reply.quorate and seen.services and is_awaited:
            runs = say("cluster.and-all-run-once")
        told = replace(
            remark("warning", "lost", nodes=others, runs=runs), since=seen.lost_since, step=_step(reply, others)
        )
        yield replace(told, commands=commands)


def _at_work(seen: ClusterStates, names: tuple[str, ...]) -> Point:
    """Return the point for services that are being started, stopped or probed."""
    states = {state for rsc, state in seen.services if rsc.id in names}
    work = say("cluster.work-start") if states == {"starting"} else say("cluster.work-stop")
    work = say("cluster.work-both") if len(states) > 1 else work
    parts = [part for rsc, _ in seen.services if rsc.id in names for part in primitives_of(rsc)]
    if states == {"starting"} and all(part.is_looked_for and not part.running_on for part in parts):
        work = say("cluster.work-look")
    return replace(remark("notice", "at-work", names=names, work=work), services=names)


def _commands(reply: StatusReply, nodes: Collection[str]) -> tuple[str, ...]:
    """Return the command that queries the device that failed to fence one of the nodes, or else the commands that
    answer the failover question about the first of them.
    """
    if device := _failing_device(reply, nodes):
        return (f"stonith_admin --query {device}",)
    asked = next((each.node for each in reply.questions if each.node in nodes and "now" in each.words), None)
    return () if asked is None else (f"quorate takeover now {asked}", f"quorate takeover no {asked}")


def _failing_device(reply: StatusReply, nodes: Collection[str]) -> str:
    """Return the device that failed to fence one of the nodes, or "" if the manager names none."""
    for each in reply.waiting:
        look = each.said.fields.get("look") if each.said is not None and each.said.fields.get("node") in nodes else None
        while isinstance(look, Sentence) and look.code != "manager.fencing-fails":
            look = look.fields.get("look")
        if isinstance(look, Sentence):
            return str(look.fields["device"])
    return ""


def _untaken(reply: StatusReply, names: tuple[str, ...], nodes: Collection[str]) -> dict[str, Said]:
    """Return the message fields that say why the services of lost nodes are not started elsewhere.

    A partition without quorum cannot know what the other nodes do.
    """
    fails: Said = say("cluster.and-fencing-fails") if _failing_device(reply, nodes) else ""
    return {"fails": fails, "waits": say("cluster.so-it-waits", names=names) if reply.quorate else ""}


def _step(reply: StatusReply, nodes: Collection[str]) -> Said:
    """Return the manager's advice for the first of these lost nodes."""
    told = (each.said for each in reply.waiting if each.said is not None and each.said.fields.get("node") in nodes)
    return next((step for said in told if (step := problem_and_remedy(said)[1])), "")


def _goes_on_alone(reply: StatusReply) -> bool:
    """Return whether this partition continues without quorum, because it is configured to."""
    return not reply.quorate and "fence" in reply.rights


def _standstill(reply: StatusReply) -> Point:
    """Return the point that the cluster cannot act, with what the manager is waiting for."""
    waiting = next((each for each in reply.waiting if each.stops_all), None)
    found = remark("error", "stands-still" if reply.quorate else "no-quorum")
    if waiting is None:
        return found
    why, step = (waiting.text, "") if waiting.said is None else problem_and_remedy(waiting.said)
    if waiting.code == "votes":  # `point` already says this
        why = ""
    elif waiting.code == "scheduler":
        why = say("cluster.scheduler-fails", node=reply.dc or "")
    commands = (waiting.command,) if waiting.command and not waiting.command.startswith(_ONES_WORD) else ()
    return replace(found, why=why, step=step, commands=commands)


def _stopped(seen: ClusterStates, down: Sequence[Resource], lost: tuple[str, ...]) -> Point:
    names = tuple(rsc.id for rsc in down)
    if lost and not seen.reply.quorate:
        return remark("error", "down-here", names=names)
    if lost:
        return remark("error", "down-lost", names=names, nodes=lost)
    part = culprit(down[0]) if len(down) == 1 else None
    if part is not None:
        return remark("error", "down-part", name=down[0].id, part=part.id)
    return remark("error", "down", names=names)


def _about(seen: ClusterStates, services: Sequence[Resource], point: Point) -> Point:
    """Return the point with these services, the reason of the first service that has one, and the step to take."""
    told = ((rsc, why) for rsc in services if (why := why_down(seen, culprit(rsc) or rsc)))
    first, why = next(told, (services[0], ""))
    blamed = culprit(first) or first
    names = tuple(rsc.id for rsc in services)
    if isinstance(why, Sentence) and why.code in AT_REST and seen.resting:
        return replace(point, services=names, why=why, since=since(blamed), step=_IF_OVER, commands=seen.waking())
    untried = not_tried(seen, blamed) if why and not serves(first) else ()
    step = say("cluster.not-tried", nodes=untried) if untried else more_time(blamed)
    if why and len(services) > 1 and not (isinstance(why, Sentence) and why.code in AT_REST):
        why = say("cluster.of-one", name=blamed.id, why=why)
    return replace(
        point,
        services=names,
        why=why,
        since=since(blamed),
        step=step,
        commands=(f"quorate explain {blamed.history_id}",),
    )


def _next(seen: ClusterStates) -> Iterator[Point]:
    """Yield the points about what the next node failure would take down."""
    reply = seen.reply
    yield from _updated(reply)
    if reply.questions:
        lost = {
            name
            for rsc, state in seen.services
            if state == "unknown"
            for part in primitives_of(rsc)
            for name in _names_of(part)
        }
        if nodes := tuple(dict.fromkeys(each.node for each in reply.questions if each.node not in lost)):
            yield replace(remark("warning", "question", nodes=nodes), step=_step(reply, nodes))
    if seen.ws.maintenance_mode:
        yield replace(
            remark("notice", "unwatched"), step=_IF_OVER, commands=("crm configure property maintenance-mode=false",)
        )
        return
    if not reply.quorate and "fence" not in reply.rights:  # with no-quorum-policy=ignore, everything continues
        return
    yield from perhaps_twice(seen)
    yield from _unfenced(seen)  # first, as in the doctor, because it persists after the offline nodes are back
    if away := _thin(reply):  # then any further node failure is an outage, fenced or not
        yield replace(remark("warning", "next-quorum", nodes=away), step=_back(seen, away))
    running = [rsc for rsc, state in seen.services if serves(rsc) and state != "unknown"]
    yield from _bound(seen, [found for rsc in running if rsc.managed and (found := bound(seen.ws, rsc)) is not None])
    yield from _crowded(seen)
    if unmanaged := [rsc for rsc in running if not rsc.managed and not rsc.blocked]:
        names = tuple(rsc.id for rsc in unmanaged)
        yield replace(
            remark("notice", "unmanaged", names=names),
            services=names,
            step=_IF_OVER,
            commands=(_managing(unmanaged[0]),),
        )
    if _goes_on_alone(reply):
        yield remark("warning", "quorum-ignored")


def _updated(reply: StatusReply) -> Iterator[Point]:
    """Yield the points about a rolling update. They come first, because the update is why a node is offline or empty."""
    for said in reply.sentences:
        if said.code.startswith("update."):
            what, step = problem_and_remedy(said)
            level: Level = "warning" if said.code in ("update.is-stopped", "update.awaits-release") else "notice"
            yield Point(
                level=level, said=say("cluster.update", what=what), step=step, commands=("quorate update status",)
            )


def _back(seen: ClusterStates, away: Collection[str]) -> Said:
    """Return the advice on bringing back nodes that are off, or "".

    There is none for a lost node, which must be dealt with first, or for a node that an update brings back itself. If
    quorum is ignored, a node that starts and sees no peer may continue alone too, so the advice differs.
    """
    if not {*away} <= {*seen.those("off")} or any(node.is_updated and node.name in away for node in seen.ws.nodes):
        return ""
    if all(node.presence == "left" for node in seen.reply.nodes if node.name in away):
        return say("cluster.bring-back-left", nodes=tuple(away))
    if _goes_on_alone(seen.reply):
        return say("cluster.bring-back-seen", node=seen.reply.node, nodes=tuple(away))
    return say("cluster.bring-back", nodes=tuple(away))


def _names_of(part: Resource) -> Iterator[str]:
    return (node.name for node in part.running_on)


def _thin(reply: StatusReply) -> tuple[str, ...]:
    """Return the absent nodes without which one more failure loses quorum."""
    told = next((said for said in reply.sentences if said.code == "manager.thin-quorum"), None)
    return () if told is None else tuple(map(str, told.fields["nodes"]))  # type: ignore[arg-type]  # names


def _managing(rsc: Resource) -> str:
    """Return the command that makes the cluster manage the resource again."""
    resting = [node.name for part in primitives_of(rsc) for node in part.running_on if node.maintenance]
    if resting:
        return f"crm node ready {resting[0]}"
    return f"crm resource maintenance {rsc.id} off" if rsc.maintenance else f"crm resource manage {rsc.id}"


def _unfenced(seen: ClusterStates) -> Iterator[Point]:
    found = [each for each in seen.unfenceable if not each.has_booted]
    if stopped := [each for each in found if each.devices]:
        devices = tuple(dict.fromkeys(device for each in stopped for device in each.devices))
        nodes = tuple(each.node for each in stopped)
        is_every = {device.id for device in read_devices(seen.cib)} <= {*devices}
        told = remark("warning", "next-none-fenced" if is_every else "next-unfenced", nodes=nodes, devices=devices)
        yield replace(told, commands=(f"quorate explain {devices[0]}",))
    if failed := tuple(each.node for each in found if not each.devices):
        yield replace(remark("warning", "next-untried", nodes=failed), commands=("quorate doctor",))


def _bound(seen: ClusterStates, found: Sequence[Bound]) -> Iterator[Point]:
    """Yield the points about services that can run on no other node, one for each reason."""
    alone = [each for each in found if each.why == "alone"]
    resting, off = seen.resting, seen.those("off")
    if alone and resting:
        told = remark(
            "warning", "next-resting", names=_names(alone), node=alone[0].node, others=resting, how=_how(seen, resting)
        )
        yield replace(told, services=_names(alone), step=_IF_OVER, commands=seen.waking())
    elif alone and off and not seen.those("absent", "fencing", "joining"):
        told = remark("warning", "next-alone", names=_names(alone), node=alone[0].node, others=off)
        yield replace(told, services=_names(alone), step=_back(seen, off))
    for why, level, command in _BOUND:
        if these := [each for each in found if each.why == why]:
            here = tuple(dict.fromkeys(each.node for each in these))
            others = tuple(dict.fromkeys(name for each in these for name in each.others))
            told = remark(level, f"next-{why}", names=_names(these), nodes=here, others=others)
            if why == "failed":
                needing = tuple(dict.fromkeys(name for each in these for name in each.needed_by))
                told = remark(
                    level,
                    "next-failed",
                    names=_names(these),
                    nodes=here,
                    others=others,
                    needed=say("cluster.needed-by", names=needing) if needing else "",
                )
            step: Said = say("cluster.if-unwanted") if why == "banned" else ""
            step = say("cluster.mend-there", name=these[0].service) if why == "failed" else step
            yield replace(told, services=_names(these), step=step, commands=(f"{command} {these[0].service}",))


def _crowded(seen: ClusterStates) -> Iterator[Point]:
    """Yield a point for each node whose services would not fit into the memory of the other nodes."""
    for each in crowded(seen.cib, seen.ws.now, seen.reply.usage):
        yield Point(level="warning", said=each.said, services=each.services, commands=("quorate usage",))


# The reason, the level of its point, and the command to suggest.
_BOUND: tuple[tuple[str, Level, str], ...] = (
    ("failed", "warning", "quorate explain"),
    ("unready", "warning", "quorate explain"),
    ("banned", "warning", "crm resource clear"),
    ("unhealthy", "warning", "quorate explain"),
    ("apart", "notice", "quorate explain"),
    ("configured", "notice", "quorate explain"),
)


def _how(seen: ClusterStates, resting: Sequence[str]) -> Sentence:
    """Return the message that says whether these nodes are in standby, in maintenance, or some of each."""
    standby = [seen.ws.node_by_name[name].standby for name in resting]
    if all(standby):
        return say("cluster.in-standby")
    return say("cluster.at-rest") if any(standby) else say("cluster.in-maintenance")


def _names(found: Sequence[Bound]) -> tuple[str, ...]:
    return tuple(each.service for each in found)


def _rest(seen: ClusterStates, before: Sequence[Point]) -> Iterator[Point]:
    """Yield the remaining points, or an overall statement if there are none at all. `before` has the points so far."""
    reply = seen.reply
    runs: Said = "" if before else say("cluster.all-run")
    here = seen.those("online")
    found = []
    if partly := [rsc for rsc, state in seen.services if state == "partly" and serves(rsc)]:
        found.append(_about(seen, partly, remark("warning", "partly", names=tuple(rsc.id for rsc in partly))))
    if at_work := tuple(rsc.id for rsc, state in seen.services if state in UNDER_WAY and serves(rsc)):
        found.append(_at_work(seen, at_work))
    if silent := [each for each in reply.arbiters if each.last == Verdict.SILENT.value]:
        may_object = any(NATURES.get(each.kind) is Nature.VETO for each in silent)
        risk: Said = say("cluster.arbiter-needed") if _needs_arbiter(seen, may_object=may_object) else ""
        told = remark("warning", "arbiter", names=tuple(each.name for each in silent), runs=runs, risk=risk)
        found.append(replace(told, commands=("quorate arbiters",)))
    if dead := [link for link in reply.links if link.peer in here and not link.up]:
        told = remark("warning", "links-down", count=len(dead), runs=runs, where=_silent(reply, dead))
        found.append(replace(told, commands=("quorate links",)))
    thin = _thin(reply) if any(point.code == "next-quorum" for point in before) else ()
    if (off := tuple(name for name in seen.those("off") if name not in thin)) and all(
        point.code != "next-alone" for point in before
    ):
        found.append(replace(remark("notice", "off", nodes=off, runs=runs), step=_back(seen, off)))
    if doubtful := tuple(each.node for each in seen.unfenceable if each.has_booted):
        found.append(
            replace(remark("notice", "fencing-doubtful", nodes=doubtful, runs=runs), commands=("quorate doctor",))
        )
    found += _in_part(seen)
    found += _failed_before(seen, before, runs)
    yield from found
    if before or found:
        return
    if warnings := [said for said in reply.sentences if said.code not in _OF_SETTINGS]:
        yield remark("warning", "warned", count=len(warnings), first=warnings[0])
    elif seen.services:
        yield remark("ok", "well", services=len(seen.services), nodes=len(here))
    elif seen.without_ticket:
        names = tuple(rsc.id for rsc in seen.without_ticket)
        tickets = tuple(dict.fromkeys(each.ticket.id for rsc in seen.without_ticket for each in rsc.tickets))
        told = remark("notice", "no-ticket", names=names, tickets=tickets)
        yield replace(told, services=names, step=say("cluster.on-other-site"), commands=("crm_ticket --info",))
    elif seen.disabled:
        told = remark("notice", "none-wanted", names=seen.disabled)
        yield replace(told, services=seen.disabled, step=_IF_OVER, commands=(f"crm resource start {seen.disabled[0]}",))
    else:
        has_defence = not seen.ws.fencing_enabled or bool(read_devices(seen.cib))
        yield (
            remark("ok", "nothing")
            if has_defence
            else replace(remark("notice", "nothing-unfenced"), commands=("quorate doctor",))
        )


def _needs_arbiter(seen: ClusterStates, *, may_object: bool) -> bool:
    """Return whether the cluster needs an arbiter, because without its vote one more node failure loses quorum.

    If the arbiter `can_veto`, its silence counts as a veto as soon as a node is lost. That removes all the partition's
    permissions, regardless of votes and policy.
    """
    reply = seen.reply
    if not reply.quorate or _thin(reply):
        return False
    if may_object or not reply.expected_votes:
        return may_object
    most = max((node.votes for node in reply.nodes if node.in_view), default=0)
    stops = options_at(seen.cib, seen.ws.now).policy not in ("ignore", "freeze")
    return stops and reply.votes - most < reply.expected_votes // 2 + 1


def _silent(reply: StatusReply, dead: Sequence[LinkState]) -> Sentence:
    """Return the message that says which peers are not heard on which link, and which links remain."""
    peers, names = tuple(dict.fromkeys(link.peer for link in dead)), {link.link for link in dead}
    if len(names) > 1:
        return say("cluster.links-silent", count=len(dead), paths=tuple(f"{link.peer} ({link.link})" for link in dead))
    left = tuple(dict.fromkeys(link.link for link in reply.links if link.up and link.peer in peers))
    risk: Said = say("cluster.link-needed", links=left, node=reply.node, nodes=peers) if left else ""
    return say("cluster.link-silent", nodes=peers, link=dead[0].link, risk=risk)


def _in_part(seen: ClusterStates) -> Iterator[Point]:
    """Yield a point for each group in which the operator has stopped a member while the rest runs."""
    for rsc, _ in seen.services:
        stopped = (
            [part.id for part in rsc.children if is_disabled(part) and not part.running_on]
            if rsc.kind is ResourceVariant.GROUP
            else []
        )
        if stopped and serves(rsc):
            told = remark("notice", "in-part", name=rsc.id, parts=tuple(stopped))
            yield replace(told, services=(rsc.id,), step=_IF_OVER, commands=(f"crm resource start {stopped[0]}",))


def _failed_before(seen: ClusterStates, before: Sequence[Point], runs: Said) -> Iterator[Point]:
    """Yield a point for the running services whose failures have not been cleaned up."""
    told = {name for point in before for name in point.services}
    places = {
        rsc.id: tuple(
            dict.fromkeys(each.node.name for part in primitives_of(rsc) for each in part.failures if each.node.online)
        )
        for rsc, state in seen.services
        if state == "running" and serves(rsc) and rsc.id not in told
    }
    if names := tuple(name for name, nodes in places.items() if nodes):
        nodes = tuple(dict.fromkeys(node for name in names for node in places[name]))
        barred = tuple(
            dict.fromkeys(
                node for rsc, _ in seen.services if rsc.id in names for node in barred_by_failures(seen.ws, rsc)
            )
        )
        point = remark(
            "notice",
            "failed-before",
            names=names,
            nodes=nodes,
            runs=runs,
            barred=say("cluster.barred", nodes=barred) if barred else "",
        )
        yield replace(point, services=names, commands=(f"quorate explain {names[0]}",))
