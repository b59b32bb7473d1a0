"""The authorization table: every socket on which quorate listens, who may send which request there, and the limits for each user.

A request that is missing here is denied, also to root. tests/unit/test_access_table.py fails when a request type or a listening socket
is missing. Requests are listed by name, so that a small process can consult the table without loading every protocol.
"""

from __future__ import annotations

from .rules import Limit, Listener, Role, Rule, Share

CONNECTIONS, LEASES, WATCHES, CLAIMS = "connections", "leases", "watches", "claims"
CHANGES, OPEN_CHANGES = "changes a second", "changes at once"
KEYS, BYTES = "keys", "bytes of keys and values"

_ROOT = frozenset({Role.ROOT})
_MEMBERS = _ROOT | {Role.MEMBER}
_GROUP = _MEMBERS | {Role.RESTRICTED}
_SERVICE = _ROOT | {Role.SERVICE}
_ALLOWED = _ROOT | {Role.ALLOWED}
_EVERYBODY = frozenset(Role)


def _restricted(what: str, share: Share) -> Rule:
    """Return the rule for a request of which restricted members get a share."""
    return Rule(what, _GROUP, share)


MANAGER = Listener(
    title="The manager",
    address="`manager.sock`, also on a remote node",
    files=("host/ipc.py",),
    limits={CONNECTIONS: Limit(root=256, each=256, others=256)},
    requests={
        "CibQuery": _restricted("read the configuration and the status section", Share.READABLE),
        "StatusQuery": _restricted("see the status of the cluster (`crm_mon`)", Share.READABLE),
        "AttributeQuery": _restricted("read a transient node attribute", Share.READABLE),
        "CibChange": _restricted("change the configuration or the status section", Share.WRITABLE),
        "ClearHistory": _restricted("delete failures and the history of resources (cleanup, refresh)", Share.WRITABLE),
        "Fate": _restricted("ask for the result of an earlier request; this needs the secret id of the request", Share.ALL),
        "WaitIdle": _restricted("wait until the cluster has nothing left to do", Share.ALL),
        "AnswerGiven": _restricted("give the signed answer to an alert; the signature is checked, not the user", Share.ALL),
        "AnswerQuery": _restricted("see what a signed answer to an alert says", Share.ALL),
        "AttributeSet": Rule("set or delete a transient node attribute", _MEMBERS),
        "ResourceFail": Rule("report that a resource has failed", _MEMBERS),
        "FenceAsked": Rule("fence a node", _MEMBERS),
        "FenceConfirmed": Rule("confirm that a node is off", _MEMBERS),
        "FenceDevices": Rule("list the fence devices", _MEMBERS),
        "FenceHistory": Rule("read or clear the history of fencing", _MEMBERS),
        "NodeRemove": Rule("remove a node", _MEMBERS),
        "Shutdown": Rule("stop a node", _MEMBERS),
        "TakeoverAsked": Rule("allow or forbid the takeover of a lost node", _MEMBERS),
        "ArbitersQuery": Rule("see what the arbiters have said", _MEMBERS),
        "TroublesQuery": Rule("see the network problems that the node has noticed", _MEMBERS),
        "AlertRaised": Rule("send an alert", _MEMBERS),
        "Agents": Rule("ask the cluster for the list of agents; commands can list them without this right", _MEMBERS),
        "Metadata": Rule("ask the cluster for an agent's metadata; commands can read it without this right", _MEMBERS),
        "Subscribe": Rule("get a message about each change of the configuration", _MEMBERS),
        "SettingsQuery": Rule("read the settings that all nodes share", _MEMBERS),
        "SettingsChange": Rule("change the settings that all nodes share", _MEMBERS),
        "UpdateChange": Rule("plan, begin, resume or abandon an update of the nodes", _MEMBERS),
    },
)

# Root's figures for all but connections are those of the whole node. `others` counts what root holds, too, except for changes.
STORE = Listener(
    title="The store",
    address="`store.sock`",
    files=("store/service.py",),
    limits={
        CONNECTIONS: Limit(root=256, each=256, others=384),
        LEASES: Limit(root=1_000, each=600, others=900),
        WATCHES: Limit(root=200, each=120, others=180),
        CLAIMS: Limit(root=10_000, each=2_000, others=5_000),
        KEYS: Limit(root=10_000, each=9_950, others=9_950),
        BYTES: Limit(root=4_096 * 1_024, each=4_032 * 1_024, others=4_032 * 1_024),
        CHANGES: Limit(root=100, each=70, others=90),
        OPEN_CHANGES: Limit(root=200, each=120, others=180),
    },
    requests={
        "AskState": Rule("see the state of the store (`quorate store status`)", _MEMBERS),
        "Read": Rule("read keys (`quorate store backup`)", _MEMBERS),
        "Do": Rule("write and delete keys", _MEMBERS),
        "Restore": Rule("restore a backup", _MEMBERS),
        "Watch": Rule("watch keys", _MEMBERS),
        "Unwatch": Rule("end a watch of the same connection", _MEMBERS),
        "Grant": Rule("get a lease", _MEMBERS),
        "Renew": Rule("renew a lease", _MEMBERS),
        "Revoke": Rule("revoke a lease", _MEMBERS),
        "Claims": Rule("see who has a claim", _MEMBERS),
        "Claim": _restricted("take or renew a claim", Share.OWN),
        "Release": _restricted("release a claim", Share.OWN),
        "Part": Rule("take the node out of the store (`quorate store leave`)", _MEMBERS),
        "Accept": Rule("accept a loss of values (`quorate store accept-loss`)", _ROOT),
    },
)

STORE_FOR_GATEWAY = Listener(
    title="The store, for the etcd gateway",
    address="`store-etcd.sock`",
    files=("store/service.py",),
    limits={CONNECTIONS: Limit(root=16, each=16, others=16)},
    requests={
        "Read": Rule("read keys that begin with a slash", _SERVICE),
        "Do": Rule("write and delete such keys", _SERVICE),
        "Watch": Rule("watch such keys", _SERVICE),
        "Unwatch": Rule("end a watch of the same connection", _SERVICE),
        "Grant": Rule("get a lease", _SERVICE),
        "Renew": Rule("renew a lease", _SERVICE),
        "Revoke": Rule("revoke a lease", _SERVICE),
    },
)

GATEWAY = Listener(
    title="The etcd gateway",
    address="`listen` under `[store]`, TCP on loopback",
    files=("store/etcd/process.py", "store/etcd/entrance.py"),
    limits={CONNECTIONS: Limit(root=256, each=256, others=384)},
    requests={
        "/v3/kv/range": Rule("read the user's own keys", _ALLOWED),
        "/v3/kv/put": Rule("write such a key", _ALLOWED),
        "/v3/kv/deleterange": Rule("delete such keys", _ALLOWED),
        "/v3/kv/txn": Rule("run a transaction on such keys", _ALLOWED),
        "/v3/watch": Rule("watch such keys", _ALLOWED),
        "/v3/lease/grant": Rule("get a lease", _ALLOWED),
        "/v3/lease/keepalive": Rule("renew a lease; this needs its secret number", _ALLOWED),
        "/v3/lease/revoke": Rule("revoke a lease; this needs its secret number", _ALLOWED),
        "/version": Rule("see the version", _EVERYBODY),
        "/v3/cluster/member/list": Rule("see the node's name and the gateway's address", _EVERYBODY),
        "/v3/auth/authenticate": Rule("learn that there are no passwords", _EVERYBODY),
    },
)
