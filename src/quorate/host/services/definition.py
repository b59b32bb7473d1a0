"""The parts of a resource's configuration that help to recognize its processes.

For example, the parameter `binfile=/usr/sbin/nginx` suggests that a process that runs `nginx` belongs to the resource.
A checksum of the agent and its parameters shows whether running processes were started with the current configuration.
"""

from __future__ import annotations

import zlib
from collections.abc import Mapping
from pathlib import PurePath

import msgspec

from quorate.model.values import is_true

# These stock agents leave no process of a service, so their starts need not wait for a keeper.
AGENTS_WITHOUT_PROCESSES = frozenset(
    {"IPaddr", "IPaddr2", "IPsrcaddr", "Route", "LVM-activate", "drbd", "ping", "Dummy"}
)


class ServiceDefinition(msgspec.Struct, frozen=True, kw_only=True):
    """The agent and the parameters of a resource, reduced to what identifies its processes."""

    agent: str
    programs: frozenset[str]  # the names of the agent and of the files in its parameters
    checksum: int  # of the agent and the parameters
    kills_leftovers: bool  # the meta attribute `kill-leftovers`

    @classmethod
    def from_parameters(cls, agent: str, parameters: Mapping[str, str], meta: Mapping[str, str]) -> ServiceDefinition:
        programs = frozenset(PurePath(value).name for value in parameters.values() if value.startswith("/"))
        programs |= {agent.rpartition("/")[2]}
        return cls(
            agent=agent,
            kills_leftovers=is_true(meta.get("kill_leftovers"), True),
            programs=programs,
            checksum=zlib.crc32(repr((agent, sorted(parameters.items()))).encode()),
        )
