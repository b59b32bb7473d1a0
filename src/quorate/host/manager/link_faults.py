"""The network problems that the manager daemon has noticed recently, for `quorate doctor` and the cluster status. Only
the newest is kept for each kind, peer and link.

The problems are collected from log reports, by their codes:

- `wire-...` is a diagnosis by the engine (the membership and messaging process). The engine repeats it every ten
  seconds while the problem lasts, so a problem that is not reported again has ended.
- `cause-...` says why a link is silent. It is reported once, and holds until the link is up or another cause is found.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping

from quorate.core import events
from quorate.model.engine import group
from quorate.model.ids import SECOND
from quorate.model.messages.protocol import NetworkProblem
from quorate.model.state import link_faults
from quorate.model.words.reports import format_report

from .own_attributes import AttributePublisher

DIAGNOSIS_LIFETIME_NS = 25 * SECOND  # a diagnosis expires after it has missed two repetitions
PROBLEMS_MAX = 64

# (subject, peer, link). The subject is a `wire-...` code, "cause" for any `cause-...` code, or "own" if another machine
# uses this node's address.
_ProblemKey = tuple[str, str, str]


class NetworkProblemTracker:
    """The current network problems, collected from the manager's log reports."""

    def __init__(self) -> None:
        self._problems: dict[_ProblemKey, tuple[int, NetworkProblem]] = {}
        # the faults to publish to the other nodes
        self._faults: dict[_ProblemKey, tuple[int, link_faults.KnownLinkFault]] = {}

    def on_report(self, code: str, fields: Mapping[str, str], now: int, wall_seconds: int) -> None:
        """Record that a link problem has begun or ended. This is called with every report, and ignores the unrelated
        ones.
        """
        peer, link = fields.get("peer", ""), fields.get("link", "")
        if code.startswith("wire-") and (diagnosis := code.removeprefix("wire-")) in link_faults.FAULT_CODES:
            self._faults[code, peer, link] = (now, link_faults.fault_from_diagnosis(diagnosis, link, peer, fields))
        if code == "link-up":
            self._problems.pop(("cause", peer, link), None)
            self._remove_problem(("wire-other-engine", peer, link))  # The peer has just been switched from Corosync.
            self._remove_problem((f"wire-{link_faults.FORWARDED}", peer, ""))
            self._remove_problem((f"wire-{link_faults.LINK_NOT_OPEN}", "", link))
        elif code == group.MTU_RESTORED:
            # "ended" is the code of the diagnosis that no longer applies
            self._remove_problem((f"wire-{fields['ended']}", peer, link))
        elif code == "address-single":  # this node's address is no longer used by another machine
            self._problems.pop(("own", "", link), None)
        elif code.startswith(("wire-", "cause-")):
            subject = "own" if code == "cause-own-address-twice" else "cause" if code.startswith("cause-") else code
            key = (subject, "" if subject == "own" else peer, link)
            self._problems.pop(key, None)
            self._problems[key] = (
                now,
                NetworkProblem(
                    code=code,
                    text=format_report(code, fields, with_unused_fields=False),
                    at=wall_seconds,
                    peer=peer,
                    link=link,
                ),
            )
            if len(self._problems) > PROBLEMS_MAX:
                del self._problems[next(iter(self._problems))]

    def _remove_problem(self, key: _ProblemKey) -> None:
        self._problems.pop(key, None)
        self._faults.pop(key, None)

    def faults_to_publish(self, now: int) -> list[link_faults.KnownLinkFault]:
        """Return the current faults that the status shows on all nodes."""
        self._faults = {
            key: (reported_at, fault)
            for key, (reported_at, fault) in self._faults.items()
            if now - reported_at <= DIAGNOSIS_LIFETIME_NS
        }
        return [fault for _, fault in self._faults.values()]

    def current_problems(self, now: int) -> tuple[NetworkProblem, ...]:
        """Return the current problems, oldest first."""
        return tuple(
            problem
            for (subject, _, _), (reported_at, problem) in self._problems.items()
            if subject in ("own", "cause") or now - reported_at <= DIAGNOSIS_LIFETIME_NS
        )


class LinkFaultsPublisher:
    """Publishes this node's link faults to the cluster. Call `check` regularly. `post` receives the event that sets the
    attribute.
    """

    def __init__(self, problems: NetworkProblemTracker, post: Callable[[events.Event], None], now: int) -> None:
        self._problems = problems
        self._attribute = AttributePublisher(link_faults.ATTRIBUTE, post, private=True)
        # A new manager knows of no faults until the engine has repeated its diagnoses. Until then, an empty list must
        # not be published.
        self._no_faults_trusted_at = now + DIAGNOSIS_LIFETIME_NS

    def forget(self) -> None:
        """Publish the attribute again at the next check, because the cluster may have lost it."""
        self._attribute.forget()

    def check(self, now: int) -> None:
        faults = self._problems.faults_to_publish(now)
        if faults or now >= self._no_faults_trusted_at:
            self._no_faults_trusted_at = 0
            self._attribute.publish(link_faults.encode_faults(faults))
