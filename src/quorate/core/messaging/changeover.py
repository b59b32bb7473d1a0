"""Switches a running *engine* (the node's membership and messaging process) to new settings without losing any node.

Nodes receive a change at different times, some of them seconds late. If one node adopted a shorter *token* (failure
detection timeout) or another link at once, it would declare the others lost. Each node therefore uses both the old and
the new settings until every peer that it hears has the new ones and is heard on their links, and then for one more
token. During this *changeover*:

* nodes and links that the new settings lack are heard and used as before (`is_leaving`), and new ones are used at once;
* the heartbeat interval is derived from the shorter token, and timeouts from the longer one; the timeout adapts to the
  links only if both settings allow that;
* every new view (member list) keeps the members that are still heard (rounds.py). Otherwise a member that does not know
  the added nodes yet could be dropped to make room for those nodes.

A node goes through three stages: the old settings, both, and the new settings. Any two nodes are at most one stage
apart, and adjacent stages are compatible. A node that does not accept the change delays it and is named in the log, but
is not declared lost. If a second change arrives during a changeover, the combined settings count as its old settings.

A node that returns with older settings needs no changeover. Each heartbeat carries its sender's token, and every node
derives its heartbeat interval from the shortest token that it hears.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable

import msgspec

from quorate.core.membership.configuration import EngineConfiguration, LinkConfiguration, NodeConfiguration
from quorate.model.ids import SECOND, NodeId

REPORT_DELAY_AFTER_NS = 10 * SECOND  # after this time, the nodes that delay a change are reported


class Changeover:
    """Tracks a change of settings. `current` is the configuration to use now, and `target` is the newest one."""

    def __init__(self, configuration: EngineConfiguration) -> None:
        self.target = self.current = configuration
        self._former: EngineConfiguration | None = None
        # removed nodes, kept without links until no view contains them
        self._departing_nodes: tuple[NodeConfiguration, ...] = ()
        self._peer_tokens_ms: tuple[int, ...] = ()
        self._began_at = 0
        self._ready_since: int | None = None
        self._is_delay_reported = False

    @property
    def is_finished(self) -> bool:
        """Whether the old settings are no longer in use."""
        return self._former is None

    @property
    def is_changing_nodes(self) -> bool:
        former = self._former
        return former is not None and _node_ids(former.nodes) != _node_ids(self.target.nodes)

    def begin(self, target: EngineConfiguration, now: int) -> None:
        former = self.current
        is_new = target.changeover_settings != former.changeover_settings
        self.target = target
        self._former = former if is_new else None
        self._departing_nodes = ()
        self._began_at = now
        self._ready_since = None
        self._is_delay_reported = False
        self._recompute_current()

    def update_peer_tokens(self, tokens_ms: Iterable[int]) -> bool:
        """Record the tokens that the peers use, and return whether `current` has changed."""
        peer_tokens = tuple(sorted(set(tokens_ms)))
        if peer_tokens == self._peer_tokens_ms:
            return False
        self._peer_tokens_ms = peer_tokens
        return self._recompute_current()

    def advance(self, late_peers: Collection[NodeId], nodes_in_use: Collection[int], now: int) -> bool:
        """Advance the changeover. Return True if a step has finished, in which case the caller must adopt `current`
        again.

        `late_peers` are the peers that are heard and delay the change. `nodes_in_use` are the members of the current
        view and of any view that may follow it.
        """
        if self._former is not None:
            if late_peers:
                self._ready_since = None
                return False
            if self._ready_since is None:
                self._ready_since = now
            if now - self._ready_since < min(self.target.token_ns, self._former.token_ns):
                return False
            self._departing_nodes = tuple(node for node in self.current.nodes if node.id in self.current.leaving_nodes)
            self._former = None
            self._recompute_current()
            return True
        if self._departing_nodes and not any(node.id in nodes_in_use for node in self._departing_nodes):
            self._departing_nodes = ()
            return self._recompute_current()
        return False

    def should_report_delay(self, now: int) -> bool:
        """Return True, once per change, when the change has taken long enough to be reported."""
        if self._former is None or self._is_delay_reported or now - self._began_at < REPORT_DELAY_AFTER_NS:
            return False
        self._is_delay_reported = True
        return True

    def _recompute_current(self) -> bool:
        """Recompute `current`, and return whether it has changed."""
        tokens = [self.target.shortest_token_ms, *self._peer_tokens_ms]
        if self._former is not None:
            configuration = merge_configurations(self._former, self.target)
            tokens.append(self._former.pace_ms or self._former.shortest_token_ms)
        else:
            configuration = msgspec.structs.replace(
                self.target,
                nodes=self.target.nodes + self._departing_nodes,
                leaving_nodes=tuple(node.id for node in self._departing_nodes),
            )
        pace = min(tokens)
        configuration = msgspec.structs.replace(
            configuration, pace_ms=pace if pace < configuration.shortest_token_ms else 0
        )
        has_changed = configuration != self.current
        self.current = configuration
        return has_changed


def merge_configurations(former: EngineConfiguration, target: EngineConfiguration) -> EngineConfiguration:
    """Return a configuration with the nodes and links of both arguments, and the longer token. Links are matched by
    number.
    """
    staying_ids = _node_ids(target.nodes)
    leaving_nodes = tuple(node for node in former.nodes if node.id not in staying_ids)
    numbers = {link.number for link in target.links}
    names = {link.name for link in target.links}
    former_links = {link.number: link for link in former.links}
    return msgspec.structs.replace(
        target,
        nodes=target.nodes + leaving_nodes,
        leaving_nodes=tuple(node.id for node in leaving_nodes),
        links=(
            *(_with_peers_of(former_links.get(link.number), link) for link in target.links),
            *(_as_leaving(link, names) for link in former.links if link.number not in numbers),
        ),
        agreed=target.agreed.with_longer_timeouts(former.agreed),
    )


def _node_ids(nodes: Iterable[NodeConfiguration]) -> frozenset[NodeId]:
    return frozenset(node.id for node in nodes)


def _with_peers_of(former: LinkConfiguration | None, link: LinkConfiguration) -> LinkConfiguration:
    known_peers = {peer for peer, _ in link.peers}
    extra_peers = tuple(pair for pair in former.peers if pair[0] not in known_peers) if former is not None else ()
    return msgspec.structs.replace(link, peers=link.peers + extra_peers) if extra_peers else link


def _as_leaving(link: LinkConfiguration, used_names: Collection[str]) -> LinkConfiguration:
    name = link.name
    while name in used_names:
        name += " (former)"
    return msgspec.structs.replace(link, name=name, is_leaving=True)
