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
    "virtual-mac": (
        "{keyword} needs an interface of its own for a virtual MAC or IPVLAN, and quorate uses the NIC itself; keep "
        "keepalived, or remove it there first"
    ),
    "boot-setup": (
        "{keyword} is not imported, so the next boot lacks what it sets up; move it to the system's network "
        "configuration or to a systemd unit"
    ),
    "file-weight": (
        "every number but 0 in the file of {keyword} counts as 1, and no longer multiplies the weight; if you write "
        "other numbers there, replace it with a vrrp_script"
    ),
    "unsupported": (
        "{keyword} has no equivalent in quorate and would be lost; keep keepalived, or remove it there first"
    ),
    "no-closing-brace": "the opening brace after {keyword} is not closed; add the closing brace",
    "no-opening-brace": "{keyword} has no opening brace; add it",
    "extra-opening-brace": "this opening brace follows no keyword; remove it",
    "extra-closing-brace": "this closing brace has no opening brace; remove it, or add the opening one",
    "early-closing-brace": "this closing brace ends {keyword} before {lost}; remove the extra one here or above",
    "brace-first": "{mistake}. As the file stands, the import fails: {error}",
    "block-ends-section": (
        "keepalived does not know the block {keyword} here, and ends {section} at its closing brace; so does the import"
    ),
    "twice": "{name} is defined twice; remove one of them",
    "no-member": (
        "keepalived ignores the member {name}, because it is no vrrp_instance, is in a sync group already, or is in a"
        " second list; so does the import"
    ),
    "no-address": (
        "{name} has no virtual IP, and such an instance is imported only with a notify script and without routes; "
        "give it an address, or remove it"
    ),
    "missing-peers": (
        "unicast_peer names more machines ({addresses}) than the imported files cover, and one that is left out would"
        " take the address too; give --peer and --peer-conf for each, or remove it from the list"
    ),
    "address-option": "the option {option} of this address is incomplete or cannot be imported; correct or remove it",
    "no-interface": "{address} has no interface; add `dev NAME` to it",
    "no-value": "{keyword} is missing or has no value; add it",
    "bad-command": "the command has a control character, or is not UTF-8; put it into a script",
    "bad-text": "the line has a control character; remove it",
    "bad-name": "this script gets the name of its instance or group, which is not UTF-8; rename that in both files",
    "shell-as-arguments": (
        "the shell syntax in this command is passed on as plain arguments, as keepalived 2 does; if you rely on "
        "keepalived 1, which used a shell, write /bin/sh -c '...'"
    ),
    "process-left-out": (
        "{name} is not imported, because it matches a command line or counts processes; replace it with a vrrp_script"
        " that calls pgrep"
    ),
    "no-counterpart": (
        "{node} has no instance or sync group with the same addresses as {name}; check that these files belong "
        "together, and have all their includes"
    ),
    "too-large": (
        "at most {addresses} addresses and {checks} weighted checks are imported for one instance or sync group; "
        "split it"
    ),
    "members-disagree": (
        "the instances of {name} can elect different masters; give them the same addresses on all nodes, and one "
        "priority on each node"
    ),
    "unknown": "keepalived does not know {keyword} in this place, and ignores it; so does the import",
    "mail": "no mail is sent until you configure an alert (docs/operate/alerts.md)",
    "announcements": (
        "quorate paces its announcements itself; only garp_master_* is imported, within the agent's limits"
    ),
    "monitoring": "keepalived's SNMP and D-Bus interfaces go away; monitor `quorate status` instead",
    "strict": (
        "with this option keepalived may drop packets that are sent to the virtual IP; quorate accepts them, so check"
        " your firewall"
    ),
    "interface-weight": "the weight of the interface {name} counts at once; keepalived waits for three advertisements",
    "follows-carrier": "the address leaves an interface without a carrier if the other node has one",
    "nopreempt-ignored": "keepalived ignores nopreempt with state MASTER or priority 255, and so does the import",
    "label": "the label {label} becomes {new_label} at the next start of the address",
    "bad-address": "this address cannot be imported: {problem}",
    "weight-dropped": (
        "in a sync group with priority 255 keepalived ignores the weight of {name}, so its failure bans the node; the"
        " import does the same"
    ),
    "weight-ignored": (
        "keepalived ignores {name}, because it has a weight in a sync group or with priority 255; it is not imported"
    ),
    "undefined-check": (
        "{name} is not defined above this line, so keepalived ignores it; it is not imported. To use it, define it "
        "before the instance"
    ),
    "unquoted": "keepalived ignores {words!r}, because it is outside the command's quotes; so does the import",
    "weight-too-small": (
        "the weights are too small to reverse the priorities, so a failed check never moves the address away from the"
        " preferred node; the same is true under keepalived"
    ),
    "weight-idle": (
        "with nopreempt and these priorities, a failed check with a weight never moves the address; the same is true "
        "under keepalived. Without a weight it would"
    ),
    "blocked-preemption": (
        "while {node} has the highest priority and does not preempt, no other node preempts either; under keepalived "
        "the next one would"
    ),
    "left-out": "{keyword} has no equivalent in quorate, and is not imported",
    "fifo": (
        "nothing writes to this FIFO or starts its script any more, so its reader misses each failover; use a notify "
        "script"
    ),
    "bfd": "BFD is not imported, so a lost session no longer moves the address; test the neighbor with a vrrp_script",
    "many-remarks": "more than {most} lines are unknown or wrong; name the right file, or correct it",
    "many-objects": "the files need more than {most} resources and rules; divide the instances among several clusters",
    "long-line": "keepalived reads only {most} characters as one line; shorten this one",
    "hidden-instance": (
        "keepalived does not see this instance, because it is inside another block or does not have exactly one name;"
        " correct its name or the braces before it"
    ),
    "ignored": "keepalived ignores {words!r} here, as invalid or repeated; so does the import",
    "fraction": "the import uses {seconds} s; older versions of keepalived use whole seconds here, and at least 1",
    "replaced": "keepalived takes {text!r} as {value}; so does the import",
    "no-program": (
        "the command in line {line} names no program or has an open quote, so keepalived 2 never runs it, and it is "
        "not imported; for shell syntax, write /bin/sh -c '...'"
    ),
    "delay-ignored": (
        "keepalived ignores preempt_delay with state MASTER, nopreempt or strict mode, and so does the import"
    ),
    "weight-partial": (
        "the weight of {name} applies to only some instances of this sync group, which cannot move alone; it is not "
        "imported. Track it in the group instead"
    ),
    "alone": (
        "only {node} has this instance, so it never fails over; if another machine has it too, import that one's file"
        " as well"
    ),
    "no-probe": (
        "without a virtual IP, a node that was cut off or unplugged cannot probe for the master, and may be master for "
        "a moment when it returns; both nodes' scripts may then be called with MASTER"
    ),
    "strangers": (
        "the nodes differ in virtual_router_id or advert_int, so under keepalived each may be master; quorate chooses"
        " one"
    ),
    "other-silence": (
        "by advert_int, keepalived replaces a silent master after {silence_ms} ms; quorate does so after {token_ms} "
        "ms, its token timeout for all addresses"
    ),
    "patient-check": (
        "{name} gets fall {fall} and rise {rise}, because keepalived acts on a changed priority only after several "
        "advertisements"
    ),
}
