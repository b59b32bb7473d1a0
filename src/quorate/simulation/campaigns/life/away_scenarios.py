"""Lifecycle scenarios that change the membership or the quorum rules, mostly while a node is offline.

They start from every state: with a node stopped, lost or online, and with or without an arbiter (a third party that
decides a split) or a tie-breaker. No fault is injected during the change. So no online node may lose its permission to
run resources, and no node may self-fence later.
"""

from __future__ import annotations

from collections.abc import Callable

from quorate.model.ids import SECOND
from quorate.model.settings import changes
from quorate.model.settings.agreed import Agreed
from quorate.model.settings.raw import ChangeError
from quorate.simulation.faults.surroundings import Partition
from quorate.simulation.world import Violation

from .run import LOCK, NODES_MAX, Life
from .scenarios import Act, added, stop

OVER_NS = 40 * SECOND  # by then a change is complete, or is waiting for a node
ENDS_NS = 80 * SECOND  # longer than a node that may not run resources waits before it self-fences
LOST_NS = 20 * SECOND

# A function that returns the new settings. Its last argument names the offline node, or any node if all are online.
Change = Callable[[Life, Agreed, str], Agreed]
"""The next settings; the name is that of who is away, or of anybody."""


def _lock_added(life: Life, agreed: Agreed, name: str) -> Agreed:
    return changes.arbiter_added(agreed, LOCK.name, LOCK.kind, {key: str(value) for key, value in LOCK.options.items()})


def _lock_changed(life: Life, agreed: Agreed, name: str) -> Agreed:
    host = life.luck.choice(("lock1", "lock2", "lock3"))
    return changes.arbiter_changed(agreed, LOCK.name, {"url": f"https://{host}.example.net:5480"})


def _grown(life: Life, agreed: Agreed, name: str) -> Agreed:
    if len(agreed.nodes) >= NODES_MAX:
        raise ChangeError("there are enough")
    return added(agreed, life.cluster.free_name())


def _tie_breaker(life: Life, agreed: Agreed, name: str) -> Agreed:
    """Enable `auto_tie_breaker` if it is off, and disable it otherwise."""
    is_wanted = not agreed.quorum.auto_tie_breaker
    values = {"auto_tie_breaker": str(is_wanted).lower()}
    if len(agreed.nodes) == 2 and not agreed.arbiters:
        values["two_node"] = str(not is_wanted).lower()
    return changes.options_set(agreed, values)


CHANGES: dict[str, Change] = {
    "arbiter-add": _lock_added,
    "arbiter-change": _lock_changed,
    "arbiter-remove": lambda life, agreed, name: changes.arbiter_removed(agreed, LOCK.name),
    "tie-breaker": _tie_breaker,
    "rename": lambda life, agreed, name: changes.node_renamed(agreed, name, life.cluster.other_name(name)),
    "remove-the-stopped": lambda life, agreed, name: changes.node_removed(agreed, name),
    "grow-meanwhile": _grown,
}


def _act(kind: str, change: Change) -> Act:
    """Build the scenario that applies `change` while a random node is stopped, lost or online."""

    def run(life: Life) -> str:
        agreed = life.present()
        if agreed is None or len(agreed.nodes) < 2:
            return ""
        name = life.luck.choice([node.name for node in agreed.nodes])
        how = life.luck.choice(("stopped", "stopped", "lost", "here"))
        if kind in ("rename", "remove-the-stopped") and how == "here":
            how = "stopped"  # a running node can be neither renamed nor removed
        try:
            change(life, agreed, name)
        except ChangeError:
            return ""  # the change does not apply, e.g. the arbiter is missing or exists already
        life.kept_away = name
        try:
            if not _sent_away(life, name, how) or (agreed := life.present()) is None:
                return ""
            done = _made(life, change(life, agreed, name))
            if done and kind == "arbiter-remove" and how != "here":
                _back_unheard(life, name, how)
            _brought_back(life, name, how)
        except ChangeError:
            return ""  # the change is not possible without this node
        finally:
            life.kept_away = ""
        return f"{kind} while {name} is {how}: {'done' if done else 'refused'}"

    return run


def _sent_away(life: Life, name: str, how: str) -> bool:
    """Stop the node or cut its power, as `node_state` says. Return whether that worked."""
    if how == "stopped":
        return stop(life, name)
    if how == "lost":
        life.lose_power(name)
        others = [node for other, node in life.cluster.nodes.items() if other != name]
        return (
            life.cluster.wait(lambda: all(_is_without(node.manager, name) for node in others), LOST_NS)
            and life.cluster.rests()
        )
    return True


def _is_without(manager: object, name: str) -> bool:
    situation = getattr(manager, "situation", None)
    return situation is not None and situation.synced and name not in situation.online


def _serving(life: Life) -> list[str]:
    """Return the members that are permitted to run resources."""
    return [
        name
        for name in life.members
        if (manager := life.cluster.nodes[name].manager) is not None and manager.situation.rights.keep
    ]


def _made(life: Life, following: Agreed) -> bool:
    """Request the change, and return whether it was applied. Check that no node loses its permission to run resources."""
    life.cluster.arbiters.build(following.arbiters)
    here = _serving(life)
    answers = life.cluster.ask_later(life.luck.choice(life.members), following)

    def has_lost() -> bool:
        managers = (node.manager for name, node in life.cluster.nodes.items() if name in here)
        return any(
            manager is not None and (situation := manager.situation).synced and not situation.rights.keep
            for manager in managers
        )

    if life.cluster.wait(has_lost, OVER_NS):
        lost = " ".join(name for name in here if name not in _serving(life))
        raise Violation(
            "lost-quorum", f"the settings were changed without any fault, and {lost} may not serve any more"
        )
    if answers and answers[0].rc:
        life.world.note("admin", f"not done: {answers[0].message}")
    elif answers and answers[0].agreed is not None:
        life.done(following, answers[0].agreed)
        return True
    return False


def _back_unheard(life: Life, name: str, how: str) -> None:
    """Start a node with the old settings. It reaches the old arbiter but no other node, and must not get quorum."""
    node, partition = life.cluster.nodes[name], Partition.around(life.cluster, [name])
    if node.manager is not None:
        return  # it has rebooted since it was fenced, and knows about the change
    partition.inject(life.cluster)
    node.boot() if how == "lost" else node.start_software()
    life.world.run_until(life.world.now + LOST_NS)
    partition.mend(life.cluster)


def _brought_back(life: Life, name: str, how: str) -> None:
    """Bring the node back online, under its new name if it was renamed.

    Then run long enough to show that no node self-fences because of the change.
    """
    agreed = life.truth()  # the node that was offline may have other settings
    if agreed is None:
        return
    names = {node.name for node in agreed.nodes}
    if name in names:
        node = life.cluster.nodes[name]
        node.boot() if how == "lost" else node.start_software()
    else:
        life.cluster.nodes.pop(name).power_off()
    # the same machine under another name, or a new machine
    for other in sorted(names - set(life.cluster.nodes)):
        if other == life.cluster.other_name(name):
            life.cluster.outlets.pop(other, None)
            life.cluster.outlets[name] = other
        life.cluster.add_machine(other, agreed)
    life.cluster.rests()
    life.health.forgive()
    life.world.run_until(life.world.now + ENDS_NS)


ACTS: dict[str, Act] = {kind: _act(kind, change) for kind, change in CHANGES.items()}
