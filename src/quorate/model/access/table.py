"""The authorization table: every socket on which quorate listens, who may send which request there, and the limits for
each user. docs/dev/access.md is generated from it.

For example, `MANAGER` is the socket of the main cluster daemon. Its rule for "CibChange" lets every *member* (a user in
the group haclient) change the CIB. A *restricted* member, one whom ACLs limit, may change only what the ACLs allow.

A request that is missing here is denied, even to root. tests/unit/repository/test_access_table.py fails when a request
type or a listening socket is missing. Requests are listed by class name, so that a small process can consult the table
without loading every protocol.
"""

from __future__ import annotations

from .rules import Limit, Listener, Role, Rule, Share

# The names of the limits, as docs/dev/access.md shows them.
CONNECTIONS, LEASES, WATCHES, CLAIMS = "connections", "leases", "watches", "claims"
CHANGES, OPEN_CHANGES = "changes a second", "changes at once"  # The rate of writes, and the writes in flight.
KEYS, BYTES = "keys", "bytes of keys and values"

_ROOT = frozenset({Role.ROOT})
_MEMBERS = _ROOT | {Role.MEMBER}  # Root, and the members whom no ACLs limit.
_ALL_MEMBERS = _MEMBERS | {Role.RESTRICTED}
_ROOT_AND_CLIENT_PROCESS = _ROOT | {
    Role.SERVICE
}  # Root, and the unprivileged quorate process for which the socket exists.
_ROOT_AND_ALLOWED_USERS = _ROOT | {Role.ALLOWED}  # Root, and the users listed in `allow` under [store] in quorate.toml.
# Network clients that have presented the socket's `credential`.
_AUTHENTICATED = frozenset({Role.AUTHENTICATED})
_EVERYBODY = frozenset(Role)


def _restricted_rule(description: str, access: Share) -> Rule:
    """Return the rule for a request that restricted members may use to the extent of `access`."""
    return Rule(description, _ALL_MEMBERS, access)


MANAGER = Listener(
    title="The manager",
    address="`manager.sock`, also on a remote node",
    files=("host/sockets/ipc.py",),
    limits={CONNECTIONS: Limit(root=256, each=256, others=256)},
    requests={
        "CibQuery": _restricted_rule("read the configuration and the status section", Share.READABLE),
        "StatusQuery": _restricted_rule("see the status of the cluster (`crm status`)", Share.READABLE),
        "AttributeQuery": _restricted_rule("read a transient node attribute", Share.READABLE),
        "CibChange": _restricted_rule("change the configuration or the status section", Share.WRITABLE),
        "ClearHistory": _restricted_rule(
            "delete failures and the history of resources (cleanup, refresh)", Share.WRITABLE
        ),
        "ResourceReload": _restricted_rule(
            "reload a resource; this needs the right to write its `target-role`", Share.WRITABLE
        ),
        "Fate": _restricted_rule(
            "ask for the result of an earlier request; this needs the secret id of the request", Share.ALL
        ),
        "WaitIdle": _restricted_rule("wait until the cluster has nothing left to do", Share.ALL),
        # An alert can ask an operator whether a lost node's services may fail over. The *answer* is a signed token.
        "AnswerGiven": _restricted_rule(
            "give the signed answer to an alert; the signature is checked, not the user", Share.ALL
        ),
        "AnswerQuery": _restricted_rule("see what a signed answer to an alert says", Share.ALL),
        "AttributeSet": Rule("set or delete a transient node attribute", _MEMBERS),
        "ResourceFail": Rule("report that a resource has failed", _MEMBERS),
        "FenceNodeRequest": Rule("fence a node", _MEMBERS),
        "ConfirmFencingRequest": Rule("confirm that a node is off", _MEMBERS),
        "DlmFenceRequest": Rule("have a node fenced for the DLM (`dlm_stonith`)", _MEMBERS),
        "FenceDevices": Rule("list the fence devices", _MEMBERS),
        "FenceHistoryRequest": Rule("read or clear the history of fencing", _MEMBERS),
        "NodeRemovalRequest": Rule("remove a node", _MEMBERS),
        "ShutdownRequest": Rule("stop a node", _MEMBERS),
        "FailoverDecisionRequest": Rule("allow or forbid the failover from a lost node", _MEMBERS),
        # An arbiter is an external tie-breaker, such as a quorum disk, the lock service or the witness.
        "ArbitersQuery": Rule("see the arbiters' latest answers", _MEMBERS),
        "NetworkProblemsQuery": Rule("see the network problems that the node has noticed", _MEMBERS),
        "RaiseAlertRequest": Rule("send an alert", _MEMBERS),
        "AgentListQuery": Rule(
            "ask the cluster for the list of agents; commands can list them without this right", _MEMBERS
        ),
        "Metadata": Rule("ask the cluster for an agent's metadata; commands can read it without this right", _MEMBERS),
        "SubscribeRequest": Rule("get a message about each change of the configuration", _MEMBERS),
        "SettingsQuery": Rule("read the settings that all nodes share", _MEMBERS),
        "SettingsChange": Rule("change the settings that all nodes share", _MEMBERS),
        "UpdateChange": Rule("plan, begin, resume or abandon an update of the nodes", _MEMBERS),
    },
)

# The store is a replicated key-value store with leases and named locks (*claims*). Root's limits here are also the
# totals for the whole node, except for connections. What root holds also counts against `others`, except for changes.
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
        "StoreStateRequest": Rule("see the state of the store (`quorate store status`)", _MEMBERS),
        "ReadRequest": Rule("read keys (`quorate store backup FILE`)", _MEMBERS),
        "TransactionRequest": Rule("write and delete keys", _MEMBERS),
        "RestoreRequest": Rule("restore a backup", _MEMBERS),
        "WatchRequest": Rule("watch keys", _MEMBERS),
        "CancelWatchRequest": Rule("end a watch of the same connection", _MEMBERS),
        "GrantLeaseRequest": Rule("get a lease", _MEMBERS),
        "RenewLeaseRequest": Rule("renew a lease", _MEMBERS),
        "RevokeLeaseRequest": Rule("revoke a lease", _MEMBERS),
        "ListClaimsRequest": Rule("see who has a claim", _MEMBERS),
        "ClaimRequest": _restricted_rule("take or renew a claim", Share.OWN),
        "ReleaseClaimRequest": _restricted_rule("release a claim", Share.OWN),
        "LeaveStoreRequest": Rule("take the node out of the store (`quorate store leave`)", _MEMBERS),
        "AcceptLossRequest": Rule("accept a loss of values (`quorate store accept-loss NODE`)", _ROOT),
    },
)

# The etcd gateway is an unprivileged process that offers the store through etcd's HTTP API.
STORE_FOR_GATEWAY = Listener(
    title="The store, for the etcd gateway",
    address="`store-etcd.sock`",
    files=("store/service.py",),
    limits={CONNECTIONS: Limit(root=16, each=16, others=16)},
    requests={
        "ReadRequest": Rule("read keys that begin with a slash", _ROOT_AND_CLIENT_PROCESS),
        "TransactionRequest": Rule("write and delete such keys", _ROOT_AND_CLIENT_PROCESS),
        "WatchRequest": Rule("watch such keys", _ROOT_AND_CLIENT_PROCESS),
        "CancelWatchRequest": Rule("end a watch of the same connection", _ROOT_AND_CLIENT_PROCESS),
        "GrantLeaseRequest": Rule("get a lease", _ROOT_AND_CLIENT_PROCESS),
        "RenewLeaseRequest": Rule("renew a lease", _ROOT_AND_CLIENT_PROCESS),
        "RevokeLeaseRequest": Rule("revoke a lease", _ROOT_AND_CLIENT_PROCESS),
    },
)

GATEWAY = Listener(
    title="The etcd gateway",
    address="`listen` under `[store]`, TCP on loopback",
    files=("store/etcd/process.py",),
    limits={CONNECTIONS: Limit(root=256, each=256, others=384)},
    requests={
        "/v3/kv/range": Rule("read the user's own keys", _ROOT_AND_ALLOWED_USERS),
        "/v3/kv/put": Rule("write such a key", _ROOT_AND_ALLOWED_USERS),
        "/v3/kv/deleterange": Rule("delete such keys", _ROOT_AND_ALLOWED_USERS),
        "/v3/kv/txn": Rule("run a transaction on such keys", _ROOT_AND_ALLOWED_USERS),
        "/v3/watch": Rule("watch such keys", _ROOT_AND_ALLOWED_USERS),
        "/v3/lease/grant": Rule("get a lease", _ROOT_AND_ALLOWED_USERS),
        "/v3/lease/keepalive": Rule("renew a lease; this needs its secret number", _ROOT_AND_ALLOWED_USERS),
        "/v3/lease/revoke": Rule("revoke a lease; this needs its secret number", _ROOT_AND_ALLOWED_USERS),
        "/version": Rule("see the version", _EVERYBODY),
        "/v3/cluster/member/list": Rule("see the node's name and the gateway's address", _EVERYBODY),
        "/v3/auth/authenticate": Rule("get the reply that etcd authentication is not used", _EVERYBODY),
    },
)

# The engine is the membership and messaging layer. Its *groups* are process groups, like Corosync's CPG.
ENGINE = Listener(
    title="The engine",
    address="`engine.sock`",
    files=("host/engine/local_socket.py",),
    limits={CONNECTIONS: Limit(root=128, each=64, others=64)},
    requests={
        "GroupJoinRequest": _restricted_rule(
            "join a group; only root may use names that begin with `quorate.`", Share.ALL
        ),
        "GroupSendRequest": _restricted_rule("send a message to the joined group", Share.ALL),
        "JoinRequest": Rule("join the cluster as the node's manager", _ROOT),
        "LeaveRequest": Rule("leave the cluster", _ROOT),
        "SubmitRequest": Rule("send a message to the managers", _ROOT),
        "EngineStatusRequest": Rule("see the state of the links", _ROOT),
        "ReconfigureRequest": Rule("change the nodes and links", _ROOT),
        "PeerOffRequest": Rule("report a silent node as off", _ROOT),
        "CancelWaitRequest": Rule("end Corosync's wait for absent nodes", _ROOT),
        "KeyStatusRequest": Rule("see which keys the nodes use", _ROOT),
        "ReloadKeysRequest": Rule("read the key file again", _ROOT),
    },
)

PEER_REQUESTS = Listener(  # The socket on which local commands send requests to other nodes.
    title="Requests to other nodes",
    address="`courier.sock`",
    files=("peer_requests/service.py",),
    limits={CONNECTIONS: Limit(root=64)},
    requests={
        "StoreSecretsRequest": Rule("store secrets", _ROOT),
        "ReadSecretRequest": Rule("read a secret", _ROOT),
        "ListSecretsRequest": Rule("read all secrets", _ROOT),
        "CollectFilesRequest": Rule("collect the files of a report", _ROOT),
        "InspectKeepalivedRequest": Rule("try a node's imported scripts (`quorate import`)", _ROOT),
        "ExamineNodeRequest": Rule("check a node (`quorate doctor`)", _ROOT),
        "CheckSettingsRequest": Rule("ask whether a node can use new settings", _ROOT),
        "RewriteSettingsFileRequest": Rule("write a node's quorate.toml", _ROOT),
        "RemoveNodeRequest": Rule("stop a node and remove it from the settings", _ROOT),
        "MarkRemovedRequest": Rule("keep a removed node from starting", _ROOT),
        # A fork is a saved configuration that has diverged from the cluster's.
        "FetchForkRequest": Rule("fetch a fork of the configuration", _ROOT),
        "CouldStart": Rule("ask whether a node could start resources", _ROOT),
        # A drill is a planned failover test.
        "StoreDrillRecordRequest": Rule("store the results of drills", _ROOT),
        "ListFilesRequest": Rule("list the versions of a service's files", _ROOT),
        "FetchFilesRequest": Rule("read a version of a service's files", _ROOT),
        "HoldFilesRequest": Rule("store a version of a service's files", _ROOT),
        "InstallFilesRequest": Rule("install a version of a service's files", _ROOT),
        "RefuseFilesRequest": Rule("note that edited files have failed their test", _ROOT),
    },
)

PINGS = Listener(
    title="Pings of other nodes",
    address="`ping.sock`",
    files=("peer_requests/pings.py",),
    limits={CONNECTIONS: Limit(root=32, each=32, others=128)},
    requests={"PingRequest": _restricted_rule("ask whether a node answers now (`crmadmin --status NODE`)", Share.ALL)},
)

LOGIN = Listener(  # The socket on which local users request a login link for the web console.
    title="Links to the console",
    address="`door.sock`",
    files=("peer_requests/service.py",),
    limits={CONNECTIONS: Limit(root=32, each=32, others=256)},
    requests={
        "CreateLoginLinkRequest": _restricted_rule(
            "get a link for oneself (`quorate console open`); root may name any user", Share.ALL
        )
    },
)

# The socket through which the unprivileged console process authenticates users and reaches the manager.
CONSOLE_BACKEND = Listener(
    title="The console's connection to the manager",
    address="`m.sock` in the console's own directory",
    files=("peer_requests/service.py",),
    limits={CONNECTIONS: Limit(root=64, each=64, others=64)},
    credential="a session or token of the console, or the link of an alert; its scope and the user's ACLs apply as well",
    requests={
        "AuthenticateRequest": Rule("check a session or token", _ROOT_AND_CLIENT_PROCESS),
        "CheckLoginLinkRequest": Rule("check a login link", _ROOT_AND_CLIENT_PROCESS),
        "LogInRequest": Rule("turn a login link into a session", _ROOT_AND_CLIENT_PROCESS),
        "AlertLinkRequest": Rule("open the link of an alert", _ROOT_AND_CLIENT_PROCESS),
        "RateLimitKeyRequest": Rule("identify the sender of a request to a public page", _ROOT_AND_CLIENT_PROCESS),
        "LogOutRequest": Rule("end a session", _ROOT_AND_CLIENT_PROCESS),
        "NodeQuery": Rule(
            "read agent metadata or verdicts, the history, the log, findings or recorded durations, with a credential",
            _ROOT_AND_CLIENT_PROCESS,
        ),
        "ForwardedRequest": Rule("pass on a request together with the credential", _ROOT_AND_CLIENT_PROCESS),
        "StatusQuery": Rule(
            "see the status; without a credential, secrets are masked", _ROOT_AND_CLIENT_PROCESS | _AUTHENTICATED
        ),
        "SubscribeRequest": Rule("get a message about each change", _ROOT_AND_CLIENT_PROCESS),
        "AnswerGiven": Rule("give the signed answer to an alert", _ROOT_AND_CLIENT_PROCESS),
        "AnswerQuery": Rule("see what a signed answer says", _ROOT_AND_CLIENT_PROCESS),
        "Fate": Rule("ask for the result of an earlier request", _AUTHENTICATED),
        "WaitIdle": Rule("wait until the cluster has nothing left to do", _AUTHENTICATED),
        "CibChange": Rule("patch the configuration", _AUTHENTICATED),
        "AttributeSet": Rule("set a transient node attribute", _AUTHENTICATED),
        "ClearHistory": Rule("clean up resources", _AUTHENTICATED),
        "FenceNodeRequest": Rule("fence a node", _AUTHENTICATED),
        "ConfirmFencingRequest": Rule("confirm that a node is off", _AUTHENTICATED),
        "FailoverDecisionRequest": Rule("allow or forbid the failover from a lost node", _AUTHENTICATED),
    },
)

# The socket through which the unprivileged receiver of answers (`ANSWERS`) reaches the manager.
ANSWERS_BACKEND = Listener(
    title="The answer receiver's connection to the manager",
    address="a socket of the user `quorate-answers`",
    files=("peer_requests/answers.py",),
    limits={CONNECTIONS: Limit(root=16, each=16, others=16)},
    requests={
        "AnswerGiven": Rule("give the signed answer to an alert", _ROOT_AND_CLIENT_PROCESS),
        "AnswerQuery": Rule("see what a signed answer says", _ROOT_AND_CLIENT_PROCESS),
    },
)

# The tool server is a long-lived process that runs commands such as `crm_attribute`, to save their start-up time.
TOOLS = Listener(
    title="The tool server",
    address="a socket in the run directory",
    files=("tools/server/__init__.py",),
    limits={CONNECTIONS: Limit(root=64)},
    requests={
        "ClientCall": Rule("run a command in the server; the commands of other users run in their own processes", _ROOT)
    },
)

SCHEDULER = Listener(
    title="The scheduler",
    address="`scheduler.sock`",
    files=("host/scheduler/worker.py",),
    requests={"SchedulerJob": Rule("compute a transition", _ROOT)},
)

QUORUM_DISK = Listener(
    title="A quorum disk",
    address="a socket for each disk in the run directory",
    files=("host/disk/service.py",),
    limits={CONNECTIONS: Limit(root=32)},
    requests={"Question": Rule("query the quorum disk", _ROOT)},
)

# The socket on which a new watchdog feeder process receives the open watchdog from the previous one.
WATCHDOG = Listener(
    title="The next watchdog feeder",
    address="a socket in the run directory, during a reload",
    files=("host/watchdog/device.py",),
    requests={"WatchdogHandover": Rule("hand over the open watchdog", _ROOT)},
)

# The socket of the process that holds the volume exports (the devices behind this node's iSCSI targets).
VOLUME_EXPORT = Listener(
    title="The keeper of exported volumes",
    address="`socket` in its own directory",
    files=("storage/volume_export/keeper.py",),
    limits={CONNECTIONS: Limit(root=64)},
    requests={"Request": Rule("run an action of the resource agent", _ROOT)},
)

CONSOLE = Listener(
    title="The console",
    address="`listen` under `[console]`, HTTPS",
    files=("console/process.py",),
    credential="a session or a token; its scope and the user's ACLs apply as well",
    requests={
        "/static/{name}": Rule("load styles and scripts", _EVERYBODY),
        "/authority.pem": Rule("load the certificate of the cluster's authority", _EVERYBODY),
        "/enter": Rule("log in; this needs a login link", _EVERYBODY),
        "/duty": Rule("open an incident; this needs the link of an alert", _EVERYBODY),
        "/answer": Rule("give an answer to an alert; this needs its signature", _EVERYBODY),
        "/leave": Rule("log out", _AUTHENTICATED),
        "/": Rule("the overview page", _AUTHENTICATED),
        "/resources/{name:path}": Rule("the page of a resource", _AUTHENTICATED),
        "/nodes/{name:path}": Rule("the page of a node", _AUTHENTICATED),
        "/incidents/{name:path}": Rule("the page of an incident", _AUTHENTICATED),
        "/changes/{name:path}": Rule("see, commit or delete a staged change", _AUTHENTICATED),
        "/proof": Rule("simulate faults, and see the results", _AUTHENTICATED),
        "/act/{act}": Rule("confirm and run an action", _AUTHENTICATED),
        "/metrics": Rule("read the metrics; only as root or hacluster", _AUTHENTICATED),
        "/api/v1/events": Rule("follow changes", _AUTHENTICATED),
        "/api/v1/openapi.json": Rule("the description of the API", _AUTHENTICATED),
        "/api/v1/status": Rule("everything about the cluster, as it was at one moment", _AUTHENTICATED),
        "/api/v1/nodes": Rule("the nodes", _AUTHENTICATED),
        "/api/v1/nodes/{node}": Rule("one node", _AUTHENTICATED),
        "/api/v1/resources": Rule("the resources, each with the resources inside it", _AUTHENTICATED),
        "/api/v1/resources/{resource}": Rule("one resource", _AUTHENTICATED),
        "/api/v1/resources/{resource}/why": Rule(
            "why a resource runs where it does, and what would move it", _AUTHENTICATED
        ),
        "/api/v1/links": Rule("the heartbeat links of the node that answers", _AUTHENTICATED),
        "/api/v1/arbiters": Rule("the arbiters and their last answers", _AUTHENTICATED),
        "/api/v1/fencing": Rule("the history of fencing, the newest first", _AUTHENTICATED),
        "/api/v1/questions": Rule("questions that only a person can answer", _AUTHENTICATED),
        "/api/v1/incidents": Rule("what went wrong in the last days, the newest first", _AUTHENTICATED),
        "/api/v1/incidents/{incident}": Rule("one incident as a time line", _AUTHENTICATED),
        "/api/v1/configuration": Rule("the CIB without the values of secrets, as XML or JSON", _AUTHENTICATED),
        "/api/v1/nodes/{node}/standby": Rule(
            "put a node into standby, so that its services move away, or end this", _AUTHENTICATED
        ),
        "/api/v1/nodes/{node}/maintenance": Rule("begin or end the maintenance of a node", _AUTHENTICATED),
        "/api/v1/nodes/{node}/fence": Rule("switch a node off, or restart it", _AUTHENTICATED),
        "/api/v1/nodes/{node}/confirm": Rule("confirm that a node is off", _AUTHENTICATED),
        "/api/v1/resources/{resource}/move": Rule(
            "move a resource to a node, or away from its present node", _AUTHENTICATED
        ),
        "/api/v1/resources/{resource}/clear": Rule(
            "delete the constraints that earlier moves have left", _AUTHENTICATED
        ),
        "/api/v1/resources/{resource}/cleanup": Rule("clean up the failures of a resource", _AUTHENTICATED),
        "/api/v1/resources/{resource}/maintenance": Rule("begin or end the maintenance of a resource", _AUTHENTICATED),
        "/api/v1/resources/{resource}/run": Rule("start a resource, or stop it", _AUTHENTICATED),
        "/api/v1/cleanup": Rule("clean up the failures of all resources", _AUTHENTICATED),
        "/api/v1/maintenance": Rule("begin or end the maintenance of the whole cluster", _AUTHENTICATED),
        "/api/v1/questions/{question}/answer": Rule("answer a question", _AUTHENTICATED),
        "/api/v1/changes": Rule("stage a new configuration, given as XML", _AUTHENTICATED),
        "/api/v1/changes/{change}": Rule("read or delete a staged change", _AUTHENTICATED),
        "/api/v1/changes/{change}/effects": Rule("what a staged change would do now", _AUTHENTICATED),
        "/api/v1/changes/{change}/commit": Rule("commit a staged change", _AUTHENTICATED),
        "/api/v1/changes/{change}/proof": Rule(
            "simulate every single fault with a staged change, and compare", _AUTHENTICATED
        ),
        "/configuration": Rule("the page of the configuration", _AUTHENTICATED),
        "/configuration/new/{kind}": Rule("stage a new resource or constraint with a form", _AUTHENTICATED),
        "/configuration/edit/{name:path}": Rule(
            "stage the change or deletion of an object with a form", _AUTHENTICATED
        ),
        "/history": Rule("the history of the configuration", _AUTHENTICATED),
        "/history/restore": Rule("stage the restore of an earlier configuration", _AUTHENTICATED),
        "/doctor": Rule("the doctor's findings", _AUTHENTICATED),
        "/log/{name:path}": Rule("the node's log around an incident", _AUTHENTICATED),
        "/api/v1/definitions": Rule("the definitions of resources, constraints and properties", _AUTHENTICATED),
        "/api/v1/resources/{resource}/definitions": Rule(
            "the definitions of one resource and its constraints", _AUTHENTICATED
        ),
        "/api/v1/history": Rule("the history of the configuration", _AUTHENTICATED),
        "/api/v1/incidents/{incident}/log": Rule("the node's log around an incident", _AUTHENTICATED),
        "/api/v1/agents": Rule("the installed agents", _AUTHENTICATED),
        "/api/v1/agents/{agent}": Rule("the parameters of an agent", _AUTHENTICATED),
        "/api/v1/edits": Rule("stage a change of single objects", _AUTHENTICATED),
        "/api/v1/resources/{resource}/restart": Rule("restart a resource", _AUTHENTICATED),
        "/api/v1/proofs": Rule("simulate every single fault, or read the results", _AUTHENTICATED),
    },
)

METRICS = Listener(
    title="Metrics",
    address="`metrics_listen` under `[console]`, HTTP",
    files=("console/process.py",),
    requests={"/metrics": Rule("read the metrics", _EVERYBODY)},
)

ANSWERS = Listener(
    title="The receiver of answers",
    address="`answer_listen` under `[alerts]`, HTTP or HTTPS",
    files=("host/alerts/receiver.py",),
    requests={"/answer": Rule("see or give an answer to an alert; this needs its signature", _EVERYBODY)},
)

REMOTE_NODE = Listener(
    title="A remote node",
    address="the TCP port of `quorate remote`",
    files=("host/remote/daemon.py",),
    credential="the key of the remote node",
    requests={
        "Begin": Rule("begin a session", _AUTHENTICATED),
        "Allowed": Rule("state the rights of the connected node", _AUTHENTICATED),
        "Committed": Rule("run or cancel an action", _AUTHENTICATED),
        "Recorded": Rule("acknowledge the result of an action", _AUTHENTICATED),
        "Secrets": Rule("store the secrets of resources", _AUTHENTICATED),
        "Keys": Rule("replace the key file", _AUTHENTICATED),
        "Answered": Rule("answer a command of the remote node", _AUTHENTICATED),
        "CheckRequest": Rule("run a health check", _AUTHENTICATED),
        "StopAssistance": Rule("wake or kill a frozen service that is being stopped", _AUTHENTICATED),
        "End": Rule("end the session", _AUTHENTICATED),
        "Poke": Rule("keep the session alive", _AUTHENTICATED),
    },
)

LOCK_SERVICE = Listener(
    title="The lock service",
    address="its `listen` address, HTTP or HTTPS",
    files=("arbiter_servers/lock_service/server.py",),
    credential="the token of a client",
    requests={
        "/v1/locks/{name}": Rule("see, take, renew or release a lock", _AUTHENTICATED),
        "/v1/locks/{name}/reset": Rule("reset a lock that is no longer in use", _AUTHENTICATED),
        "/metrics": Rule("read the metrics", _EVERYBODY),
        "/healthz": Rule("see whether the service works", _EVERYBODY),
        "/openapi.json": Rule("the description of the API", _EVERYBODY),
        "/docs": Rule("the description of the API, as a web page", _EVERYBODY),
    },
)

PLAIN_LOCK_SERVICE = Listener(
    title="The lock service's plain interface",
    address="its own address, if configured",
    files=("arbiter_servers/lock_service/server.py",),
    credential="a source address that is listed under `[[plain.clients]]`",
    requests={
        "/lock": Rule("take a lock", _AUTHENTICATED),
        "/updatelock": Rule("renew a lock", _AUTHENTICATED),
        "/unlock": Rule("release a lock", _AUTHENTICATED),
    },
)

# The witness is an arbiter that can also fence. Its *grant* is the right of one partition to continue.
WITNESS = Listener(
    title="The witness",
    address="its `listen` address, HTTP or HTTPS",
    files=("arbiter_servers/witness/server.py",),
    credential="the token of a client",
    requests={
        "/v1/clusters/{name}": Rule("see what the witness knows of a cluster", _AUTHENTICATED),
        "/v1/clusters/{name}/state": Rule("report the state of a node", _AUTHENTICATED),
        "/v1/clusters/{name}/grant": Rule("ask for the grant", _AUTHENTICATED),
        "/v1/clusters/{name}/reset": Rule("reset a grant that is no longer in use", _AUTHENTICATED),
        "/v1/clusters/{name}/power": Rule("switch a node's power", _AUTHENTICATED),
        "/metrics": Rule("read the metrics", _EVERYBODY),
        "/healthz": Rule("see whether the witness works", _EVERYBODY),
    },
)

# On these two sockets, cryptography is the only check: nothing can be decoded without the credential.
INVITATION = Listener(
    title="An invitation",
    address="the TCP port of `quorate invite`",
    files=("tools/enrolment/invite.py",),
    credential="the code of the invitation",
    requests={"enrolment": Rule("fetch the files of a new node", _AUTHENTICATED)},
)

HEARTBEATS = Listener(
    title="Heartbeats",
    address="the UDP ports of the links",
    files=(),  # datagram sockets do not listen
    credential="the cluster's key",
    requests={"packet": Rule("take part in the cluster as a node", _AUTHENTICATED)},
)

LISTENERS = (
    MANAGER, STORE, STORE_FOR_GATEWAY, GATEWAY, ENGINE, PEER_REQUESTS, PINGS, LOGIN, CONSOLE_BACKEND, ANSWERS_BACKEND, TOOLS, SCHEDULER,
    QUORUM_DISK, WATCHDOG, VOLUME_EXPORT, CONSOLE, METRICS, ANSWERS, REMOTE_NODE, LOCK_SERVICE, PLAIN_LOCK_SERVICE, WITNESS, INVITATION,
    HEARTBEATS,
)  # fmt: skip
