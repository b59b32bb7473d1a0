"""Draws the text of a scenario from a seed. Set-up, workload, troubles and commands are drawn independently."""

from __future__ import annotations

import random
from typing import get_args

from .cluster import STATE_DISK_TROUBLES
from .scenario import ADDRESS_WORKLOADS, BASIC_WORKLOADS, Protection, Setup
from .troubles import TROUBLES

# None is close to a timeout of the peers, where chance would decide their outcome.
DURATIONS_S = (1, 2, 14, 40)
SHORT_DURATIONS_S = DURATIONS_S[:2]
RECOVERY_S = 45
COMMANDS = {
    "pacemaker": (
        "crm_resource --move --resource service --node n2",
        "crm_standby --node n1 --update on",
        "crm_standby --node n2 --update on",
        "crm_resource --refresh",
        "crm_attribute --node n2 --name note --update 1",
        "crm_attribute --name maintenance-mode --update true",
    ),
    "keepalived": ("nginx -s reload", "/etc/init.d/web stop; /etc/init.d/web start"),
}


def draw_scenario(seed: int, peer: str | None = None, workload: str | None = None) -> str:
    """Return the scenario of this seed. With `peer`, only the set-ups of that peer are drawn.

    Every fourth seed puts quorate on Corosync, unless the peer must be keepalived. Beside Pacemaker, every fifth has
    a systemd unit. A given `workload`, which must be one of Pacemaker's, replaces the drawn one.
    """
    peer = "pacemaker" if workload else peer
    rng = random.Random(seed)
    engine_option = ""
    if seed % 4 == 0 and peer != "keepalived":
        peer, engine_option = "pacemaker", " corosync"
    kind = rng.choice([kind for kind in get_args(Protection) if peer in (None, Setup(kind).peer)])
    setup = Setup(kind, 3 if kind == "watchdog" else rng.choice((2, 3)))
    lines = [
        f"[drawn-{seed}]",
        f"setup {kind} nodes={setup.node_count}{rng.choice(('', '', ' failback'))}{engine_option}",
        f"workload {rng.choice(BASIC_WORKLOADS if setup.peer == 'pacemaker' else ADDRESS_WORKLOADS)}",
    ]
    if setup.peer == "keepalived":
        lines[1] += rng.choice(("", "", " private-link"))
        lines += ["configure notify /etc/notify"] if kind == "import" else []
    elif workload or seed % 5 == 3:
        lines[2] = f"workload {workload or 'unit'}"
    if rng.random() < 0.4:
        lines += [f"on {rng.choice(setup.nodes)}: {rng.choice(COMMANDS[setup.peer])}", "wait 8s"]
    first_name, second_name = rng.sample([name for name, trouble in TROUBLES.items() if trouble.fits(setup)], 2)
    first_lines, second_lines = _draw_trouble(first_name, setup, rng), _draw_trouble(second_name, setup, rng)
    shape = rng.choice(("single", "overlapping", "consecutive"))
    if shape == "single" or {first_name, second_name} <= set(STATE_DISK_TROUBLES):
        lines += first_lines
    elif shape == "overlapping" and not TROUBLES[first_name].halts_node:
        lines += [*first_lines[:2], *second_lines, *first_lines[2:]]
    else:
        lines += [*first_lines, f"wait {RECOVERY_S}s", *second_lines]
    if setup.peer == "keepalived" and any(line.startswith("crash") for line in lines):
        lines.append("on all: /etc/init.d/web start &")  # keepalived restarts nothing, so this is the repair.
    return "\n".join(lines) + "\n"


def _draw_trouble(name: str, setup: Setup, rng: random.Random) -> list[str]:
    """Return the lines that begin a trouble, wait, and repair it."""
    target = "all" if name in ("crash", "cluster-stop") else rng.choice(("n1", "n1", setup.nodes[-1], "all"))
    # A paused watchdog protects nothing, so a long pause gives two owners on every stack.
    seconds = rng.choice(SHORT_DURATIONS_S if (name, setup.kind) == ("pause", "watchdog") else DURATIONS_S)
    lines = [f"{name} {target}", f"wait {seconds}s"]
    return lines if TROUBLES[name].is_instant else [*lines, f"repair {name} {target}"]
