"""What is listed about remote nodes, guest nodes, bundles and fencing."""

from __future__ import annotations

from collections import Counter

from tests.property.grid.cluster import Fact
from tests.property.grid.configuration import LINKS_WITH_REMOTE_PROBES, PREFERENCES, name_primitive
from tests.property.grid.listed.terms import UNMANAGED, Difference, Policy, Weakness, has_link, list_nodes
from tests.property.grid.table import Cell

_BUNDLES = ("bundle", "promotable-bundle")
_GUESTS = ("guest", *_BUNDLES)
_START_LINKS = ("order", "on-top", "order-set", "ticket-stop", "ticket-freeze", "ticket-fence")
_PROMOTE_LINKS = ("promote-order", "on-promoted", "ticket-demote")
_DESCENTS = ("stop", "demote")


def _is_spared(difference: Difference, fact: Fact) -> bool:
    """Return whether the fact says that quorate stops or demotes something less often."""
    return fact.kind in _DESCENTS and not difference.is_extra(fact)


def _is_kept(difference: Difference, fact: Fact) -> bool:
    """Return whether the fact says that quorate stops less, or keeps a role that the peer gives up."""
    if fact.kind in ("started", "promoted"):
        return difference.is_extra(fact) or fact._replace(kind="promoted") in difference.ours
    is_unannounced = fact.kind == "notify" and fact.detail.endswith(_DESCENTS) and not difference.is_extra(fact)
    return is_unannounced or _is_spared(difference, fact)


def _is_of_b(fact: Fact) -> bool:
    """Return whether the fact concerns b, or the resource that a set puts between a and b."""
    return fact.resource.startswith(("b", "z"))


def _count_stops(facts: Counter[Fact], resource: str) -> int:
    return sum(count for fact, count in facts.items() if (fact.kind, fact.resource) == ("stop", resource))


def _has_lost_unmanaged_guest(difference: Difference) -> bool:
    cell = difference.cell
    is_lost = any(Fact("fence", node=node) in difference.ours for node in PREFERENCES)
    return is_lost and cell.a in _GUESTS and cell.state in UNMANAGED


def _is_lost_with_host(difference: Difference, fact: Fact) -> bool:
    """Accept the fencing of the guest node, in place of the stops that Pacemaker sends there."""
    if not _has_lost_unmanaged_guest(difference) or not fact.node.startswith("a-"):
        return False
    return difference.is_extra(fact) if fact.kind == "fence" else _is_spared(difference, fact)


def _is_beside_unfenced_guest(difference: Difference, fact: Fact) -> bool:
    cell = difference.cell
    is_stuck = cell.state == "blocked" and cell.a in _GUESTS or _has_lost_unmanaged_guest(difference)
    is_device_stopped = _count_stops(difference.theirs, "power") > _count_stops(difference.ours, "power")
    is_left = fact.kind == "started" and bool(list_nodes(difference.ours, "started", fact.resource))
    is_unmoved = is_left and not _count_stops(difference.ours, fact.resource)
    return is_stuck and is_device_stopped and (is_unmoved or _is_kept(difference, fact))


def _is_with_blocked_host(difference: Difference, fact: Fact) -> bool:
    cell = difference.cell
    is_blocked = cell.a in ("remote", "guest") and cell.state == "blocked"
    is_colocated = cell.link in ("with", "with-set", "promoted-with") and cell.way == "forward"
    return is_blocked and is_colocated and _is_of_b(fact) and _is_kept(difference, fact)


def _is_on_kept_node(difference: Difference, fact: Fact) -> bool:
    cell = difference.cell
    is_beneath = (cell.state, cell.way, cell.b) == ("blocked", "backward", "remote") and cell.link in _START_LINKS
    is_connected = bool(list_nodes(difference.ours, "started", "b")) and not _count_stops(difference.ours, "b")
    return is_beneath and is_connected and fact.resource == "b-tenant" and _is_kept(difference, fact)


def _is_after_lost_provider(difference: Difference, fact: Fact) -> bool:
    """Accept that b does not start, or stops, when the fenced a has the role nowhere and cannot be recovered."""
    cell = difference.cell
    role = "promoted" if cell.link in _PROMOTE_LINKS else "started"
    is_fenced = any(Fact("fence", node=node) in difference.ours for node in PREFERENCES)
    is_gone = not any(
        list_nodes(facts, role, name_primitive("a", cell.a)) for facts in (difference.ours, difference.theirs)
    )
    if not (is_fenced and is_gone and cell.state in UNMANAGED and cell.way == "forward" and _is_of_b(fact)):
        return False
    if cell.link == "ticket-fence":
        return _is_spared(difference, fact)
    is_down = fact.kind == ("stop" if difference.is_extra(fact) else "started")
    return cell.a == "promotable-bundle" and cell.link in _PROMOTE_LINKS and is_down


def _is_moved_without_probe(difference: Difference, fact: Fact) -> bool:
    """Accept that b completes the moves that Pacemaker begins too, and that it then runs on another node."""
    cell, ours, theirs = difference.cell, difference.ours, difference.theirs
    if (difference.stage, cell.a, cell.state) != ("state", "remote", "failed"):
        return False
    if cell.link not in ("with", "near", "apart", "away") or not _is_of_b(fact):
        return False
    if fact.kind == "started":
        return len(list_nodes(ours, "started", fact.resource)) == len(list_nodes(theirs, "started", fact.resource))
    is_move_begun = cell.b in ("migratable", "remote") or _count_stops(theirs, fact.resource) > 0
    return fact.kind in ("stop", "migrate_to") and is_move_begun


def _is_replica_moved_without_probe(difference: Difference, fact: Fact) -> bool:
    is_drawn = difference.cell.matches("a=remote,b=bundle,link=near,way=backward,state=failed")
    is_replica = fact.resource in ("b-0", "b-podman-0") or fact.node == "b-0"
    is_moved_once = (fact.kind, difference.ours[fact]) == ("stop", 1) and Fact(
        "started", "b1", "b-0"
    ) in difference.ours
    return difference.stage == "state" and is_drawn and is_replica and is_moved_once


def _is_left_connected(difference: Difference, fact: Fact) -> bool:
    cell = difference.cell
    is_up = bool(list_nodes(difference.ours, "started", "a-tenant"))
    is_guest = (cell.a, cell.state) == ("guest", "maintenance") and fact.resource in ("a-node", "a-tenant")
    return is_guest and is_up and _is_kept(difference, fact)


def _is_repeated_reset(difference: Difference, fact: Fact) -> bool:
    cell = difference.cell
    is_retried = (cell.a, cell.state, cell.event) == ("guest", "failed", "change-a")
    return is_retried and fact == Fact("fence", node="a-node") and 0 < difference.ours[fact] < difference.theirs[fact]


def _is_implied_demotion(difference: Difference, fact: Fact) -> bool:
    is_fenced = has_link(difference.cell, "ticket-fence") and Fact("fence", node=fact.node) in difference.ours
    return is_fenced and fact.kind == "demote" and not difference.is_extra(fact)


def _is_demoted_for_ticket(difference: Difference, fact: Fact) -> bool:
    cell = difference.cell
    _, holder, _ = cell.links[0]
    if (cell.link, cell.event, cell.kinds[holder]) != ("ticket-demote", "revoke", "promotable-bundle"):
        return False
    is_demoted = fact.kind in ("demote", "started") if difference.is_extra(fact) else fact.kind == "promoted"
    is_announced = fact.kind == "notify" and fact.detail.endswith("demote") and difference.is_extra(fact)
    return fact.resource == f"{holder}1" and (is_demoted or is_announced)


def _is_changed_after_demotion(difference: Difference, fact: Fact) -> bool:
    """Accept the restart of a changed instance that Pacemaker overlooks, and of what is ordered after it."""
    cell = difference.cell
    verb, _, name = cell.event.partition("-")
    if (difference.stage, verb) != ("event", "change"):
        return False
    primitive = f"{name}1"
    is_role_lost = cell.state == "unpromoted" or (cell.state in ("failed", "blocked") and cell.link == "on-promoted")
    if not (is_role_lost and cell.kinds[name].startswith("promotable") and difference.is_extra(fact)):
        return False
    is_overlooked = _count_stops(difference.ours, primitive) > _count_stops(difference.theirs, primitive)
    is_dependent = name == "a" and (cell.link, cell.way) == ("order", "forward") and _is_of_b(fact)
    return is_overlooked and fact.kind in ("stop", "notify") and (fact.resource == primitive or is_dependent)


def _is_spared_by_bundle(difference: Difference, fact: Fact) -> bool:
    cell = difference.cell
    is_after = cell.a in _BUNDLES and (cell.state, cell.way) == ("failed", "forward")
    return is_after and difference.stage == "event" and _is_of_b(fact) and _is_spared(difference, fact)


def _is_beside_unmoved_replica(difference: Difference, fact: Fact) -> bool:
    is_staying = Fact("started", "a-podman-0", "n1") in difference.ours
    is_other_moved = _count_stops(difference.theirs, "a-podman-1") > 0 or Fact("fence", node="n2") in difference.theirs
    is_ordered = difference.cell.link in _START_LINKS
    return is_ordered and is_staying and is_other_moved and _is_spared_by_bundle(difference, fact)


def _is_spared_by_probe(difference: Difference, fact: Fact) -> bool:
    cell = difference.cell
    is_ordered = cell.link in (*_START_LINKS, *_PROMOTE_LINKS)
    return cell.event == "undo" and is_ordered and _is_spared_by_bundle(difference, fact)


def _is_spared_by_failed_promotion(difference: Difference, fact: Fact) -> bool:
    """Accept that b needs no stop on a node where it has not started, because the promotion there did not happen."""
    is_unpromoted = not any(list_nodes(facts, "promoted", "a1") for facts in (difference.ours, difference.theirs))
    is_unstarted = not list_nodes(difference.ours, "started", fact.resource)
    is_ordered = difference.cell.link == "on-promoted"
    return is_ordered and is_unpromoted and is_unstarted and _is_spared_by_bundle(difference, fact)


def _is_after_awaited_stop(difference: Difference, fact: Fact) -> bool:
    """Accept that the replica whose stop has failed is recovered, because its provider has yet to stop."""
    cell = difference.cell
    if cell.a not in _BUNDLES or (cell.state, cell.way, cell.notify) != ("blocked", "backward", "yes"):
        return False
    is_recovered = Fact("failed", "a1", "a-1") in difference.theirs and Fact("started", "a1", "a-1") in difference.ours
    is_of_bundle = (fact.resource or fact.node).startswith("a")
    return (
        cell.link in _START_LINKS
        and is_recovered
        and is_of_bundle
        and difference.is_extra(fact) != (fact.kind == "failed")
    )


def _has_remote_after_order(cell: Cell) -> bool:
    return cell.link in LINKS_WITH_REMOTE_PROBES and any(
        link in (*_START_LINKS, *_PROMOTE_LINKS, "start-start") and cell.kinds[y] == "remote"
        for link, _, y in cell.links
    )


def _has_interleaved_after_bundle(cell: Cell) -> bool:
    link, x, y = cell.links[0]
    is_service_down = x == "a" and link in _START_LINKS and cell.state in ("failed", "disabled")
    return cell.kinds[x] in _BUNDLES and cell.kinds[y] == "interleaved" and (link in _PROMOTE_LINKS or is_service_down)


def _is_announcement_of_other_start(difference: Difference, fact: Fact) -> bool:
    """Accept a start's notification that only one side sends, because the instance is down on the other side then."""
    if fact.kind != "notify" or fact.resource != "b1":
        return False
    stop = Fact("stop", "b1", fact.node)
    is_down_longer = difference.theirs[stop] > difference.ours[stop]
    is_running = fact.node in list_nodes(difference.ours, "started", "b1")
    expected = "pre-start" if difference.is_extra(fact) else "post-start"
    return is_down_longer and is_running and fact.detail == expected


def _is_surviving_replica_promoted(difference: Difference, fact: Fact) -> bool:
    is_cut_short = difference.cell.matches("a=bundle,b=promotable-bundle,way=backward,state=blocked,event=node-loss")
    is_promoted = Fact("promoted", "b1", "b-1") in difference.ours and Fact("started", "b1", "b-0") in difference.ours
    return is_cut_short and is_promoted and fact.resource == "b1" and fact.kind in ("started", "promoted")


def _is_behind_unprobed_remote(difference: Difference, fact: Fact) -> bool:
    """Accept that nothing is promoted at the start, and that the remote node and its service do not start."""
    cell = difference.cell
    pairs = [(x, y) for link, x, y in cell.links if link in _PROMOTE_LINKS and cell.kinds[y] == "remote"]
    is_lacking = not difference.is_extra(fact) or fact._replace(kind="promoted") in difference.theirs
    is_concerned = any(fact.resource.startswith(pair) for pair in pairs)
    return difference.stage == "start" and _has_remote_after_order(cell) and is_concerned and is_lacking


POLICIES = (
    Policy(
        "promotion-awaits-probe",
        "A promotion waits for the probe on a remote node that is ordered after it. The peers can promote a second instance.",
        _is_behind_unprobed_remote,
    ),
    Policy(
        "fewer-restarts",
        "An instance that Pacemaker stops once more hears of other starts than one that keeps running.",
        _is_announcement_of_other_start,
    ),
    Policy(
        "surviving-replica",
        "If a failure cuts a failover short, the replica that runs is promoted, not the one that has yet to start again.",
        _is_surviving_replica_promoted,
    ),
    Policy(
        "lost-with-its-host", "A guest node is down with its fenced host, even if it is unmanaged.", _is_lost_with_host
    ),
    Policy(
        "unfenced-guest",
        "Pacemaker stops the fence device and other healthy resources while a guest node cannot be fenced.",
        _is_beside_unfenced_guest,
    ),
    Policy(
        "blocked-host",
        "What is colocated with a blocked connection or machine stays, as it does with any blocked primitive.",
        _is_with_blocked_host,
    ),
    Policy(
        "blocked-dependent", "A connection that stays beneath a blocked resource keeps its services.", _is_on_kept_node
    ),
    Policy(
        "absent-provider",
        "Nothing runs on the strength of an unmanaged provider that is fenced.",
        _is_after_lost_provider,
    ),
    Policy(
        "fenced-remote",
        "No start waits for a probe on a fenced remote node. In Pacemaker, b is down while the connection fails to start.",
        _is_moved_without_probe,
    ),
    Policy(
        "fenced-remote",
        "A replica makes the move that Pacemaker plans too, but holds back for a probe on the fenced node that never runs.",
        _is_replica_moved_without_probe,
    ),
    Policy(
        "usable-connection",
        "A machine in maintenance does not stop or restart, so its guest node does not.",
        _is_left_connected,
    ),
    Policy(
        "repeated-reset", "The peer tries a failing machine once more on its way to the same end.", _is_repeated_reset
    ),
    Policy("implied-demotion", "The fencing of a replica's host implies its demotion.", _is_implied_demotion),
    Policy("promotion-limits", "A ticket for the promoted role binds a bundle too.", _is_demoted_for_ticket),
    Policy(
        "changed-after-a-demotion", "A demoted instance restarts for new parameters too.", _is_changed_after_demotion
    ),
    Policy("local-replica", "A dependent does not restart for a replica on another host.", _is_beside_unmoved_replica),
    Policy("refresh-awaits-probe", "No dependent stops before a cleaned-up bundle is probed.", _is_spared_by_probe),
    Policy("failed-promotion", "Nothing starts after a promotion that did not happen.", _is_spared_by_failed_promotion),
    Policy(
        "notifying-bundle",
        "A provider waits for the stops in a bundle that has `notify`, so a replica whose stop fails is reset, and recovers.",
        _is_after_awaited_stop,
    ),
)
WEAKNESSES = (
    Weakness(
        "reconnection",
        "The services on a remote node keep running while its connection restarts.",
        r"DEPENDENTS: ([abc]) on n. can stop while \1-tenant on \1, which needs it, is active\.",
        lambda cell: "remote" in cell.kinds.values(),
    ),
    Weakness(
        "probe-behind-order",
        "A resource cannot be probed on a remote node that is ordered after it. The plan warns, and names the remedy.",
        r"cycle|restless|PROGRESS: \S+ on \S+ has a \w+ that can never begin\.",
        _has_remote_after_order,
    ),
    Weakness(
        "guest-connection",
        "The maintenance of a machine does not extend to its guest node, whose services are still monitored and moved.",
        r"NEEDS: a-node on n. gets a stop although it is not managed\.",
        lambda cell: (cell.a, cell.state) == ("guest", "maintenance"),
    ),
    Weakness(
        "doomed-host",
        "The fencing of a host that is online waits for no stop on its guest node. If it comes first, it implies that stop.",
        r"NEEDS: \S+ on [ab]-\w+ can get a stop while the node is not connected\.",
        lambda cell: (cell.link, cell.event) == ("ticket-fence", "revoke") and cell.state in UNMANAGED,
    ),
    Weakness(
        "blocked-replica",
        "A bundle's blocked primary keeps its claim to the role, and its dependents, until its container has stopped.",
        r"PROGRESS: a1 on a-. could be promoted, but is not\.|\w+: \S+ on n. is started against the colocation with a1 .*",
        lambda cell: (cell.a, cell.state) == ("promotable-bundle", "blocked"),
    ),
    Weakness(
        "blocked-replica",
        "A rival makes room for a blocked primary whose host is lost, until the new container shows that it has no claim.",
        r"PROGRESS: b1 on n3 could be started, but is not\.|CAUSE: b1 on n3 is stopped without a cause\.",
        lambda cell: cell.matches("a=promotable-bundle,link=apart-promoted,state=blocked,event=node-loss"),
    ),
    Weakness(
        "interleaved-replica",
        "An interleaved instance needs the role of the service in its host's replica. The checker accepts less.",
        r"PROGRESS: [ab]1 on n. could be started, but is not\.|CAUSE: b1 on n. is stopped without a cause\.",
        _has_interleaved_after_bundle,
    ),
    Weakness(
        "moving-replica",
        "A dependent does not migrate live when a replica of its provider moves, even if the container migrates.",
        r"CAUSE: b on n. is stopped and started on n. although it can migrate live\.",
        lambda cell: cell.a in _BUNDLES and cell.matches("link=on-top,way=forward,state=migrate,place=defaults"),
    ),
)
