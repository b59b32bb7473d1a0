"""The module quorate.ha.node sets standby, maintenance and attributes of one node."""

from __future__ import annotations

DOCUMENTATION = r"""
module: node
short_description: Put a node into standby or maintenance, or take it out
description:
  - Sets only what the task names. It lasts over a reboot.
  - After C(standby=true), the task ends when the services have left the node. So the next task can update or reboot it.
options:
  name:
    description: The name of the node. It need not be the one on which the task runs.
    type: str
    required: true
  standby:
    description: Whether the node may run no services. C(false) also ends a standby that was set until the next reboot.
    type: bool
  maintenance:
    description: Whether the cluster leaves the services on this node alone.
    type: bool
  attributes:
    description: Other attributes of the node, for rules. Those that the task does not name stay.
    type: dict
extends_documentation_fragment:
  - quorate.ha.apply
  - quorate.ha.apply.cluster
author: The quorate project
"""

EXAMPLES = r"""
- name: Update one node after the other
  hosts: cluster
  serial: 1
  tasks:
    - name: Move the services away, if another node can run them
      quorate.ha.node:
        name: "{{ inventory_hostname }}"
        standby: true
        max_outage: 30
      register: resting

    - name: Update
      ansible.builtin.apt:
        upgrade: safe

    - name: End the standby, unless somebody else had set it
      quorate.ha.node:
        name: "{{ inventory_hostname }}"
        standby: false
      when: resting is changed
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

from ansible.module_utils.basic import AnsibleModule
from ansible_collections.quorate.ha.plugins.module_utils import apply, crm


def main() -> None:
    module = AnsibleModule(
        argument_spec={
            **apply.CLUSTER_OPTIONS,
            "name": {"type": "str", "required": True},
            "standby": {"type": "bool"},
            "maintenance": {"type": "bool"},
            "attributes": {"type": "dict"},
        },
        required_one_of=[("standby", "maintenance", "attributes")],
        supports_check_mode=True,
    )
    params = module.params
    switches = {key: "on" if params[key] else "off" for key in ("standby", "maintenance") if params[key] is not None}
    try:
        words = [
            "node",
            crm.name(params["name"]),
            *crm.pairs("attributes", {**(params["attributes"] or {}), **switches}),
        ]
    except crm.Unwritable as error:
        module.fail_json(msg=str(error))
    module.exit_json(**apply.result(module, apply.run(module, {"resources": {"crm": " ".join(words)}})))


if __name__ == "__main__":
    main()
