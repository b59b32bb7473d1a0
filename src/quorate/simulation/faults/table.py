"""The table of all simulated faults: the name of each, the campaigns (`tests/campaigns`) that draw
it, and what a cluster needs for it.

An arbiter is an external tie-breaker.
"""

from __future__ import annotations

import enum

import msgspec

from . import Fault, lans, nodes, surroundings


class Campaign(enum.Flag):
    """The campaigns that draw a fault at random. Scenarios, `prove` and tests can inject any fault."""

    NONE = 0
    RANDOM = enum.auto()  # python -m tests.campaigns
    DAILY = enum.auto()  # python -m tests.campaigns --daily, whose clusters have neither Corosync nor an arbiter.


class FaultRequirement(enum.Enum):
    """What a cluster must have for a fault to be possible."""

    NOTHING = enum.auto()
    COROSYNC = enum.auto()
    ARBITER = enum.auto()


class FaultRow(msgspec.Struct, frozen=True):
    """One row of the table `FAULTS`."""

    fault_class: type[Fault]
    drawn_by: Campaign
    needs: FaultRequirement = FaultRequirement.NOTHING


# The order matters: changing it changes the faults that every seed draws.
FAULTS: dict[str, FaultRow] = {
    "power-cut": FaultRow(nodes.PowerCut, Campaign.RANDOM),
    "blackout": FaultRow(nodes.Blackout, Campaign.RANDOM),
    "disk-full": FaultRow(nodes.DiskFull, Campaign.RANDOM | Campaign.DAILY),
    "slow-disk": FaultRow(nodes.SlowDisk, Campaign.RANDOM),
    "disk-stall": FaultRow(nodes.DiskStall, Campaign.NONE),
    "pause": FaultRow(nodes.MachinePause, Campaign.NONE),
    "suspension": FaultRow(nodes.GuestSuspension, Campaign.NONE),
    "watchdog-missing": FaultRow(nodes.WatchdogMissing, Campaign.NONE),
    "clock-ahead": FaultRow(nodes.ClockAhead, Campaign.NONE),
    "kill-manager": FaultRow(nodes.KillManager, Campaign.RANDOM),
    "kill-engine": FaultRow(nodes.KillEngine, Campaign.RANDOM),
    "kill-remote-daemon": FaultRow(nodes.KillRemoteDaemon, Campaign.NONE),
    "stop-process": FaultRow(nodes.StopProcess, Campaign.RANDOM),
    "partition": FaultRow(surroundings.Partition, Campaign.RANDOM),
    "one-way-cut": FaultRow(surroundings.OneWayCut, Campaign.RANDOM | Campaign.DAILY),
    "cut-link": FaultRow(surroundings.CutLink, Campaign.RANDOM),
    "bad-wire": FaultRow(surroundings.LossyLinks, Campaign.RANDOM),
    "slow-line": FaultRow(surroundings.SlowLink, Campaign.NONE),
    "nic-down": FaultRow(lans.NicDown, Campaign.NONE),
    "lan-cut": FaultRow(lans.LanCut, Campaign.NONE),
    "nic-removal": FaultRow(lans.NicRemoval, Campaign.NONE),
    "dead-switch": FaultRow(lans.DeadSwitch, Campaign.NONE),
    "lossy-lan": FaultRow(lans.LossyLan, Campaign.NONE),
    "remote-cut": FaultRow(surroundings.RemoteNodeCut, Campaign.NONE),
    "agent-trouble": FaultRow(nodes.AgentTrouble, Campaign.RANDOM),
    "slow-stops": FaultRow(nodes.SlowStops, Campaign.NONE),
    "actions-fail": FaultRow(nodes.ActionsFail, Campaign.NONE),
    "service-dies": FaultRow(nodes.ServiceDies, Campaign.RANDOM),
    "device-trouble": FaultRow(surroundings.FenceDeviceTrouble, Campaign.RANDOM),
    "device-lies": FaultRow(surroundings.FenceDeviceLies, Campaign.RANDOM),
    "kill-corosync": FaultRow(nodes.KillCorosync, Campaign.RANDOM, FaultRequirement.COROSYNC),
    "kill-every-corosync": FaultRow(nodes.KillEveryCorosync, Campaign.RANDOM, FaultRequirement.COROSYNC),
    "stop-corosync": FaultRow(nodes.StopCorosync, Campaign.RANDOM, FaultRequirement.COROSYNC),
    "veto": FaultRow(nodes.QuorumDeviceVeto, Campaign.RANDOM, FaultRequirement.COROSYNC),
    "arbiter-down": FaultRow(surroundings.ArbiterDown, Campaign.RANDOM, FaultRequirement.ARBITER),
    "arbiter-restart": FaultRow(surroundings.ArbiterRestart, Campaign.RANDOM, FaultRequirement.ARBITER),
    "arbiter-slow": FaultRow(surroundings.ArbiterSlow, Campaign.RANDOM, FaultRequirement.ARBITER),
    "arbiter-cut": FaultRow(surroundings.ArbiterCut, Campaign.RANDOM, FaultRequirement.ARBITER),
    "arbiter-lies": FaultRow(surroundings.ArbiterLies, Campaign.RANDOM, FaultRequirement.ARBITER),
}
