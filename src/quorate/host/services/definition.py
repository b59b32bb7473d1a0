"""The parts of a resource's configuration that help to recognize its processes.

For example, the parameter `binfile=/usr/sbin/nginx` suggests that a process that runs `nginx` belongs to the resource.
A checksum of the agent and its parameters shows whether running processes were started with the current configuration.
"""

from __future__ import annotations

import zlib
from collections.abc import Mapping
from pathlib import PurePath

import msgspec


class ServiceDefinition(msgspec.Struct, frozen=True, kw_only=True):
    """The agent and the parameters of a resource, reduced to what identifies its processes."""

    programs: frozenset[str]  # the names of the agent and of the files in its parameters
    checksum: int  # of the agent and the parameters

    @classmethod
    def from_parameters(cls, agent: str, parameters: Mapping[str, str]) -> ServiceDefinition:
        programs = frozenset(PurePath(value).name for value in parameters.values() if value.startswith("/")) | {agent}
        return cls(programs=programs, checksum=zlib.crc32(repr((agent, sorted(parameters.items()))).encode()))
