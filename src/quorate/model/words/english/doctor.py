"""What `quorate doctor` finds, and what to do about it. Ends without a full stop; who shows it adds one, or a colon before commands."""

from __future__ import annotations

from collections.abc import Mapping

_OFF = "Fencing is switched off (stonith-enabled=false): a node that does not answer is taken for dead while it may still write, "
_KINDS = " a device for each node. `crm ra list stonith` names the kinds, `crm ra info stonith:KIND` their parameters{instead}"
_IGNORED = "no-quorum-policy=ignore: every part of a split cluster goes on as if it were the whole"
_ONE_MACHINE = "{device} ({agent}) switches one machine and "
_ANOTHER = ": it may be used against another node, and that one then counts as off"
_UNTESTED = "Nobody has ever seen {nodes:listed} being fenced: a wrong password or host name shows when it is too late"
_LEAD = "Both nodes may shoot when they lose each other. One of them has a lead of {lead_ms:seconds}, and switching off takes "
_CLOCK = " that of {node}: logs do not fit together, and rules with dates and failure-timeout change with the DC"

SENTENCES: Mapping[str, str] = {
    "correct": "Correct it",
    "leave-to-root": "Let only root write there",
    "install-it": "Install it",
    "as-told": "{text:begun}",
    "configuration": "configuration (CIB)",
    "all-nodes": "nodes",
    "network": "network",
    "link": "link {link}",
    "arbiter": "{file}: arbiter {arbiter}",
    "place-on-node": "{node}, {place}",
    "nodes": "{nodes:listed}",
    "no-fencing": "No fencing device is configured. A node that does not answer cannot be switched off, so nobody knows whether it still "
    "writes; therefore no service is started, and none would be taken over",
    "configure-devices": "Configure" + _KINDS,
    "configure-devices-later": "Once the cluster runs, configure" + _KINDS,
    "or-without-device": ". Your arbiter and watchdogs can do without a device: then say so with `crm configure property "
    "stonith-enabled=false`",
    "say-have-watchdog": "stonith-watchdog-timeout is set: it counts when have-watchdog says that every node has a watchdog",
    "name-and-say-have-watchdog": "stonith-watchdog-timeout is set: it counts when have-watchdog says that every node has a watchdog, and "
    "quorate.toml must name that on each of them",
    "no-watchdog": "Fencing is switched off (stonith-enabled=false), and the nodes have no watchdog. The arbiter lets one side go on, and "
    "the other stops; but a machine that hangs and wakes up later writes for a moment before it notices",
    "give-watchdogs": "Give every node a watchdog (`modprobe softdog` where there is no hardware one)",
    "fencing-disabled": _OFF + "and its services are started a second time",
    "fencing-disabled-refused": _OFF
    + "and these nodes have no other defence. Therefore nothing that must not run twice is started",
    "switch-on": "The devices are there: switch it on{accept}",
    "configure-and-switch-on": "Configure a device for each node, then switch it on{accept}",
    "or-accept": " (or accept that services may run twice: `crm configure property {option}={value}`)",
    "node-without-device": "Nothing can switch {node} off: {why}. When it is lost, what it served stays down until a person confirms that "
    "it is off",
    "device-for-several": _ONE_MACHINE + "is given for {nodes:listed}" + _ANOTHER,
    "device-for-anybody": _ONE_MACHINE + "does not say which" + _ANOTHER,
    "name-its-node": "Name the node whose power it switches",
    "name-its-node-and-others": "Name the node whose power it switches, and give each other node a device of its own",
    "shared-power": "{nodes:listed} can be fenced by {nodes:its|their} own management controller only, which lives on the same power "
    "supply: when that is gone, fencing fails, and nothing is taken over until a person confirms",
    "add-second-way": "Or add a fence device with another power supply, such as a PDU, as a further level of fencing_topology. "
    "For the first way, you need these lines",
    "add-watchdog": "Give every node a watchdog: the services then fail over when the lost node's promise to self-fence has expired. "
    "{other}",
    "add-watchdog-and-arbiter": "Give every node a watchdog, and add an arbiter that votes in place of two_node, such as a lock service "
    "(`quorate-arbiter init` on a third machine): the services then fail over when the lost node's promise to self-fence has expired. "
    "{other}",
    "node-only-self-fences": "No fence device can switch {node} off: {why}. When it is lost, its services fail over only when its promise "
    "to self-fence has expired",
    "device-stopped": "The fencing device {device} is started on no node: as a rule because it did not answer, and then it will not fence "
    "either",
    "see-why-stopped": "See why. Its start is tried again every 30 s, or after its failure-timeout if it has one, and at once after a "
    "cleanup",
    "fencing-failed": "The last fencing of {node} failed",
    "fencing-failed-why": "The last fencing of {node} failed ({why})",
    "mend-device": "When the device is mended, test it at a quiet time from another node: `crm node standby {node}` moves the services "
    "away, `stonith_admin --reboot {node}` switches {node} off and on, and `crm node online {node}` lets it serve again. Ask the device "
    "now, which switches nothing",
    "fencing-untested": _UNTESTED,
    "fencing-untested-race": _UNTESTED
    + "; and how long it takes decides by how much one of the two must be first when both may shoot",
    "try-fencing-later": "Try it when all nodes are online again, at a quiet time: the node is switched off and on",
    "mend-device-later": "Mend the device now, and test the fencing when all nodes are online again. To ask the device, which switches "
    "nothing",
    "try-fencing": "Try it at a quiet time, one node after the other, each from another node: its services move, it is switched off and on",
    "fencing-test-old": "The last successful fencing of {nodes:listed} was {days} days ago; passwords and cables change",
    "try-fencing-again": "Try it again at a quiet time",
    "head-start-short": _LEAD + "up to {needed_s} s: both can end up off",
    "head-start-unknown": _LEAD + "time: both can end up off",
    "lengthen-lead": "Make the lead longer than the device needs",
    "lengthen-lead-not-delays": "Take out the devices' delays, which count in place of the head start, and make that longer than a device "
    "needs",
    "policy-overrides-arbiter": "no-quorum-policy={policy} lets the side go on that the arbiter has refused, and nothing switches it off",
    "stop-side": "Let the side without quorum stop",
    "policy-ignore-unfenced": _IGNORED + ", and no fencing ends the others: services run twice",
    "policy-ignore-two": _IGNORED
    + ". With two nodes that is what two_node is for, which also waits for the peer after a boot",
    "policy-ignore-many": _IGNORED + ": one node whose cable is out may switch off all the others",
    "stop-part": "Let the part without quorum stop",
    "write-two-node": "Write this into quorate.toml on both nodes and start them anew, one after the other; then change the policy",
    "arbiter-objects-only": "{names:listed} cannot decide between the two nodes: both nodes may reach it, and then both serve",
    "arbiter-delays-only": "{names:listed} cannot decide between the two nodes: a delay makes nothing safe: in the end both serve",
    "add-defence": "Configure fencing, or an arbiter that grants to one side at a time: a lock service outside the two nodes "
    "(`quorate-arbiter`), a quorum disk or a witness, in place of two_node",
    "shared-path": "The heartbeat links {one} and {other} fail together: {why}",
    "same-network": "both are in the network {network}, so the kernel sends them by one card, and one switch carries both",
    "same-card": "both go through the card {card}, so one cable carries both",
    "part-links": "Give {other} addresses in a network of its own, over another card and another switch, or use a serial cable",
    "arbiter-shares-path": "The arbiter {arbiter} ({hosts:row}) is in the network of all heartbeats: one dead switch takes both, and then "
    "every node stops its services",
    "part-arbiter": "Add a heartbeat link over another network or a serial cable, or reach the arbiter over another network",
    "arbiter-on-each-node": "Each node asks itself at {host}, so the arbiter {arbiter} says yes to both sides",
    "arbiter-is-node": "The arbiter {arbiter} ({host}) is {node} itself: when {node} is lost, so is the arbiter, and the others stop",
    "use-gateway": "Use a third machine, such as the gateway",
    "use-third-machine": "Use a third machine, outside the cluster",
    "watchdog-wait-unused": "stonith-watchdog-timeout has no effect: each of the two nodes may go on alone (two_node or "
    "no-quorum-policy=ignore), so neither can count on the other's end",
    "add-device-or-arbiter": "Configure a fencing device, or an arbiter that votes in place of two_node",
    "watchdog-wait-unnamed": "have-watchdog and stonith-watchdog-timeout have no effect, because quorate.toml names no watchdog: a lost "
    "node is not taken for off, however long the others wait",
    "write-watchdog": "Write the watchdog into quorate.toml on every node",
    "time-too-short": "{name} ({given_ms:seconds}) is shorter than a token of {token_ms} ms and a watchdog allow. The nodes promise to "
    "self-fence within {off_ms:seconds} instead, and the others wait for that",
    "lengthen-wait": "Set a time that can be kept, or lower token_ms",
    "lease-over-takeover": "The lease of arbiter {arbiter} is {lease_ms:seconds}, longer than the takeover time ({takeover_ms:seconds}, "
    "arbiter {delay}): it cannot be kept",
    "lease-long": "The lease of arbiter {arbiter} is {lease_ms:seconds}, and a takeover waits until it has run out when its holder has "
    "died",
    "shorten-token": "Shorten token_ms, or interval_ms and timeout_ms of {arbiter}: the lease must last until it can be renewed",
    "shorten-lease": "Shorten lease_ms of {arbiter}, on all nodes",
    "cannot-take-over": "{node} could not take over {service}, as a check on {day} has found: {lack}",
    "check-again": "Mend it, and check again",
    "drill-old": "Nobody has tried a takeover of {service} since {day}",
    "drill-again": "Try one when a short outage does no harm",
    "zones-differ": "The nodes have different time zones ({zones}): rules with dates go by that of the DC, and turn at another time when "
    "another node is DC",
    "one-zone": "Give all nodes one time zone; a running node follows by itself",
    "services": "{names:several}",
    "mend-service": "Mend the cause, then clean up the failure. The node's log has all that the agent has said",
    "wait-for-start": "Wait a minute. If it has not started by then, see what the cluster plans",
    "see-reasons": "See what keeps it from running",
    "mend-blocked": "See what still runs there and end it by hand, then clean up the failure",
    "starts-with-quorum": "It starts when this side has quorum again, which comes first",
    "look-at-data": "`{command}` tells when that was and what led to it. Check the data. After that, end this message",
    "mend-there": "`{command}` tells what fails there. Mend it, then clean up the failures; the service may then move at once",
    "see-replicas": "See why the other instances are behind: their agent says who may be promoted",
    "see-health": "See what is wrong there: `crm_mon -A` shows the attributes that begin with #health",
    "allow-another": "If another node could run it, change the constraints",
    "bring-nodes-back": "If the work is over, let the nodes take services again",
    "see-ticket": "See on the other site that it holds the ticket",
    "after-fencing": "Wait until the fencing has ended. If the node then stays off, switch it on",
    "manage-again": "If the work is over, let the cluster look after the services again",
    "address-twice": "{names:listed} have the same address, {address}: they can run on two nodes, which then both answer for it. "
    "When one stops, it takes the address from the other",
    "remove-second-address": "Give one of them another address, or delete it",
    "no-monitor-promoted": "{names:several} {names:has|have} no monitor for the promoted instance: when that dies and its node lives, "
    "nobody notices",
    "no-monitor": "{names:several} {names:has|have} no monitor: when the service dies and its node lives, nobody notices",
    "add-monitor": "Have it looked at",
    "lock-guards-nothing": "Nothing is ordered after the lock {lock}, so it keeps nobody from running twice",
    "put-lock-first": "Put it first into the group of what may run once only, or order and colocate that after it",
    "lock-easily-lost": "The lock {lock} is easily lost: {why}",
    "lock-refused": "The lock {lock} is refused, and nothing after it starts: {why}",
    "lock-outrun": "What is ordered after the lock {lock} may take {needed_ms:seconds} to stop (its stop timeouts), and the lock gives it "
    "{stop_ms:seconds} (stop_ms): it can still run when another node gets the lock",
    "reboot-on-loss": "Let the node go down when it has not stopped by then; or shorten the stop timeouts, or raise stop_ms and lease_ms",
    "a-node": "a node",
    "move-left": "A former `crm resource move` of {resource} still holds: {constraint} takes it back to {node} whenever that is up",
    "ban-left": "A former `crm resource ban` of {resource} still holds: {constraint} keeps it away from {node}, also when no other node is "
    "left",
    "take-out": "If nobody wants that any more, take it out. The service may then move at once",
    "not-interleaved": "{names:listed} {names:is|are} ordered after another clone without interleave=true: a change of that clone on one "
    "node restarts the later one on all nodes",
    "interleave": "Let each instance wait for its neighbour on the same node only",
    "no-stickiness": "{names:several} {names:has|have} no resource-stickiness: when a node comes back, they may move to it, and each move "
    "interrupts them",
    "let-stay": "Let services stay where they run",
    "disk-full": "The disk that holds {directory} is {percent} % full: {megabytes} MB are left. When it is full, configuration changes "
    "are refused after a while, and services that write there fail",
    "run-directory-full": "The file system of the run directory {directory} is full or nearly so: {kilobytes} KiB and {inodes} inodes are "
    "left. Services keep running, but agents that write there may fail",
    "free-room": "Free some space",
    "see-arbiter-file": "Correct this file's place in quorate.toml, or its access rights; `quorate arbiters --try` asks the arbiter again",
    "with-risk": "{what}{risk}",
    "see-arbiter": "See that it runs and can be reached from this node; `quorate arbiters --try` asks it again",
    "wait": "Nothing has to be done, unless it lasts",
    "look-again": "Wait until that has ended, and run `quorate doctor` again: it may fail",
    "node-unhealthy": "{node} is not healthy ({names:row}), and its services stay there, because node-health-strategy is none",
    "node-unhealthy-left": "{node} is not healthy ({names:row})",
    "mend-node": "Look into the log of the node for the reason, and mend it",
    "mend-or-leave": "Look into the log of the node for the reason, and mend it. To let services leave such a node",
    "timeout-short": "{names:several} {names:has|have} a short time-out: {operation} of {resource} took up to {took_ms:seconds}, and may "
    "take {may_ms:seconds}. With a busy disk it would fail",
    "timeout-never": "{names:several} {names:has|have} a time-out that is too short: {operation} of {resource} has never ended within "
    "{may_ms:seconds}",
    "timeout-long": "{names:several} {names:has|have} a very long time-out: {operation} of {resource} took {took_ms:seconds} at most, and "
    "may take {may_ms:seconds}. If it hangs, the cluster waits for so long",
    "fit-timeout": "Set a time-out that fits",
    "make-room": "Add memory, let a service need less, or keep one that may wait from starting there: see what each needs",
    "add-room": "Nothing, if that is meant. Else add a node, or allow them on one node (a negative score above -INFINITY)",
    "clean-up-later": "Find the cause and mend it. Then clean up the failure, else it counts against the node",
    "stop-part-later": "When the other nodes are back, let the part without quorum stop. Now this would stop the services here",
    "switch-on-later": "`{command}` shows what has failed. Clean that up first, else the cluster fences the node at once. Then switch "
    "fencing on",
    "own-cables": "{node} cannot send on {links:listed}, and hears no other node. The others may be healthy and serving",
    "mend-own-cables": "Look at the cables and the network cards of this node",
    "cables-first": "Mend the cables of this node first. Until then nobody can say that another node is off",
    "wait-to-join": "This node takes part when it holds the cluster's state, as a rule within seconds. If it lasts, its log says why",
    "decide": "It waits for a person. Decide now",
    "changes-lost": "The cluster went on without changes of the configuration that {node} had",
    "look-at-changes": "If somebody needs them, `quorate history restore {fork}` brings them back; services may stop or move then. See "
    "first what they are",
    "node-absent": "{nodes:listed} {nodes:is|are} not in the cluster, so nobody can take over there",
    "nodes-unseen": "{node} does not see {nodes:listed}{held}",
    "perhaps-held": ". Nobody here knows whether {names:several} still {names:runs|run} there",
    "look-there": "Look there first (`crm status`): perhaps it is {node} that is cut off, and the others serve. If so, mend the network of "
    "{node}. Switch on what is off",
    "network-first": "See first that the network of {node} works: a node that starts and does not see {node} may fence it. Then switch "
    "{nodes:several} on. If quorate does not start there by itself, type on {nodes:it|each of them}",
    "start-node": "If the work there is over, type on {nodes:that node|each of them}",
    "power-node": "Switch {nodes:several} on if {nodes:it is|they are} off. If quorate does not start there by itself, its log says what "
    "it misses. To start it, type on {nodes:that node|each of them}",
    "power-nodes": "Switch {nodes:several} on if {nodes:it is|they are} off. If quorate does not start there by itself, start it; its "
    "log says what it misses",
    "look-at-path": "Look at cable, card, switch and addresses there",
    "last-exit": "The last start of quorate has not kept this node in the cluster: {reason}",
    "after-last-exit": "Remove the cause. Then start quorate again, unless it is waiting for a link",
    "path-down": "{peer} is not heard on link {link}: with one path less, the next fault may part the nodes",
    "look-at-cable": "Look at cable, card and switch; the log has the cause a few seconds after it has gone down",
    "versions-differ": "The nodes run different releases ({versions}); they work together as the oldest of them",
    "remotes-wait": (
        "{node} runs an older release, which does not know the cluster's remote nodes or bundles: {remote} is not connected until then"
    ),
    "kept-out": "{node} runs an older release, which does not know the cluster's remote nodes or bundles: it is not let into the cluster",
    "finish-upgrade": "Finish the upgrade, one node after the other",
    "clock-ahead": "The clock of {peer} is {seconds:.0f} s ahead of" + _CLOCK,
    "clock-behind": "The clock of {peer} is {seconds:.0f} s behind" + _CLOCK,
    "set-clocks": "Let both follow the same time servers (chrony, systemd-timesyncd)",
    "settings-differ": "{peer} has another quorate.toml than {node} in what must be equal on all nodes",
    "compare-settings": "Compare the two files, and start the node with the wrong one anew",
    "accepted-unknown": "{name!r} is accepted, and there is no such finding",
    "correct-accepted": "Correct it under [doctor], or remove it; `quorate doctor --codes` names them",
    "set-without-home": "The storage set {name} has no home, so nobody is told when it was taken over, and it cannot be given back",
    "give-home": "Say where it belongs",
    "no-claim": "No resource takes the disks from {node} when it is dead: if it wakes up, it may still write to those of sets that "
    "have not started elsewhere yet",
    "add-claim": "Add one that belongs to it",
    "claim-stays": "{claim} stays where it is (resource-stickiness {stays}) rather than go home to {node} (score {home}): it runs "
    "already when {node} has come back and dies once more, so nothing starts that takes its disks",
    "let-claim-go-home": "Let it go home by itself; that interrupts nothing",
    "order-restarts-set": "{name} is Mandatory: {then} is restarted, and its clients wait, whenever {first} goes home",
    "make-optional": "Make it Optional",
    "front-without-notify": "{name} has no notify=true: its instances are not told of a takeover, and clients get errors",
    "set-notify": "Let them be told",
    "hold-long": "{name} holds what clients write for up to {limit_ms:seconds}, and a client gives a path up after {client_ms:seconds} "
    "unless it was told to wait longer",
    "shorten-hold": "Shorten hold_limit; or raise the time on every client (/sys/block/DISK/device/timeout) and accept this finding",
    "port-slow": "{monitor} believes that {port} has failed only after {patience_ms:seconds}, and its storage sets stay "
    "behind a dead port for so long",
    "look-twice": "Let it look twice within a second",
    "cost": "{left}: {losses}",
    "members-left": "after this {members} of {nodes} nodes {members:is|are} left",
    "nobody-left": "after this no node is left",
    "both-lost": "{quorum}; {services}",
    "quorum-lost": "no quorum",
    "services-stop": "{services:listed} {services:stops|stop}",
    "more": "{count} more",
    "just-coming": "{nodes:spaced} is just coming into the cluster",
    "reload-costs-quorum": "without {node} the cluster has no quorum for a moment, and services may stop; start the nodes that are away",
    "self-fencing": "Without a fence device that answers, a failover takes about {seconds} s. The price: {promises:clauses}",
    "mind-resets": "Nothing, if that suits you. Set a longer failover-time for databases that must stop cleanly, for crowded hosts, and if "
    "a switch that reboots can take all heartbeat links",
    "failover-slow": "A failover without a fence device takes about {seconds} s, because a node that is cut off gets the time for a clean "
    "stop",
    "quicken-failover": "This command shortens it to {seconds} s. The price: a node that is cut off for {off_s} s and still runs a service "
    "is reset",
    "failover-time-database": "A node that is cut off is reset after {off_ms:seconds}, even if {names:several} {names:is|are} still "
    "stopping. A database must then recover from a crash",
    "allow-clean-stop": "Set a time of your own, such as failover-time=10s to accept this, or allow a clean stop",
    "failover-time-unused": "failover-time has no effect, because {nodes:listed} {nodes:has|have} not joined with this release yet. The "
    "nodes keep the longer time of earlier releases",
    "upgrade-nodes": "Upgrade and start {nodes:listed}",
    "renewal-late": "{node} has been without an answer from a majority of the votes for {gap_ms:seconds} while it ran services. It is "
    "reset after {off_ms:seconds}",
    "find-gap": "Look for the cause: a crowded host, the network or a slow arbiter. If it can happen again, allow more time",
    "watchdog-slow": "The watchdog of {node} cannot reset it as soon as the options ask, so a failover from it takes about {seconds} s",
    "accept-slow-watchdog": "Use another watchdog, or accept this time",
    "unarmed-software": "The watchdog of {node} cannot be armed. The node self-fences by software only, which fails if its kernel hangs",
    "unarmed-nothing": "The watchdog of {node} cannot be armed, so the node promises nothing. If it is lost and no fence device answers, "
    "its services do not fail over",
    "see-why-unarmed": "The log of {node} says why: the device may be missing, or in use by another program such as systemd",
    "is-virtual": "{nodes:listed} {nodes:is a virtual machine|are virtual machines}. A pause also stops the watchdog, so a node that is "
    "resumed after a failover runs its services for some seconds beside the new owner",
    "has-softdog": "The watchdog of {nodes:listed} is softdog, a timer of the kernel. It resets neither a kernel that hangs nor a paused "
    "virtual machine, whose services run beside the new owner when it resumes",
    "add-hypervisor-device": "Fence a virtual machine through its hypervisor (fence_virsh, fence_vmware_rest, fence_pve or your cloud's "
    "agent). Give a physical machine a hardware watchdog",
}
