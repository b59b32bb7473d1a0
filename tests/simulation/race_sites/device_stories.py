"""The schedules in which a device does something other than switch a running machine off at once."""

from __future__ import annotations

from tests.simulation.pair_race import NODES

from .devices import NEVER, POWER_OFF_S_MAX
from .site import peer_of, require
from .stories import REJOIN_S, SLACK_S


def suspension(site, rng):
    """A guest that a reboot resumes is no second owner, and costs no node."""
    name, pause_s = rng.choice((site.active, site.active, site.standby)), rng.uniform(0, 70)
    site.wait(pause_s)  # Sometimes the devices have been checked by now.
    site.agents.suspend(name)
    require(site.wait_for(lambda: not site.agents.suspended), "no-fencing")
    site.settle()
    require(peer_of(name) not in site.agents.victims, "healthy-node-fenced")


def switch_returns(site, rng):
    """One switch carries the heartbeats and the way to the devices. No command that waited for it fires later."""
    outage_s, lag_s = site.token_s + rng.uniform(1, 40), rng.uniform(REJOIN_S + SLACK_S, 10)
    site.agents.waits_until = dict.fromkeys(NODES, site.now + outage_s + lag_s)
    site.split()
    site.wait(outage_s)
    site.heal()
    site.wait(lag_s + POWER_OFF_S_MAX + site.token_s)
    site.settle()
    require(not site.agents.victims, "late-command", site.agents.victims)


def heal_under_way(site, rng):
    """The nodes meet while the active node's command is under way. The victim is not left off."""
    site.split()
    require(site.wait_for(lambda: site.agents.commands, poll_s=0.1), "no-fencing")
    site.wait(rng.uniform(0, 3))
    site.heal()
    site.wait(POWER_OFF_S_MAX)
    require(site.wait_for(lambda: site.is_joined), "left-off")
    site.settle()


def split_after_migration(site, rng):
    """Each guest is defined on both hosts. The one that does not run it confirms no fencing."""
    site.agents.starts_copies = True
    site.agents.works_from[site.active] = rng.choice((0, NEVER, NEVER))
    site.split()
    site.settle()
