"""What quorate.toml allows and is unwise all the same: a code, what it means, and what to write instead.

`quorate check`, `quorate init` and the log show these as warnings; `quorate doctor` has them among its findings, where each can
be accepted by its code.
"""

from __future__ import annotations

import ipaddress
import itertools
from collections.abc import Iterator
from typing import Protocol

import msgspec

from quorate.model.arbiters import Arbiter, Nature
from quorate.model.sentences import Sentence, say, with_remedy
from quorate.model.words import in_words

from .parts import ConfiguredNode, Link, Quorum, SerialLink, WatchdogSettings
from .tables import StoreTable


class Settings(Protocol):
    """The part of the settings that is looked at here."""

    @property
    def nodes(self) -> tuple[ConfiguredNode, ...]: ...
    @property
    def links(self) -> tuple[Link, ...]: ...
    @property
    def quorum(self) -> Quorum: ...
    @property
    def arbiters(self) -> tuple[Arbiter, ...]: ...
    @property
    def watchdog(self) -> WatchdogSettings: ...
    @property
    def store(self) -> StoreTable: ...
    @property
    def token_ms(self) -> int: ...
    @property
    def manager_grace_ms(self) -> int: ...


class Advice(msgspec.Struct, frozen=True, kw_only=True):
    """A piece of advice on the settings. `what` and `remedy`: parts of one sentence. `lines`: to be written into the file, if that is all
    there is to do."""

    code: str
    what: Sentence
    remedy: Sentence
    lines: tuple[str, ...] = ()

    def __str__(self) -> str:
        return in_words(with_remedy(self.what, self.remedy))


def advice(settings: Settings) -> Iterator[Advice]:
    """All advice on the settings, in the order in which it matters."""
    yield from _on_nodes(settings)
    yield from _on_addresses(settings)
    yield from _on_quorum(settings)
    yield from _on_times(settings)
    if {*settings.store.nodes} - {node.name for node in settings.nodes}:  # one was renamed or removed
        yield Advice(code="store-nodes", what=say("store.unknown-nodes"), remedy=say("store.write-two-nodes"))


def _on_nodes(settings: Settings) -> Iterator[Advice]:
    if len(settings.nodes) == 1:
        yield Advice(
            code="one-node",
            what=say("advice.one-node"),
            remedy=say("advice.add-nodes"),
        )
    elif len(settings.links) == 1:
        yield Advice(
            code="one-path",
            what=say("advice.one-path"),
            remedy=say("advice.add-path"),
            lines=_second_link(settings),
        )


def _on_addresses(settings: Settings) -> Iterator[Advice]:
    """A node whose two addresses are in each other's place. Its links work while both networks are routed, or all are well."""
    ends = [(link, link.addresses) for link in settings.links if not isinstance(link, SerialLink)]
    for (first, here), (second, there) in itertools.combinations(ends, 2):
        for node in settings.nodes:
            others = [each.name for each in settings.nodes if each.name != node.name]
            if others and all(_is_nearer(here[node.name], there[other], here[other]) for other in others) and all(
                _is_nearer(there[node.name], here[other], there[other]) for other in others
            ):
                yield Advice(
                    code="addresses-crossed",
                    what=say("advice.addresses-crossed", node=node.name, first=first.name, second=second.name),
                    remedy=say("advice.swap-addresses", link=first.name, node=node.name),
                )
                break  # of two nodes either may be the wrong one


def _is_nearer(address: str, one: str, other: str) -> bool:
    """Whether it has more leading bits in common with `one`."""
    own, first, second = map(ipaddress.ip_address, (address, one, other))
    if not own.version == first.version == second.version:
        return False
    return int(own) ^ int(first) < int(own) ^ int(second)


def _second_link(settings: Settings) -> tuple[str, ...]:
    known = {link.name for link in settings.links}
    name = next(f"net{number}" for number in range(9) if f"net{number}" not in known)
    addresses = ", ".join(f'{node.name} = "ADDRESS"' for node in settings.nodes)
    return ("[[links]]", f'name = "{name}"', 'kind = "udp"', f"addresses = {{ {addresses} }}")


def _on_quorum(settings: Settings) -> Iterator[Advice]:
    quorum, count = settings.quorum, len(settings.nodes)
    votes = any(arbiter.nature is Nature.VOTE for arbiter in settings.arbiters)
    if count == 2 and not quorum.two_node and not votes and not quorum.auto_tie_breaker:
        yield Advice(
            code="no-majority-of-two",
            what=say("advice.no-majority-of-two"),
            remedy=say("advice.set-two-node"),
            lines=("[quorum]", "two_node = true"),
        )
    if quorum.two_node and not quorum.wait_for_all:
        yield Advice(
            code="no-wait-for-all",
            what=say("advice.no-wait-for-all"),
            remedy=say("advice.leave-wait-for-all"),
        )
    total = sum(node.votes for node in settings.nodes)
    if total % 2 == 0 and count > 2 and not votes and not quorum.auto_tie_breaker:
        yield Advice(
            code="even-votes",
            what=say("advice.even-votes", votes=total),
            remedy=say("advice.odd-votes"),
        )
    if quorum.last_man_standing and not quorum.wait_for_all:
        yield Advice(
            code="last-man-without-wait",
            what=say("advice.last-man-without-wait"),
            remedy=say("advice.set-wait-for-all"),
        )


def _on_times(settings: Settings) -> Iterator[Advice]:
    if settings.manager_grace_ms and settings.manager_grace_ms < settings.token_ms:
        enough_ms = max(10_000, 2 * settings.token_ms)
        yield Advice(
            code="grace-short",
            what=say("advice.grace-short", grace_ms=settings.manager_grace_ms, token_ms=settings.token_ms),
            remedy=say("advice.longer-grace", grace_ms=enough_ms),
            lines=(f"manager_grace_ms = {enough_ms}",),
        )
    if settings.watchdog.device and settings.watchdog.timeout_ms <= settings.manager_grace_ms:
        yield Advice(
            code="watchdog-short",
            what=say("advice.watchdog-short", timeout_ms=settings.watchdog.timeout_ms, grace_ms=settings.manager_grace_ms),
            remedy=say("advice.longer-watchdog"),
            lines=("[watchdog]", f"timeout_ms = {settings.manager_grace_ms + 5_000}"),
        )
