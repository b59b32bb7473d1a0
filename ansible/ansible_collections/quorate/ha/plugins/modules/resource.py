"""The module quorate.ha.resource defines, starts, stops or removes one primitive, group or clone."""

from __future__ import annotations

DOCUMENTATION = r"""
module: resource
short_description: Define, start, stop or remove one resource
description:
  - With I(agent), I(members) or I(clone_of), the resource becomes what the task says. Parameters and operations that it does not name go.
  - Without them, the task only starts, stops or removes a resource that exists.
  - Each task is a change of its own, and a new primitive starts before a later task puts it into a group. To bring several resources and
    their constraints in one change, use M(quorate.ha.cluster).
options:
  name:
    description: The id of the resource.
    type: str
    required: true
  state:
    description:
      - C(present) leaves a resource stopped that somebody has stopped. C(started) starts it again.
      - C(absent) stops the resource, waits, and removes it with its members and constraints.
    type: str
    choices: [present, started, stopped, absent]
    default: present
  agent:
    description: The agent of a primitive, such as C(ocf:heartbeat:IPaddr2) or C(systemd:nginx).
    type: str
  members:
    description: The primitives of a group, in the order in which they start.
    type: list
    elements: str
  clone_of:
    description: The primitive or group of a clone.
    type: str
  params:
    description: The parameters of the agent.
    type: dict
  secret_params:
    description: More parameters. Ansible keeps their values out of its output and logs.
    type: dict
  meta:
    description: Meta attributes, such as C(resource-stickiness) or C(promotable).
    type: dict
  operations:
    description: The operations of a primitive. Each has a C(name), and options such as C(interval) and C(timeout).
    type: list
    elements: dict
extends_documentation_fragment:
  - quorate.ha.apply
  - quorate.ha.apply.cluster
author: The quorate project
"""

EXAMPLES = r"""
- name: A floating address
  quorate.ha.resource:
    name: address
    agent: ocf:heartbeat:IPaddr2
    params: {ip: 10.0.0.100, cidr_netmask: 24}
    operations:
      - {name: monitor, interval: 10s}
  run_once: true

- name: Stop a group
  quorate.ha.resource:
    name: web
    state: stopped
  run_once: true
"""

RETURN = r"""
msg:
  description: One sentence, with the predicted outage.
  type: str
  returned: always
  sample: "Predicted outage: address about 0.3 s."
difference:
  description: The lines of the configuration that change, in the language of the crm shell.
  type: list
  elements: str
  returned: success
outage:
  description:
    - What the cluster does because of the change (C(actions)), and the seconds for which each service is away (C(away_s)).
    - Also lists of services that start (C(starts)), are stopped (C(stops)), can run nowhere (C(lost)), or are interrupted when a
      maintenance ends (C(deferred)). C(untimed) has the services whose outage could not be timed.
  type: dict
  returned: success
ended:
  description: Standby, maintenance, stopped resources and moves that the task ends.
  type: list
  elements: str
  returned: success
kept:
  description: Standby, maintenance, stopped resources and moves that are in force afterwards.
  type: list
  elements: str
  returned: success
"""

from typing import Any

from ansible.module_utils.basic import AnsibleModule
from ansible_collections.quorate.ha.plugins.module_utils import apply, crm

KINDS = ("agent", "members", "clone_of")


def format_definition(params: dict[str, Any]) -> str | None:
    """Return the crm command that defines the resource, or None if the task defines nothing. Raises crm.Unwritable."""
    name = crm.name(params["name"])
    if params["agent"] is not None:
        words = ["primitive", name, crm.name(params["agent"])]
    elif params["members"] is not None:
        words = ["group", name, *map(crm.name, params["members"])]
    elif params["clone_of"] is not None:
        words = ["clone", name, crm.name(params["clone_of"])]
    elif params["state"] == "present" or any(params[key] for key in ("params", "secret_params", "meta")):
        raise crm.Unwritable(f"the task does not say what {name} is; give agent, members or clone_of")
    else:
        return None
    words += crm.pairs("params", {**(params["params"] or {}), **(params["secret_params"] or {})}) + crm.pairs(
        "meta", params["meta"]
    )
    for operation in params["operations"] or ():
        if "name" not in operation:
            raise crm.Unwritable(f"an operation of {name} has no name; add one, such as name: monitor")
        options = {key: value for key, value in operation.items() if key != "name"}
        words += ["op", crm.name(operation["name"]), *crm.pairs("op", options)[1:]]
    return " ".join(words)


def remove_resource(module: AnsibleModule, name: str) -> dict[str, Any]:
    """Stop the resource, then remove it, and return a report that covers both steps.

    The stop comes first, because the cluster keeps the right stop order only while it still knows the resource.
    """
    absent = {"resources": {"absent": [name]}}
    preview = apply.run(module, absent, "--force", check=True)
    if not preview["outage"]["stops"] or module.params["force"]:
        return apply.run(module, absent)
    apply.run(module, {"resources": {"stopped": [name]}})
    if not module.check_mode:
        apply.run(module, absent, done=f"{name} was stopped.")
    return {**preview, "warnings": [], "changed": not module.check_mode}


def main() -> None:
    module = AnsibleModule(
        argument_spec={
            **apply.CLUSTER_OPTIONS,
            "name": {"type": "str", "required": True},
            "state": {"type": "str", "choices": ["present", "started", "stopped", "absent"], "default": "present"},
            "agent": {"type": "str"},
            "members": {"type": "list", "elements": "str"},
            "clone_of": {"type": "str"},
            "params": {"type": "dict"},
            "secret_params": {"type": "dict", "no_log": True},
            "meta": {"type": "dict"},
            "operations": {"type": "list", "elements": "dict"},
        },
        mutually_exclusive=[KINDS],
        required_by={"operations": "agent"},
        supports_check_mode=True,
    )
    module.no_log_values.update([crm.escaped(secret) for secret in module.no_log_values])  # the diff shows them escaped
    name, state = module.params["name"], module.params["state"]
    if state == "absent":
        module.exit_json(**apply.result(module, remove_resource(module, name)))
    try:
        resources = {"crm": format_definition(module.params), **({} if state == "present" else {state: [name]})}
    except crm.Unwritable as error:
        module.fail_json(msg=str(error))
    module.exit_json(**apply.result(module, apply.run(module, {"resources": resources})))


if __name__ == "__main__":
    main()
