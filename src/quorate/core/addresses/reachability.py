"""Finds out whether this node is cut off from the network of its harmless addresses, although the NIC has a carrier.

Once a second, each node asks a neighbour for its MAC, if possible another node. If that fails, it asks the others that
it knows. Silence alone proves nothing, because the other node's port or the whole switch may be dead. So a node counts
as unreachable only after these steps:

1. Nobody answers it. It publishes this *silence*, with the neighbours that it knows.
2. Another node then gets an answer from one of them, from a third node, or from a client that is looking for a virtual
   IP. It publishes this `Contact`.
3. The silent node asks that same neighbour, and still nobody answers.

Any answer ends it. Time is counted in unanswered requests, so a node does not take its own pause for silence.

Source: docs/decisions/0635-reachable-addresses.md.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping
from ipaddress import ip_address

from quorate.model.addresses.reports import NEIGHBOURS_MAX, Contact, ProbeReport
from quorate.model.ids import MILLISECOND, SECOND

from .interface import AskNeighbour, ClusterNodes, ListNeighbours, NeighbourHeard, Network

PATIENCE_NS_MIN = 2400 * MILLISECOND  # from the first unanswered request; VRRP's defaults outlast a cut of 2 s too
_INTERVAL_NS = 1050 * MILLISECOND
_EARLY_NS = 100 * MILLISECOND  # a tick that comes this much too early will do
_RETRY_NS = 200 * MILLISECOND
_REQUESTS_PER_STEP = 2  # A switch that inspects ARP limits its rate.
_RETRY_COUNT = 20  # after each piece of news; the search then goes on at the usual interval
_SILENT_NS = 4 * _RETRY_NS
_CONFIRMATION_NS_MIN = 3 * _RETRY_NS
# How often the kernel's neighbour cache is read: in a search, while no neighbour is known, and otherwise.
_SEARCH_LISTING_NS, _FIRST_LISTING_NS, _USUAL_LISTING_NS = 500 * MILLISECOND, 2 * SECOND, 60 * SECOND


class NetworkWatch:
    """Whether anybody answers this node on one network. All addresses on that network share it."""

    def __init__(self, network: Network, now: int) -> None:
        self._network = network
        self.is_unreachable = False
        self.contacts: dict[str, Contact] = {}  # what this node has found for each silent node
        self._patience_ns = PATIENCE_NS_MIN
        self._own_ip = ""
        self._node_ips: list[str] = []  # of the other online nodes
        self._reports: Mapping[str, ProbeReport] = {}
        self._cached_ips: tuple[str, ...] = ()  # from the kernel's neighbour cache
        self._client_ips: list[str] = []  # of the machines that have asked for a virtual IP
        self._usual_ip = ""  # the neighbour that is asked while all is well
        self._confirmed_ips: list[str] = []  # those that answer another node during this node's silence
        self._peer_silences: dict[str, int] = {}
        self._peer_neighbours: dict[str, list[str]] = {}  # by node, also while it is absent
        self._shared_ips: dict[str, bool | None] = {}  # whether each of those has answered; None if it was not asked
        self._peer_ips: dict[str, str] = {}  # by node, also while it is absent
        self._holders: Collection[str] = ()
        self._asked_at: dict[str, int] = {}  # by IP address
        self._stepped_at = self._listed_at = now - _INTERVAL_NS
        self._answered_at: int | None = None
        self._unanswered_since: int | None = None
        self._silence_ns = 0
        self._carrier_silence_ns: int | None = None  # the part of the silence before the carrier has returned
        self._silence_ns_max: int | None = None  # set while another node has contact
        self._retry_count = _RETRY_COUNT

    @property
    def deadline(self) -> int:
        return self._stepped_at + self._gap_ns

    @property
    def is_silent(self) -> bool:
        return self._silence_ns >= _SILENT_NS

    @property
    def answered_at(self) -> int | None:
        """The time of the last answer, or None during a silence."""
        return None if self.is_silent else self._answered_at

    @property
    def silence_id(self) -> int | None:
        if self._unanswered_since is None or not (self.is_silent and self._reports):
            return None
        return self._unanswered_since // MILLISECOND

    @property
    def neighbours(self) -> tuple[str, ...]:
        return tuple(sorted(self._cached_ips))

    @property
    def may_be_briefly_cut_off(self) -> bool:
        """Whether machines that are no nodes have stopped answering, for a time that VRRP would still sit out."""
        is_brief = self._unanswered_since is not None and self._silence_ns < PATIENCE_NS_MIN
        knows_neighbours = any(self._shared_ips.values()) or (self.is_port_starting and bool(self._cached_ips))
        return (is_brief or self.is_port_starting) and knows_neighbours

    @property
    def is_port_starting(self) -> bool:
        """Whether the carrier has just returned, and nobody has answered yet."""
        return self._carrier_silence_ns is not None and self._silence_ns - self._carrier_silence_ns < PATIENCE_NS_MIN

    @property
    def asked_ips(self) -> Collection[str]:
        return self._asked_at.keys()

    @property
    def is_helping(self) -> bool:
        """Whether a silent node waits for this one to find a neighbour."""
        return bool(self._peer_silences.keys() - self.contacts.keys())

    def learn(
        self, reports: Mapping[str, ProbeReport], holders: Collection[str], own_ip: str, nodes: ClusterNodes
    ) -> None:
        """Take in the reports of the other online nodes. `holders` have an address on this network."""
        self._patience_ns = max(PATIENCE_NS_MIN, nodes.token_ms * MILLISECOND - _INTERVAL_NS)
        self._holders, self._own_ip = holders, own_ip
        if reports == self._reports:
            return
        self._reports = reports
        self._peer_ips = {node: ip for node, ip in self._peer_ips.items() if node in nodes.ids}
        self._peer_ips |= {node: report.own_ip for node, report in reports.items()}
        self._cached_ips = tuple(ip for ip in self._cached_ips if ip not in self._peer_ips.values())
        if (node_ips := list(self._usable_ips(report.own_ip for report in reports.values()))) != self._node_ips:
            self._node_ips = node_ips
            self.hurry()
        silences = {node: report.silence_id for node, report in reports.items() if report.silence_id is not None}
        if silences != self._peer_silences:
            self._peer_silences = silences
            self.contacts = {
                node: contact
                for node, contact in self.contacts.items()
                if node in silences and silences[node] == contact.silence_id
            }
            self.hurry()
        self._learn_neighbours(reports, nodes)
        self._learn_contacts(filter(None, (report.contacts.get(nodes.own_name) for report in reports.values())))

    def hurry(self) -> None:
        """Ask at the short interval again if an answer is missing, because something has changed."""
        self._retry_count = _RETRY_COUNT

    def adopt_verdict(self) -> None:
        """Count as unreachable until the first answer, as the previous manager did. A reload must cause no failback."""
        self.is_unreachable |= self._answered_at is None

    def on_carrier_returned(self) -> None:
        self._carrier_silence_ns = self._silence_ns if self.is_silent else None

    def ask_shared_neighbours(self, now: int) -> list[AskNeighbour]:
        """Return requests to machines that have answered before. They tell a lost node from a fault of this one's port."""
        ips = [ip for ip, has_answered in self._shared_ips.items() if has_answered][:NEIGHBOURS_MAX]
        was_just_asked = any(now - self._asked_at[ip] < _EARLY_NS for ip in ips if ip in self._asked_at)
        has_just_answered = self._answered_at is not None and now - self._answered_at < _RETRY_NS
        return self._ask(ips, now) if ips and not (was_just_asked or has_just_answered) else []

    def on_neighbours_listed(self, ips: tuple[str, ...]) -> None:
        if self._silence_ns:  # The kernel empties its cache when the carrier goes, so the earlier ones are kept too.
            ips = (*ips, *self._cached_ips)
        else:  # The list is published, so it changes as little as possible.
            ips = (*(ip for ip in self._cached_ips if ip in ips), *ips)
        self._cached_ips = tuple(ip for ip in dict.fromkeys(ips) if ip not in self._peer_ips.values())[:NEIGHBOURS_MAX]

    def on_neighbour_heard(self, packet: NeighbourHeard, now: int) -> None:
        if packet.is_answer:
            self._on_answer(packet.ip, now)
        elif packet.ip not in self._client_ips:
            self._client_ips = [*self._usable_ips([packet.ip]), *self._client_ips][:NEIGHBOURS_MAX]
            self.hurry()

    def on_tick(self, now: int) -> list[AskNeighbour | ListNeighbours]:
        is_searching = self._is_searching
        if now < self.deadline - (0 if is_searching else _EARLY_NS):
            return []
        if self._unanswered_since is not None:
            self._count_silence()
        effects: list[AskNeighbour | ListNeighbours] = [*self._ask(self._next_ips(), now)]
        self._retry_count = max(0, self._retry_count - 1) if is_searching else _RETRY_COUNT
        listing_ns = _USUAL_LISTING_NS if self._cached_ips else _FIRST_LISTING_NS
        if now - self._listed_at >= (_SEARCH_LISTING_NS if is_searching else listing_ns):
            self._listed_at = now
            effects.append(ListNeighbours(network=self._network))
        return effects

    @property
    def _is_searching(self) -> bool:
        return self._unanswered_since is not None or self.is_helping

    @property
    def _gap_ns(self) -> int:
        return _RETRY_NS if self._is_searching and self._retry_count else _INTERVAL_NS

    def _ask(self, ips: list[str], now: int) -> list[AskNeighbour]:
        self._asked_at = {ip: at for ip, at in self._asked_at.items() if now - at < _RETRY_COUNT * _INTERVAL_NS}
        self._asked_at |= dict.fromkeys(ips, now)
        self._shared_ips |= {ip: bool(self._shared_ips[ip]) for ip in ips if ip in self._shared_ips}
        self._stepped_at = now
        self._unanswered_since = now if self._unanswered_since is None else self._unanswered_since
        return [AskNeighbour(nic=self._network.nic, ip=ip) for ip in ips]

    def _learn_neighbours(self, reports: Mapping[str, ProbeReport], nodes: ClusterNodes) -> None:
        self._peer_neighbours = {node: ips for node, ips in self._peer_neighbours.items() if node in nodes.ids}
        for node, report in reports.items():
            self._peer_neighbours[node] = list(self._usable_ips(report.neighbours[:NEIGHBOURS_MAX]))
        self._shared_ips = {ip: self._shared_ips.get(ip) for ips in self._peer_neighbours.values() for ip in ips}

    def _count_silence(self) -> None:
        self._silence_ns += self._gap_ns
        if self.is_silent:
            self.contacts = {}
        self.is_unreachable |= self._silence_ns_max is not None and self._silence_ns >= self._silence_ns_max

    def _learn_contacts(self, contacts: Iterable[Contact]) -> None:
        ips = (contact.ip for contact in contacts if contact.silence_id == self.silence_id)
        self._confirmed_ips = list(self._usable_ips(ips))
        if not self._confirmed_ips:
            self._silence_ns_max = None
        elif self._silence_ns_max is None:
            # A late contact may mean that a switch is coming back, and its ports do not all return at once.
            confirmation_ns = min(max(_CONFIRMATION_NS_MIN, self._silence_ns - _SILENT_NS), self._patience_ns)
            self._silence_ns_max = max(self._patience_ns, self._silence_ns + confirmation_ns)
            self.hurry()

    def _on_answer(self, ip: str, now: int) -> None:
        if self._unanswered_since is not None or ip in self._node_ips:
            self._usual_ip = ip
        self._answered_at, self._unanswered_since, self._confirmed_ips = now, None, []
        self._silence_ns, self._silence_ns_max, self.is_unreachable = 0, None, False
        self._carrier_silence_ns = None
        if ip in self._shared_ips:
            self._shared_ips[ip] = True
        for node, silence_id in self._peer_silences.items():
            if node not in self.contacts and ip in self._telling_ips(node):
                self.contacts[node] = Contact(silence_id=silence_id, ip=ip)

    def _telling_ips(self, node: str) -> list[str]:
        """Return the neighbours whose answer shows that this node is better off than a silent one.

        Against a holder, a neighbour that only this node knows does not count. It may be a guest on the local bridge.
        """
        ips = [*self._client_ips, *self._node_ips, *self._peer_neighbours[node]]
        ips += () if node in self._holders else self._cached_ips
        return [ip for ip in ips if ip != self._peer_ips[node]]

    def _next_ips(self) -> list[str]:
        """Return the most promising neighbour, and after it those that have not been asked for the longest time."""
        first_ips = self._confirmed_ips[:1] or ([self._usual_ip] if self._usual_ip and not self._silence_ns else [])
        ips = [ip for node in self._peer_silences if node not in self.contacts for ip in self._telling_ips(node)]
        if self._unanswered_since is not None:
            ips += [*self._node_ips, *self._cached_ips, *self._shared_ips, *filter(None, [self._usual_ip])]
        elif self._usual_ip not in self._node_ips:
            ips += self._node_ips
        ips += [ip for ip, has_answered in self._shared_ips.items() if has_answered is None]
        ips.sort(key=lambda ip: (ip in self._asked_at, self._asked_at.get(ip, 0)))
        return list(dict.fromkeys([*first_ips, *ips]))[:_REQUESTS_PER_STEP]

    def _usable_ips(self, texts: Iterable[str]) -> Iterator[str]:
        """Yield the texts that can be a neighbour's address. Any user who may set attributes could have written them."""
        for text in texts:
            try:
                ip = ip_address(text)
            except ValueError:
                continue
            is_special = ip.is_multicast or ip.is_unspecified or "%" in text
            if ip.version == self._network.ip_version and not is_special and str(ip) != self._own_ip:
                yield str(ip)
