"""The module quorate.ha.cluster makes a running cluster's settings, nodes and resources match one document."""

from __future__ import annotations

DOCUMENTATION = r"""
module: cluster
short_description: Make a running cluster match one document
description:
  - Compares the settings, nodes and resources of a quorate cluster with a document, predicts the outage, and changes what differs.
  - Everything is checked first. After a mistake, without quorum, or with an unreachable node, nothing is changed.
  - Give either I(document), or some of I(settings), I(resources), I(absent) and I(prune).
options:
  document:
    description: The text of a document for C(quorate apply), as a rule from the lookup C(file) or C(template).
    type: str
  settings:
    description: The keys of quorate.toml without C(node). Give all of them, or only C(cluster).
    type: dict
  resources:
    description: Resources, constraints and properties in the language of C(crm configure).
    type: str
  absent:
    description: Ids of resources, constraints and other objects to remove. Resources must be stopped.
    type: list
    elements: str
  prune:
    description: Remove all that I(resources) does not name. Without it, such objects stay.
    type: bool
extends_documentation_fragment:
  - quorate.ha.apply
  - quorate.ha.apply.cluster
seealso:
  - module: quorate.ha.machine
author: The quorate project
"""

EXAMPLES = r"""
- name: Apply a document, unless clients would wait for more than five seconds
  quorate.ha.cluster:
    document: "{{ lookup('ansible.builtin.file', 'web.toml') }}"
    max_outage: 5
  run_once: true

- name: Only constraints and properties
  quorate.ha.cluster:
    resources: |
      rsc_defaults resource-stickiness=100
      location web-at-home web 50: n1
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
settings:
  description: What changes in the settings and nodes.
  type: list
  elements: str
  returned: success
"""

from ansible.module_utils.basic import AnsibleModule
from ansible_collections.quorate.ha.plugins.module_utils import apply


def main() -> None:
    module = AnsibleModule(
        argument_spec={
            **apply.DOCUMENT_OPTIONS,
            **apply.CLUSTER_OPTIONS,
            "resources": {"type": "str", "no_log": True},
            "absent": {"type": "list", "elements": "str"},
            "prune": {"type": "bool"},
        },
        required_one_of=[("document", "settings", "resources", "absent")],
        mutually_exclusive=[("document", option) for option in ("settings", "resources", "absent", "prune")],
        supports_check_mode=True,
    )
    params = module.params
    document = params["document"]
    if document is None:
        resources = {"crm": params["resources"], "absent": params["absent"], "prune": params["prune"]}
        if "resources" in (params["settings"] or {}):
            module.fail_json(msg="resources stands in settings; make it an option of the task, beside settings")
        document = {**(params["settings"] or {}), "resources": resources}
    report = apply.run(module, document)
    if report["ended"]:  # typical of a document that was made from `crm configure show`
        module.warn(f"The document ends what somebody has set: {'; '.join(report['ended'])}")
    module.exit_json(**apply.result(module, report))


if __name__ == "__main__":
    main()
