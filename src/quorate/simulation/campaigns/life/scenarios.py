"""Scenarios of the lifecycle simulation: the tasks that an administrator performs on a cluster.

Each scenario returns a summary of what it did, or "" if it did nothing. Its name on the command line is its function
name with hyphens.
"""

from __future__ import annotations

from collections.abc import Callable

import msgspec

from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.settings.agreed import Agreed
from quorate.model.settings.changes import engine_changed, node_added, node_removed, options_set
from quorate.model.settings.raw import ChangeError
from quorate.simulation.world import Violation

from .cluster import address, id_of
from .run import NODES_MAX, Life

Act = Callable[[Life], str]
ACTS: dict[str, Act] = {}
ENGINE_NS = 15 * SECOND  # by then all nodes have switched their engine, or rolled back
STOP_NS = 15 * SECOND  # shorter than the longest stop that the cluster allows


def act(run: Act) -> Act:
    """Register a function as a scenario."""
    ACTS[run.__name__.replace("_", "-")] = run
    return run


def added(agreed: Agreed, name: str) -> Agreed:
    """Return the settings with one more node. Its id is the number in its name."""
    made = node_added(agreed, name, [address(name)])
    nodes = [msgspec.structs.replace(node, id=id_of(name)) if node.name == name else node for node in made.nodes]
    return msgspec.structs.replace(made, nodes=tuple(sorted(nodes, key=lambda node: node.id)))


def stop(life: Life, name: str) -> bool:
    """Stop the cluster software of a node, and wait until the other members see it offline. Return False on a timeout."""
    node = life.cluster.nodes[name]
    node.ask_to_stop()
    if not life.cluster.wait(lambda: node.departed, 60 * SECOND):
        return False
    return life.cluster.wait(
        lambda: all(_sees_no(life, other, name) for other in life.members if other != name), 10 * SECOND
    )


def _sees_no(life: Life, name: str, other: str) -> bool:
    """Return whether the node `name` sees the node `other` as offline."""
    manager = life.cluster.nodes[name].manager
    return manager is not None and manager.situation.synced and other not in manager.situation.online


@act
def grow(life: Life) -> str:
    """Add a node. Its machine starts at once or a while later."""
    agreed = life.present()
    name = life.cluster.free_name()
    if agreed is None or len(agreed.nodes) >= NODES_MAX or not life.change(added(agreed, name)):
        return _in_doubt(life, name)
    life.world.run_until(life.world.now + life.luck.choice((0, 1, 20)) * SECOND)
    life.cluster.add_machine(name, added(agreed, name))
    return f"{name} is added"


def _in_doubt(life: Life, name: str) -> str:
    """Record that the command did not confirm the change of this node. The outcome is looked up later."""
    life.doubts.add(name)
    return ""


def _without(agreed: Agreed, name: str) -> Agreed | None:
    """Return the settings without a node, or None if a command would refuse to remove it.

    For example, no other node has a vote, or Corosync requires equal votes for the two nodes that remain.
    """
    try:
        return node_removed(agreed, name)
    except ChangeError:
        return None


@act
def shrink(life: Life) -> str:
    """Stop a node and remove it from the cluster."""
    agreed = life.present()
    if agreed is None or len(agreed.nodes) < 2:
        return ""
    name = life.luck.choice([node.name for node in agreed.nodes])
    if _without(agreed, name) is None or not stop(life, name) or (agreed := life.present()) is None:
        return ""
    following = _without(agreed, name)
    if following is not None and life.change(following):
        del life.cluster.nodes[name]
        return f"{name} is removed"
    return _in_doubt(life, name)


@act
def remove_the_lost(life: Life) -> str:
    """Cut off or freeze a node that may be running services, and remove it from the cluster at once. Fencing may be
    broken.
    """
    agreed = life.present()
    if agreed is None or len(agreed.nodes) < 2:
        return ""
    name = life.luck.choice([node.name for node in agreed.nodes])
    following = _without(agreed, name)
    if following is None:
        return ""
    if life.luck.random() < 0.5:
        life.break_power_switch()
    if life.luck.random() < 0.5:
        life.lose_sight(name, alone=True)
    else:
        life.stand_still(name, (5_000, 20_000))
    life.cluster.wait(lambda: any(_sees_no(life, other, name) for other in life.members if other != name), 10 * SECOND)
    others = [other for other in life.members if other != name]
    told = life.cluster.ask_settings(life.luck.choice(others), following, longest_ns=5 * SECOND) if others else None
    if told is not None and told.rc:
        return f"{name} is lost, and is not removed"
    life.doubts.add(name)  # it may have been fenced by then
    return f"{name} is lost and removed"


@act
def replace(life: Life) -> str:
    """Replace a broken machine with a new one of the same name."""
    agreed = life.present()
    if agreed is None or len(agreed.nodes) < 2:
        return ""
    name = life.luck.choice([node.name for node in agreed.nodes])
    if not stop(life, name):
        return ""
    life.cluster.nodes[name].power_off()
    life.cluster.add_machine(name, agreed)
    return f"{name} is another machine"


@act
def times(life: Life) -> str:
    """Change the token timeout."""
    agreed = life.present()
    token = life.luck.choice(("1000", "2000", "4000"))
    return f"token_ms {token}" if agreed is not None and life.change(options_set(agreed, {"token_ms": token})) else ""


@act
def votes(life: Life) -> str:
    """Change the votes of a node."""
    agreed = life.present()
    if agreed is None or len(agreed.nodes) < 3:
        return ""
    name, count = life.luck.choice(agreed.nodes).name, life.luck.choice(("0", "1", "2", "3"))
    wanted = {f"votes.{name}": count}
    if life.luck.random() < 0.5:  # give this node a majority by itself
        count = str(len(agreed.nodes))
        wanted = {f"votes.{node.name}": "1" for node in agreed.nodes} | {f"votes.{name}": count}
    try:
        following = options_set(agreed, wanted)
    except ChangeError:
        return ""
    return f"{name} has {count} votes" if life.change(following) else ""


def _other_engine(agreed: Agreed) -> Agreed | None:
    """Return the settings with the other engine, or None if Corosync does not support them."""
    try:
        return engine_changed(agreed, "corosync" if agreed.engine == "heartbeat" else "heartbeat")
    except ChangeError:
        return None


@act
def engine(life: Life) -> str:
    """Switch the engine on all nodes.

    On a busy machine the new engine starts late, perhaps too late. So does the old one during the rollback.
    """
    if (agreed := life.present()) is None or (following := _other_engine(agreed)) is None:
        return ""
    troubled = life.luck.random() < 0.5
    back_s = life.luck.choice((0, 2, 4, 8))
    for node in life.cluster.nodes.values():
        new_s = life.luck.choice((0, 0, 2, 6, 20))
        node.slow_engines = {following.engine: new_s * SECOND, agreed.engine: life.luck.randint(0, back_s) * SECOND}
    is_calm = not troubled and back_s <= 4
    life.calm.expected = "all changed their engine" if is_calm else ""
    is_done = life.change(following, troubled=troubled)
    life.world.run_until(life.world.now + 15 * SECOND)  # by now the nodes that roll back have returned
    life.calm.expected = ""
    return f"all change to {following.engine}" if is_done else f"{following.engine} is tried"


@act
def engine_without_fencing(life: Life) -> str:
    """Switch the engine on all nodes with fencing disabled, while no engine starts on the node that runs a service.

    The other nodes must wait until that node has stopped its resources, which takes a long time.
    """
    owners, agreed = [name for name in life.cluster.owners("vip") if name in life.cluster.nodes], life.present()
    if agreed is None or len(life.members) < 2 or not owners or (following := _other_engine(agreed)) is None:
        return ""
    away = owners[0]
    life.health.excuse(away)  # it may have to self-fence after so long without an engine
    if not life.cluster.set_option(away, "stonith-enabled", "false"):
        return ""
    life.cluster.nodes[away].slow_engines = dict.fromkeys(("corosync", "heartbeat"), 90 * SECOND)
    agents = life.cluster.agents
    usual, agents.times = agents.times, lambda node, effect: STOP_NS if effect.operation == "stop" else None
    life.cluster.ask_settings(next(name for name in life.members if name != away), following)
    life.world.run_until(life.world.now + 60 * SECOND)
    taken, agents.times = life.cluster.owners("vip"), usual
    life.cluster.rests(120 * SECOND)
    life.cluster.set_option(away, "stonith-enabled", "true")
    return f"{away} has no engine for long, and vip runs on {' '.join(taken) or 'no node'}"


@act
def engine_and_power(life: Life) -> str:
    """Cut the power in the middle of an engine switch.

    As soon as one node has applied the switch, a node that has not applied it loses power. Sometimes all nodes lose
    power a moment later. That node comes back with the old engine.
    """
    agreed = life.present()
    if agreed is None or len(life.members) < 2 or (following := _other_engine(agreed)) is None:
        return ""
    nodes = life.cluster.nodes
    life.cluster.ask_later(life.luck.choice(life.members), following)
    until = life.world.now + ENGINE_NS
    while not (having := _on(life, following.engine)) and life.world.step(until):
        pass
    behind = sorted(set(nodes) - set(having))
    if not having or not behind:
        return f"{following.engine} is tried"
    lost = life.luck.choice(behind)
    life.lose_power(lost)
    if life.luck.random() < 0.3:
        life.world.run_until(life.world.now + life.luck.randint(0, 2_000) * MILLISECOND)
        for name in nodes:
            life.lose_power(name)
        lost = "everybody"
    return f"{lost} loses power while all change to {following.engine}"


def _on(life: Life, engine: str) -> list[str]:
    """Return the nodes that have applied the settings with this engine."""
    return [
        name
        for name in life.cluster.nodes
        if (agreed := life.cluster.agreed(name)) is not None and agreed.engine == engine
    ]


@act
def two_at_once(life: Life) -> str:
    """Let two administrators change the same current settings on two nodes.

    The second request is sent at once, over a slow link, or after a while.
    """
    agreed = life.present()
    if agreed is None or len(life.members) < 2:
        return ""
    one, other = life.luck.sample(life.members, 2)
    tokens = life.luck.sample([token for token in (3_000, 5_000, 6_000) if token != agreed.token_ms], 2)
    wanted = [options_set(agreed, {"token_ms": str(token)}) for token in tokens]
    how = life.luck.choice(("at once", "over a slow line", "later"))
    if how == "over a slow line":
        life.crowd(other)
    answers = [life.cluster.ask_later(one, wanted[0])]
    if how == "later":
        life.world.run_until(life.world.now + life.luck.randint(0, 5_000) * MILLISECOND)
    answers.append(life.cluster.ask_later(other, wanted[1]))
    life.cluster.wait(lambda: all(answers), 25 * SECOND)
    done = [(each, told[0].agreed) for each, told in zip(wanted, answers, strict=True) if told and not told[0].rc]
    for each, holds in done:
        if holds is None or not holds.says_the_same(each):
            raise Violation(
                "lost-settings",
                f"a client was told that its change is done, and token_ms is {holds and holds.token_ms}",
            )
        life.done(each, holds)
    return f"two change the same, the second {how}, {len(done)} succeed"


@act
def edited_somewhere(life: Life) -> str:
    """Leave a node out of the quorate.toml of one other node, and restart all nodes."""
    agreed, names = life.present(), sorted(life.cluster.nodes)
    if agreed is None or len(names) < 2:
        return ""
    chosen = life.luck.choice(names)
    files = [file for each in names if each != chosen and (file := _without(agreed.bare, each)) is not None]
    if not files:
        return ""
    life.cluster.edit(chosen, life.luck.choice(files))
    for name in names:
        if stop(life, name):
            life.cluster.nodes[name].start_software()
    life.lose_sight(life.luck.choice(names))
    life.world.run_until(life.world.now + 30 * SECOND)
    for name in names:
        life.cluster.edit(name, agreed)
    return f"in the file of {chosen} a node is forgotten"


@act
def edited_everywhere(life: Life) -> str:
    """Change a setting the traditional way: edit the file on every node, and restart every node."""
    agreed = life.present()
    if agreed is None:
        return ""
    edited = msgspec.structs.replace(agreed.bare, token_ms=life.luck.choice((1_500, 2_500)))
    for name in sorted(life.cluster.nodes):
        life.cluster.edit(name, edited)
        if stop(life, name):
            life.cluster.nodes[name].start_software()
    if not life.cluster.wait(lambda: all(_has(life, name, edited) for name in life.cluster.nodes), 90 * SECOND):
        raise Violation("not-taken", "all files were edited alike, and the cluster has not taken that")
    return f"token_ms {edited.token_ms} in all files"


def _has(life: Life, name: str, edited: Agreed) -> bool:
    agreed = life.cluster.agreed(name)
    return agreed is not None and agreed.says_the_same(edited)
