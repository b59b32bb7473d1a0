"""Messages of the quorum disk: timing advice, damaged slots, the state of the lease, and the outcome of a poison pill.

The quorum disk is a shared disk that acts as a tie-breaker (an *arbiter*). Each node writes to its own *slot* on it.
The disk grants its vote to one node at a time, as a lease. A *term* is a numbered period of the lease with one holder,
who keeps it by regularly writing a new *claim*.

Arbiter answers and fencing results go into the replicated log, so most of these texts are stored and must never change
(tests/golden/messages/stored.txt). They use some words of their own: a "letter" is a poison pill, a "box" is a node's
mailbox for it, to "stand" is to be a candidate for a term, to "lapse" is to expire, "started anew" means rebooted, and
to "make anew" is to reinitialize.
"""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    # Problems with the timing settings, each followed by its remedy.
    "no-watchdog": "disk fencing without a watchdog: a node that cannot read its poison pill is never known to be off",
    "set-watchdog": "set `device` under [watchdog] on every node",
    # the watchdog timeout is too short
    "fencing-long": "disk fencing may need {longest_ms} ms and is given {given_ms} ms",
    "raise-timeouts": "raise pcmk_off_timeout and pcmk_reboot_timeout (or stonith-timeout), or shorten the watchdog's timeout_ms",
    "letter-short": (
        "letter_wait of {letter_ms} ms is shorter than the {wait_ms} ms within which a node that cannot read its "
        "poison pill self-fences"
    ),
    "raise-or-leave-out": "raise it, or leave it out",
    "lease-short": (
        "a lease of {lease_ms} ms, renewed every {ask_ms} ms with {timeout_ms} ms for an answer, is lost by one "
        "slow answer"
    ),
    "longer-lease": "make lease_ms {least_ms} or more",
    "timeout-short": "timeout_ms = {timeout_ms}: a grant needs eight operations on the disk, one after the other",
    "longer-timeout": "use 1000 or more",
    # Faults of the header or a slot. Each follows its subject, for example as {fault} in "slot".
    "wrong-size": (
        "is of the wrong size: {size} bytes, and its {slots} slots of {block} bytes need {needed}; give it the whole device again, or "
        "make a new one with `quorate disk init`"
    ),
    "of-cluster": "belongs to another cluster ({cluster}); name this cluster's disk, or take it over with `quorate disk init --force`",
    "other-key": (
        "was not written with this cluster's key; copy the key file to all nodes, or, if the key it was written with is lost, make the "
        "disk anew with `quorate disk init --force`"
    ),
    "too-small": "ends too soon: the device is too small for a quorum disk; make it larger",
    "empty": "is empty; `quorate disk init` makes a quorum disk of the device",
    # the data is not in the quorum disk's format
    "no-block": "is no block of a quorum disk (something else has written here); `quorate disk init` makes it one",
    "header-overwritten": (
        "has other data in a part of its header; if nothing else uses the device, `quorate disk init --force` makes it "
        "a quorum disk again"
    ),
    "other-format": "has format {version} and this program knows {known} only; use the same version on all nodes",
    "damaged": "is damaged (its checksum does not fit); once that node is off, `quorate disk init --slot NODE` makes the slot anew",
    "malformed": (
        "is malformed (it does not say what belongs here); once that node is off, `quorate disk init --slot NODE` makes the slot anew"
    ),
    "slot-of-other": (
        "is that of node {owner}, and this slot belongs to node {node}; once that node is off, `quorate disk init --slot NODE` makes "
        "the slot anew"
    ),
    "slot-of-cluster": "belongs to another cluster; once that node is off, `quorate disk init --slot NODE` makes the slot anew",
    "slot-of-former": (  # the slot is left over from an earlier quorum disk
        "was left by a former quorum disk on this device; once that node is off, `quorate disk init --slot NODE` makes the slot anew"
    ),
    "slot-other-key": "was not written with this disk's key; once that node is off, `quorate disk init --slot NODE` makes the slot anew",
    "other-blocks": (  # the block size differs from the header's
        "says blocks of {block} bytes, the header {of_header}; once that node is off, `quorate disk init --slot NODE` makes the slot "
        "anew"
    ),
    "slot": "the slot of {node} {fault}",
    "own-slot": "this node's own slot {fault}",
    # reading back a write failed
    "not-found-again": "what was written to this node's slot was not found there: it {fault}",
    "box": "the letter box of this node {fault}",
    # This and the next: an I/O request has not completed.
    "write-hangs": "the disk has not ended a write for {since_ms} ms",
    "read-hangs": "the disk has not ended a read for {since_ms} ms",
    "too-slow": "the disk is too slow for the arbiter's timeout_ms",
    # a read returned stale data
    "lags": "a read gave what stood there before the last write: the disk, or a cache, lags",
    "other-cluster": (
        "it belongs to another cluster with this name; if that one is gone for good, stop quorate on all nodes, and run "
        "`quorate disk init --force`"
    ),
    "not-joined": "it belongs to a cluster that this node has not joined yet",
    "foreign": (  # another machine writes to this node's slot
        "another machine writes into this node's slot: two nodes have the same id, or a node runs twice; give each its own id and "
        "start this one again"
    ),
    # The state of the lease ("it"), for the detail of an arbiter answer.
    "nobody-holds": "nobody holds it",
    "held": "{node} holds it (term {term})",
    "held-until": "{node} holds it (term {term}); unless it claims it anew it lapses in {rest_ms} ms",
    "held-without-slot": "{node} holds it (term {term}), and the disk's header has no such slot",
    "held-with-fault": "{node} holds it (term {term}) and its slot {fault}",
    "given-back": "{node} gave it back",  # the holder released the lease
    "held-by-former-boot": "{node} held it before it was started anew",
    "lapsed": "{node} let it lapse: no claim for {silent_ms} ms",  # the lease expired
    # another node became a candidate earlier
    "stood-before": "{node} had stood for it before: term {term}",
    "another-stands": "another node stands at the same time",  # two nodes are candidates at once
    "asks": "{node} asks for it",
    "claim": "term {term}, claim {claim}",
    # The requester's configuration is outdated. Lineage and epoch are its version.
    "stale": "{node} was here with epoch {epoch} of lineage {lineage}, newer than epoch {asked_epoch} of lineage {asked_lineage}",
    "newer-question": "a newer question took its place",  # a newer request to the arbiter replaced this one
    # the request was made on behalf of another node
    "own-node": "{node} must ask on its own node; this is {here}",
    "peer-unknown": "whether {node} writes to the disk is not known yet",
    "peer-silent": "{node} does not write to the disk",
    # the peer still writes to the disk
    "peer-lives": "{node} lives on the disk although its heartbeats are gone; {manager}",
    # this and the next two are inserted into "peer-lives" as {manager}
    "manager-silent": "its manager is silent",
    "sees": "sees {nodes:spaced}",  # the members of the peer's partition
    "sees-nobody": "sees nobody",
    # This and the next three say why this node self-fences ("is being ended").
    "being-ended": "this node is being ended by a letter on the disk",
    "letter-by": "a poison pill on the quorum disk, written by node {node}: {cause}",
    "letter": "a poison pill on the quorum disk: {cause}",
    "no-cause": "no cause given",
    # Outcomes of fencing by poison pill, which these stored texts call a letter.
    "never-written": "{node} has never written to this disk: it would not read a letter; fence it in another way",
    # The target has acknowledged the pill and stopped writing, so the fencing has succeeded.
    "answered": "{node} has answered and writes no more",
    # the target has rebooted since
    "boot-over": "{node} was started anew: the boot that was meant is over",
    # The target has rebooted or has only just begun to use the disk, so the pill did not apply to it.
    "another-boot": "{node} was started anew, or has come to this disk only now; fence it again if it is still to be off",
    # the pill was overwritten
    "letter-gone": "the letter to {node} does not stay in its box: who else writes to this disk?",
    "silent-long": "{node} has been silent for the {wait_ms} ms that its watchdog needs",
    # The target keeps writing to the disk and ignores the pill.
    "disobeys": "{node} writes on and does not obey its letter; fence it in another way",
    # the target keeps writing to the disk
    "writes-on": "{node} writes on; fence it in another way, and configure [watchdog] on it",
    "not-answered-anew": (
        "{node} has not written here since it was started anew, and has not answered; fence it in another way, and configure "
        "[watchdog] on it"
    ),
    "not-answered": (
        "{node} has not answered, its watchdog is not armed, and silence proves nothing; fence it in another way, and configure "
        "[watchdog] on it"
    ),
}
