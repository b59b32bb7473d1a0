"""Limits of Corosync, and errors in corosync.conf or its key file, followed by the remedies.

`model/settings/corosync` creates them when it compares corosync.conf with quorate.toml. In keys and texts, "here" means
corosync.conf and "there" means quorate.toml. {together_ms} is Corosync's token plus consensus.
"""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    # Settings that Corosync does not support.
    "no-serial": 'Corosync has no serial links: remove {links:row}, or use engine = "heartbeat"',
    "no-udp": "Corosync needs at least one udp link: add one under [[links]]",
    "no-first-link": (  # link 0 is missing
        "Corosync cannot start without its link 0: keep the link with number 0, and give it other addresses if need be"
    ),
    "link-number": "Corosync numbers its links 0 to {most}: give link {link} a free number in this range",
    # two_node with a node that has no vote
    "votes-of-two": "two_node needs one vote for each node: correct votes",
    "link-moved": (
        "Corosync cannot give link {links:row} other addresses or another port while no other link carries the cluster; add a link "
        "first, or restart Corosync on all nodes"
    ),
    # Syntax errors in corosync.conf.
    "nameless-section": "a section has no name",
    "too-deep": "sections are nested too deeply; a closing brace is missing",
    "lone-brace": "this closing brace has no opening brace",
    "no-entry": "{line!r} is neither KEY: VALUE nor a section",
    "open-section": "section {section} is not closed",
    "no-utf8": "this is UTF-16, which Corosync cannot read",
    # invisible characters
    "unseen": "this line contains {characters:row}, which Corosync treats as a letter",
    "marked": "it begins with a byte order mark, so Corosync does not recognize the line",
    # Problems with a value. Each follows the name of its key.
    "other-cluster": "is {name!r}, and quorate.toml says {wanted!r}",
    "other-transport": "{transport} has neither encryption nor several links",
    "no-encryption": "there is no encryption: anyone on the network could impersonate a node",
    "no-authentication": "messages are not authenticated",
    "weak-hash": "{hash} is weak",
    "no-times": "token, token_coefficient and consensus must be numbers of milliseconds",
    "token-short": (
        "is shorter than the manager can tolerate: a peer is lost after {together_ms} ms (token {token} and "
        "consensus {consensus}), and quorate.toml says token_ms = {token_ms}"
    ),
    "token-long": (
        "a peer is lost only after {together_ms} ms (token {token} and consensus {consensus}), and quorate.toml "
        "says token_ms = {token_ms}"
    ),
    "token-refused": (
        "Corosync does not start with a token of {token} ms: it would retransmit it after {retransmit_ms} ms, and "
        "requires {least} ms or more"
    ),
    "link-shaky": (  # the ping timeout is too short
        "one lost packet is enough to take link {link} down: Corosync waits {timeout_ms} ms for an answer, and "
        "pings every {interval_ms} ms"
    ),
    "takeover-late": (  # link failover is too slow
        "if a link fails, a healthy node can be lost although another link works: Corosync needs up to {needed_ms} ms to use the other "
        "one, and a peer is lost after {together_ms} ms"
    ),
    "switched-off": (
        "if the interface of a link is set down, a healthy node can be lost although another link works: Corosync "
        "needs up to {needed_ms} ms to use the other one alone, and a peer is lost after {together_ms} ms"
    ),
    "nameless-node": "has no name or no nodeid",
    "node-missing": "node {node} of quorate.toml is missing",
    "other-id": "node {node} has nodeid {id}, and {wanted} in quorate.toml",
    "unknown-node": "node {node} is not in quorate.toml",
    "serial-there": "Corosync has no serial links",
    "number-there": "Corosync numbers its links 0 to {most}, and quorate.toml has one with {number}",
    "other-port": "link {link} has port {port} in quorate.toml, and {here} here",
    "other-address": "ring{number}_addr is {here}, but quorate.toml has {address} on link {link}",
    "address-missing": "ring{number}_addr is missing, but quorate.toml has {address} on link {link}",
    "no-provider": "without it, Corosync does not report its ring membership",
    # The next three are about two_node. Corosync's quorum can only veto: a node needs both Corosync's and quorate's.
    "two-node-here": "is 1, and false in quorate.toml: Corosync's quorum acts only as a veto",
    "two-node-there": "is 0, and true in quorate.toml: Corosync's quorum acts only as a veto",
    "two-node-decided": "is not 1: when one node is lost, votequorum stops the other one too, whatever the arbiter or the tie-breaker says",
    # In this and the next message, "it" is the running Corosync.
    "runs-open": "it runs without encryption (totem.crypto_cipher): anyone on the network could impersonate a node",
    "runs-short": (
        "it loses a peer after {together_ms} ms (token {token} and consensus {consensus}), which is shorter than "
        "the manager can tolerate: token_ms = {token_ms}"
    ),
    # This and the next two follow the name of Corosync's key file.
    "key-open": "others may read or write it (mode {mode})",
    "key-of-other": "belongs to user {owner}",
    "key-length": "is {size} bytes long, and Corosync accepts {least} to {most}",
    # Remedies.
    "write-name": "write NAME {{",
    "remove-brace": "remove it",
    "add-brace": "add a brace",
    "correct-it": "correct it",
    "correct-them": "correct them",
    "save-as-utf8": "save the file as UTF-8",
    "type-again": "type the line again",
    "save-without-mark": "save the file as UTF-8 without it",
    "make-equal": "make them equal",
    "use-knet": "use knet",
    "encrypt": "set crypto_cipher: aes256 and crypto_hash: sha256, and make a key with corosync-keygen for all nodes",
    "authenticate": "set crypto_hash: sha256",
    "use-sha256": "use sha256 on all nodes",
    "write-times": (
        "write token: {token}, token_coefficient: 0, consensus: {consensus}, or change token_ms in quorate.toml on all nodes"
    ),
    "write-retransmits": "write token_retransmits_before_loss_const: {retransmits}",
    "write-pings": (
        "write knet_ping_interval: {interval}, knet_ping_timeout: {timeout} and knet_pong_count: 2 on all nodes, then run "
        "`corosync-cfgtool -R`"
    ),
    "longer-token": "set token_ms to {token_ms} or more (`quorate set token_ms={token_ms}`)",
    "write-both": "write both",
    "add-node": "add it with nodeid: {id}",
    "add-or-remove-node": "add it there under [[nodes]] or remove it here",
    "remove-links": "remove {links:row} from quorate.toml",
    "write-port": "write mcastport: {port}",
    "write-provider": "write corosync_votequorum",
    "close-key": "chmod 0400 it, and make a new key",  # remedy for "key-open"
    "own-key": "chown it to root",
    "make-key": "use corosync-keygen",
}
