"""Entries of a node's log: what happened and, where it helps, what to do.

Each key is the code of a log entry. A code may have several templates, and `model/words/reports` uses the first one
whose fields are all present. A template that is only {text} or {what} shows a message that was worded elsewhere.

The engine is the membership layer. An epoch is the version number of the cluster-wide settings, or of a key. An arbiter
is a third party, such as a lock service or a quorum disk, that helps to decide which partition may continue. A promise
is a node's guarantee to self-fence within a stated time when a majority of the votes does not answer it.

Codes that begin with "wire-" are about faulty heartbeat traffic, and those that begin with "cause-" give the diagnosed
cause of a link failure. In both, {peer} is the other node.

Alert agents receive some of these texts in CRM_alert_desc, and those must never change
(tests/golden/messages/stored.txt).
"""

from __future__ import annotations

from collections.abc import Mapping

_NETWORK_REMEDY = "check the interface, its address and the route"
_GOES_LAST_IF = ". Without a carrier there, it goes last after a split"
_GOES_LAST = ", so this node counts as unplugged. After a split, it lets its peer fence or ask an arbiter first"

SENTENCES: Mapping[str, tuple[str, ...]] = {
    "started": ("{process} started (version {version})", "The engine started with token {token_ms} ms"),
    "stopping": (
        "{process} is stopping: {cause}",
        "The engine is leaving the cluster: {cause}",
    ),
    "cannot-start": ("Cannot start: {error}",),
    "no-link-yet": ("No heartbeat link can be opened yet, so this node waits: {cause}",),
    "realtime-refused": ("{what}",),
    "unconfined": ("{what}",),
    "settings": (
        "Advice: {advice}",
        "The engine uses the settings of epoch {epoch}: {nodes} nodes, token {token_ms} ms",
    ),
    "silence-allowed": (  # the adaptive token timeout has changed
        "A node is declared lost after {wait_ms} ms of silence, given the current state of the links (token_ms is "
        "{token_ms})",
    ),
    "settings-late": (
        "Nodes {nodes} have not received the settings of epoch {epoch} yet; until then the engine also uses the "
        "previous ones",
    ),
    "corosync-missing": ("Corosync does not answer: {error}",),
    "corosync-found": ("Corosync answers",),
    "corosync-still-waits": ("Corosync cannot be told to stop waiting for all nodes: {error}",),
    "corosync-unchanged": ("Corosync is not using the current settings: {error}",),
    "not-safe-yet": (
        "Not safe yet: {what}. {remedy}. This node has no configuration yet, so that may be done already, or be needless "
        "because watchdogs fence or all services have overlap=harmless; `quorate doctor` says more",
    ),
    # "facts" are the previous manager's saved state
    "facts-unreadable": ("The state saved by this node's previous manager cannot be read ({text}): it is rebuilt",),
    "log-file": ("{file} cannot be written ({error}): the log goes to standard error",),
    "engine-gone": ("The engine is gone: {cause}",),
    "address-file": (
        "Cannot use {path}: {error}; after a restart this node may not know the other nodes' MACs, and then waits "
        "while any machine answers for a virtual IP",
    ),
    "address-not-renewed": ("Cannot set the lifetime of {resource}: {error}",),
    "addresses-may-expire": ("The supervisor cannot renew the virtual IPs while the manager hangs: {error}",),
    "address-group-unjoined": (
        "Cannot join the multicast group of a virtual IP, so its holder may seem to hang during a split: {error}",
    ),
    "address-packet-unsent": ("Cannot probe or announce a virtual IP on {nic}: {error}",),
    "address-packets-unheard": ("Cannot listen for ARP and NDP, so virtual IPs are not probed or announced: {error}",),
    "addresses-unread": ("The virtual IPs are not watched: {error}",),
    "refusals-unheard": (
        "This node cannot distinguish a killed engine on another node from a dead machine ({cause}): such a node "
        "is fenced at once",
    ),
    "harmless-overlap": (
        "{resource} ran on {node} and on {survivor} at once, which is harmless: it is stopped on {node} and keeps "
        "running on {survivor}",
    ),
    "address-no-carrier": (
        "{node} cannot serve {ip} ({resource}), because {nic} has no carrier; check its cable and its switch port",
        "{node} cannot serve {ip} ({resource}), because none of its interfaces is on that network",
    ),
    "address-no-answer": (
        "{node} cannot serve {ip} ({resource}), because nothing answers on {nic} although it has a carrier; check its "
        "switch port and its VLAN",
    ),
    "address-flapping": (
        "The interface of {node} for {ip} ({resource}) keeps losing its carrier; check its cable and its switch port",
    ),
    "address-check-failed": ("{node} is not fit to serve {ip} ({resource}), because {check} fails: {result}",),
    "address-recovered": ("No check of {ip} ({resource}) fails on {node} now, and its interface does not flap",),
    "address-foreign": (
        "{resource} is not started on {node}, because a machine that is not a node ({mac}) already answers for {ip}; "
        "remove the address there or choose another one",
    ),
    "address-awaited": ("{resource} is not started on {node} while {holder} still answers for {ip}",),
    "address-holder-hangs": (
        "{holder} still has {ip} ({resource}), but its cluster software is silent, so this node takes over; some clients "
        "may reach {holder} until quorate runs there again or it is powered off",
    ),
    "address-yielded": ("{node} has given up {ip} ({resource}), because {holder} has taken it over",),
    "address-restored": (
        "{ip} ({resource}) had expired and was gone for {seconds} s, because the cluster software on this node stood "
        "still. No other node answers for it, so it was added again",
    ),
    "address-free": ("Nothing answers for {ip} any more, so {resource} may start here",),
    "address-not-removed": ("Cannot remove {ip} ({resource}): {error}",),
    "found-twice": ("{resource} was found running on several nodes at once ({nodes}): its data may be damaged",),
    "engine-awaited": (
        "The engine of {node} has exited, but its machine answers: it is given up to {grace_ms} ms to restart "
        "before the node is assumed to be off without fencing ({option})",
        "The engine of {node} has exited, but its machine answers: it is given up to {grace_ms} ms to restart "
        "before its node is fenced",
    ),
    "manager-joined": ("The manager has connected to the engine",),
    "manager-gone": (
        "The manager of {node} is gone; for {grace_ms} ms nothing moves, then the node counts as lost",
        "The manager is absent: {cause}",
    ),
    # the grace period has expired
    "manager-lapsed": ("The manager of {node} has been gone for {grace_ms} ms: the node counts as lost",),
    "manager-killed": ("The manager showed no sign of life for {age_ms} ms and is killed; it is restarted",),
    "child-killed": ("{child} showed no sign of life for {age_ms} ms and is killed; it is restarted",),
    "manager-fails": (
        "The manager failed {times} times in a minute: this node goes down, so that the others fence it",
    ),
    "child-postponed": ("The {child} cannot be started now ({error}); this is tried again until it works",),
    "processes-adopted": ("The previous supervisor has died; these processes kept running and are adopted: {names}",),
    "child-ended": ("{child} exited ({how}); it is restarted in {delay_ms} ms",),
    "store": ("{what}",),
    "reloaded": ("All processes of this node run version {version}",),
    "reload-refused": ("This node is not reloaded, and nothing has changed: {cause}",),
    "reload-incomplete": ("The reload has finished, but is incomplete: {problems}. `quorate reload` tries again",),
    "scheduler-client": ("A connection to the scheduler worker was closed: {error}",),
    "scheduler-died": ("The scheduler worker exited: {cause}",),
    "client-refused": ("A client of user {uid} was refused: only root and members of the group {group} may connect",),
    "client-cut": ("A client was disconnected: {cause}",),
    "orphan": ("An action of a previous manager ({what}, process {pid}): {outcome}",),
    # a part is an optional function of a node, such as its alerts
    "part-disabled": ('The part "{part}" is disabled after an error in quorate: {error}. Services keep running',),
    "verdict-not-renewed": ("Could not check whether a failover would work: {why}. Run `quorate doctor`",),
    "internal-error": ("Internal error in quorate: {at}",),
    "self-fencing": (
        "This node self-fences ({how}): {cause}",
        "This node self-fences: {cause}",
    ),
    "self-fencing-failed": ("Self-fencing by {command} failed: {error}",),
    "remote-connected": ("The remote node {node} is connected",),
    "remote-silent": ("The connection to the remote node {node} was lost ({cause}); reconnecting for {patience_s} s",),
    "remote-answers": ("The remote node {node} answers again: its failures are cleared, and it is connected",),
    "remote-lost": ("The remote node {node} is lost: {cause}",),
    "remote-moved": ("The remote node {node} is served by another node",),
    "remote-session": ("{host} serves this remote node",),
    "remote-session-ended": ("{host} does not serve this remote node any more: {cause}; services here keep running",),
    "remote-caller": ("A connection from {peer} was rejected: {cause}",),
    "remote-values": ("Resource secrets cannot be stored here: {error}",),
    "remote-not-renewed": (
        "{file} cannot be written: {error}; on a cluster node, `quorate remote-key {node}` recreates it",
    ),
    "remote-renewed": ("{file} holds the cluster's new key for this node",),
    "disk-read-only": ("An error has made the file system {place} read-only",),
    "disk-frozen": ("The disk of {place} has not answered for half a minute",),
    "disk-suspended": ("The disk of {place} has been suspended for half a minute",),
    "disk-well": ("The disk of {place} works again",),  # the disk has recovered
    "disk-fails": ("Quorum disk {arbiter}: {error}",),
    "disk-works": ("Quorum disk {arbiter} can be read and written",),
    # a slot is one node's part of the disk
    "disk-slot": ("Quorum disk {arbiter}: the slot of {node} {cause}",),
    "disk-peer-lives": ("{node} writes to quorum disk {arbiter}: it is alive",),
    "disk-peer-silent": ("{node} does not write to quorum disk {arbiter} any more",),
    "disk-foreign": ("Quorum disk {arbiter}: {cause}",),  # another machine writes to this node's slot
    "disk-letter": ("This node is told to self-fence ({how}) by {cause}",),  # a "letter" is a poison pill
    "watchdog-armed": ("{device} is armed: this node is reset if the watchdog is not fed for {timeout_ms} ms",),
    "watchdog-slower": (
        "{device} cannot wait as little as {wanted_ms} ms and waits {timeout_ms} ms, so a failover takes longer",
    ),
    "watchdog-stays": ("{device} {why}",),
    # a reset is unavoidable
    "watchdog-strikes": ("{device} cannot be disarmed (nowayout): this node is reset within {timeout_ms} ms",),
    "watchdog-fed": ("{device} is fed again",),
    "watchdog-starves": (
        "No sign of life from {names}: the watchdog is no longer fed and resets the node within {timeout_ms} ms",
    ),
    "renewal-late": (  # a "renewal" is an answer from a majority of the votes
        "A majority of the votes has not answered for {age_ms} ms: this node self-fences in {left_ms} ms if it still runs a service",
    ),
    "renewal-back": (
        "This node no longer has to self-fence: a majority of the votes has answered, or its services have stopped",
    ),
    "watchdog-missed": (
        "{device} was not fed for more than {timeout_ms} ms and did not reset the node, as happens when a machine "
        "is suspended: the other nodes rely on that reset, so this node self-fences",
    ),
    "watchdog-fails": ("The watchdog: {error}",),
    "storage-failed": (  # writing the cluster state to disk has failed; in the second text the node leaves the cluster
        "{what} could not be made durable: {error}",
        "This node cannot keep the configuration and leaves the group: {error}",
    ),
    # the reserved disk space is in use
    "storage-low": ("Changes are stored in the room kept back for a full disk: {text}",),
    "run-directory-full": (
        "The run directory {directory} is full or cannot be written: {error}. Services keep running; free some space",
    ),
    "run-directory-room": ("The run directory {directory} has free space again",),
    "node-degraded": ("{node} cannot store the cluster's state, and continues without its disk: {cause}",),
    "node-caught-up": ("{node} has the cluster's state on its disk again",),
    "storage-room": ("The disk has room again",),
    "storage-hangs": (
        "The disk has not answered for {after_s} s: this manager exits, so that the other nodes need not wait for it",
    ),
    "stored-state": ("{text}",),
    "journal-record": ("A change in the journal could not be applied and the later ones are ignored: {text}",),
    # a "fork" is a configuration that has diverged from the cluster's
    "fork-kept": ("A configuration that the cluster has not chosen is kept as {file}",),
    "history-failed": ("The configuration history is not written ({error}); the configuration itself is safe",),
    "recording-ended": (
        "Nothing is recorded for `quorate replay` any more ({error}); the cluster itself is not affected",
    ),
    "recording-again": ("The disk has free space again: this node's events are recorded for `quorate replay`",),
    "counter-damaged": ("{file} is damaged ({error}); the wall clock is used instead",),
    # A peer "is heard" while its heartbeats arrive.
    "link-up": ("{peer} is heard on link {link} ({cause})",),
    "link-down": ("{peer} is not heard on link {link} any more: {cause}",),
    "link-open": ("Link {link} is open again",),
    "link-fault": ("Link {link}: {cause}; it is tried again until it works",),
    "view-changed": (  # a "view" is a membership
        "The membership is now {members}; up: {nodes}; lost: {lost}",
        "The membership is now {members}; up: {nodes}",
    ),
    "paused": ("The engine was paused for {gap_ms} ms; it declares no node lost because of that",),
    "departure-late": (
        "The cluster did not approve this node's shutdown within shutdown-escalation: it shuts down anyway",
    ),
    "votes-kept": ("The nodes that stay may lose quorum, so the shutdown waits a moment in case {nodes} is starting",),
    "departure-waits": ("This node keeps its vote until these nodes can do without it: {nodes}",),
    "no-view": ("No membership for {after_s} s: this node stops its services",),
    "node-removed": (
        "{peer} reports that this node was removed from the cluster: it stops its services, and does not start again",
    ),
    "outsider-notified": (
        "A removed or unknown node (ID {claims}, {source}, link {link}) was told that it is no member",
    ),
    "wire-wrong-key": (
        "A packet from {source} on link {link} was not made with this node's key; copy the key file (/etc/quorate/authkey) from the node "
        "that runs the services to the other one, then `quorate key reload` there",
    ),
    "corosync-unsafe": (
        "The Corosync that runs here is not used: {error}; correct {file} on all nodes (`quorate check` helps) and "
        "restart Corosync",
    ),
    "wire-other-engine": (
        "What comes from {peer} ({source}, link {link}) is no packet of this engine; if that node runs with another `engine`, "
        "make it the same in quorate.toml on all nodes",
    ),
    "peer-missing": (
        "{nodes} has not been in Corosync's ring for {seconds} s; if it is up and connected, compare its quorate.toml (`engine`) "
        "and corosync.conf (addresses, ports, key) with those of this node",
    ),
    "wire-key-epoch": (
        "A packet from {source} on link {link} has the key of epoch {epoch}, and this node has {held} only; bring the newer "
        "key file to where it is missing (`quorate invite`, or copy it), then `quorate key reload`",
    ),
    "keys-read": ("The key file has been read: epoch {accepts} is accepted, {sends} is used for sending",),
    "keys-refused": ("The key file cannot be used, the running keys stay in use: {error}",),
    "key-sends": ("All nodes have the key of epoch {epoch}: this node sends with it from now on",),
    "key-dropped": ("No node uses the key of epoch {epoch} any more: it is refused from now on",),
    "key-waiting": (
        "The key of epoch {epoch} has not been seen on {nodes}; copy the key file there and `quorate key reload`",
    ),
    "key-old": (
        "{nodes} still uses the key of epoch {epoch}, which is to be dropped; copy the key file there and `quorate key reload`",
    ),
    "program-ended": ("A program's group membership was terminated: {cause}",),
    "wire-foreign-cluster": (  # remedy: give one of the two clusters different ports or addresses
        "Another cluster sends to link {link} from {source}; give one of the two other ports or addresses",
    ),
    "wire-replay": ("Packets of {peer} on link {link} are repeated: by the network, or by somebody who recorded them",),
    "wire-garbage": (
        "{source} sends packets on link {link} that are not from quorate; find out what else uses this port",
    ),
    "wire-duplicate-id": (
        "Another machine ({source}, link {link}) runs with this cluster's node id of {peer}; give each node its own id",
    ),
    "wire-unknown-node": (  # an unknown machine claims to be a node, with the id {claims}
        "A machine that is no node of this cluster (id {claims}, {source}, link {link}) sends as one; stop quorate there, or add it: "
        "quorate node add NAME ADDRESS",
    ),
    "wire-address-mismatch": (
        "{peer} sends from {source} on link {link}, but {configured} is configured; correct `addresses` where it is wrong",
    ),
    "wire-forwarded": ("{peer} is heard only through another node; repair the path before you stop any node",),
    "wire-one-way": (
        "Link {link} to {peer} works one way only: {direction}; check firewall and cables, and whether {peer} says that it waits for "
        "the link to be steady",
    ),
    "wire-large-lost": (
        "Small packets of {peer} arrive on link {link}, large ones ({bytes} bytes) do not; compare the MTU of cards, switches and tunnels "
        "on the way (`ip link`, and from {peer} `ping -M do -s {bytes} ADDRESS`)",
    ),
    "wire-small-mtu": (
        "Packets of {limit} bytes reach {peer} on link {link}, full ones do not, so smaller packets are sent; compare the MTU of the "
        "interfaces, switches and tunnels on the path (`ip link`, `tracepath`)",
        "Packets of {bytes} bytes do not reach {peer} on link {link}, and cannot be made small enough; compare the MTU of the "
        "interfaces, switches and tunnels on the path (`ip link`, `tracepath`)",
    ),
    "mtu-restored": ("Large packets pass again between this node and {peer} on link {link}",),
    "wire-not-open": ("This node runs without link {link}, and tries every second to open it: {cause}",),
    "wire-proving": (  # a flapping link is on probation
        "{peer} is reachable again on link {link}, which failed {times} times lately: it is used again when it has "
        "been stable for another {seconds} s; check its cables and plugs",
    ),
    "wire-version": (  # no common protocol version; {behind} is the node with the older release
        "{peer} speaks protocol version {theirs}, this node {ours}: they share none and cannot be in one group; upgrade "
        "{behind}, through a release that speaks both",
    ),
    "wire-undecodable": (
        "Packets from {peer} on link {link} are authentic but cannot be read; install the same release on both nodes",
    ),
    "wire-paused": ("This node's engine was paused for {gap_ms} ms; look for an overloaded or suspended machine",),
    "wire-method-differs": (
        "{peer} sends on link {link} by {theirs}, this node by {ours}; make `kind` of that link equal in quorate.toml on all nodes",
    ),
    "cause-own-port": (
        "Link {link}: this node's own interface is down, has no carrier or has lost the address {own}; check `ip "
        "address`, the cable and the switch port",
    ),
    "cause-own-address-twice": (
        "Another machine ({macs}) has this node's address {own} of link {link}; give each machine its own address",
    ),
    # an address conflict is over
    "address-single": ("This node's address {own} of link {link} is no longer used by another machine",),
    "cause-peer-address-twice": (
        "Two machines ({macs}) have the address {address} of {peer} on link {link}; give each machine its own address",
    ),
    "cause-one-way-blocked": (
        "{peer} answers a ping from {own}, but does not count the heartbeats of link {link}: something drops UDP "
        "port {port} in one direction (check the firewalls of both nodes, `nft list ruleset`), or it waits for a "
        "flapping link to become stable",
    ),
    "cause-one-way-loss": (
        "Heartbeats from {peer} arrive on link {link}, but nothing from {own} arrives there; check cables, routes "
        "and firewalls in that direction",
    ),
    "cause-blocked": (
        "The machine at {address} answers, but no heartbeat of {peer} arrives on link {link}; it is alive "
        "(reachable on {elsewhere}): check the firewalls (UDP port {port}), and compare `addresses`, `port` and "
        "`kind` of the link",
        "The machine at {address} answers, but no heartbeat of {peer} arrives on link {link}: check whether "
        "quorate runs there, then the firewalls (UDP port {port}), and compare `addresses`, `port` and `kind` of "
        "the link",
    ),
    "cause-peer-missing": (
        "Nothing answers at {address} on link {link}, while others do; {peer} is alive (reachable on {elsewhere}): "
        "check its cable, NIC and port, and compare its address there",
        "Nothing answers at {address} on link {link}, while others do: {peer} is off, its cable, NIC or port is "
        "dead, or it has a different address",
    ),
    "cause-network-dead": (
        "Nothing answers on link {link}, though this node's interface has a carrier: check the switch and the "
        "network (VLAN) of this port",
    ),
    "cause-no-answer": (
        "Nothing answers at {address} on link {link}; {peer} is alive (reachable on {elsewhere}): check the "
        "switch, cables, NICs, and its address there",
        "Nothing answers at {address} on link {link}: {peer} is off, or the switch or cable in between is dead, or "
        "it has a different address",
    ),
    "client-nics": (
        "Clients are taken to reach this node through {virtual_ip_nics} (virtual IPs)" + _GOES_LAST_IF,
        "Clients are taken to reach this node through {gateway_nics} (heartbeats and a gateway)" + _GOES_LAST_IF,
        "Clients are taken to reach this node through {default_route_nics} (heartbeats or a default route)"
        + _GOES_LAST_IF,
        "Clients are taken to reach this node through {heartbeat_nics} (heartbeats; no virtual IP or default route "
        "names another NIC)" + _GOES_LAST_IF,
    ),
    "client-nics-down": (
        "No carrier on {virtual_ip_nics} (virtual IPs)" + _GOES_LAST,
        "No carrier on {gateway_nics} (heartbeats and a gateway)" + _GOES_LAST,
        "No carrier on {default_route_nics} (heartbeats or a default route)" + _GOES_LAST,
        "No carrier on {heartbeat_nics} (heartbeats)" + _GOES_LAST + ". A direct cable to a dead peer looks the same, "
        "and the failover is then late. To avoid that, give the clients' NIC a virtual IP, a heartbeat link or the "
        "default route",
    ),
    "nics-unread": ("The NICs cannot be read, so only virtual IPs and send errors show a pulled cable: {error}",),
    "wire-send-error": ("Link {link}: {cause}; " + _NETWORK_REMEDY,),
    "dc": ("{node} is the DC",),
    "dc-active": ("This node is the DC of {members}",),
    "update-begun": ("{text}",),
    "update-step": ("{text}",),
    "update-held": ("{text}",),
    "update-stopped": ("{text}",),
    "update-done": ("{text}",),
    "update-abandoned": ("{text}",),
    "updater-task": ("The updater begins to {task}",),
    "updater-failed": ("The updater could not {task}: {problem}",),
    "updater-forgets": ("The updater cannot read {file}, and has lost its last request: {error}",),
    "updater-no-lock": ("Reboots cannot wait for their turn, because systemd-logind gives no lock: {cause}",),
    "reboot-waits": ("The system wants to reboot after an update, and waits for its turn in the cluster",),
    "reboot-has-primary": (
        "This node has a primary that is elected through the store, and will reboot; move the primary first (for "
        "Patroni: `patronictl switchover`)",
    ),
    "reboot-goes-on": ("The reboot proceeds",),
    "waiting": ("{text}",),
    "waiting-for-one": ("{text}",),
    "waiting-ended": ("The cluster does not wait any more ({what})",),
    "incident-opened": ("Incident {incident} is open: {cause}",),
    "incident-closed": (
        "Incident {incident} is closed. Downtime of {services}: {downtime} s",
        "Incident {incident} is closed. No service was down",
    ),
    "incidents-unreadable": ("The stored incident record cannot be read. This node takes that of the other nodes",),
    "incidents-unsaved": ("The incident record cannot be stored: {error}. Services are not affected",),
    "quorum-gained": ("This partition has quorum",),
    "quorum-lost": ("This partition has no quorum",),
    "settings-differ": (
        "{node} has other settings for what must be equal on all nodes; compare the quorate.toml files",
    ),
    "settings-agreed": ("The cluster now uses the settings of epoch {epoch}",),
    "engine-changes": ("All nodes change their engine from {former} to {engine} in a moment",),
    "engine-sought": (
        "No other node is found on {former}, so this node tries {engine}: the last change of the engine did not "
        "complete on all nodes",
    ),
    "engine-back": ("The engine was not changed: {problem}",),  # the engine change was rolled back
    "settings-not-active": ("The agreed settings are not active on this node yet: {problem}",),
    "settings-not-kept": ("The cluster's settings cannot be written to this node's files ({file}): {error}",),
    "file-edited": (
        "{file} was edited and differs from the cluster's settings, which take precedence: `quorate settings "
        "adopt` applies the file to the cluster, `quorate settings discard` rewrites the file",
    ),
    "other-machine": ("{text}",),
    "foreign-state": (  # the node's stored state belongs to another cluster with the same name, so it is excluded
        "{node} holds the state of another cluster of this name and takes no part; if it is to belong here, stop it, move its state_dir "
        "away and start it again",
    ),
    "release-too-old": ("{text}",),
    "resynchronise": ("This node resynchronizes its state from the other nodes: {cause}",),
    "configuration-behind": ("The configuration here was older ({had}) than the cluster's ({chosen}) and is replaced",),
    "configuration-lost": (
        "The cluster has chosen another configuration ({chosen}) than this node had ({had}); what was here is kept as {kept_as}",
    ),
    "entry-refused": (
        "A request that this version cannot execute was refused on every node ({entry}): {fault}; please report it",
    ),
    # the replicated state is fetched again
    "replica-differs": ("This node's state differs from that of {from}: it is taken anew",),
    "attribute-lost": ("{name} of {node} could not be written: too many updates are queued; set it again",),
    "arbiter-says": ("Arbiter {arbiter}: {verdict}; {detail}", "Arbiter {arbiter}: {verdict}"),
    "arbiter-objects": ("Arbiter {arbiter} objects to {node}: {detail}",),
    "arbiter-silent": ("Arbiter {arbiter} gives no answer: {detail}",),
    "arbiter-answers": ("Arbiter {arbiter} answers again",),
    "arbiter-check-failed": ("{node} could not use arbiter {arbiter} in a failover: {detail}",),
    "arbiter-checks-pass": ("{node} can use all arbiters again",),
    "arbiter-word-unknown": ("A log entry about arbiter {arbiter} is from a newer version and is skipped",),
    "keep-lapsed": (  # this node's own promise has expired
        "A majority of the votes has not answered for {age_ms} ms, and this node has promised to run no service after {off_ms} ms: it "
        "self-fences",
    ),
    "promise-changed": ("This node {promise}",),
    "promises-unreadable": (
        "The stored promises to self-fence cannot be read ({error}). This node keeps the shortest promise until it has stated a new one",
    ),
    # These nodes were assumed to have stopped, but may have held the arbiter's vote (its "grant") since.
    "settled-no-more": ("{nodes} may have had the grant of {arbiter} in the meantime, and counts as lost again",),
    "taken-for-off": ("The other nodes assume that this node is off, and {resources} still runs here: it self-fences",),
    "return-awaited": (
        "{node} left the cluster while services ran there that are managed again: it has {patience_ms} ms to come "
        "back before it is fenced",
    ),
    # a lost node's promise has expired
    "wait-cancelled": ("Corosync is told to stop waiting for all nodes, because these are confirmed off: {nodes}",),
    "right-lapsed": ("The promise of {node} to self-fence has expired: its services can fail over",),
    "electorate-changes": ("The voting nodes are now {voters}: {why}",),
    "scheduler": ("The scheduler warns: {text}",),
    "scheduling-failed": ("Scheduling failed: {error}; its input is kept as {input}",),
    "transition-begun": (
        "Transition {number}: {plan}. Cause: {cause}",
        "Transition {number} begins, {actions} actions (input {input})",
    ),
    "configuration-changed": (
        "{user} on {node} changed the configuration ({changes}) with: {command}",
        "{user} on {node} changed the configuration with: {command}",
    ),
    "node-excluded": ("{resource} may no longer run on {node}: {why}",),
    "runs-nowhere": ("{resource} cannot run on any node: {why}",),
    "action-done": ("{operation} of {resource} on {node} succeeded after {time}",),
    "resource-found": ("A probe found {resource} {state} on {node}",),
    "resource-degraded": ("{resource} is degraded on {node}: {reason}",),
    "health-check": ("{text}",),
    "health-check-passes": ("{resource} on {node} passes its health check again",),
    "health-check-restarts": ("{resource} on {node} is restarted, because it fails its health check",),
    "health-check-moves": (
        "{resource} fails its health check on {node} since its start, so it moves if another node can run it",
    ),
    "health-check-killed": (
        "{resource} did not answer and did not react to its stop, so its processes were killed (PID {pids})",
    ),
    "monitor-recovered": ("monitor of {resource} on {node} succeeds again",),
    "file-system-full": ("{text}; free some space, or enlarge it",),
    "files-installed": ("Installed version {version} of the files of {service}",),
    "files-replaced": ("Installed version {version} of the files of {service}; what it replaced is in {directory}",),
    "files-not-fetched": ("The files of {service} could not be fetched from {node}: {error}",),
    "file-system-freed": ("{text}, which is below the warning level again",),
    "transition-ended": (
        "Transition {number} ended: {confirmed} actions done, {failed} failed, {left} left; {reason}",
    ),
    "action-failed": (
        "{operation} of {resource} on {node} failed ({result}; fail count {fail_count}): {reason}",
        "{operation} of {resource} on {node} failed ({result}; fail count {fail_count})",
        "{operation} of {resource} on {node} failed ({result}): {reason}",
        "{operation} of {resource} on {node} failed ({result})",
        "{operation} of {resource} on {node} was {refusal}",
        "{operation} of {resource} on {node} returned {rc} instead of {expected}: {reason}",
    ),
    "action-lost": ("The result of {operation} of {resource} on {node} did not arrive in time: it counts as failed",),
    "action-repeats": (
        "{operation} of {resource} on {node} keeps repeating ({times} times): it is throttled, and other actions "
        "are not affected",
    ),
    "action-refused": ("{operation} of {resource} is not run: {why}",),
    "agent-says": ("{operation} of {resource} says: {text}", "{device} ({step} of {target}) says: {text}"),
    "agent-survives": ("The agent of {resource} ({operation}) could not be killed; its state is unknown",),
    "agent-slow": ("{operation} of {resource} is slow ({time} so far): {why}",),
    "agent-slow-unexplained": (
        "{operation} of {resource} is slow ({time} so far), and the cause is unknown: {processes}",
    ),
    # In this and the next two, an event is a notification about the service's processes, such as an exit.
    "failure-held": ("{resource} is down, perhaps on purpose; this does not count as a failure yet",),
    "service-reload": ("{user} has asked for a reload of {resource}: {result}",),
    "action-retried": ("{operation} of {resource} failed right after an event (code {rc}), and is tried again",),
    "failed-start-forgotten": (
        "The start of {resource} had failed right after an event; this node may be tried again",
    ),
    "failures-expired": ("The failures of {resource} on this node have expired, because it has overlap=harmless",),
    "service-came-back": ("{resource} was started here outside the cluster, after its failure; it is probed again",),
    "stray-found": ("{resource} seems to run here, although the cluster has not started it; it is probed again",),
    "stray-ignored": (
        "{resource} seems to run here, but its agent may be seeing another copy or service; if it does run, refresh it",
    ),
    "guards-failed": (
        "The start guards of systemd's units are not up to date, so a unit may start outside the cluster: {error}",
    ),
    "guest-autostart-off": (
        "libvirt no longer starts the guest {guest} at a boot, because the cluster runs it as {resource}",
    ),
    "guest-guards-failed": ("libvirt may start a guest of the cluster at this node's next boot: {error}",),
    "no-service-groups": (
        "Services have no control groups here ({why}): only the main process of each service is known",
    ),
    # leftover processes were killed
    "stop-ended-more": ("{resource} is stopped; the cluster has also ended what was left running: {processes}",),
    "stop-left-others": (
        "{resource} is stopped; processes that were started with it are still running, and are left alone: {processes}",
    ),
    "no-metadata": ("The metadata of {agent} cannot be used: {error}",),
    "stopping-all": ("Stopping everything here: {resources}",),
    "stop-failed": ("Stopping {resource} failed: {reason}",),
    "stop-all-failed": ("Could not stop {resources}",),
    "all-stopped": ("Everything here is stopped",),
    "fencing-requested": ("{target} is to be fenced ({action}) by {executor}: {cause}",),
    "fencing-begun": ("Fencing {target} ({action}) with {devices}: {cause}",),
    "fencing-queued": ("Device {device} is busy (pcmk_action_limit={limit}): the fencing of {target} waits its turn",),
    "fencing-waits": (
        "{target} counts as fenced within {wait_ms} ms ({device}): by then it has self-fenced or stopped",
    ),
    "fencing-postponed": (
        "{target} is not fenced yet ({cause}): the failover is waiting for a timeout or an operator",
    ),
    "fencing-head-start": (  # "head start" is the fencing delay
        "{target} is fenced {delay_ms} ms from now: this fencing delay lets it win a fence race if it is alive",
    ),
    "fencing-at-once": ("{target} is already powered off: the rest of its fencing delay is skipped",),
    "fencing-withdrawn": (
        "{target} has rejoined, so the agent of {device} is killed. If its command was sent already, {target} may still "
        "lose its power",
    ),
    "fencing-supply-off": (
        "Device {device} may have left one power supply of {target} off, because the fencing was not finished. Unless a "
        "later line says that it has completed on of {target}, check that outlet",
    ),
    "fencing-void": ("The fencing of {target} ({action}, by {executor}) is cancelled: {reason}",),
    "takeover": (  # The timeline of one failover. "Takeover" means failover throughout.
        "Failover from {node}: [1] {lost}; [2] fencing requested: {sent}; [3] {off}; [4] no access by {node} from here on; "
        "[5] started: {started}; [6] virtual IPs announced (ARP): {announced}",
    ),
    "fencing-step": ("Device {device} has completed {step} of {target}",),
    "fencing-member-off": (
        "Device {device} reports {target} as off, although it is online. Check that the device controls the right machine",
    ),
    "fencing-list-failed": (
        "Device {device} gave no list of the nodes that it can fence ({reason}); used instead: {instead}",
    ),
    "fencing-step-failed": ("Device {device} failed at {step} of {target}: {reason}",),
    "fencing-delayed": ("Device {device} waits {delay_ms} ms before it fences {target}",),
    "fencing-no-executor": (
        "{target} must be fenced ({cause}), but no node here can: configure a stonith device for it",
    ),
    "fencing-devices-unusable": (
        "{target} must be fenced ({cause}), but no node that is up can use {devices}: start another node, or look at the device's "
        "location constraints",
    ),
    "fencing-disabled": (
        "{node} is assumed to be off without fencing, because {option}: data may be damaged if it is not",
    ),
    "fenced-and-alive": (
        "{device} (run by {executor}) confirmed that this node was fenced, but it is alive: {remedy}",
    ),
    "fenced-from-storage": (
        "{device} (run by {executor}) has cut this node off from its storage or network: the node goes down, and is "
        "unfenced when it rejoins",
    ),
    "fencing-refuted": (  # the node survived its fencing
        "Device {device} reported {target} as off, but {target} kept running: it is not trusted for lost nodes "
        "until it has really fenced {target}",
    ),
    "fenced": ("{target} is fenced ({action}, device {device}, by {executor}): {reason}",),
    "fencing-failed": (
        "Fencing {target} ({action}, device {device}, by {executor}) failed: {reason}",
        "Fencing {target} ({action}, by {executor}) failed: {reason}",
        "Fencing {target} ({action}) failed: {reason}",
        "Fencing {target} ({action}) failed",
    ),
    "alert-again": ("Alert {alert} to {recipient} could not be delivered and is retried in {delay_s} s: {reason}",),
    "alert-failed": ("Alert {alert} to {recipient} failed with code {rc}: {reason}",),
    "alert-timeout": ("Alert {alert} to {recipient} was killed at its timeout: {reason}",),
    "alert-variable": (
        "The attribute {name} of alert {alert} is not passed to its agent: such a variable decides which code "
        "runs; set it in the agent itself",
    ),
    "alerts-dropped": ("{number} alerts of {alert} to {recipient} were dropped: too many, or too old",),
    "alerts-journal": ("Alerts may be lost or sent twice after a restart: {file}: {error}",),
    # {word} is an operator's decision about a failover
    "answer-taken": ("The answer {word} about {target} by {by} is submitted to the cluster's log",),
    "answer-refused": ("An answer was not acted upon ({code}): {error}",),
    # The failover waits for a timeout or an operator. "What it served" are its services; {until} is a Unix time.
    "takeover-postponed": (
        "{target} is lost. What it served is not taken over yet ({arbiter}); by itself it will be at {until} (seconds of 1970)",
        "{target} is lost. What it served is not taken over before a person says so ({arbiter})",
    ),
    "takeover-decided": (
        "The takeover from {target}: {word}, by {by}",
        "The takeover from {target} waits no longer: {by}",
    ),
    # No operator's decision (a "word") is needed any more. {how} says what became of the node.
    "takeover-ended": ("Nothing waits for a word about {target} any more: it {how}",),
    # Asks an operator whether to fail over now. {before} are the earlier recipients, who have not answered.
    "takeover-question": (
        "{target} is lost. Shall what it served be taken over now? {before} asked before have not answered",
        "{target} is lost. Shall what it served be taken over now?",
    ),
    "fence-agent-metadata": (
        "Device {devices} can neither reboot nor unfence, because the metadata of {agent} cannot be used: {error}",
        "The metadata of fence agent {agent} cannot be used: {error}",
    ),
}

# The log prefers these templates. Each applies if the report's fields have the given values. Those without a condition
# replace a text that alert agents receive, and that therefore cannot change.
LOG_VARIANTS: Mapping[str, tuple[tuple[Mapping[str, str], str], ...]] = {
    "link-down": (
        (
            {"cause": "no heartbeat within the token time-out"},
            "Link {link} to {peer} is down: its heartbeats have stopped arriving",
        ),
        ({"cause": "as found"}, "Link {link} to {peer} is down"),
        ({"cause": "not heard any more"}, "Link {link} to {peer} is down"),
        ({}, "Link {link} to {peer} is down: {cause}"),
    ),
    "link-up": (
        ({"cause": "beats heard"}, "Link {link} to {peer} is up"),
        ({"cause": "as found"}, "Link {link} to {peer} is up"),
        ({}, "Link {link} to {peer} is up ({cause})"),
    ),
    "view": (
        ({}, "The nodes that are up are now {nodes}"),
        ({}, "The members are now {members}"),
    ),
    "quorum-lost": (({}, "This partition has no quorum: {why}"),),
    "fencing-requested": (({"action": "on"}, "{target} is to be unfenced by {executor}: {cause}"),),
    "fencing-begun": (({"action": "on"}, "Unfencing {target} with {devices}: {cause}"),),
    "fencing-void": (({"action": "on"}, "The unfencing of {target} is cancelled: {reason}"),),
    "fencing-failed": (({"action": "on"}, "Unfencing {target} failed: {reason}"),),
    "fenced": (
        ({"action": "on"}, "{target} is unfenced"),
        ({"device": "self-reset"}, "{target} is fenced, because it has rebooted"),
    ),
    "takeover-postponed": (
        ({}, "{target} was lost. The failover waits until Unix time {until} ({arbiter})"),
        ({}, "{target} was lost. The failover waits for an operator's decision ({arbiter})"),
    ),
    "takeover-ended": (({}, "No decision about {target} is needed any more: it {how}"),),
    "replica-differs": (({}, "This node's state differs from that of {from}, and is fetched again"),),
}
