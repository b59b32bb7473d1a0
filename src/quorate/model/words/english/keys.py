"""Problems with a key file, each followed by its remedies. A problem is printed after the name of the file.

A key file holds the cluster's keys, or the key of one remote node. A key's epoch is its number, which grows with each
new key.

The messages about the cluster key can become the exit reason of a remote node or a bundle, so they are stored and must
never change (tests/golden/messages/stored.txt).
"""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "no-file": "there is no key file",
    "make-or-fetch": "make the cluster's with `quorate keygen`, or fetch it with `quorate join`",
    "copy-first": "copy it from another node of the cluster, with mode 0600; only a new cluster needs `quorate keygen`",
    "make-this-remote": "on a cluster node, `quorate remote-key NAME` creates this machine's key",
    "unread": "cannot be read ({error})",
    "be-root": "run as root, or correct its permissions",
    "ask-check": "`quorate check` says more",
    "unreadable": "cannot be read: {error}",
    "let-root-read": "it must be readable for root",
    "not-regular": "is not a regular file",
    "name-file": "name the key file itself",
    "make-key": "make a key with `quorate keygen`",
    "too-long": "is too long for a key file; this is something else",
    "no-key-file": "is not a key file",
    "make-or-copy": "make one with `quorate keygen`, or copy it anew",
    "open": "others may read or write it (mode {mode})",  # the permissions are too open
    # remedy: restrict the permissions
    "close": "`chmod 0600 {file}`, and make a new key if somebody may have read this one",
    "mode-open": "mode {mode} lets others at the key",  # other users can access the key
    "chmod": "do `chmod 600 {file}`",
    "of-other": "belongs to user {owner}",  # the wrong owner
    "give-to-root": "chown it to root",
    "chown": "do `chown root:root {file}`",
    "none": "there is no key in this file",
    "make": "make one with `quorate keygen`",
    "damaged": "this is not a key of quorate or it is damaged",
    "copy-again": "copy the file again from a node where it works, or make a new one with `quorate keygen` for all nodes",
    "epoch-twice": "two keys have the epoch {epoch}",
    "remove-one": "remove one",
    "too-many": "{count} keys are more than the {most} allowed",
    "remove-oldest": "remove the oldest",
    # This and the following entries are about a remote node's key.
    "of-cluster": "this is the key of a whole cluster",
    "not-of-remote": "this is not a remote node's key, or it is damaged",
    "make-remote-anew": "recreate the file with `quorate remote-key NAME` on a cluster node",
    "make-remote": "make one with `quorate remote-key NAME` on a cluster node",
    "several-remotes": "a machine can have the key of only one remote node",
    "make-one-remote": "recreate the file with `quorate remote-key NAME`",
}
