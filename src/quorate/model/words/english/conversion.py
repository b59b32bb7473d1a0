"""Why `quorate import --from keepalived` refuses a file, and what will differ after the import."""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "template": (
        "this line has a placeholder or an undefined variable; import the files that the nodes really use, not their "
        "template"
    ),
    "other-host": (
        "@{name} names neither {node} nor {peer}; give the nodes the names that these lines use (--node, --peer), or "
        "remove the lines of other machines"
    ),
    "no-instance": "there is no vrrp_instance, so there is nothing to import; name the right file",
    "ipvs": (
        "{keyword} configures IPVS load balancing, which quorate does not do; keep keepalived, or balance with "
        "HAProxy or nginx and remove the block"
    ),
    "virtual-mac": (
        "{keyword} needs an interface of its own for a virtual MAC or IPVLAN, and quorate uses the NIC itself; keep "
        "keepalived, or remove it there first"
    ),
    "routing": (
        "{keyword} would be lost, because only virtual IPs are imported; move it to the system's network "
        "configuration or to a notify script first"
    ),
    "track-file": (
        "{keyword} turns a file's content into a priority, which is not imported; replace it with a vrrp_script that "
        "tests the file"
    ),
    "unsupported": (
        "{keyword} has no equivalent in quorate and would be lost; keep keepalived, or remove it there first"
    ),
    "unknown-block": (
        "the block {keyword} is not known here and would be lost; correct its name or the braces before it, or remove"
        " it"
    ),
    "twice": "{name} is defined twice; remove one of them",
    "no-member": "{name} is not a vrrp_instance, or is in a sync group already; correct the group",
    "no-address": (
        "{name} has no virtual IP, and quorate imports only instances that have one; keep keepalived for it, or "
        "remove it"
    ),
    "many-peers": (
        "there is more than one peer, and only a pair can be imported; if one is the node itself, name it in "
        "unicast_src_ip, else set up the cluster with `quorate init`"
    ),
    "address-option": (
        "the option {option} of this address is incomplete or cannot be imported; use only dev, label, brd and scope "
        "global"
    ),
    "no-interface": "{address} has no interface; add `dev NAME` to it",
    "no-value": "{keyword} is missing or has no value; add it",
    "no-block": "{keyword} needs its entries in braces; correct it",
    "bad-command": "the command is empty, has an unmatched quote, or is not UTF-8; correct it",
    "bad-text": "the line has a control character; remove it",
    "bad-name": "this script gets the name of its instance or group, which is not UTF-8; rename that in both files",
    "shell": (
        "the command uses shell syntax, which keepalived 1 interprets and keepalived 2 does not; put it into a "
        "script, or write /bin/sh -c '...'"
    ),
    "complex-process": (
        "only a plain process name is imported, without arguments or a quorum; use a vrrp_script with pgrep"
    ),
    "bad-weight": (
        "write one name on each line, and a weight as `weight NUMBER [reverse]` with a number from -253 to 253"
    ),
    "no-counterpart": (
        "{node} has no instance or sync group with the same addresses as {name}; check that these are the files of "
        "one pair, with all their includes"
    ),
    "too-large": (
        "at most {addresses} addresses and {checks} weighted checks are imported for one instance or sync group; "
        "split it"
    ),
    "members-disagree": (
        "the instances of {name} can elect different masters; give them the same addresses on both nodes, and one "
        "priority on each node"
    ),
    "unknown": "{keyword} is not known in this place, and is not imported",
    "mail": "no mail is sent until you configure an alert (docs/operate/alerts.md)",
    "announcements": (
        "quorate announces an address with its own count and interval, and does not repeat that periodically"
    ),
    "monitoring": "keepalived's SNMP and D-Bus interfaces go away; monitor `quorate status` instead",
    "strict": (
        "in strict mode keepalived may drop packets that are sent to the virtual IP; quorate accepts them, so check "
        "your firewall"
    ),
    "no-delay": "this delay is not imported: the address moves as soon as the node and its checks allow it",
    "follows-carrier": "the address leaves an interface without a carrier if the other node has one",
    "nopreempt-ignored": "keepalived ignores nopreempt with state MASTER or priority 255, and so does the import",
    "label": "the label {label} becomes {new_label} at the next start of the address",
    "bad-address": "this address cannot be imported: {problem}",
    "weight-dropped": (
        "in a sync group keepalived ignores the weight of {name}, so its failure bans the node; the import does the "
        "same"
    ),
    "weight-ignored": (
        "keepalived ignores {name}, because it has a weight in a sync group or with priority 255; it is not imported"
    ),
    "undefined-check": "{name} is not defined, so keepalived ignores it; it is not imported",
    "unquoted": "keepalived ignores {words!r}, because it is outside the command's quotes; so does the import",
    "notify": (
        "notify scripts run only on a node that gains or loses the address, and just before it is removed; they do "
        "not run when a backup boots, fails a check or stops"
    ),
    "weight-too-small": (
        "the weights are too small to reverse the priorities, so a failed check never moves the address away from the"
        " preferred node; the same is true under keepalived"
    ),
    "weight-idle": (
        "with nopreempt and these priorities, a failed check with a weight never moves the address; the same is true "
        "under keepalived. Without a weight it would"
    ),
    "mixed-preemption": (
        "only {node} has nopreempt, but preemption is set for both nodes together: {node} too will take the address "
        "when its priority is higher"
    ),
}
