"""What is listed about orders and notifications, and about what is blocked or unmanaged beneath an order."""

from __future__ import annotations

from collections.abc import Collection, Iterator

from tests.property.grid.cluster import CYCLE, RESTLESS, Fact
from tests.property.grid.configuration import PREFERENCES
from tests.property.grid.listed.terms import ROLES, UNMANAGED, Difference, Policy, Weakness, has_link, list_nodes
from tests.property.grid.table import PROMOTABLE, Cell, is_replicated

_ON_TOP_LINKS = ("order", "on-top", "order-set", "ticket-stop", "ticket-freeze", "ticket-fence")
_AFTER_DESCENT_LINKS = ("stop-stop", "stop-start", "promote-demote")
_BEFORE_STOP_LINKS = ("stop-stop", "start-stop", "promote-demote")
_AFTER_PROMOTION_LINKS = ("promote-order", "promote-demote", "on-promoted", "ticket-demote")
_LAYERED_KINDS = (*PROMOTABLE, "bundle", "remote", "guest")  # These have steps that precede their own stop.
_DESCENTS = ("stop", "demote")
_LEAVING_EVENTS = ("ban-b", "disable-b", "standby")
_STAYS = r"stays started although (it is disabled|the node is in standby|a location constraint bans it)"


def _name_owner(fact: Fact) -> str:
    """Return the resource of the cell to which the fact's primitive belongs."""
    return fact.resource[:1]


def _list_dependents(cell: Cell, links: Collection[str], kinds: Collection[str] | None = None) -> list[str]:
    """Return the Y of each of these links. If `kinds` is given, the X must be of one of them."""
    return [y for link, x, y in cell.links if link in links and (kinds is None or cell.kinds[x] in kinds)]


def _list_spared_nodes(difference: Difference, resource: str) -> set[str]:
    """Return the nodes on which the peer stops or demotes the primitive more often."""
    return {node for kind in _DESCENTS for node in list_nodes(difference.theirs - difference.ours, kind, resource)}


def _is_spared(difference: Difference, fact: Fact) -> bool:
    """Return whether the fact only shows that quorate leaves a primitive alone, which the peer stops or demotes."""
    nodes, ours = _list_spared_nodes(difference, fact.resource), difference.ours
    if difference.is_extra(fact):
        return fact.kind in ("started", "promoted") and fact.node in nodes
    if fact.kind == "started":
        return fact._replace(kind="promoted") in ours or bool(nodes & list_nodes(ours, "started", fact.resource))
    return fact.kind in (*_DESCENTS, "notify") and bool(nodes)


def _follows_event(difference: Difference, fact: Fact) -> bool:
    """Return whether the fact only shows that quorate does what the event asks for, which the peer holds up."""
    if difference.stage != "event":
        return False
    is_leaving = difference.cell.event in _LEAVING_EVENTS
    if not difference.is_extra(fact):
        return fact.kind == "started" and is_leaving and fact._replace(kind="stop") in difference.ours
    if fact.kind == "stop":
        return fact.node == "n1" and (is_leaving or difference.cell.event in ("crash-b", "change-b"))
    return fact.kind in ("started", "notify")


def _list_held(cell: Cell) -> Iterator[tuple[str, str]]:
    """Yield each one-way link whose first action may be impossible, with its Y."""
    for link, x, y in cell.links:
        state = cell.state if x == "a" else "managed"
        cannot_stop = state in (*UNMANAGED, "blocked") or cell.event == "node-maintenance"
        is_disabled = cell.event == f"disable-{x}" or (x, cell.event) == ("b", "node-maintenance")
        is_lost = state in UNMANAGED and cell.event == "node-loss"
        cannot_start = state in ("blocked", "failed", "disabled") or is_disabled or is_lost
        if (link in _AFTER_DESCENT_LINKS and cannot_stop) or (link == "start-stop" and cannot_start):
            yield link, y


def _is_after_deadlock(difference: Difference, fact: Fact) -> bool:
    is_stuck = any(Fact(kind) in difference.theirs - difference.ours for kind in (CYCLE, RESTLESS))
    return is_stuck and not (fact.kind == "fence" and fact.node in PREFERENCES and difference.is_extra(fact))


def _is_repeated_stop(difference: Difference, fact: Fact) -> bool:
    return fact.kind in _DESCENTS and 0 < difference.ours[fact] < difference.theirs[fact]


def _is_beneath_blocked(difference: Difference, fact: Fact) -> bool:
    """Accept that b stays beneath the blocked a, and that the other instances of a do not fail to stop for its move."""
    cell, owner = difference.cell, _name_owner(fact)
    if (cell.state, cell.way) != ("blocked", "backward") or cell.link not in (*_ON_TOP_LINKS, "any-of-set"):
        return False
    if owner in _list_dependents(cell, ["stop-stop"]):  # The peers announce a stop that does not happen.
        return _lacks_notification(difference, fact, "pre-stop")
    stops = [stop for stop in difference.theirs - difference.ours if stop.kind == "stop"]
    if not any((_name_owner(stop), stop.node) == ("b", "n1") for stop in stops):
        return False
    if (owner, fact.kind) == ("a", "failed"):
        return not difference.is_extra(fact)
    if owner == "a" and cell.link == "on-top" and fact.kind in ("started", "notify") and not difference.is_extra(fact):
        # The price of the rule: no other instance can follow b to a new node.
        return any((_name_owner(role), role.node) == ("b", fact.node) for role in difference.theirs - difference.ours)
    if fact.kind == "migrate_to":
        return owner == "b" and not difference.is_extra(fact)
    return _is_spared(difference, fact)


def _is_inside_held(difference: Difference, fact: Fact) -> bool:
    cell, owner = difference.cell, _name_owner(fact)
    is_held = any(link in _BEFORE_STOP_LINKS and y == owner for link, y in _list_held(cell))
    is_down = cell.state in ("failed", "disabled", "blocked")  # To the peers, what is down cannot stop either.
    is_after_down = is_down and owner in _list_dependents(cell, _BEFORE_STOP_LINKS)
    return (is_held or is_after_down) and cell.kinds[owner] in _LAYERED_KINDS and _is_spared(difference, fact)


def _is_behind_held_connection(difference: Difference, fact: Fact) -> bool:
    cell = difference.cell
    is_held = cell.state in (*UNMANAGED, "blocked") and cell.link in (*_ON_TOP_LINKS, "any-of-set")
    is_tenant = (cell.b, cell.way, fact.resource) == ("remote", "backward", "b-tenant")
    return is_held and is_tenant and _is_spared(difference, fact)


def _is_after_inactive_clone(difference: Difference, fact: Fact) -> bool:
    cell = difference.cell
    is_dependent = any(link in _AFTER_DESCENT_LINKS and (x, y) == ("a", _name_owner(fact)) for link, x, y in cell.links)
    return is_dependent and is_replicated(cell.a) and cell.state == "disabled" and _follows_event(difference, fact)


def _is_after_blocked_primary(difference: Difference, fact: Fact) -> bool:
    cell = difference.cell
    is_held = (cell.link, cell.way, cell.state, _name_owner(fact)) == ("promote-demote", "forward", "blocked", "b")
    return is_held and _is_spared(difference, fact)


def _is_beneath_blocked_instance(difference: Difference, fact: Fact) -> bool:
    """Accept that b gets no planned stop on n1, where an instance that is to stop before it is blocked."""
    cell = difference.cell
    is_held = cell.matches("link=stop-stop,way=forward,state=blocked") and is_replicated(cell.a)
    return is_held and cell.event != "crash-b" and _name_owner(fact) == "b" and _is_spared(difference, fact)


def _is_promotion_without_provider(difference: Difference, fact: Fact) -> bool:
    cell = difference.cell
    is_unprovided = (cell.link, cell.way, cell.state) == ("start-promote", "forward", "blocked")
    kind = "started" if difference.is_extra(fact) else "promoted"
    is_recovered = (cell.b, cell.event, difference.stage) == ("promotable-bundle", "crash-b", "event")
    return is_unprovided and is_recovered and (fact.kind, fact.resource) == (kind, "b1")


def _is_beside_running_replica(difference: Difference, fact: Fact) -> bool:
    cell = difference.cell
    dependents = _list_dependents(cell, _ON_TOP_LINKS, ("bundle", "promotable-bundle"))
    is_dependent = any(y == _name_owner(fact) and not is_replicated(cell.kinds[y]) for y in dependents)
    is_kept = fact.kind == "stop" and not difference.is_extra(fact) and fact._replace(kind="started") in difference.ours
    return cell.event == "node-loss" and is_dependent and is_kept


def _is_restart_after_demotion(difference: Difference, fact: Fact) -> bool:
    cell = difference.cell
    was_demoted = (cell.b, cell.link, cell.way, cell.state) == ("promotable", "on-promoted", "backward", "blocked")
    is_restart = fact == Fact("stop", "b1", "n1") and fact._replace(kind="started") in difference.ours
    is_changed = cell.event == "change-b"
    return was_demoted and is_changed and is_restart and (difference.ours[fact], difference.theirs[fact]) == (1, 0)


def _lacks_notification(difference: Difference, fact: Fact, *subjects: str) -> bool:
    return fact.kind == "notify" and fact.detail in subjects and not difference.is_extra(fact)


def _announces_second_restart(difference: Difference, fact: Fact) -> bool:
    stops = (Fact("stop", fact.resource, node) for node in list_nodes(difference.ours, "promoted", fact.resource))
    is_repeated = any(_is_repeated_stop(difference, stop) for stop in stops)
    is_restarted = Fact("stop", fact.resource, fact.node) in difference.ours
    return is_repeated and is_restarted and _lacks_notification(difference, fact, "post-stop", "pre-start")


def _notifies_absent_instance(difference: Difference, fact: Fact) -> bool:
    is_active = any(fact.node in list_nodes(difference.theirs, kind, fact.resource) for kind in (*ROLES, "stop"))
    return not is_active and _lacks_notification(difference, fact, "post-start")


def _announces_surplus_instance(difference: Difference, fact: Fact) -> bool:
    cell = difference.cell
    nodes = list_nodes(difference.theirs - difference.ours, "started", "a1")
    is_surplus = (cell.a, cell.state) == ("unique", "blocked") and nodes & list_nodes(difference.ours, "failed", "a1")
    return (
        bool(is_surplus) and fact.resource == "a1" and _lacks_notification(difference, fact, "pre-start", "post-start")
    )


def _notifies_running_instance(difference: Difference, fact: Fact, subject: str) -> bool:
    is_running = fact.node in list_nodes(difference.ours, "started", fact.resource)
    return (fact.kind, fact.detail) == ("notify", subject) and difference.is_extra(fact) and is_running


def _announces_fenced_instance(difference: Difference, fact: Fact) -> bool:
    is_cycle = has_link(difference.cell, "optional-pair") and difference.cell.event == "node-loss"
    return is_cycle and _notifies_running_instance(difference, fact, "post-stop")


def _notifies_unpaired_instance(difference: Difference, fact: Fact) -> bool:
    is_unpaired = _name_owner(fact) in _list_interleaved(difference.cell, ["promote-demote"])
    return is_unpaired and _notifies_running_instance(difference, fact, "pre-start")


def _list_interleaved(cell: Cell, links: Collection[str]) -> list[str]:
    """Return the interleaved clones that these links put after a bundle, which has no replica on n3."""
    return [y for y in _list_dependents(cell, links, ("bundle", "promotable-bundle")) if cell.kinds[y] == "interleaved"]


def _list_weaknesses(name: str) -> Iterator[Weakness]:
    """Yield the objections that stand only against one end of a link, if that has this name."""
    yield Weakness(
        "one-way-order",
        "A mandatory one-way order forbids the second action while the first is impossible, which the checker ignores.",
        rf"PROGRESS: {name}\S* on \S+ ({_STAYS}|could be started, but is not)\."
        rf"|PROGRESS: {name}[\d:]* on \S+ has failed, and is not recovered\.",
        lambda cell: any(y == name for _, y in _list_held(cell)),
    )
    yield Weakness(
        "begun-restart",
        "If a one-way order forbids a stop that is due, the demotion and the stops on its remote or guest node happen.",
        rf"CAUSE: {name}-(node|tenant) on \S+ is stopped without a cause\."
        rf"|PROGRESS: {name}1 on n. could be promoted, but is not\.",
        lambda cell: any(link in _BEFORE_STOP_LINKS and y == name for link, y in _list_held(cell)),
    )
    yield Weakness(
        "late-promotion",
        "If a one-way order keeps the primary's replica from starting elsewhere, only the next plan promotes another.",
        rf"PROGRESS: {name}1 on {name}-1 could be promoted, but is not\.",
        lambda cell: (
            name in _list_dependents(cell, ("start-start", "stop-start"))
            and cell.state in (*UNMANAGED, "disabled")
            and cell.event in ("standby", "node-loss")
        ),
    )
    yield Weakness(
        "unpaired-instance",
        "A one-way order does not bind an interleaved instance on a node where the first resource has none.",
        rf"NEEDS: {name}1 on n3 can be started while .* is not (started|promoted) \(\S+\)\.",
        lambda cell: name in _list_interleaved(cell, ("start-start", "promote-demote")),
    )
    yield Weakness(
        "interleaved-promotion",
        "The checker does not see that an interleaved instance waits for the promotion of the replica on its node.",
        rf"PROGRESS: {name}1 on n2 could be started, but is not\.",
        lambda cell: name in _list_interleaved(cell, _AFTER_PROMOTION_LINKS),
    )
    yield Weakness(
        "standing-promotion",
        "An order from a start to a promotion demotes nothing when its first resource stops.",
        rf"DEPENDENTS: \S+ on \S+ can (stop|start) while {name}1 on \S+, which needs it, is active\."
        rf"|PROGRESS: {name}1 on \S+ stays promoted although .* is not started \(\S+\)\.",
        lambda cell: name in _list_dependents(cell, ["start-promote"]),
    )
    yield Weakness(
        "order-with-minimum",
        "An order with `require-all=false` or `clone-min` restarts no dependent.",
        rf"DEPENDENTS: [^{name}]\S* on \S+ can (stop|start) while {name}\S* on \S+, which needs it, is active\.",
        lambda cell: (
            name in _list_dependents(cell, ("any-of-set", *(_ON_TOP_LINKS if cell.state == "clone-min" else ())))
        ),
    )
    yield Weakness(
        "frozen-guest",
        "A ticket that freezes a guest's machine does not keep the connection to its node.",
        rf"CAUSE: {name}-node on \S+ is stopped without a cause\.|PROGRESS: {name}-node on \S+ could be started, but is not\.",
        lambda cell: (
            cell.event == "revoke" and cell.links[0][:2] == ("ticket-freeze", name) and cell.kinds[name] == "guest"
        ),
    )
    yield Weakness(
        "frozen-provider",
        "What is ordered after a frozen group, clone or guest stops, because the other site may start its own.",
        rf"CAUSE: {name}\S* on \S+ is stopped without a cause\."
        rf"|PROGRESS: {name}\S* on \S+ could be started, but is not\.",
        lambda cell: cell.event == "revoke" and name in _list_dependents(cell, ["ticket-freeze"]),
    )


POLICIES = (
    Policy(
        "opened-cycle", "The peer is stuck or never settles, so only the checker judges this stage.", _is_after_deadlock
    ),
    Policy("repeated-stop", "The peer stops an instance more often on its way to the same end.", _is_repeated_stop),
    Policy(
        "blocked-dependent", "A resource whose stop has failed may still use what is beneath it.", _is_beneath_blocked
    ),
    Policy(
        "blocked-dependent",
        "A blocked instance may still use what is to stop after it on its node.",
        _is_beneath_blocked_instance,
    ),
    Policy(
        "held-stop",
        "The peers demote a resource, or stop what runs in it, for a stop that a one-way order forbids and nobody wants.",
        _is_inside_held,
    ),
    Policy(
        "held-connection",
        "Pacemaker empties a remote node whose connection cannot stop beneath a blocked or unmanaged resource.",
        _is_behind_held_connection,
    ),
    Policy("partial-stop", "A clone with nothing to stop satisfies a one-way order.", _is_after_inactive_clone),
    Policy(
        "blocked-primary",
        "What is to stop after a demotion stays while a blocked instance may still be the primary.",
        _is_after_blocked_primary,
    ),
    Policy(
        "ordered-promotion",
        "The peers promote inside a bundle although a mandatory provider is blocked.",
        _is_promotion_without_provider,
    ),
    Policy(
        "local-replica",
        "The recovery of another node's replica restarts no uncloned dependent.",
        _is_beside_running_replica,
    ),
    Policy(
        "changed-after-a-demotion",
        "Pacemaker does not apply a changed definition to an instance whose last action was a demotion.",
        _is_restart_after_demotion,
    ),
    Policy(
        "promoted-again",
        "Pacemaker restarts the primary a second time, and announces that to the others.",
        _announces_second_restart,
    ),
    Policy("notified-already", "An instance that cannot start is not notified.", _notifies_absent_instance),
    Policy("blocked-instance", "A start that does not happen is not announced.", _announces_surplus_instance),
    Policy(
        "optional-cycle",
        "The peers' first plan has a cycle, so the survivors never learn that the lost instance has stopped.",
        _announces_fenced_instance,
    ),
    Policy(
        "unpaired-instance",
        "A running instance is told of the next start, even if its node has no replica of the provider.",
        _notifies_unpaired_instance,
    ),
)
WEAKNESSES = (
    *(weakness for name in "abc" for weakness in _list_weaknesses(name)),
    Weakness(
        "kept-connection",
        "The checker does not see that a guest node's connection stays with a container beneath a blocked resource.",
        rf"PROGRESS: b-(node|0) on n1 {_STAYS}\.",
        lambda cell: (cell.state, cell.way) == ("blocked", "backward") and cell.link in (*_ON_TOP_LINKS, "any-of-set"),
    ),
    Weakness(
        "blocked-clone",
        "A dependent stops once no instance of its provider works, although the blocked ones count as active.",
        r"CAUSE: [bz]\S* on \S+ is stopped without a cause\.",
        lambda cell: (
            (cell.state, cell.way) == ("blocked", "forward") and is_replicated(cell.a) and cell.link in _ON_TOP_LINKS
        ),
    ),
)
