"""The replies of the manager to requests that it refuses or cannot complete yet.

Terms:
- settings: the cluster-wide part of quorate.toml, on which the nodes agree. Their epoch grows with each change.
- engine: the membership layer, which is quorate's own or Corosync.
- fork: a configuration that has diverged from the cluster's.
- word, answer: an operator's decision on whether to fail over from a lost node ("now" or "no"). A "takeover" is a
  failover.

In the "alive-" messages, {sign} is the evidence that a node is alive, and {remedy} says how to let it rejoin. Format
specs such as {names:several} or {names:is|are} are explained in `model.words`.

The messages have no final full stop. Those that the replicated log records are stored and must never change
(tests/golden/messages/stored.txt).
"""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "character": "{field} contains the character {character}, which is not allowed in a configuration",
    "long-id": "the id of a request can have {most} characters, not {count}",
    "restricted": "{user} is restricted by ACLs and may not ask for this",
    "remote-own": (  # a remote node may change only what is its own
        "{node} is a remote node and may only change its own attributes, and those of services that run on it; do "
        "it on a cluster node. To let root of {node} change everything, set {option}=true there as a meta "
        "attribute of {resource}"
    ),
    "remote-full": "this node has no room for another attribute: the limit is {most} KiB",
    "not-in-cluster": (
        "this node is not in the cluster, so it does not know whom ACLs restrict; try again when it has joined"
    ),
    "not-joined": "this node has not joined the cluster yet",
    "too-many-open": "too many requests are pending; try again",
    # a retry has replaced this request
    "asked-again": "a retry with the same request id has replaced this request, and gets the reply",
    "not-confirmed": "not confirmed in time; retry with the same request id",
    "disk-needed": "nothing was changed, because {nodes:listed} cannot store the change ({cause})",
    "disk-lacks-change": (
        "the outcome is unknown: the change may be in effect, but a reboot can undo it, because {nodes:listed} cannot store "
        "it ({cause})"
    ),
    "disk-keeps-promise": (
        "the change is stored, but self-fencing stays armed until {nodes:listed} can write to the state disk again"
    ),
    "not-idle": "the cluster is not idle yet",
    "no-node": "{node} is not a node of this cluster",
    "no-alert": "{kind!r} is not a kind of alert that may be raised; use one of {kinds:row}",
    "reads-nothing": "{user} may not read anything in the CIB (ACLs)",
    "no-section": "no such section or element in the CIB",
    "slow-search": (  # the XPath is too expensive
        "{search!r} may take long, so the cluster's manager does not evaluate it: query the section and search in that"
    ),
    "no-quorum": "this partition may not change the configuration: no quorum",
    "node-not-back": (
        "this partition may not change the configuration until {node} is back or known to be off. \nStart or reconnect "
        "it. Only if it is definitely powered off: stonith_admin --confirm {node}"
    ),
    "node-not-off": (
        "until {node} is back or fenced, this partition may change only fence devices and fencing levels. Bring {node} "
        "back, or repair the fencing in a change of its own: `crm status` says what is wrong. \nOnly if {node} is "
        "definitely powered off: stonith_admin --confirm {node}"
    ),
    "shortens-wait": (
        "this change would shorten the time that {node} has to self-fence; leave the device's `{setting}` as it is "
        "until {node} is back or fenced"
    ),
    "no-right": "this partition may not change the configuration ({why}); {remedy}",
    # this and the next are inserted into "no-right" as {remedy}
    "force-forks": "`cibadmin --force` saves a change as a named fork of the configuration",
    "force-is-no-help": "{user} is restricted by ACLs, so --force does not help",
    "stored-by-force": "{problem}; `cibadmin --force` stores it anyway",
    # an unsupported element is stored, but inactive
    "rests-by-force": "{problem}; `cibadmin --force` stores it anyway, and it stays inactive",
    "denied": "Permission denied: {reason}",
    "writes-nothing": "Permission denied: user {user!r} may not write anything in the CIB (ACLs)",
    "clears-nothing": (
        "Permission denied: user {user!r} may not write the history and fail counts of {resource}{where} (ACLs)"
    ),
    "every-resource": "every resource",  # stands for {resource} in "clears-nothing"
    "history-by-hand": (  # this and the next two: direct edits of the status section
        "users restricted by ACLs can only delete whole histories of resources; `crm resource cleanup "
        "ID` deletes one and the failures with it"
    ),
    "node-state-by-hand": "users restricted by ACLs cannot add or delete the state of a node",
    "attribute-by-hand": "users restricted by ACLs cannot write the attribute {name} of a node by hand",
    "attribute-unnamed": (  # the ACL must name the attribute
        "a permission for all attributes of a node lets users delete failures, and no more; to allow {name}, give the permission to "
        "nvpair[@name='{name}']"
    ),
    # names with # are refused in options and parameters
    "failure-elsewhere": "users restricted by ACLs cannot write options and parameters that have # in their name",
    "on-node": " on {node}",  # inserted into "clears-nothing" as {where}
    "too-many-elements": (
        "{count} elements are more than the {most} that a user restricted by ACLs can change at once; split it "
        "into several changes"
    ),
    "too-deep": "the configuration would have more than {most} levels of nested elements; no rule needs so many",
    "configuration-full": (
        "the configuration has more than {most} MiB, and users restricted by ACLs cannot make it larger; delete "
        "what is not needed, or ask an administrator without restrictions"
    ),
    "too-many-found": "{count} elements match; a user restricted by ACLs can delete at most {most} at once",
    "takes-no-xpath": "{kind!r} takes no XPath; {kinds:row} do",
    "no-patch-path": "{path!r} is not a path of a patch set; `crm_diff` writes them",
    "nothing-matches": "No such device or address: nothing matches {xpath}",
    "no-expression": "{name!r} is not a regular expression: {error}",
    "is-remote": "{node} is a remote node; delete the resource that connects it first",
    "is-member": "{node} is a member; stop it first",
    # the node is not known to be off
    "may-be-on": "{node} is not known to be off\n; fence it or confirm that it is off (stonith_admin --confirm {node}) first",
    "no-history": "{resource} has no history on {node}",
    "just-fenced": "{node} was fenced a moment ago; it is not fenced again",
    "no-node-no-device": "{node} is not a node of this cluster, and no device can fence it",
    "fencing-dropped": "{node} is not fenced: the request was dropped because the membership changed; try again",
    "booted-since": "{node} has rebooted since this was requested",
    "booted-unfenced": (
        "{node} has rebooted since this was requested, and is not fenced; repeat the request if it should be"
    ),
    "fencing-goes-on": "fencing is still in progress (stonith_admin --history TARGET shows the result)",
    "ticket-without-quorum": (
        "ticket {ticket} is not granted: this partition has no quorum, so the grant could be lost; try again"
    ),
    "ticket-unknown": (
        "nothing was changed: {resource} runs unmanaged and needs ticket {ticket}, which is not known since the cluster "
        "started, so its loss-policy would apply; wait until `crm_ticket -L` shows the ticket, or grant or revoke it"
    ),
    "ticket-taken-in-half": (
        "ticket {ticket} is withdrawn only in this partition, and {node} may still use it; do not grant it to another "
        "site until {node} is back or fenced, and this command succeeds"
    ),
    "ticket-taken-here": (  # "taken" means revoked
        "ticket {ticket} is revoked only in this partition, which has no quorum; the other nodes are updated when "
        "it has quorum again"
    ),
    "fencing-not-begun": (
        "{node} is not fenced: no node could start the fencing in time, and none will; repeat the request if it "
        "should be"
    ),
    "is-back": "{node} is a member again and alive; nothing was changed",
    "no-word": "{word!r} is not a failover decision; use now or no",  # {word} is the operator's decision
    "answer-used": "this answer about {node} was used already; nothing more is done",
    "answer-used-so": "this answer about {node} was used already: {outcome}; nothing more is done",
    "is-alive": "{node} is a member and alive; there is nothing to take over",
    "is-off": "{node} is certainly off already; nothing waits for a word",  # no decision is needed
    "left-serving": (
        "{node} left the cluster while services ran on it; fence it (stonith_admin --fence {node}) or confirm that it is off "
        "(stonith_admin --confirm {node})"
    ),
    # the node has rebooted since the request
    "booted-look": "{node} has booted since; look again before you decide",
    "lost-again": "{node} was back and is lost again; answer the newer alert",
    "answered": (  # the question was already answered; `quorate takeover` can override that answer
        "an answer about {node} has been given already ({word}); nothing more is done. Who wants something else says `quorate takeover`"
    ),
    "too-many-changes": "too many changes are pending; try again",
    "not-joined-wait": "this node has not joined the cluster yet; try again in a moment",
    "settings-no-quorum": (
        "this partition may not change the settings by itself. \nBring the absent nodes back. Or confirm each "
        "that is definitely powered off (`stonith_admin --confirm NODE`), and if that is not enough, remove it "
        "(`quorate node remove NODE --force`)"
    ),
    "removal-unconfirmed": (
        "this partition has no quorum, and nobody has just confirmed that these nodes are off: {nodes:row}. \nIf they are gone for "
        "good, confirm each (`stonith_admin --confirm {node}`), and repeat the command with --force"
    ),
    "removal-needs-force": "this partition has no quorum; if the absent nodes will stay off, repeat the command with --force",
    "overlap-remains": (
        "{node} is offline, and may still run a service with overlap=harmless or requires=nothing that this change "
        "restricts or deletes; nothing was changed. \nBring {node} back, or power it off and run `stonith_admin --confirm {node}`"
    ),
    "overlap-missed": (
        "the change is stored, but {node} was lost meanwhile and may still run a second copy of the service. Bring "
        "{node} back or power it off before you rely on a single copy"
    ),
    "settings-none": "the nodes have not agreed on settings yet; try again in a moment",
    # A settings change arrived before there were any agreed settings to change.
    "settings-too-early": "the nodes have not agreed on settings yet, so nothing can follow them",
    "settings-foreign": "these are the settings of another cluster",
    "settings-old": "other settings were agreed meanwhile (epoch {epoch}); look at them and try again",
    "settings-under-way": "a change of the settings is not over yet; try again",
    "settings-undone": (  # the change was rolled back
        "it was undone, because a node came back meanwhile, or another change followed; check the settings"
    ),
    "settings-unfinished": (
        "the change is agreed but not complete yet{problem}; until then the previous settings also apply"
    ),
    "because": ": {problem}",  # inserted into "settings-unfinished" as {problem}
    "old-release": "{nodes:spaced} runs a version that cannot store the cluster's settings; upgrade it first",
    "files-differ": (
        "the quorate.toml of {nodes:spaced} differs from this node's; make them equal and restart those nodes"
    ),
    # the cluster name is permanent
    "name-for-life": "the name of a cluster cannot be changed, and this one is called {name}",
    "costs-quorum": (
        "the nodes that are up would have {votes} of {total} votes, and {needed} are needed: everything would stop; start the others first"
    ),
    "node-runs": "{node} is a member; stop it first (on {node}: quorate stop)",
    # The node left the cluster while its services kept running.
    "node-left-serving": "services ran on when {node} left the cluster; stop them, or fence it, before it is removed",
    "node-joins": "{node} is up and has not joined yet; try again in a moment",
    "node-may-act": (  # an offline node may still use the old settings
        "{node} is away and not known to be off, so it may still act by the former settings; start it, fence it, or confirm that "
        "it is off (stonith_admin --confirm {node})"
    ),
    "still-in-ring": "Corosync still runs on {nodes:spaced}; stop it there first: systemctl stop corosync",
    # an engine change cannot be combined with other changes
    "engine-alone": "the engine must be changed separately: run `quorate engine {engine}`, then change the rest",
    "engine-under-way": "the engine is already being changed; check `quorate settings` in a moment",
    "engine-needs-all": (
        "{nodes:spaced} is not in the cluster, and would start with the previous engine and reach no other node; "
        "start it first, or remove it: quorate node remove {first}"
    ),
    "engine-not-begun": (
        "{nodes:spaced} left the cluster just before the engines would have changed; {former} stays in use"
    ),
    "engine-not-met": (  # the engine change was rolled back
        "the nodes did not form a cluster on {engine} within {meet_ms:seconds}; {former} is back, and the logs say more"
    ),
    "engine-missed": (
        "{nodes:spaced} did not join the cluster on {engine} within {meet_ms:seconds}; {former} is back, and the "
        "logs say more"
    ),
    "name-taken": "{node} is a member of the cluster; a remote node needs a name of its own",
    "no-settings": "these are no settings: {error}",  # the settings cannot be decoded
    "unset": "attribute {name!r} is not set",
    "unset-on": "attribute {name!r} is not set on {node}",
    "or-not-readable": "{problem}, or {user} may not read it (ACLs)",
    "alive-not-off": (
        "{node} is alive: {sign}. If it were declared off, its services could run on two nodes, so nothing was done. {remedy}. "
        "\nOnly if it is certain that {node} runs no service: stonith_admin --confirm {node} --force"
    ),
    "alive-no-takeover": (
        "{node} is alive: {sign}. Its services may be healthy, so nothing was done. {remedy}. To fail over from it "
        "anyway: quorate takeover now {node} --force"
    ),
    "alive-fence-first": (
        "{node} is alive: {sign}. It was not removed. {remedy}. Or fence it first: stonith_admin --fence {node}"
    ),
    "alive-no-removal": "{node} is alive: {sign}. It was not removed; first stop it there (`quorate stop`), or use --force",
    "alive-fence-it": "{node} is a member and alive; fence it instead (stonith_admin --fence {node})",
    "remote-has-name": "{node} is a remote node of this cluster; a member needs a name of its own",
    # the request is not for this part of the manager
    "not-of-core": "the manager's core does not answer this",
    "fault": "the request cannot be carried out ({kind}: {error})",  # an internal error
    # Outcomes of applying an entry of the replicated log.
    # A majority has not yet stored the number (epoch) of the current membership on disk.
    "epoch-young": "the epoch is not durable on a majority yet",
    "no-member": "{node} is not a member",
    "same-request": "the same request again",
    "booted": "{node} has booted since",
    # The entry is about an earlier boot of the node, so it no longer applies.
    "booted-late": "{node} has booted since; this says nothing of it now",
    "no-request": "no such request",
    "settled": "settled before",  # the request was already resolved
    # the grace is the time that the cluster waits for an absent manager
    "no-grace": "{node} is not in its grace",
    "not-absent": "{node} is not absent any more",
    "not-here": "{node} is not here",
}
