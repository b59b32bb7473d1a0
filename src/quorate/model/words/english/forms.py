"""The web console's forms, its views of the configuration, and the reasons why an edit or a restart is refused."""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "configuration": "Configuration",
    "resources": "Resources",
    "constraints": "Constraints",
    "properties": "Cluster properties",
    "parameters": "Parameters",
    "operations": "Operations",
    "meta": "Meta attributes",
    "members": "Members",
    "definition": "The whole definition",
    "none": "None",
    "edit": "Edit",
    "edit-title": "Edit {name}",
    "new-resource": "New resource",
    "new-group": "New group",
    "new-clone": "New clone",
    "new-fence-device": "New fence device",
    "new-location": "New location constraint",
    "new-colocation": "New colocation constraint",
    "new-order": "New order constraint",
    "agent": "Agent",
    "about-agents": (
        "Choose the agent that controls it. These agents are installed on {node}; yours must be on every node."
    ),
    "common-agents": "Often used",
    "all-agents": "All agents",
    "continue": "Continue",
    "name": "Name",
    "about-name": "Letters, digits, - and _. It begins with a letter.",
    "group": "Group (optional)",
    "about-group": (
        "An existing or a new group. The resource runs on the same node as the other members, and starts after them."
    ),
    "required": "required",
    "default": "Default: {value}",
    "about": "Description",
    "advanced": "Advanced ({count})",
    "unchanged": "Unchanged",
    "remove-secret": "Remove this secret",
    "type-again": "Type this secret again: the console never sends a secret to the browser.",
    "member": "Member {number}",
    "about-members": "The members run on one node, and start in this order.",
    "about-clone": "The resource runs on several nodes. For a primary with replicas, set promotable to true.",
    "operation": "Operation",
    "interval": "Interval",
    "timeout": "Timeout",
    "on-fail": "On failure",
    "about-operations": "Use the last row to add an operation. To remove one, choose the dash as its name.",
    "resource": "Resource",
    "node": "Node",
    "score": "Score",
    "about-score": "INFINITY means always, and -INFINITY means never. Other numbers are preferences.",
    "role": "Role",
    "with-resource": "Runs with",
    "with-role": "Role of the other resource",
    "first": "First",
    "then": "Then",
    "order-kind": "Kind",
    "first-action": "Action of the first",
    "then-action": "Action of the second",
    "symmetrical": "Stop in reverse order",
    "has-more": (
        "The form does not show all of this definition. What it does not show, such as rules and sets, stays unchanged."
    ),
    "preview": "Preview the change",
    "delete": "Delete",
    "nothing-yet": "Nothing changes yet. The next page shows what the cluster would do.",
    "rebased": (
        "The configuration has changed since you opened this form, so nothing was staged. The form now shows the "
        "present values with your changes. Check it, and send it again."
    ),
    "history": "History of the configuration",
    "history-of": "History of {name}",
    "about-history": ("From the last {count} changes that {node} has recorded. `quorate history` shows more."),
    "last-change": "Last change: {change}",
    "no-last-change": "Not among the latest changes of the configuration",
    "omitted": "{count} more lines are not shown. To get them, type",
    "log": "The log of {node}",
    "about-log": "From {since} to {until}. For the log of another node, open its console.",
    "empty-log": "This node has no log lines from this period.",
    "restart": "Restart",
    "restart-title": "Restart {resource}",
    "about-restart": (
        "The resource and whatever depends on it are stopped, and then started again. If this node fails in "
        "between, the resource stays stopped until you start it."
    ),
    "restarts": "{names:and} {names:is|are} unavailable until the restart has finished",
    "may-still-run": "{places}; may still run on {nodes:and}",
    "not-simulated": "The outage was not simulated. It counts only stops and starts, not fencing or an election",
    "start-device": "Start the fence device {name}",
    "cannot-restart": (
        "{name} cannot be restarted, because it does not run, is being stopped or is not managed. Start it, or "
        "end its maintenance"
    ),
    "not-stopped": "{name} has not stopped, so it was not restarted. Its page says why",
    "stays-stopped": "{name} was told to stop, and could not be started again: {why}. Start it on its page",
    "outer-space": "{name}: the value of {field} begins or ends with a space, which is stored as part of it",
    "unnamed-operation": "{name}: an operation has no name. Choose one, or clear the other fields of its row",
    "still-runs": "{name} is running, so it cannot be deleted. Stop it first",
    "no-object": "There is no resource, constraint or operation {name} that can be edited here",
    "exists": "The name {name} is in use. Choose another one",
    "many-values": "One edit may set at most {most} values. Divide it into several",
    "no-field": "{field} cannot be set for {name}. Leave it out",
    "no-kind": "Give the kind of {name}: primitive, group, clone, location, colocation or order",
    "bad-members": "Choose the members of {name}: a clone has one, and a group has one or more, each once",
    "no-version": "An update or deletion needs the version of the definitions that it is based on",
    "outdated": "The edit is based on version {old} of the configuration, which is now at {new}. Read it again",
    "no-agent": "The agent {agent} is not installed on this node. Check its name, or install it on all nodes",
    "restricted": "ACLs restrict {user}, and cannot be applied to the history and the log. Ask root",
    "bad-period": "The period of the log must be at most one hour",
    "unreadable": "This node cannot read it: {why}",
    "resource-defaults": "Resource defaults",
    "operation-defaults": "Operation defaults",
    "about-defaults": "These apply wherever nothing more specific is set.",
    "inherited": "If empty, {value} from {source} applies.",
    "hidden-defaults": "ACLs may hide defaults from you. The form shows those that you can read.",
    "levels": "Fencing levels",
    "level": "Level",
    "level-target": "Node to fence",
    "level-devices": "Devices",
    "about-levels": (
        "The lowest level of a node is tried first, and all of its devices must succeed. Separate devices with "
        "commas. For several nodes, write pattern:REGEX or attr:NAME=VALUE. To remove a level, clear its node and "
        "its devices."
    ),
    "bad-level": "Each fencing level needs a node, a number from 1 to {most}, and at least one device",
    "level-twice": "{target} has level {index} twice. Put the devices into one level, or choose another number",
    "title": "{text:begun}",
    "clauses": "{clauses:clauses}",
    "creates": "create {names:several}",
    "changes": "change {names:several}",
    "deletes": "delete {names:several}",
    "untitled": "Change the configuration",
    "the-properties": "the cluster properties",
    "the-resource-defaults": "the resource defaults",
    "the-operation-defaults": "the operation defaults",
    "the-levels": "the fencing levels",
    "drafts": "Your changes that are not applied yet",
    "add-edit": "Add another edit",
    "in-draft": "This page includes edits that are not applied yet. Your next edit is added to them.",
    "review-draft": "Review and apply",
    "rebase": "Prepare it again",
    "conflict": "Another change has touched {names:several} in the meantime. Discard yours, and make the edits again",
    "draft-full": "A change can grow to {count} objects and 8 MiB. Apply it before you make more edits",
    "foreign-draft": "Only {user} can add edits to this change",
    "restore": "Restore #{number}",
    "about-restore": (
        "A restore returns the whole configuration to its state after that change. You see a preview first."
    ),
    "restores": (
        "This restores configuration #{number}, and undoes all later changes. The nodes and the cluster's settings stay"
    ),
    "restores-secret": (
        "{name}: the secret in {field} has changed since, and is set back too. If the present one must stay, add an"
        " edit that sets it"
    ),
    "no-entry": "The history of this node has no configuration #{number}",
    "doctor": "Doctor",
    "about-doctor": "What `quorate doctor` found on {node} at {at}.",
    "running": (
        "{services} {services:service is running|services are running}, {nodes} {nodes:node is|nodes are} online"
    ),
    "doctor-objects": "{state}. The doctor has found {count} {count:problem|problems}",
    "doctor-all": "All findings and what to do ({count})",
    "doctor-run": "Check now",
    "doctor-unknown": "The doctor has not checked the present state yet. It does so by itself while the cluster is idle.",
    "doctor-sound": "The doctor has found no problem.",
    "doctor-incomplete": "The doctor could not inspect everything.",
    "doctor-uninspected": "Not inspected",
    "doctor-accepted": "Accepted findings",
    "doctor-restricted": "ACLs restrict {user}, and cannot be applied to the doctor's findings. Ask root",
    "as-result": "As a result ({name}):",
    "severity-down": "Down",
    "severity-broken": "Cannot run",
    "severity-unsafe": "Unsafe",
    "severity-warning": "Warning",
    "severity-advice": "Advice",
    # Only earlier releases produce what follows (`RETIRED_CODES`).
    "first-type": "The safe way is to start the fence device. Run this on this node:",
}
