"""Findings about what heartbeats and arbiters have in common: two paths over one switch are one path.

Which switch a cable ends in is not known. What is known: the networks of the addresses, and on this machine the interfaces
and the cards that carry them. Where this machine does not have the address, networks are taken to be /24 (IPv6: /64).
"""

from __future__ import annotations

import ipaddress
import itertools
from collections.abc import Iterator
from urllib.parse import urlsplit

from quorate.model.arbiters import Arbiter, Nature
from quorate.model.sentences import say
from quorate.model.settings import NetworkLink, SerialLink, Settings

from .facts import Card, Facts
from .findings import Finding, Severity

_PREFIX = {4: 24, 6: 64}


def findings(facts: Facts) -> Iterator[Finding]:
    if len(facts.settings.nodes) < 2:
        return
    links = [link for link in facts.settings.my_links if not isinstance(link, SerialLink)]
    yield from _shared(facts, links)
    yield from _arbiters(facts, links)


def _card(facts: Facts, link: NetworkLink) -> Card:
    """The network card of this node's address on a link."""
    address = link.addresses[facts.settings.node]
    return facts.machine.cards.get(address) or Card(interface="", network=_guessed(address), carrier="")


def _guessed(address: str) -> str:
    prefix = _PREFIX[ipaddress.ip_address(address).version]
    return str(ipaddress.ip_network(f"{address}/{prefix}", strict=False))


def _shared(facts: Facts, links: list[NetworkLink]) -> Iterator[Finding]:
    """Pairs of links that one fault takes away together; a serial line beside them is a path of its own."""
    for one, other in itertools.combinations(links, 2):
        a, b = _card(facts, one), _card(facts, other)
        if a.network == b.network:
            why = say("doctor.same-network", network=a.network)
        elif a.carrier and a.carrier == b.carrier:
            why = say("doctor.same-card", card=a.carrier)
        else:
            continue
        yield Finding(
            code="shared-path",
            severity=Severity.WARNING,
            what=say("doctor.shared-path", one=one.name, other=other.name, why=why),
            where=facts.settings.source,
            remedy=say("doctor.part-links", other=other.name),
        )


# ---- arbiters -------------------------------------------------------------------------------------------------------


def _arbiters(facts: Facts, links: list[NetworkLink]) -> Iterator[Finding]:
    for arbiter in facts.settings.arbiters:
        hosts = addresses_of(arbiter)
        yield from _on_a_node(facts.settings, arbiter, hosts)
        if len(links) != len(facts.settings.my_links) or not links or arbiter.nature is Nature.POSTPONE:
            continue  # a serial line outlives every switch
        networks = {_card(facts, link).network for link in links}
        if hosts and len(networks) == 1 and all(_is_in(host, next(iter(networks))) for host in hosts):
            yield Finding(
                code="arbiter-shares-path",
                severity=Severity.WARNING,
                what=say("doctor.arbiter-shares-path", arbiter=arbiter.name, hosts=hosts),
                where=facts.settings.source,
                remedy=say("doctor.part-arbiter"),
            )


def addresses_of(arbiter: Arbiter) -> tuple[str, ...]:
    """IP addresses and `localhost` at which it is asked; names are not looked up."""
    if arbiter.kind == "reference":
        found = arbiter.option("addresses").split()
    else:
        try:
            found = [urlsplit(arbiter.option("url")).hostname or ""]
        except ValueError:
            found = []
    return tuple(host for host in found if host == "localhost" or _parsed(host) is not None)


def _parsed(host: str) -> ipaddress.IPv4Address | ipaddress.IPv6Address | None:
    try:
        return ipaddress.ip_address(host)
    except ValueError:
        return None


def _is_in(host: str, network: str) -> bool:
    address = _parsed(host)
    return address is not None and address in ipaddress.ip_network(network)


def _on_a_node(settings: Settings, arbiter: Arbiter, hosts: tuple[str, ...]) -> Iterator[Finding]:
    owners: dict[str, str] = {
        address: node
        for link in settings.links
        if not isinstance(link, SerialLink)
        for node, address in link.addresses.items()
    }
    on_one_machine = any(
        ipaddress.ip_address(each).is_loopback for each in owners
    )  # a trial: nobody else is asked there
    for host in hosts:
        address = _parsed(host)
        if host == "localhost" or (address is not None and address.is_loopback):
            if on_one_machine:
                continue
            what = say("doctor.arbiter-on-each-node", host=host, arbiter=arbiter.name)
            severity = Severity.UNSAFE if arbiter.nature is Nature.VOTE else Severity.WARNING
        elif str(address) in owners:
            what = say("doctor.arbiter-is-node", arbiter=arbiter.name, host=host, node=owners[str(address)])
            severity = Severity.WARNING
        else:
            continue
        yield Finding(
            code="arbiter-is-node",
            severity=severity,
            what=what,
            where=settings.source,
            remedy=say("doctor.use-gateway" if arbiter.kind == "reference" else "doctor.use-third-machine"),
        )
