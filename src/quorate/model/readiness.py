"""The request and reply types of the readiness check, which asks: could this node start a service after a failover?

Each node only reports facts (`ReadinessFact`) about what the service needs, such as whether its configuration file
exists. `core/readiness` compares the nodes' facts, because a node cannot know whether it is the one that differs from
the rest. The facts contain no secrets. Their digests have a key that is new for each check, and that only root on a
node learns.
"""

from __future__ import annotations

from typing import Final

import msgspec

from quorate.model.boot import BootFacts
from quorate.model.encoding.decoding import decoded
from quorate.model.sentences import LocalizedText

FACTS_MAX: Final = 20_000  # per service and node
PATHS_MAX: Final = 3000  # the most paths that one service may name


class ReadinessFact(msgspec.Struct, frozen=True, array_like=True):
    """One fact about something that a service needs on a node."""

    kind: str  # the type of fact
    name: str  # the thing that the fact is about
    value: str = ""  # "" if there is none
    referenced_by: str = msgspec.field(default="", name="by")  # the parameter or file that refers to the thing


VALIDATION_SECONDS = 15  # How long the agents of one node may take to validate a change.


class AgentVerdict(msgspec.Struct, frozen=True, kw_only=True):
    """What an agent says about new parameters. If both texts are empty, it has no objection."""

    resource: str
    node: str
    rejection: LocalizedText = ""
    not_checked: LocalizedText = ""  # why the agent's opinion is not known


class ParameterProposal(msgspec.Struct, frozen=True, kw_only=True):
    """New parameters for a primitive that runs on `node`."""

    resource: str
    node: str
    changes: dict[str, str | None]  # None deletes a parameter.

    def unchecked(self, reason: LocalizedText) -> AgentVerdict:
        return AgentVerdict(resource=self.resource, node=self.node, not_checked=reason)


class CouldStart(msgspec.Struct, frozen=True, kw_only=True, tag="could-start"):
    """A request for a node's facts about the primitives in `services`. The reply is `Readiness`."""

    services: tuple[str, ...]
    salt: bytes  # random; the key of the digests by which the nodes' files are compared
    # For a follow-up request: by service, the (kind, name) of the facts that only other nodes reported the first time.
    # The receiver then reports just these facts.
    also: dict[str, tuple[tuple[str, str], ...]] = {}
    with_agents: bool = True
    # If this is set, the receiver only validates the proposals that name it.
    proposals: tuple[ParameterProposal, ...] = ()
    is_boot_only: bool = False  # The receiver only reports what it starts at boot.
    new_group: bytes = b""  # The XML of a group that is not committed yet. `services` are its members.
    knows_digests: bool = False  # The sender compares "digest" facts, which release 0.5.0 would ignore.
    is_probe_only: bool = False  # The receiver only reports which members of `new_group` it runs.


class PrimitiveReport(msgspec.Struct, frozen=True, kw_only=True):
    """A node's report on one primitive."""

    facts: tuple[ReadinessFact, ...] = ()
    is_active: bool = False  # the primitive runs on the node
    not_inspected: tuple[LocalizedText, ...] = msgspec.field(
        default=(), name="unseen"
    )  # what could not be inspected, with the reason


class Readiness(msgspec.Struct, frozen=True, kw_only=True):
    """A node's reply to `CouldStart`."""

    node: str
    packages: dict[str, str] = {}  # the version of each installed package; empty if unavailable
    services: dict[str, PrimitiveReport] = {}
    took_ms: int = 0
    addresses: tuple[str, ...] = ()  # the node's own IP addresses, without the virtual IPs
    verdicts: tuple[AgentVerdict, ...] = ()
    boot: BootFacts | None = None  # the answer to `is_boot_only`


_decoder = msgspec.msgpack.Decoder(Readiness)


def decode_readiness(data: bytes) -> Readiness:
    """Decode a node's reply. Raises msgspec.MsgspecError."""
    return decoded(_decoder, data)


class Candidate(msgspec.Struct, frozen=True, kw_only=True):
    """A primitive to check, with everything that its agent would be called with."""

    id: str
    standard: str
    agent: str
    program: str = ""  # the agent's file; "" if there is none
    parameters: dict[str, str] = {}
    defaults: dict[str, str] = {}  # from the agent's metadata, for parameters that are not set
    environment: dict[str, str] = {}  # the agent's environment, including secrets
    is_active: bool = False
    group: str = ""
    no_secret: str = ""  # why the value of a secret parameter is not known on this node
    secrets: tuple[str, ...] = ()  # the values that are masked in the output of its agent

    @property
    def all_parameters(self) -> dict[str, str]:
        return {**self.defaults, **self.parameters}


class ParameterTrial(msgspec.Struct, frozen=True, kw_only=True):
    """A primitive before and after a proposal."""

    proposal: ParameterProposal
    present: Candidate
    proposed: Candidate
    secrets: tuple[str, ...] = ()  # the values that the verdict must not show


class Look(msgspec.Struct, frozen=True, kw_only=True):
    """The input of one node's readiness check: what to inspect there.

    `salt`, `also` and `with_agents` are as in `CouldStart`. Without `with_agents`, no sandbox is started.
    """

    node: str
    candidates: tuple[Candidate, ...]
    salt: bytes
    also: dict[str, tuple[tuple[str, str], ...]] = {}
    with_agents: bool = True
    disks: dict[str, bool] = {}  # for each mount point of a cluster file system, whether it is mounted here
    links: tuple[str, ...] = ()  # the symbolic links that exist only where the cluster runs their resource
    # the node's own names and addresses, which are expected to differ between nodes
    marks: tuple[str, ...] = ()
    virtual_ips: tuple[str, ...] = ()  # the addresses that the cluster's resources bring up, in canonical form
    cluster_units: tuple[str, ...] = ()  # the units and init scripts of all resources, not only of the candidates
    cluster_agents: tuple[str, ...] = ()  # the agents of all resources
    trials: tuple[ParameterTrial, ...] = ()
