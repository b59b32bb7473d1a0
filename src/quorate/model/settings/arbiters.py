"""Parses and validates `[[arbiters]]` in quorate.toml, and the keys of [quorum] that may conflict with arbiters.

An arbiter is a third party, such as a quorum device or a shared disk, that helps to decide which partition may
continue. Its `Nature` says how it helps: it has votes (VOTE), it may object to a partition (VETO), or it only delays
the actions against a lost node (POSTPONE).
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from typing import Any

from quorate.model.arbiters import ARBITERS_MAX, POWER_BY_KIND, Arbiter, Nature, kinds_with_power, option_errors
from quorate.model.files.problems import KeyPath
from quorate.model.sentences import LocalizedText, say


class ArbiterReaderMixin(ABC):
    """The mixin of `parser.SettingsReader` that reads `[[arbiters]]`. The members that it needs from that class are
    declared first.
    """

    # The keys for which an error was reported. A `KeyPath` is the location of a key in the TOML document, not a file name.
    invalid_paths: set[KeyPath]

    @abstractmethod
    def _add_error(self, path: KeyPath, problem: LocalizedText, remedy: LocalizedText) -> None: ...

    @abstractmethod
    def _read_table(self, table: str, path: KeyPath, raw: dict[str, Any]) -> dict[str, Any]: ...

    def _read_arbiters(self, raw: dict[str, Any]) -> list[Arbiter]:
        rows = raw.get("arbiters", [])
        if not isinstance(rows, list) or not all(isinstance(row, dict) for row in rows):
            self._add_error(("arbiters",), say("mistakes.no-list"), say("mistakes.write-list", name="arbiters"))
            return []
        if len(rows) > ARBITERS_MAX:
            self._add_error(
                ("arbiters",),
                say("mistakes.many-arbiters", count=len(rows), most=ARBITERS_MAX),
                say("mistakes.remove-some"),
            )
        arbiters: list[Arbiter] = []
        for number, row in enumerate(rows[:ARBITERS_MAX]):
            path: KeyPath = ("arbiters", number)
            values = self._read_table("arbiters", path, row)
            if not values["name"] or values["kind"] not in POWER_BY_KIND:
                continue
            options = self._read_options(path, values["options"] or {})
            fields = {("always_holds_grant" if key == "hold" else key): value for key, value in values.items()}
            arbiter = Arbiter(**{**fields, "options": options})
            for name, problem, remedy in option_errors(arbiter.kind, options):
                self._add_error((*path, "options", name), problem, remedy)
            self._check_arbiter_values(path, arbiter, row)
            if any(other.name == arbiter.name for other in arbiters):
                self._add_error(
                    (*path, "name"), say("mistakes.arbiter-twice", name=arbiter.name), say("mistakes.own-arbiter-name")
                )
            arbiters.append(arbiter)
        return arbiters

    def _read_options(self, path: KeyPath, raw_options: dict[str, Any]) -> dict[str, str]:
        """Return an arbiter's options as strings. Numbers and booleans are spelled as in TOML, and a list is joined
        with spaces.
        """
        options: dict[str, str] = {}
        for name, value in raw_options.items():
            if isinstance(value, bool):
                options[name] = "true" if value else "false"
            elif isinstance(value, str | int):
                options[name] = str(value)
            elif isinstance(value, list) and all(isinstance(item, str) for item in value):
                options[name] = " ".join(value)
            else:
                excerpt = f"{value!r}"[:60]
                self._add_error(
                    (*path, "options", name), say("mistakes.no-option", value=excerpt), say("mistakes.write-option")
                )
        return options

    def _check_arbiter_values(self, path: KeyPath, arbiter: Arbiter, row: dict[str, Any]) -> None:
        """Report a lease that is too short to be renewed, voting keys on an arbiter without votes, and a `delay`
        arbiter whose alarm would come after the failover.
        """
        is_voting = arbiter.nature is Nature.VOTE
        if arbiter.nature is not Nature.POSTPONE and arbiter.grant_validity_ms <= arbiter.renewal_period_ms:
            self._add_error(
                (*path, "lease_ms"),
                say("mistakes.lease-short", lease_ms=arbiter.lease_ms, counted_ms=arbiter.grant_validity_ms),
                say("mistakes.lease-longer", least_ms=arbiter.renewal_period_ms),
            )
        for key in ("votes", "hold"):
            if key in row and not is_voting:
                self._add_error(
                    (*path, key),
                    say("mistakes.grants-nothing", kind=arbiter.kind, key=key),
                    say("mistakes.remove-it-these-vote", kinds=kinds_with_power(Nature.VOTE)),
                )
        if (
            arbiter.kind == "delay"
            and not self._has_error_under(path)
            and arbiter.int_option("alarm_ms") > arbiter.int_option("takeover_ms")
        ):
            self._add_error(
                (*path, "options", "alarm_ms"),
                say("mistakes.alarm-late"),
                say("mistakes.alarm-earlier"),
            )

    def _has_error_under(self, path: KeyPath) -> bool:
        return any(invalid_path[: len(path)] == path for invalid_path in self.invalid_paths)

    def _check_arbiter_votes(self, arbiters: list[Arbiter], node_votes: int) -> None:
        """Report an error if the arbiters together have at least as many votes as the nodes."""
        total = sum(arbiter.quorum_votes for arbiter in arbiters)
        if total and node_votes and total >= node_votes:
            self._add_error(
                ("arbiters",),
                say("mistakes.arbiters-outvote", votes=total, of_nodes=node_votes),
                say("mistakes.fewer-votes"),
            )

    def _check_quorum(self, quorum: dict[str, Any], node_names: list[str], arbiters: list[Arbiter]) -> None:
        """Report keys of [quorum] that conflict with each other or with the arbiters."""
        voting_arbiters = tuple(arbiter.name for arbiter in arbiters if arbiter.nature is Nature.VOTE)
        if quorum["two_node"] and voting_arbiters:
            self._add_error(
                ("quorum", "two_node"),
                say("mistakes.two-node-and-arbiter", arbiters=voting_arbiters),
                say("mistakes.remove-two-node"),
            )
        if quorum["two_node"] and quorum["auto_tie_breaker"]:
            self._add_error(
                ("quorum", "auto_tie_breaker"),
                say("mistakes.two-node-no-tie"),
                say("mistakes.remove-one"),
            )
        for key in ("last_man_standing", "auto_tie_breaker"):
            if quorum[key] and voting_arbiters:
                self._add_error(
                    ("quorum", key),
                    say("mistakes.excluded-by-arbiter", key=key, arbiters=voting_arbiters),
                    say("mistakes.remove-one"),
                )
        if quorum["last_man_standing"] and len(node_names) < 3:
            self._add_error(
                ("quorum", "last_man_standing"),
                say("mistakes.no-last-man-of-two"),
                say("mistakes.remove-last-man"),
            )
        tie_breakers = quorum["auto_tie_breaker_node"].split()
        if tie_breakers in (["lowest"], ["highest"]):
            return
        path: KeyPath = ("quorum", "auto_tie_breaker_node")
        if not tie_breakers:
            self._add_error(path, say("mistakes.empty"), say("mistakes.write-breakers"))
        for name in tie_breakers:
            if name not in node_names:
                self._add_error(
                    path, say("mistakes.no-node", node=name), say("mistakes.use-one", names=tuple(node_names))
                )
