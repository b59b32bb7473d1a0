"""A one-line description of each finding of `quorate doctor`, for `quorate doctor --codes`. Each key is the code of a
finding.

The "storage-" codes are about dual-controller storage. Two nodes (controllers) share the disks of a RAID (a storage
set). A set has a preferred ("home") controller, and a takeover moves it to the other one. A "front" is the resource
that exports one of its volumes on both controllers.

An arbiter is an external tie-breaker, such as a lock service. Other terms are explained where they first occur.
"""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "storage-lvm-filter": "LVM on a controller does not read its RAID sets, or also reads the volume groups of clients",
    "storage-lvm-owner": "LVM does not mark each volume group with the name of the controller that uses it",
    "storage-udev-rules": "udev reads the volumes, so it can hang while a volume waits for a takeover",
    "storage-assembled-at-boot": "a controller that boots starts RAID sets that run on the other controller",
    "storage-reservations": "the directory where LIO stores reservations is missing, so clients get errors when they reserve a volume",
    "storage-reservations-offered": "a volume accepts SCSI reservations, although they hold on one controller only",
    "storage-reservations-used": "a client relies on a SCSI reservation that holds on one controller only, so a fenced client can write",
    "mirror-split": "the halves of an md mirror have each run without the other, so each may have writes that the other lacks",
    "mirror-unknown": "the disks of an md array could not be examined for a split mirror",
    "storage-no-home": "a storage set has no home controller, so nobody can tell whether it was taken over",
    "storage-no-claim": "no resource takes the disks away from a dead controller, which may still write if it wakes up",
    "storage-claim-stays": "the resource that takes the disks of a dead controller does not move back, so it does not help the next time",
    "storage-order": "a storage set is restarted whenever the resource that takes a dead controller's disks moves back",
    "storage-no-notify": (
        "the front of a volume is not notified of a takeover (notify=true is missing), so clients get errors"
    ),
    "storage-port-slow": "the failure of a network port is noticed too late",
    # "not whole" means degraded
    "storage-not-whole": "a storage set lacks a disk or is being rebuilt, so it cannot tolerate all failures",
    "storage-nfs-clients": (
        "a storage set cannot move while a client has a file open over NFS, so its controller is fenced"
    ),
    "storage-hold-long": "a front holds writes longer than clients wait",
    "service-down": "a service does not run, or no instance of it is promoted",
    "shutdown-blocked": "a node cannot finish shutting down, because a resource cannot be stopped",
    "service-blocked": "a service has failed, and the cluster takes no further action on it",
    "service-twice": "a service that must run once runs on several nodes, or did so earlier",
    "instance-failed": "an instance of a clone has failed",
    "no-other-node": "a service would be down if its node were lost, because no other node can run it",
    "order-loop": "constraints form a cycle, so their services cannot fail over",
    "order-loop-at-stop": "constraints form a cycle of stops, so their services cannot be moved or restarted",
    "memory-short": "the services of a lost node would need more memory than another node has",
    "quorum-thin": "the cluster would have no quorum if one more node were lost",  # no spare vote
    "not-managed": "the cluster does not monitor or start services, because they are unmanaged or in maintenance",
    "not-settled": "a service is being started or stopped, which may fail",
    "ticket-elsewhere": "services do not run here, because this site does not hold their ticket",
    "failure-left": "an earlier failure of a service has not been cleaned up",
    "not-joined": "this node does not hold the cluster's state yet, so what it shows may be out of date",
    "cannot-run": "`quorate check` finds an error: in the key, addresses, ports, devices, directories or Corosync's file",
    "machine": "`quorate check` has a warning about a machine",
    "disk-full": "the disk that holds a node's state or its run directory is full, or nearly so",
    "port-closed": "the firewall of a node drops incoming traffic to a port of quorate",
    "unconfined": "the machine uses SELinux or AppArmor, and a process that faces a network is not confined",
    "denied": "SELinux or AppArmor has denied a running process of quorate access in the last day",
    "no-service-groups": "a node cannot create control groups, so it knows only the main process of each service",
    "watchdog-missing": "the watchdog device that quorate.toml names does not exist, or is a softdog with soft_noboot",
    "watchdog-unfit": "the watchdog's driver cannot wait as long as quorate.toml says, so the watchdog is not armed",
    "no-fencing": "no fence device is configured, or all are disabled",
    "fencing-disabled": "fencing is disabled (stonith-enabled=false), and nothing else stops a lost node",
    "watchdog-not-fencing": "watchdogs protect the cluster, but fencing is disabled, so a failed stop is never recovered",
    "no-watchdog": "an arbiter replaces fencing, but there is no watchdog to stop a machine that hangs",
    "node-without-device": "there is a node that no fence device can fence",
    "device-for-anybody": (
        "a fence device controls only one machine, but it is configured for several nodes or does not name its node"
    ),
    "same-machine": "the fence devices of two nodes have the same BMC address or the same plug",
    "data-without-fencing": "a service with data has requires=quorum or requires=nothing",
    "device-stopped": "a fence device is not started on any node",
    "device-doubted": "a fence device has failed a check, or has reported a running node as off",
    "reboot-resumes-guest": "a reboot by the hypervisor would resume a suspended node together with its services",
    "guest-on-several-hosts": "a host that a guest has left can confirm its fencing, if the guest is still defined there",
    "fencing-options": "an option of a fence device or a fencing level has an invalid value",
    "fencing-failed": "the last fencing of a node failed",
    "fencing-untested": "a node has never been fenced, so it is unknown whether its fencing works",
    "fencing-test-old": "the last successful fencing of a node was more than {days} days ago",
    "fencing-delay-long": "the fencing delay is above a minute, or much longer than the tested devices need",
    # "head start" is the fencing delay
    "head-start-short": "two nodes may fence each other, because fencing takes longer than the fencing delay",
    "shared-power": "a node can be fenced only by its own BMC, which fails if the node's power supply fails",
    "policy-ignore": "no-quorum-policy=ignore, and no arbiter votes",
    "policy-overrides-arbiter": (
        "no-quorum-policy lets one partition of a split cluster continue although the arbiter has refused it"
    ),
    "no-deciding-arbiter": "there is no fencing, and the arbiters can only object or delay",
    "no-majority-of-two": "two nodes have neither two_node nor an arbiter, so one node alone has no quorum",
    "no-wait-for-all": "two_node is set without wait_for_all, so a node that boots alone may fence a healthy one",
    "last-man-without-wait": "last_man_standing is set without wait_for_all",
    "even-votes": "the number of votes is even, so a split into equal halves leaves no partition with quorum",
    "one-node": "the cluster has only one node",
    # The store is quorate's two-node key-value store. It is "closed" when it accepts no changes.
    "store-nodes": "`[store]` names a node that the cluster does not have, so the store does not work",
    "store-no-power": "a fencing may not power off or reset a node, so the store stops when that node is lost",
    "store-no-wait": "without wait_for_all, one network split can close the store",
    # Patroni's timeout is too short
    "store-impatient": "Patroni's retry_timeout is so short that `quorate reload` can demote its primary",
    "claim-still-held": (
        "a command under `quorate claim NAME` has exited, but processes that it started still hold the claim; or the "
        "other node has left without releasing a claim"
    ),
    "store-trouble": "the store of a node is closed, or has files that need review",
    "one-path": "there is only one heartbeat link",  # in codes, a "path" is a heartbeat link
    "addresses-crossed": "a node's addresses on two links are each in the network of the other link",
    "shared-path": "two heartbeat links use the same network or the same network interface",
    "arbiter-shares-path": "an arbiter is in the network that all heartbeat links use",
    "failover-lacks": "a node lacks a fence agent, an alert agent, or a program, file or secret of a fence device",
    "name-needs-dns": "a fence device or a lock resource has a host name that only a name server knows",
    "name-server-on-node": "such a name server is another node or a virtual IP, so it can fail with that node",
    "arbiter-faulty": "an arbiter cannot be used or does not answer; the cause can be a certificate, token, disk or network",
    "arbiter-is-node": "an arbiter runs on a node of the cluster, or each node asks an arbiter on itself",
    # manager_grace_ms is how long the cluster waits for a node's main daemon to restart.
    "token-short": "the token timeout is below the default, so a short pause can interrupt a service with data",
    "grace-short": "manager_grace_ms is shorter than token_ms",
    # A promise is a node's guarantee to self-fence if a majority of the votes does not answer it for a stated time.
    # Each such answer is a "renewal". "The token" is the heartbeat timeout, token_ms.
    "self-fencing": "the nodes promise to self-fence: a node that is cut off for longer than its promise is reset",
    "pause-not-covered": "a node is a virtual machine or uses softdog, and no watchdog protects it against a pause",
    "failover-slow": "a failover without a fence device waits for a clean stop; failover-time can shorten it",
    "failover-time-short": "failover-time is shorter than the token and a watchdog allow",
    "failover-time-database": "with failover-time=auto, a node may be reset before its database has stopped",
    "failover-time-unused": "failover-time has no effect until every node has joined with this release",
    "renewal-late": "a serving node has been without a renewal for half of its promised time or more",
    "watchdog-slow": "a node's watchdog cannot reset it as soon as the options require",
    "watchdog-unarmed": "a running node cannot arm its watchdog",
    "watchdog-wait-short": "stonith-watchdog-timeout is shorter than the token and a watchdog allow",
    "watchdog-wait-unused": (
        "stonith-watchdog-timeout has no effect: quorate.toml names no watchdog, or each of two nodes may continue alone"
    ),
    "lease-long": "an arbiter's lease is so long that it delays a failover",
    "disk-times": "the timeouts of the quorum disk, the watchdog and disk fencing are inconsistent",
    "odd-value": "an option or a meta attribute has an invalid value",
    "no-monitor": "a service has no monitor operation, so the cluster does not notice if it fails",
    "timeout-short": "agents of this cluster have needed more than half of a timeout, or have never completed in time",
    "timeout-long": "a timeout is far too long: if the agent hangs, the cluster waits for all of it",
    "needs-dlm": "a resource needs the DLM, but the engine is not Corosync, or no resource runs the DLM",
    "dlm-fencing": "the DLM cannot have a lost node fenced by the cluster, or does not wait for that",
    "dlm-no-freeze": "the cluster runs the DLM, and no-quorum-policy is not freeze",
    "dlm-on-fail": "the monitor of the DLM lacks on-fail=fence",
    "dlm-links": "the cluster has several links, and the DLM uses TCP instead of SCTP",
    "dlm-arbiter": "with more than two nodes, the DLM does not count an arbiter's vote",
    "address-of-node": "a virtual IP is the heartbeat address of a node",
    "address-twice": "two resources have the same virtual IP",
    "bound-to-device": "a service runs only where or after a fence device runs, so it stops when the device fails",
    "starts-before-disk": "a service has its data on a file system of the cluster, and may start before that is mounted",
    "data-stays": "a database has different data on each node: it is not replicated, and no disk moves with it",
    "drbd-no-fencing": "a DRBD resource lacks a fencing policy or a fence-peer handler, so outdated data can be promoted",
    "drbd-split-brain": "both copies of a DRBD resource were changed, and DRBD refuses to connect them",
    "drbd-disconnected": "a DRBD resource is not connected to a peer",
    "drbd-not-in-sync": "a copy of a connected DRBD resource is not up to date",
    "drbd-peer-banned": "DRBD's fence handler has banned a peer whose data may be outdated",
    "drbd-ban-left": "a ban of DRBD's fence handler is still in effect although all copies are up to date",
    "drbd-unknown": "the configuration or state of a DRBD resource could not be inspected",
    "drbd-asynchronous": "DRBD uses protocol A or B between nodes of the cluster, so a failover can lose acknowledged writes",
    "drbd-protocol-unknown": "it is unknown whether DRBD replicates synchronously between the nodes of the cluster",
    "lock-guards-nothing": "no resource is ordered after an ocf:quorate:lock resource, so the lock protects nothing",
    "lock-lease-short": "the lease of a lock is too short, or services may still be stopping when another node gets the lock",
    "lock-without-reboot": "a lock resource has on_loss=nothing, so a service that does not stop can run twice",
    # a leftover constraint
    "move-left": "a constraint of an earlier `crm resource move` or `ban` is still in effect",
    "not-interleaved": "a clone is ordered after another clone, and interleave is not set",
    "no-stickiness": "services may move back when a node returns, because resource-stickiness is not set",
    "waiting": (
        "the cluster waits for a node, an arbiter, votes, a fencing or the expiry of a lease; the finding says "
        "what ends the wait"
    ),
    "node-unhealthy": "a health attribute of a node is red, for example because a disk is frozen or has become read-only",
    "node-absent": "a node is not in the cluster",
    "alert-undelivered": "a node could not deliver its last alert to a recipient",
    "file-system-full": "a file system that the cluster mounts has used 90% of its space or inodes",
    "files-differ": "a service's files were edited on a node, or were never pushed",
    "files-missing": "a node cannot install the current version of a service's files",
    "files-saved": "a node has replaced edited files of a service, and has saved copies of them",
    "left-running": "the stop of a resource has left processes running that may serve others",
    "last-start": "quorate does not run on this node, because its last start has failed or waits, or because it has exited by itself",
    "node-degraded": "a member cannot write to its state disk, or a failover would need that disk",
    "changes-lost": "the cluster does not use some configuration changes that a node had, and nobody has reviewed them",
    "path-down": "a heartbeat link to a node is down, and the cause is not known yet",
    "settings-differ": "values in quorate.toml that must be equal on all nodes are different",
    "versions-differ": "the nodes run different releases of quorate",
    "clocks-differ": "the clocks of two nodes differ by more than 2 s",
    "enabled-at-boot": "a node starts a service of the cluster at boot, so it may run twice",
    "not-at-boot": "quorate does not start when a node boots",
    "stop-timeout-short": "a stop timeout is below what the agent advises, so a slow stop can get a node fenced",
    "failover-may-fail": "the nodes differ in something that a service uses, or have the same weakness",
    "cannot-take-over": "a node could not start a service, because it lacks something that the service needs",
    "drill-old": "the last tested failover of a service was more than 400 days ago",
    "zones-differ": "the nodes have different time zones",
    "accepted-unknown": "[doctor.accepted] in quorate.toml has a code that does not exist",
    "import-lost-failover": "an import from keepalived has lost a failover, for example because a script still stops keepalived",
    "old-unit-names": "on a migrated node, `pcs cluster stop` and `systemctl stop pacemaker` do not stop quorate",
    "old-stack": "commands or systemd units of a node still lead to Pacemaker or Corosync, although quorate runs there",
    "address-unreachable": "a virtual IP is on a NIC that has no carrier",
    "address-no-standby": "a node could not serve a virtual IP, because its NIC has no carrier",
    "health-unproven": "a health check is invalid, cannot be run, or has never passed",
    "address-unfit": "a check of a virtual IP fails on a node, or its NIC keeps losing the carrier",
    "address-awaited": ("a node that is not in the cluster still answers for a virtual IP, so it is not started here"),
    "address-conflict": "a machine that is not a node also answers for a virtual IP",
    "address-stays": "an IPaddr2 resource would stay on a NIC that has lost its carrier",
    "address-no-lifetime": ("only up to 0.3.0: a harmless virtual IP is in maintenance, so it does not expire"),
    "probe-undecided": ("probes cannot find the holder of a virtual IP on this network, so a split gives two holders"),
    "probe-untested": "it is not known yet whether probes find the holder of a virtual IP",
    "probe-missing": "a harmless virtual IP uses IPaddr2 or probe=false, so a split gives two holders",
    "overlap-now": "a harmless service runs on several nodes",
    "overlap-refused": "overlap=harmless is set where it has no effect",
    # Only earlier releases produce what follows (`RETIRED_CODES`).
    "watchdog-short": ("the watchdog's timeout_ms is not longer than manager_grace_ms"),
}
