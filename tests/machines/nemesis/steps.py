"""The steps of which an episode consists. They are values: `scenarios` draws them, and `cluster` executes them."""

from __future__ import annotations

import enum

import msgspec


class Kind(enum.Enum):
    """The kinds of faults. The comments say what `Fault.value` means."""

    POWER_CUT = "power-cut"
    CABLES_PULLED = "cables-pulled"  # all interfaces lose their carrier
    NIC_LOSS = "nic-loss"  # the interface toward the client loses its carrier, and the heartbeats go on
    ISOLATION = (
        "isolation"  # all networks drop everything, the carrier stays, and a quorum disk refuses the node's writes
    )
    HEARTBEAT_CUT = "heartbeat-cut"
    ONE_WAY_CUT = "one-way-cut"  # "out": the node's heartbeats are lost; "in": those of the others are
    ARBITER_CUT = "arbiter-cut"  # the node does not reach the third machine, or the quorum disk refuses its writes
    ARBITER_CRASH = "arbiter-crash"  # the third machine loses its power
    DISK_STALL = "disk-stall"  # the state disk is frozen
    DISK_FAILURE = "disk-failure"  # the state disk refuses all writes
    KILL = "kill"  # the daemon
    FREEZE = "freeze"  # the daemon
    PAUSE = "pause"  # the whole node is paused, including its watchdog
    FENCE_FAILURE = "fence-failure"  # the mode of the fence device: "fail", "hang" or "slow"


class Fault(msgspec.Struct, frozen=True):
    """A fault begins. It lasts until its `Repair`, or until the end of the episode."""

    kind: Kind
    node: str = ""
    value: str = ""


class Repair(msgspec.Struct, frozen=True):
    fault: Fault


class SlowStop(msgspec.Struct, frozen=True):
    """From now on, the service needs this long to stop on the node."""

    node: str
    seconds: int


class Setting(enum.Enum):
    """What the administrator changes."""

    MAINTENANCE = "maintenance-mode"
    POLICY = "no-quorum-policy"
    FAILOVER_TIME = "failover-time"
    FENCING_DELAY = "priority-fencing-delay"
    STOP_TIMEOUT = "stop-timeout"
    STANDBY = "standby"  # the value is the node that goes into standby, or "" to bring all nodes online
    ARBITER = "arbiter-change"  # the arbiter moves to the other of its two places
    TAKEOVER = "takeover"  # the value is the lost node


class Command(msgspec.Struct, frozen=True):
    """The administrator types a command on a node. The episode goes on meanwhile, and the command may fail."""

    setting: Setting
    node: str
    value: str = ""


class Confirm(msgspec.Struct, frozen=True):
    """The administrator answers the question of `quorate arbiter change` with yes."""


class Until(enum.Enum):
    """What ends a wait early. Each is seen from outside."""

    TIME = "time"
    SERVED = "served"  # the client gets answers from one of the nodes of the wait
    ADDRESS_SERVED = "address-served"  # the same at the harmless address
    COMMANDS_ENDED = "commands-ended"
    QUESTION = "question"  # `quorate arbiter change` has made its checks
    FENCE_ATTEMPT = "fence-attempt"  # the fence device has received two requests in this episode: a failing attempt calls the agent twice


class Wait(msgspec.Struct, frozen=True):
    """Wait for at most `seconds`."""

    seconds: float
    until: Until = Until.TIME
    nodes: tuple[str, ...] = ()


Step = Fault | Repair | SlowStop | Command | Confirm | Wait


def format_step(step: Step) -> str:
    match step:
        case Fault(kind, node, value):
            return " ".join(word for word in (kind.value, node, value) if word)
        case Repair(fault):
            return f"repair {format_step(fault)}"
        case SlowStop(node, seconds):
            return f"a stop takes {seconds} s on {node}"
        case Command(setting, node, value):
            return f"on {node}: {setting.value} {value}".rstrip()
        case Confirm():
            return "the command is confirmed"
        case Wait(seconds, until, nodes):
            return f"wait {seconds:.1f} s" + (
                "" if until is Until.TIME else f" or until {until.value} {' '.join(nodes)}".rstrip()
            )
