"""Arbiter driver for reference addresses (ping nodes): hosts, such as a router or a switch, that must respond before
this node concludes that it is not the isolated one.

An arbiter is a third party that helps to decide whether a partition may run resources. This kind is a veto, never a
vote: both partitions may reach the router, so the verdict CLEAR (no objection) alone decides nothing.

Options: `addresses` (IPv4 and IPv6, separated by commas); `need` (how many must respond, default 1); `method` (`icmp`,
`arp` for ARP and Neighbour Discovery, or `either`; default icmp); `interface` (probe only through this interface).

If too few addresses respond, the verdict is OBJECTS (a veto). If no probe could be sent (no socket, no permission), it
is SILENT (no answer). An address that this node holds itself proves nothing, and never counts as responding. So the
verdict is also SILENT while the kernel cannot say whether it does.
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from ipaddress import ip_address

import msgspec

from quorate.host.arbiters import Surroundings, silent_answer
from quorate.host.probes import ProbeError, echo, neighbour
from quorate.model.arbiters import Arbiter, ArbiterAnswer, Question, Verdict

ADDRESSES_MAX = 16
METHODS = ("icmp", "arp", "either")
_OPTIONS = ("addresses", "need", "method", "interface", "reboot")
_TIMEOUT_FRACTION = 0.9  # the rest covers event loop delays, so that the answer arrives in time


class ReferenceOptions(msgspec.Struct, frozen=True, kw_only=True):
    addresses: tuple[str, ...]
    required_responses: int
    method: str
    interface: str


def read_options(name: str, options: Mapping[str, str]) -> ReferenceOptions:
    """Parse the options of an arbiter of the kind `reference`. Raises ValueError with one sentence that includes the
    remedy.
    """
    for option in options:
        if option not in _OPTIONS:
            raise ValueError(f"arbiter {name}: unknown option {option}; a reference knows {', '.join(_OPTIONS)}")
    addresses = tuple(dict.fromkeys(options.get("addresses", "").replace(",", " ").split()))
    if not 1 <= len(addresses) <= ADDRESSES_MAX:
        raise ValueError(
            f"arbiter {name}: {len(addresses)} addresses; name 1 to {ADDRESSES_MAX} under `addresses`, such as the router's"
        )
    for address in addresses:
        try:
            parsed = ip_address(address)
        except ValueError:
            raise ValueError(
                f"arbiter {name}: {address} is not an IP address; write addresses, not names (DNS may be down during a failure)"
            ) from None
        if parsed.is_multicast or parsed.is_loopback or parsed.is_unspecified:
            raise ValueError(f"arbiter {name}: {address} does not test the network; name a router or a switch")
    need, method = options.get("need", "1"), options.get("method", "icmp")
    if not (need.isascii() and need.isdigit() and len(need) < 10 and 1 <= int(need) <= len(addresses)):
        raise ValueError(f"arbiter {name}: need = {need} of {len(addresses)} addresses; use 1 to {len(addresses)}")
    if method not in METHODS:
        raise ValueError(f"arbiter {name}: method {method}; use one of {', '.join(METHODS)}")
    return ReferenceOptions(
        addresses=addresses, required_responses=int(need), method=method, interface=options.get("interface", "")
    )


class Driver:
    def __init__(self, arbiter: Arbiter, local_node: Surroundings) -> None:
        self._options = read_options(arbiter.name, arbiter.options)
        self._timeout_s = arbiter.timeout_ms / 1000 * _TIMEOUT_FRACTION

    async def ask(self, question: Question) -> ArbiterAnswer:
        options = self._options
        try:
            local_addresses = [address for address in options.addresses if echo.is_own(address)]
            responders = await self._probe([address for address in options.addresses if address not in local_addresses])
        except ProbeError as error:
            return silent_answer(question, str(error))
        verdict = Verdict.CLEAR if len(responders) >= options.required_responses else Verdict.OBJECTS
        return ArbiterAnswer(
            arbiter=question.arbiter,
            key=question.key,
            verdict=verdict,
            detail=_format_detail(options, responders, local_addresses),
        )

    async def close(self) -> None:
        """Do nothing, because nothing stays open between questions."""

    async def _probe(self, addresses: list[str]) -> list[str]:
        """Probe the addresses and return those that responded, in the configured order. Raises ProbeError if no method
        could be used.
        """
        required_responses = self._options.required_responses
        if not addresses:
            return []
        probes = []
        if self._options.method in ("icmp", "either"):
            probes.append(self._probe_by_echo(addresses, required_responses))
        if self._options.method in ("arp", "either"):
            probes.append(self._probe_by_neighbour(addresses))
        outcomes = await asyncio.gather(*probes, return_exceptions=True)
        reachable_addresses: set[str] = set()
        failures = []
        for outcome in outcomes:
            if isinstance(outcome, ProbeError):
                failures.append(outcome)
            elif isinstance(outcome, BaseException):
                raise outcome
            else:
                reachable_addresses |= outcome
        if len(failures) == len(probes):
            raise failures[0]
        return [address for address in addresses if address in reachable_addresses]

    async def _probe_by_echo(self, addresses: list[str], required_responses: int) -> set[str]:
        results = await echo.ask(
            addresses, self._timeout_s, enough=required_responses, interface=self._options.interface
        )
        return {address for address, result in results.items() if result.answered_us is not None}

    async def _probe_by_neighbour(self, addresses: list[str]) -> set[str]:
        probes = [
            neighbour.holders(address, self._timeout_s, interface_name=self._options.interface, until_first=True)
            for address in addresses
        ]
        outcomes = await asyncio.gather(*probes, return_exceptions=True)
        failures = [outcome for outcome in outcomes if isinstance(outcome, BaseException)]
        for failure in failures:
            if not isinstance(failure, ProbeError):
                raise failure
        if len(failures) == len(addresses):
            raise failures[0]
        return {
            address
            for address, outcome in zip(addresses, outcomes, strict=True)
            if isinstance(outcome, frozenset) and outcome
        }


def _format_detail(options: ReferenceOptions, responders: list[str], local_addresses: list[str]) -> str:
    unresponsive_addresses = [
        address for address in options.addresses if address not in responders and address not in local_addresses
    ]
    parts = []
    if responders:
        parts.append(f"{', '.join(responders)} answered")
    if unresponsive_addresses:
        parts.append(f"no answer from {', '.join(unresponsive_addresses)}")
    if local_addresses:
        parts.append(f"{', '.join(local_addresses)} is this node's own and proves nothing")
    return f"{'; '.join(parts)} ({options.required_responses} needed)"
