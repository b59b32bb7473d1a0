"""What the store of two nodes says: why it cannot answer, and what it writes into the node's log."""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "not-off": "the store waits until {node} is surely off. Reads and leases work. See `crm_mon -1`",
    "no-right": "{node} is off, but this side of the cluster may not take over yet. See `quorate status`",
    "not-off-because": "the store waits until {node} is surely off. Reads and leases work. {because}",
    "unfenced-in-maintenance": "The cluster is in maintenance mode, so it does not fence {node}. End the mode, or type: "
    "stonith_admin --reboot {node}",
    "fenced-with-power": "{node} was fenced, but not by a device that is known to cut its power. Start it again. Or switch it off, and "
    "then type: stonith_admin --confirm {node}",
    "left-silently": "{node} has left the cluster, and its store has not said that it steps aside. Start quorate there. Or switch it off, "
    "and then type: stonith_admin --confirm {node}",
    "meeting": "the store is just joining {node}; try again in a moment",
    "starting": "the store is starting; try again in a moment",
    "never-met": "this node has no values of the store yet. It gets them from {node}; a new store begins when both nodes have it in "
    "quorate.toml and have met. Look at {node}",
    "may-be-old": "{node} may have newer values than this node. Start {node}. If its disk is lost for good: "
    "quorate store accept-loss {node}",
    "missing-disk": "{node} has another disk than before, and the former one may have had newer values than this node. Bring it back. If "
    "it is lost for good: quorate store accept-loss {node}",
    "new-disk": "this node has another disk than before, and the former one may have had newer values than {node}. Bring it back. If it is "
    "lost for good, type on {node}, with the name of this node for NODE: quorate store accept-loss NODE",
    "other-store": "{node} has the values of another store. On the node whose values are not wanted: quorate stop, then "
    "quorate store forget, and start it again",
    "held-for-off": "{node} was told that this node is off, and has gone on alone. Reboot this node",
    "leaving": "this node is leaving the cluster",
    "left-store": "this node has left the store, and {node} goes on without it. To take part again, start quorate anew on this node",
    "disk": "the store's files on this node cannot be read or written. See the log of the node",
    "disk-full": "the disk of this node is full, so the store's files cannot be written. Make room: the store then goes on by itself",
    "disk-slow": "the disk of this node has not answered for 5 s",
    "disabled": "the store is disabled after an error in quorate. Services and fencing are not affected. Report the error from the node's "
    "log; `quorate reload` there enables the store again",
    "failed": "The store of {node} has failed with {cause}",
    "slow": "the answer of {node} or of a disk takes too long",
    "lost": "the connection to {node} ended meanwhile",
    "lease-ending": "this lease is just ending",
    "too-many": "too many changes at once; try again in a moment",
    "many-programs": "too many programs of this node use the store at once; try again in a moment",
    "may-count": "{why}. It may be done all the same: ask again",
    "no-lease": "there is no such lease",
    "full": "the store is full",
    "too-large": "this is too large for the store",
    "too-complex": "a transaction may have 1,024 operations in all, on at most 8 levels. Split it into several",
    "other-restore": "another restore has begun meanwhile, or a part is missing; nothing was changed",
    "own-keys": "keys that begin with {value} are the store's own, and no backup has them: delete {key} from it",
    "no-backup": "this is no backup of a store: {why}",
    "not-root": "only root may do this",
    "other-name": "the other node of the store is {node}",
    "other-away": "{node} is not in the store now, so nobody else has the values",
    "in-use": "programs on this node still use the store ({node}). Stop them first; a claim ends with quorate claim NAME --release",
    "held-by-command": "a command on this node runs under the claim {node}, which ends with it. End the command instead",
    "is-open": "the store works: there is no loss to accept",
    "many-leases": "there are too many leases on this node",
    "many-claims": "there are too many claims; release some",
    "not-permitted": "ACLs restrict this user, and the store is only for root and for members of haclient without restrictions",
    "acls-unknown": "the manager of this node has not said yet whether ACLs restrict this user; try again in a moment",
    "many-watches": "there are too many watches on this node",
    "not-allowed": "the user {user} may not use these keys: see `allow` in the table [store] of quorate.toml",
    "unknown-user": "it is not known which user of this node asks",
    "from-browser": "this is not for browsers",
    "no-such-call": "this store has no {path}: it has the part of etcd's interface that Patroni uses",
    "no-such-field": "this store has no {field} in this request: it has the part of etcd's interface that Patroni uses",
    "no-such-compare": "this store compares VALUE, CREATE and MOD, and only with EQUAL",
    "no-such-step": "a transaction of this store has put, deleterange and one more transaction, which has no other in it",
    "no-listen": 'this node has no store for Patroni. Write `listen = "127.0.0.1:{port}"` into the table [store] of its quorate.toml',
    "other-etcd": "port {port} of this node belongs to an etcd {version}, and not to the store: choose another port for `listen`",
    "other-program": "port {port} of this node belongs to another program: end it, or choose another port for `listen`",
    "no-answer": "the store does not answer Patroni on port {port}: {error}. See the log of this node",
    "scope-in-use": "the store has a database cluster with the scope {scope}. Another database needs another scope",
    "primary-is-demoted": "the primary that {node} has by the store ends (for Patroni: move it with patronictl switchover, or keep it with "
    "patronictl pause)",
    "not-now": "the store of this node does not answer; see `quorate store status`",
    "alone": "The store goes on with this node alone: {node} is off or has left",
    "shunned": "{node} counts as off and wants to join the store: it must be rebooted first",
    "closed": "The store is closed: {why}",
    "aside": "The store of this node steps aside: {why}. {node} may go on alone",
    "disk-error": "The store's files cannot be written: {cause}. They are written anew",
    "refused-user": "The user {user} asked for keys of the store that are not his. If he should have them, add him to `allow` in the table "
    "[store] of quorate.toml",
    "damaged": "The store's files were damaged and are in {kept} now. This node gets the values of {node}",
    "no-files": "The store's files cannot be used: {cause}. {node} may go on alone",
    "fork": "The values that this node had in the store do not count any more, those of {node} do. They are in {path}: look whether "
    "something is missing, then delete the file",
    "fork-lost": "The values that this node had in the store do not count any more, and cannot be kept in {path}: {cause}",
    "stops-with-a-node": "No fence device switches a node off or resets it. So the store accepts no changes while one of its nodes is lost",
    "add-power-device": "Add a fence device that cuts the power, such as fence_ipmilan, and leave stonith-enabled on",
    "closed-by-a-cut": "Without wait_for_all, one cut of the cables can close the store: the fenced node boots, and may fence the one that "
    "has the newest values",
    "set-wait-for-all": "Remove wait_for_all = false from the table [quorum]",
    "impatient": "Patroni's retry_timeout for {scope} is {seconds} s. So `quorate reload` can make its primary a standby",
    "be-patient": "Set it to {seconds} or more: patronictl edit-config -s retry_timeout={seconds}",
    "silent": "The store of this node does not answer",
    "see-log": "See the log of the node",
    "values-aside": "Values that this node had in the store do not count any more; they are in {path}",
    "look-and-delete": "Look whether something is missing, then delete {path}",
    "no-prefix": "the keys of {user} cannot begin with {value}",
    "write-prefix": 'write how they begin, with a slash at both ends, such as {{postgres = "/service/"}}',
    "not-loopback": "{value} can be reached from other machines, and there nobody knows which user asks",
    "write-listen": 'write a loopback address, such as "127.0.0.1:{port}"',
    "two-nodes": "the store needs exactly two nodes",
    "unknown-nodes": "[store] names a node that this cluster does not have, so the store does not work",
    "write-two-nodes": 'write two names of [[nodes]], such as ["n1", "n2"], the same on both',
}
