"""What the manager says of the cluster: what stands at the top of each status, and what is waited for. Without a full stop at the end.

Scripts read these texts, so they stay as they are. Clients of other releases get the codes: one keeps its fields, and a sentence that needs
others gets a new code.
"""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "names": "{names:spaced}{more}",
    "row": "{names:row}{more}",
    "and-more": " and {count} more",
    "no-answer": "no answer",
    "fencing-off": "FENCING IS SWITCHED OFF (stonith-enabled=false): a lost node is taken for off without proof",
    "quorum-ignored": "QUORUM IS IGNORED (no-quorum-policy=ignore): only fencing keeps two halves from serving at once",
    "forked": "FORKED CONFIGURATION: written without quorum on {where}",
    "vetoed": "NO QUORUM: votequorum says no, whatever this stack counts (corosync-quorumtool -s tells its votes)",
    "two-accepted": (
        "TWO NODES WITHOUT ANY DEFENCE (two-nodes-without-defence=accepted): when they lose sight of each other, both run everything"
    ),
    "nodes-accepted": (
        "{count} NODES WITHOUT ANY DEFENCE (two-nodes-without-defence=accepted): when they lose sight of each other, "
        "two sides run everything"
    ),
    "two-undefended": (
        "TWO NODES WITHOUT ANY DEFENCE would both run {services} when they lose sight of each other: not started anywhere, unless it runs "
        "already. Configure fencing or an arbiter, or accept it: crm configure property two-nodes-without-defence=accepted"
    ),
    "nodes-undefended": (
        "{count} NODES WITHOUT ANY DEFENCE would run twice {services} when they lose sight of each other: not started anywhere, "
        "unless it runs already. Configure fencing or an arbiter, or no-quorum-policy=stop, or accept it: crm configure property "
        "two-nodes-without-defence=accepted"
    ),
    "arbiter-objects": "ARBITER {name} OBJECTS TO {nodes:spaced}: {detail} (`quorate arbiters`)",
    "postpones": "postpones the takeover of {nodes:spaced}",
    "arbiter-silent": "ARBITER {name} IS SILENT: {detail} (`quorate arbiters`)",
    "file-differs": (
        "THE FILE OF {node} DIFFERS from the cluster's settings, which count: {differences}. "
        "`quorate settings adopt {node}` makes it the cluster's, `quorate settings discard` writes it anew"
    ),
    "settings-open": "A CHANGE OF THE SETTINGS IS NOT OVER: {why}",
    "release-too-old": (
        "{node} RUNS AN OLDER VERSION of quorate, which does not know this cluster's remote nodes or bundles: it gets nothing and "
        "counts for nothing. Install the new version there and start it again"
    ),
    "stranger": (
        "{node} HOLDS THE STATE OF ANOTHER CLUSTER of this name: it gets nothing and counts for nothing. If it is to belong here, "
        "stop it (quorate stop), move its state_dir away and start it again"
    ),
    "thin-quorum": (
        "ONE MORE LOST NODE COSTS THE QUORUM: {nodes:spaced} {nodes:is|are} away. \nBring {nodes:it|them} back, else all services stop "
        "when another node is lost"
    ),
    "key-changes": (
        "THE KEY IS BEING CHANGED: {nodes:spaced} does not use epoch {epoch} yet; copy the key file "
        "there and run `quorate key reload` (`quorate key status` tells more)"
    ),
    "part-disabled": (
        'The part "{part}" of {node} is disabled after an error in quorate: {effect}. Services and fencing are not affected. Report the '
        "error from the log of {node}; `quorate reload` there enables the part again (on a remote node, restart quorate-remote)"
    ),
    "without-updates": "the node neither leads an update nor takes part in one",
    "without-usage": "the node neither measures nor shows what services need",
    "without-recording": "the node records nothing for `quorate replay` and `quorate explain --incident`",
    "without-events": "the node notices a failed service only at its next monitor",
    "without-alerts": "the node sends no alerts and takes no answers to them",
    "run-directory-full": (
        "The run directory {directory} of {node} is full or cannot be written. Services keep running, but their agents may need room. \n"
        "Free some space there (docs/operations.md, a full disk)"
    ),
    "disk-full": (
        "THE DISK OF {node} IS FULL, or nearly so: soon no change of the configuration can be stored there. \n"
        "Free some space (docs/operations.md, a full disk)"
    ),
    "small-mtu": (
        "Link {link} has a small MTU ({paths}): packets of {limit} bytes arrive, full ones do not. quorate sends smaller packets there. \n"
        "Compare the MTU of the interfaces, switches and tunnels on the path (`ip link`, `tracepath`)"
    ),
    "large-lost": (
        "Link {link} has a small MTU ({paths}): large packets are lost, and a large change may cost a node. \n"
        "Compare the MTU of the interfaces, switches and tunnels on the path (`ip link`, `tracepath`)"
    ),
    "link-not-open": "{node} runs without link {link}, and tries every second to open it. \nThe cause: {cause}",
    "not-synced": "This node does not hold the cluster's state: what follows may be old. Ask another node",
    "changes-lost": (
        "CHANGES WERE LOST: the cluster went on without what {node} had in its configuration. `quorate history show {fork}` tells what. "
        "After that, `quorate history restore {fork}` can bring it back; services may stop or move then"
    ),
    "watchdog-unarmed": "THE WATCHDOG OF {node} IS NOT ARMED: nobody counts on it (the log of {node} says why)",
    "device-ends-nobody": "{device} ({agent}) FENCES NOBODY, so it is not used (`quorate doctor` says what to use instead)",
    "device-lied": (
        "{device} SAID THAT {node} IS OFF, AND {node} RAN ON: no lost node is fenced with this device until it has truly fenced {node}. "
        "Mend it, then test it while {node} is online: stonith_admin --reboot {node}"
    ),
    "scheduler-fails": "THE SCHEDULER FAILS on {node}: nothing is started, moved or recovered. \n"
    "A change of the configuration may be the cause: `quorate history` lists them. The last error: {error}",
    "slowed-down": (
        "{operation} of {resource} on {place} comes again and again ({times} times): it is slowed down; "
        "see why with `crm resource why {resource}` and the log, then `crm resource cleanup {resource}`"
    ),
    "node-after-node": "one node after another",
    "files-differ": (
        "THE FILES DIFFER in who belongs to the cluster or how it counts: compared with {node}, in the quorate.toml of {other} "
        "{differences}. What runs goes on; nothing is started, fenced or taken over. \n"
        "Mend the wrong file, stop that node (quorate stop) and start it again{remedy}"
    ),
    "if-off-for-good": "; if {node} is off for good: {command}",
    "waiting-for-nodes": (
        "WAITING FOR {nodes:spaced}, not seen since this node was started: it may be serving alone, so nothing is started here. \n"
        "Start it; or, if its power is off for certain, say so: {command}"
    ),
    "seeking-nodes": (
        "LOOKING FOR {nodes:spaced}: the last change of the engine did not end on all nodes, so this node may have another engine than "
        "the others. It tries both, which takes about 20 s. Until then nothing is started here"
    ),
    "votes-here": "this side has {votes} of the {needed} votes that it needs",
    "waiting-for-arbiter": (
        "WAITING FOR THE ARBITER {name}, which does not answer: {count}. \nBring it back{start}; its trouble: {detail} "
        "(`quorate arbiters --try` asks it again)"
    ),
    "or-start": ", or start {nodes:or}",
    "arbiter-decided": (
        "WAITING: the arbiter {name} has decided for {holder}, and {count}. \n"
        "This side goes on when the nodes see each other again (`quorate links`)"
    ),
    "arbiter-not-yet": (
        "WAITING: the arbiter {name} grants its vote to nobody yet ({detail}), and {count}. \nThis ends by itself, at the latest when the "
        "longest lease has run out; `quorate arbiters --try` asks it again"
    ),
    "other-side": "the other side",
    "waiting-for-quorum": (
        "WAITING FOR QUORUM: {count}. \n{nodes:several} may be running and serving: look there first (`crm status`). "
        "If {nodes:it runs|they run}, mend the network between here and there (`quorate links`). "
        "If {nodes:it is|they are} off, start {nodes:it|them}. "
        "Only if too many nodes are certainly off for good, make a new cluster from those that are left (docs/operations.md)"
    ),
    "engine-expected": (
        "{node} answers, but its engine has ended: it is given up to {seconds} s to start again, and nothing is taken over from it"
    ),
    "takeover-asked": (
        "{node} was lost{held}; its takeover waits for a person. \nSee whether {node} still serves, and decide. `{command}` "
        "makes sure that {node} is off and starts its services elsewhere. With `quorate takeover no {node}` they wait until {node} is back"
    ),
    "lost-with": " with {names:several}",
    "takeover-refused": "{node} was lost, and a person has said no to its takeover. \nTo take over after all: `{command}`",
    "takeover-soon": (
        "{node} was lost; its takeover begins in {seconds} s. \nNothing has to be done. To decide earlier: `{command}`, or "
        "`quorate takeover no {node}`"
    ),
    "lapse": (
        "{node} was lost; it will have self-fenced in {seconds} s, and its services fail over then. "
        "\nIf its power is off for certain: {command}"
    ),
    "unfenced": (
        "{node} was lost and is not fenced, so these are not started elsewhere: {services}. \n{look}"
        "Only if the machine {node} itself is certainly off: {command}"
    ),
    "unfenced-idle": (
        "{node} was lost and is not fenced: what fails now may not start again before that is settled. \n{look}"
        "Only if the machine {node} itself is certainly off: {command}"
    ),
    "unfenced-member": (
        "{node} must be fenced and is not, so {resource} is not started elsewhere. The cause: {cause}. \n{look}"
        "Or stop {resource} there by hand, then `crm resource cleanup {resource} {node}`. "
        "Or switch {node} off by hand, then say so: {command}"
    ),
    "being-fenced": "{node} was lost and is being fenced ({devices:row}). What it held is started when that has worked",
    "store-closed": "The store of {node} accepts no changes: {why}",
    "claims-by-store": "{look}{node} has claims (`quorate claim NAME`). If it hangs or is paused, it is not off, and the same job would "
    "run twice. ",
    "primary-by-store": (
        "{look}By the store, a primary runs on {node}, such as that of a database. If {node} only hangs or is paused, it is not off, and "
        "there would be two. "
    ),
    "no-device": "No fencing device is configured for it. ",
    "fencing-fails": "Its fencing fails ({reason}). Ask the device now: `stonith_admin --query {device}`. When the device works again, the "
    "cluster fences the node by itself. ",
    "left-holding": (
        "{node} left the cluster while {services} ran there: nobody watches that, and it is not started elsewhere. \nStart the "
        "cluster software of {node} again; or, if its power is off for certain, say so: {command}"
    ),
    "life-key": "packets from {address} on link {link} are made with another key than this cluster's",
    "life-engine": "packets from {address} on link {link} are those of another engine",
    "life-packets": "packets of its cluster software arrive from {address} on link {link}, and cannot be used here",
    "life-heard": "its heartbeats arrive on link {link}",
    "life-holds": "the arbiter {link} has given it its vote",
    "life-refuses": "its machine answers at {address}, and takes no heartbeats there",
    "life-answers": "its machine answers at {address}, but none of its heartbeats arrives",
    "mend-key": (
        "Copy the key file (/etc/quorate/authkey) from the node that runs the services to the other one, then "
        "`quorate key reload` there"
    ),
    "mend-engine": "Make `engine` equal in quorate.toml on all nodes, and start the cluster software again where you changed it",
    "mend-packets": "`quorate doctor` and the log say what is wrong with them",
    "mend-heard": (
        "See that the cluster software runs well on {node}, and that its firewall lets the heartbeats in (`quorate links`, "
        "`nft list ruleset`)"
    ),
    "mend-holds": "Mend the network between the nodes (`quorate links`)",
    "mend-refuses": (
        "Start the cluster software on {node} (`systemctl start quorate`). If it runs, look at the firewalls of both nodes "
        "(`nft list ruleset`)"
    ),
    "mend-answers": (
        "Look at the firewalls of both nodes (`nft list ruleset`): the UDP ports of the links must be open. See also that the cluster "
        "software runs on {node}"
    ),
    "alive-awaited": "{node} IS ALIVE, BUT NOT IN THE CLUSTER: {sign}. It may be serving alone, so nothing is started here. \n{remedy}",
    "alive-lost": (
        "{node} is alive, but not in the cluster: {sign}. It is not fenced, so nothing is taken over from it{services}. "
        "{look}\n{remedy}"
    ),
    "alive-serving": " ({services})",
    "alive-postponed": "{node} is alive, but not in the cluster: {sign}. Its takeover waits for time or a word. \n{remedy}",
    "alive-lapse": (
        "{node} is alive, but not in the cluster: {sign}. Its services fail over in {seconds} s, when it has stopped them. \n{remedy}"
    ),
    "alive-outside": "The cluster software runs on {node}, but it cannot join: {sign}. \n{remedy}",
    "alive-holding": (
        "{node} left the cluster while {services} ran there: nobody watches that, and it is not started elsewhere. \nIts machine is on: "
        "start the cluster software there again (`systemctl start quorate`)"
    ),
    "takeover-open": "{node} was lost; its takeover waits for time or a word",
    "takeover-denied": "{node} was lost; a person has said no to its takeover",
}
