"""Compares the nodes' quorate.toml files while the cluster has not agreed on shared settings yet.

Each node then counts votes by its own file. If two files differ in cluster name, nodes, votes, quorum options or
arbiters (external tie-breakers), each of the two nodes may find a majority. So a partition that contains both is
treated as having no quorum: it may not fence, start services or change the configuration. Links and timeouts do not
affect quorum, and may differ.

Suppose that A finds that B's file differs, and B then leaves. B may still be acting on its own vote count. So A
remembers B's settings and passes them on to every node that it meets, until B returns with a matching file or is known
to be off.

This module decides whether the files differ. Each node's settings come from its hello, the message that nodes exchange
when the membership changes. Earlier releases send only a digest there, and are not compared.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping

import msgspec

from quorate.core.quorum.conditions import Presence, has_stopped_writing
from quorate.model.entries import Hello
from quorate.model.sentences import Sentence, say
from quorate.model.settings.agreed import AgreedSettings, AgreedSettingsError, describe_differences
from quorate.model.shared_settings import SHARED_DEFAULTS

VotingSettingsByNode = tuple[tuple[str, str], ...]  # sorted pairs of node and its `voting_settings`


def voting_settings(file: AgreedSettings) -> str:
    """Return the settings of a file that affect quorum, as one line that is the same for equal values."""
    return msgspec.structs.replace(
        file.without_change_state, links=(), engine="", token_ms=0, watchdog_ms=0, **SHARED_DEFAULTS
    ).text


def collect_voting_settings(hellos: Mapping[str, Hello]) -> VotingSettingsByNode:
    """Return the voting settings of each current member, and those that the members have received earlier from other
    nodes.

    The result depends only on the hello messages, so it is the same on all members.
    """
    return tuple(
        sorted(
            {
                pair
                for name, hello in hellos.items()
                for pair in hello.counts  # `counts` holds the `VotingSettingsByNode` that the sender knows
                if pair[0] == name or pair[0] not in hellos
            }
        )
    )


def conflicting_voting_settings(
    settings_by_node: VotingSettingsByNode, members: Iterable[str], presences: Mapping[str, Presence]
) -> VotingSettingsByNode:
    """Return the voting settings of all nodes that may be active if they differ, or () if they agree. Nodes that are
    off are ignored.
    """
    member_names = set(members)
    active_settings = tuple(
        pair
        for pair in settings_by_node
        if pair[0] in member_names or not has_stopped_writing(presences.get(pair[0], Presence.UNSEEN))
    )
    return active_settings if len({text for _, text in active_settings}) > 1 else ()


def describe_conflict(settings_by_node: VotingSettingsByNode, node: str) -> tuple[str, tuple[Sentence, ...]]:
    """Return the first node whose voting settings differ from those of `node`, with a short message for each
    difference.
    """
    own_text = next((text for name, text in settings_by_node if name == node), "")
    other_node, other_text = next(((name, text) for name, text in settings_by_node if text != own_text), ("", ""))
    try:
        return other_node, describe_differences(AgreedSettings.parse(own_text), AgreedSettings.parse(other_text))
    except AgreedSettingsError:
        return other_node, (say("settings.unknown"),)
