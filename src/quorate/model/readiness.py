"""Whether a node could start a service that does not run there: what it is asked, and the facts that it tells of itself.

A node is asked for facts only. What they mean is decided where they are compared (`core/readiness`): no node knows whether it is
itself the odd one. No secret is among them, and no digest of one.
"""

from __future__ import annotations

from typing import Final

import msgspec

from quorate.model.decoding import decoded
from quorate.model.sentences import Said

FACTS_MAX: Final = 20_000  # of one service on one node
PATHS_MAX: Final = 3000  # that one service may name


class Fact(msgspec.Struct, frozen=True, array_like=True):
    """One fact about what a service needs on a node. `kind`: what is told. `name`: of what. `value`: "" where there is none. `by`: the
    parameter or file that names it."""

    kind: str
    name: str
    value: str = ""
    by: str = ""


class CouldStart(msgspec.Struct, frozen=True, kw_only=True, tag="could-start"):
    """Asks a node for its facts about these primitives. Answer: `Readiness`.

    `salt`: random, for the digests of this question alone. `also`: (kind, name) of facts that another node has found and this one has not;
    then nothing else is told. `with_agents`: the agents' own checks are run, too."""

    services: tuple[str, ...]
    salt: bytes
    also: dict[str, tuple[tuple[str, str], ...]] = {}
    with_agents: bool = True


class PrimitiveReport(msgspec.Struct, frozen=True, kw_only=True):
    """What a node tells of one primitive. `is_active`: it runs on the node. `unseen`: what could not be looked at, with the reason."""

    facts: tuple[Fact, ...] = ()
    is_active: bool = False
    unseen: tuple[Said, ...] = ()


class Readiness(msgspec.Struct, frozen=True, kw_only=True):
    """A node's answer to `CouldStart`. `packages`: the version of each that is installed; empty where that could not be learnt."""

    node: str
    packages: dict[str, str] = {}
    services: dict[str, PrimitiveReport] = {}
    took_ms: int = 0


_decoder = msgspec.msgpack.Decoder(Readiness)


def decode_readiness(data: bytes) -> Readiness:
    """Decode a node's answer. Raises msgspec.MsgspecError."""
    return decoded(_decoder, data)


class Candidate(msgspec.Struct, frozen=True, kw_only=True):
    """A primitive as its agent would be called. `defaults`: of the agent's metadata, for parameters that are not given. `program`: the
    agent's file; "" where there is none. `environment`: of the agent, with the secrets."""

    id: str
    standard: str
    agent: str
    program: str = ""
    parameters: dict[str, str] = {}
    defaults: dict[str, str] = {}
    environment: dict[str, str] = {}
    is_active: bool = False
    group: str = ""  # control group of its processes
    no_secret: str = ""  # why a parameter's secret value is not known here

    @property
    def all_parameters(self) -> dict[str, str]:
        return {**self.defaults, **self.parameters}


class Look(msgspec.Struct, frozen=True, kw_only=True):
    """What is to be looked at on a node. `disks`: mount point -> whether it is mounted here, of the cluster's file systems. `marks`: the
    node's own names and addresses, which differ by nature."""

    node: str
    candidates: tuple[Candidate, ...]
    salt: bytes
    also: dict[str, tuple[tuple[str, str], ...]] = {}
    with_agents: bool = True
    disks: dict[str, bool] = {}
    marks: tuple[str, ...] = ()
