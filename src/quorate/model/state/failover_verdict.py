"""The doctor's last answer to "will my failover work?", in the short form that the status and the metrics show.

The doctor publishes it in a private attribute of the node on which it ran, so it ends with that node's membership. No
decision of the cluster depends on it.
"""

from __future__ import annotations

import enum

import msgspec

from quorate.model.encoding.decoding import decoded
from quorate.model.sentences import Sentence

ATTRIBUTE = "#failover-verdict"
SERVICES_MAX = 300  # Only the worst are kept, so that the attribute stays small.
RENEWAL_AGE_S = 3600  # The nodes are compared again after this time, even if the cluster has not changed.
READY_AGE_S_MAX = 2 * RENEWAL_AGE_S


class FailoverAnswer(enum.Enum):
    """Whether another node can take a service over, from worst to best."""

    NOT_READY = "not-ready"
    UNKNOWN = "unknown"  # Something could not be checked, or may fail.
    READY = "ready"

    @property
    def rank(self) -> int:
        return list(FailoverAnswer).index(self)


class StoredServiceVerdict(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The answer for one service."""

    service: str
    answer: FailoverAnswer
    outage_ms: int | None = None  # An estimate for a node that falls silent. None if there is none.
    may_run_twice: bool = False  # False too for a service that is declared harmless.
    is_at_risk: bool = False  # The answer is unknown because of something that was found, not for lack of a check.
    is_compared: bool = False  # The nodes were compared completely, and do not differ in what the service needs.


class StoredVerdict(msgspec.Struct, frozen=True, kw_only=True):
    """The answers for all services that should run."""

    checked_at: int  # When the nodes were compared, in wall-clock seconds. The other checks are no older.
    stored_at: int
    state_digest: int  # This identifies the state of the cluster for which the answers hold.
    services: tuple[StoredServiceVerdict, ...] = ()
    coverage: Sentence | None = None  # What was compared.
    is_tested: bool = False  # The comparison included the services' own tests. That of 0.5.0 may not have.
    # The primitives that a node could not start, each with that node, and those of them that only a test has shown.
    failing_starts: tuple[tuple[str, str], ...] = ()
    failing_tests: tuple[tuple[str, str], ...] = ()


_decoder = msgspec.json.Decoder(StoredVerdict)


def format_verdict(verdict: StoredVerdict) -> str:
    """Return the value of the attribute."""
    worst_first = sorted(verdict.services, key=lambda service: (service.answer.rank, not service.may_run_twice))
    bounded = msgspec.structs.replace(
        verdict,
        services=tuple(worst_first[:SERVICES_MAX]),
        failing_starts=verdict.failing_starts[:SERVICES_MAX],
        failing_tests=verdict.failing_tests[:SERVICES_MAX],
    )
    return msgspec.json.encode(bounded).decode()


def parse_verdict(text: str) -> StoredVerdict | None:
    """Return the verdict in a value of the attribute, or None if this release cannot parse it."""
    try:
        return decoded(_decoder, text.encode(errors="replace"))
    except msgspec.MsgspecError:
        return None
