"""Messages of the two-node key-value store: refusals, log entries, and findings of `quorate doctor`.

The store lets Patroni run on two nodes without an etcd cluster. It implements the part of the etcd API that Patroni
uses, and keeps its data on both nodes' disks. One node may continue alone only when the other has left or is known to
be off. If a node's data may lack acknowledged changes, the store is *closed* and serves nothing. A *claim* is a named
lock in the store, taken with `quorate claim`.

The first group of entries says why the store refuses a request or cannot serve it now. Their keys are the codes in its
replies. {node} is the store's other node, unless a comment says otherwise.
"""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "not-off": "the store waits until {node} is known to be off. See `crm status`",
    # for example, because it lacks quorum
    "no-right": "{node} is off, but this partition may not fail over yet. See `crm status`",
    # {because} is a sentence that says what the cluster is waiting for
    "not-off-because": "the store waits until {node} is known to be off. {because}",
    "unfenced-in-maintenance": (  # This and the next four explain why the other node is not known to be off.
        "The cluster is in maintenance mode, so it does not fence {node}. End maintenance mode, or run: "
        "stonith_admin --reboot {node}"
    ),
    "fenced-with-power": (  # fenced, but perhaps still powered on
        "{node} was fenced, but not by a device that is known to cut its power. Start it again. Or power it off, "
        "and then run: stonith_admin --confirm {node}"
    ),
    "presumed-stopped": (
        "{node} is presumed to have stopped its services, but the machine may still run. Start it again. Or power it "
        "off, and then run: stonith_admin --confirm {node}"
    ),
    "left-silently": (
        "{node} has left the cluster, and its store has not announced that it is leaving. Start quorate there. Or "
        "power it off, and then run: stonith_admin --confirm {node}"
    ),
    "peer-store-silent": (
        "{node} is online, but its store does not answer. See the log there, and check that its quorate.toml has the "
        "same table [store]"
    ),
    "or-confirm": (
        "{because}. A node that only hangs or is paused is not off. Only if the machine {node} is definitely off: "
        "stonith_admin --confirm {node}"
    ),
    "second-level": (
        "{because}. To end such waits automatically, add a fencing level with a PDU or with the poison pill of a "
        "quorum disk"
    ),
    # {name} is the first of the claims
    "stranded": (
        "{node} is offline or has left, and still holds these claims: {names:row}. Make sure that the job has ended "
        "on {node}, and then run: quorate claim {name} --release --force"
    ),
    "other-present": "{node} is in the store, so --force is not needed. Release a claim on the node that has it",
    # the two nodes are synchronizing
    "meeting": "the store is still joining {node}; try again in a moment",
    "starting": "the store is starting; try again in a moment",
    "never-met": (  # the two nodes have never synchronized
        "this node has no store data yet. It gets it from {node}; a new store begins when both nodes have it in "
        "quorate.toml and have connected. Check {node}"
    ),
    "may-be-old": (
        "{node} may have newer data than this node. Start {node}. If its disk is permanently lost: quorate store "
        "accept-loss {node}"
    ),
    "missing-disk": (
        "{node} has a different disk than before, and the previous one may have had newer data than this node. "
        "Bring it back. If it is permanently lost: quorate store accept-loss {node}"
    ),
    "new-disk": (
        "this node has a different disk than before, and the previous one may have had newer data than {node}. "
        "Bring it back. If it is permanently lost, run on {node}, with the name of this node for NODE: quorate "
        "store accept-loss NODE"
    ),
    "other-store": (
        "{node} has the data of another store. On the node whose data is not wanted: quorate stop, then quorate "
        "store forget, and start it again"
    ),
    # the other node believes that the local node is powered off
    "held-for-off": "{node} was told that this node is off, and has continued alone. Reboot this node",
    "leaving": "this node is leaving the cluster",
    "left-store": (
        "this node has left the store, and {node} continues without it. To rejoin, restart quorate on this node"
    ),
    "disk": "the store's files on this node cannot be read or written. See the log of the node",
    "disk-full": (
        "the disk of this node is full, so the store's files cannot be written. Free some space: the store then "
        "resumes automatically"
    ),
    "disk-slow": "the disk of this node is too slow. The store resumes automatically when it is fast again",
    "disabled": "the store is disabled after an error in quorate. Services and fencing are not affected. Report the error from the node's "
    "log; `quorate reload` there enables the store again",
    # here {node} is the node whose store has failed
    "failed": "The store of {node} has failed with {cause}",
    "slow": "the answer of {node} or of a disk takes too long",
    "lost": "the connection to {node} was lost during the request",
    "lease-ending": "this lease is expiring",
    "too-many": "too many changes at once; try again in a moment",
    "many-programs": "too many programs of this node use the store at once; try again in a moment",
    # wraps another reason, {why}, if the change may have been made
    "may-count": "{why}. The request may still have taken effect: retry it",
    "no-lease": "there is no such lease",
    "full": "the store is full",
    "too-large": "this is too large for the store",
    "too-complex": "a transaction may have 1,024 operations in all, on at most 8 levels. Split it into several",
    "other-restore": "another restore has begun meanwhile, or a part is missing; nothing was changed",
    # A backup file has a key with the reserved prefix {value}. The user must delete that key from the file.
    "own-keys": "keys that begin with {value} are the store's own, and no backup has them: delete {key} from it",
    "no-backup": "this is not a backup of a store: {why}",
    "not-root": "only root may do this",
    # a command named a node that is not the store's other node
    "other-name": "the other node of the store is {node}",
    # the store's other node is offline or has left
    "other-away": "{node} is not in the store now, so no other node has the data",
    # here {node} is the name of a key or claim that is in use
    "in-use": "programs on this node still use the store ({node}). Stop them first; a claim ends with quorate claim NAME --release",
    "held-by-process": "the claim {name} is held by {processes:row}",
    "held-after-command": "the command under the claim {name} has exited, but the claim is still held by {processes:row}",
    "stop-processes": "wait for these processes or stop them, so that the job can run again",
    "process": "PID {pid} ({command})",
    "more-processes": "{count} more",
    "unknown-process": "a process that could not be identified",
    # The reply to releasing a claim that a running command holds. Here {node} is the name of the claim.
    "held-by-command": (
        "a command on this node runs under the claim {node}, which ends with it. Stop the command instead"
    ),
    # the reply to accept-loss when the store is not closed
    "is-open": "the store works: there is no loss to accept",
    "many-leases": "there are too many leases on this node",
    "many-claims": "there are too many claims; release some",
    "not-permitted": "ACLs restrict this user, and the store is only for root and for members of haclient without restrictions",
    "acls-unknown": "this node does not know yet whether ACLs restrict this user; try again in a moment",
    "many-watches": "there are too many watches on this node",
    "not-allowed": "the user {user} may not use these keys: see `allow` in the table [store] of quorate.toml",
    "unknown-user": "the local user who sent the request is unknown",
    "from-browser": "requests from browsers are not accepted",
    "no-such-call": "this store has no {path}: it implements only the part of the etcd API that Patroni uses",
    "no-such-field": (
        "this store has no {field} in this request: it implements only the part of the etcd API that Patroni uses"
    ),
    "no-such-compare": "this store compares VALUE, CREATE and MOD, and only with EQUAL",
    "no-such-step": "a transaction in this store may contain put, deleterange and one level of nested transactions",
    "no-such-nested-compare": (
        "a nested transaction in this store may not compare a key that an earlier step writes: put the nested transaction first"
    ),
    "no-such-lease-here": "this lease was granted by {node}, and only that node can use, renew or revoke it: send the request there",
    "no-such-lease-in-transaction": (
        "this transaction names a lease that has expired or that this node did not grant, and this store checks all branches: "
        "use a living lease of this node"
    ),
    "no-such-watch": "a watch in this store needs a create_request with a key, a range that is not empty and no negative revision",
    "no-such-body": "this store reads exactly one message per request: send one JSON object in UTF-8, with its fields",
    "no-such-encoding": "this store does not read {field} in this form: write a message as a JSON object, and bytes in base64",
    "no-listen": 'this node has no store for Patroni. Write `listen = "127.0.0.1:{port}"` into the table [store] of its quorate.toml',
    "other-etcd": "port {port} of this node belongs to an etcd {version}, and not to the store: choose another port for `listen`",
    "other-program": (
        "port {port} of this node belongs to another program: stop it, or choose another port for `listen`"
    ),
    "no-answer": "the store does not answer Patroni on port {port}: {error}. See the log of this node",
    "scope-in-use": "the store has a database cluster with the scope {scope}. Another database needs another scope",
    "primary-is-kept": (
        "the primary on {node} keeps running and none is elected, because Patroni is paused or has failsafe_mode "
        "(move it first with patronictl switchover)"
    ),
    "primary-is-demoted": (  # here {node} is the primary's node
        "the primary on {node}, elected through the store, is demoted (for Patroni: move it with patronictl "
        "switchover, or keep it with patronictl pause)"
    ),
    "not-now": "the store of this node does not answer; see `quorate store status`",
    # Log entries.
    "alone": "The store continues with this node alone: {node} is off or has left",
    # the other node was believed to be powered off, so it may not rejoin without a reboot
    "shunned": "{node} is assumed to be off and wants to join the store: it must be rebooted first",
    "closed": "The store is closed: {why}",
    # the local copy stops taking part, and no longer counts as in sync
    "aside": "The store of this node withdraws: {why}. {node} may continue alone",
    "ending-jobs": "This node is leaving, so it stops the jobs under these claims: {names:row}",
    "jobs-remain": "These claims are not released yet, and stay held after this node has left: {names:row}",
    "move-waits": "The store stays on this node and {node} until {node} has left it or is off. Change `nodes` in [store] there too",
    "move-leaves": "This node leaves the store as soon as {node} is in sync, and no program here holds a claim or a leader key",
    "runs-elsewhere": (
        "The store runs on {names:row}, so no second one begins here. To move it, replace one node at a time in "
        "`nodes` in [store], on all nodes"
    ),
    # {key} is Patroni's leader key
    "primary-ended": "Patroni no longer renews {key}, so its PostgreSQL primary (PID {pid}) was ended before a replica can be promoted",
    "primary-spared": "Patroni no longer renews {key}, but its PostgreSQL primary keeps running: {why}",
    "times-out": (
        "Requests to the store on {node} keep timing out. Check whether {node} or {other} lacks CPU time or memory, or "
        "has a slow disk"
    ),
    "leader-kept": (
        "{node} has left the store, but its PostgreSQL may still be the primary, so it keeps {key} and no replica is "
        "promoted. To fail over, stop that PostgreSQL"
    ),
    "spared-paused": "Patroni is paused",
    "spared-failsafe": "Patroni is in failsafe mode",
    "spared-no-successor": "no replica could be promoted",
    "spared-not-permitted": (
        "the store cannot tell that it belongs to Patroni's user, or may not end it. Restart Patroni, or stop PostgreSQL"
    ),
    "disk-error": "The store's files cannot be written: {cause}. They are rewritten",
    "refused-user": (
        "The user {user} asked for keys of the store without permission. To grant access, add the user to `allow` "
        "in the table [store] of quorate.toml"
    ),
    # {kept} is where the damaged files were saved
    "damaged": "The store's files were damaged and are in {kept} now. This node gets the data of {node}",
    "no-files": "The store's files cannot be used: {cause}. {node} may continue alone",
    "fork": (  # the two copies had diverged, and the local one lost
        "This node's store data was superseded by that of {node}. It is saved in {path}: check whether anything is "
        "missing, then delete the file"
    ),
    "fork-lost": "This node's store data was superseded, and cannot be saved in {path}: {cause}",
    # Findings of `quorate doctor`, each followed by its remedy.
    "stops-with-a-node": (  # the store stops when a node is lost
        "No fence device powers off or resets a node. So the store accepts no changes while one of its nodes is lost"
    ),
    "add-power-device": "Add a fence device that cuts the power, such as fence_ipmilan, and leave stonith-enabled on",
    "closed-by-a-cut": (  # a cut is a network split
        "Without wait_for_all, one network split can close the store: the fenced node boots, and may fence the one "
        "that has the newest data"
    ),
    "set-wait-for-all": "Remove wait_for_all = false from the table [quorum]",
    # Patroni's timeout is too short for the pause that a reload causes. {scope} is the name of the Patroni cluster.
    "impatient": "Patroni's retry_timeout for {scope} is {seconds} s. So `quorate reload` can demote its primary",
    "be-patient": "Set it to {seconds} or more: patronictl edit-config -s retry_timeout={seconds}",
    "silent": "The store of this node does not answer",
    "see-log": "See the log of the node",
    # diverged data was saved to a file
    "values-aside": "This node's store data was superseded; it is saved in {path}",
    "look-and-delete": "Check whether anything is missing, then delete {path}",
    # Errors in the table [store] of quorate.toml, and their remedies.
    "no-prefix": "the keys of {user} cannot begin with {value}",
    "write-prefix": 'write their prefix, with a slash at both ends, such as {{postgres = "/service/"}}',
    "not-loopback": "{value} can be reached from other machines, whose users cannot be identified",
    "write-listen": 'write a loopback address, such as "127.0.0.1:{port}"',
    "two-nodes": "the store needs exactly two nodes",
    "unknown-nodes": "[store] names a node that this cluster does not have, so the store does not work",
    "write-two-nodes": 'write two names of [[nodes]], such as ["n1", "n2"], the same on both',
}
