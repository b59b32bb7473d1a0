"""What the executor needs of an agent's metadata: which parameters cannot be reloaded, which are secret.

They stand in the history as `op-force-restart` and `op-secure-params`.
Source: Pacemaker Administration, "Agents"; OCF resource agent API 1.0 and 1.1.
"""

from __future__ import annotations

import msgspec

from quorate.model.agents import AgentError, parse_metadata


class AgentFacts(msgspec.Struct, frozen=True, kw_only=True):
    """What the executor needs of an agent's metadata. `restart` has the parameters whose change needs a restart, and is None if the agent
    cannot reload. `private` has the secret ones."""

    restart: tuple[str, ...] | None = None
    private: tuple[str, ...] = ()


NO_FACTS = AgentFacts()


def read_facts(xml: bytes) -> AgentFacts | None:
    """Read the facts from an agent's metadata. Returns None for what is no metadata."""
    try:
        metadata = parse_metadata(xml)
    except AgentError:
        return None
    return AgentFacts(restart=metadata.restart_parameters, private=metadata.private_parameters)


def spaced(names: tuple[str, ...]) -> str:
    """The names with spaces around them, as Pacemaker keeps such a list, so that " name " can be searched in it; empty for none."""
    return f"  {' '.join(names)}  " if names else ""
