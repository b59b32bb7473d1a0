"""Why a predicted outage has no duration, and what a duration or a proof assumes. The messages have no final full stop."""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "no-settings": "the outages are not timed, because quorate.toml cannot be read; run the command as root",
    "not-idle": "the outages are not timed, because the simulated cluster does not become idle",
    "failed": "the simulation that times the outages has failed: {why}",
    "already-down": "the outages are not timed, because they began when {node} was lost",
    "misplaced": "the outages are not timed, because the simulation cannot reproduce the present state of {names:several}",
    "differs": "the outage of {names:several} is not timed, because the simulation did not reproduce it",
    "estimated": "the outage could not be simulated, so its duration is a rough estimate from earlier starts and stops",
    "varies": "the {operation} of {name} has taken from {shortest_ms:seconds} to {longest_ms:seconds}, so the outage varies",
    "assumed": "the {operation} of {names:several} was never measured, so its duration is assumed",
    "fencing-assumed": "no fencing with {names:several} was measured, so its duration is assumed",
    "election-assumed": "a new primary is assumed to serve {ms:seconds} after the leader key is free",
    "lease-assumed": "the leader key is assumed to expire {ms:seconds} after the store has stopped",
    # The state from which `quorate prove` starts.
    "remedy-interrupts": "this interrupts {names:several} once, so choose the time",
    "switch-over-first": "move the primary before such a standby (for Patroni: `patronictl switchover`)",
    "offline": "{nodes:listed} {nodes:is|are} offline, and {nodes:stays|stay} so in every fault",
    "proof-misplaced": (
        "the simulation cannot reproduce the present state of {names:several}; the faults start from where the "
        "configuration puts {names:it|them}"
    ),
    "election": (
        "{attribute} is on {node}; it is assumed to be on the store's other node {ms:seconds} after {node} is known to "
        "be off"
    ),
}
