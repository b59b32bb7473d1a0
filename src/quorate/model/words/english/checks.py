"""What the checks of a change of the configuration find, in the crm shell and in the web console.

{owner} is the id of the object that a finding is about. {hint} is a "did-you-mean" or is empty.
"""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "did-you-mean": "; did you mean {name}?",
    "bad-id": "{name!r} cannot be an id",
    "id-characters": "begin with a letter or _, continue with letters, digits, . _ -",
    "no-member": "{owner}: there is no resource {name}{hint}",
    "wrong-member": "{owner}: {name} is a {kind}; a {container} takes {kinds:or}",
    "member-taken": "{owner}: {name} is in the {kind} {other} already",
    "remove-member": "remove it there first, or name {other} here",
    "no-group": "{name} is a {kind}, not a group",
    "with-hint": "{problem}{hint}",
    "no-template": "{owner}: there is no template {name}{hint}",
    "parameter-missing": "{owner}: the required parameter {name!r} is missing",
    "parameter-unknown": "{owner}: parameter {name!r} is not known{hint}",
    "not-unique": "{owner}: {other} has {pairs} too, and loses it when {owner} stops",
    "recommends": "the agent recommends {time}{command}",
    "bad-time": (
        "{owner}: {attribute}={value} of {operation} is not a valid time, so the cluster ignores it; write it like 10s"
    ),
    "operation-undeclared": "{owner}: the agent does not declare the operation '{name}'",
    "operation-unknown": "{owner}: the agent has no operation {name!r}{hint}",
    "no-operation-option": "{owner}: {name} of {operation} is given to the agent and is not an option of the operation",
    "monitor-twice": "{owner}: two monitors have the interval {interval}; give each its own",
    "no-migration": (
        "{owner}: allow-migrate has no effect, {agent} cannot be moved while it runs: it is stopped and started"
    ),
    "old-plugin": (
        "{owner}: {agent} is a Heartbeat-style plugin and is not run here: it will not fence any node; use one of "
        "`crm ra list stonith`"
    ),
    "short-inherited-timeout": "{owner}: {operation} inherits a timeout of only {timeout}; {advice}",
    "short-stop": (
        "{owner}: stop has the default timeout of only {timeout}, and a slower stop can get the node fenced; {advice}"
    ),
    "monitor-once": "{owner}: a monitor with interval 0 does not recur, so failures go unnoticed",
    "short-timeout": "{owner}: {operation} has a timeout of only {timeout}; {advice}",
    "no-promotion": (
        "{owner}: {agent} has no action promote, so {name} will be stopped everywhere; make it a clone without "
        "promotable=true"
    ),
    "banned-everywhere": "{name} may run on no node: {bans:row} forbid them all",
    "inside-clone": "{owner}: {name} is inside {parent}; name {parent} in the constraint",
    "bad-pattern": "{owner}: {pattern!r} is not a regular expression ({why})",
    "bad-role": "{owner}: {value} is not a role; use one of {roles:row}",
    "inside-group": "{owner}: {name} cannot move without the rest of its group; name {parent} in the constraint",
    "no-node": "{owner}: the cluster has no node {node}; check the name with `crm node show`",
    "no-resource": "{owner}: resource {name} does not exist",
    "no-fence-device": "{owner}: {name} is not a fence device",
    "masked": "{owner}: {name} is {mask}, which is how `show` masks a secret; give the real value",
    "no-effect": "{owner}: {name} has no effect here: {why}",
    "unknown-attribute": "{owner}: unknown attribute '{name}'",
    "device-in-group": (
        "{owner}: {name} is a fence device, so its failure can stop or move the group's services, and stopping the "
        "group can disable it; take it out of the group"
    ),
    "misplaced-meta": "{owner}: {name} has no effect among the parameters; write: meta {name}={value}",
    "role-needs-promotable": (
        "{owner}: target-role={value} makes sense for a promotable clone only; use Started or Stopped"
    ),
    "data-needs-proof": "A service with data needs proof that a lost node is off. Configure one of these first:",
    "way-device": "    a fence device (`crm ra list stonith`, docs/setup/fencing.md)",
    "way-watchdog": "    a watchdog and, for two nodes, a lock service (docs/recipes/no-fence-device.md)",
    "resources": "resources",
    "needs-device": "{names:several} would not be started: fencing is on and there is no fence device",
    "same-for": "    and the same for {names:several}",
    "lines": "{lines:lines}",
    "harmless-needs-none": (
        "A service without data, such as a virtual IP or nginx, needs none if two copies of it do no harm "
        "(docs/recipes/keepalived.md):"
    ),
}
