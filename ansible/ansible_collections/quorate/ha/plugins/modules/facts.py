"""The module quorate.ha.facts gathers the state of the cluster as one node sees it."""

from __future__ import annotations

DOCUMENTATION = r"""
module: facts
short_description: Gather the state of the cluster
description:
  - Sets the fact C(quorate) from what C(crm_mon) shows on this node.
  - Where quorate does not run, the fact has only C(running=false).
attributes:
  check_mode:
    description: The module changes nothing.
    support: full
  facts:
    description: Returns C(ansible_facts.quorate).
    support: full
requirements:
  - quorate on the node
author: The quorate project
"""

EXAMPLES = r"""
- name: Look at the cluster
  quorate.ha.facts:

- name: Make the backup where the database runs
  ansible.builtin.command: /usr/local/bin/backup
  when: ansible_facts.quorate.node in ansible_facts.quorate.resources.database.nodes
"""

RETURN = r"""
ansible_facts:
  description: The fact C(quorate).
  type: complex
  returned: always
  contains:
    quorate:
      description: The state of the cluster.
      type: complex
      contains:
        running: {description: Whether quorate runs on this node., type: bool}
        cluster: {description: The name of the cluster., type: str}
        node: {description: The name of this node., type: str}
        dc: {description: The name of the DC; null while there is none., type: str}
        has_quorum: {description: Whether this node has quorum., type: bool}
        maintenance: {description: Whether the whole cluster is in maintenance., type: bool}
        nodes:
          description: By name, C(online), C(standby), C(maintenance) and C(unclean).
          type: dict
        resources:
          description: By the id of each primitive, C(agent), C(nodes) on which it runs, C(promoted) nodes, C(failed) and C(managed).
          type: dict
        problems:
          description: The sentences with which C(crm_mon) begins if something is wrong.
          type: list
          elements: str
"""

import json
from collections.abc import Iterator
from typing import Any

from ansible.module_utils.basic import AnsibleModule

NOT_RUNNING = 102


def facts_of(status: dict[str, Any]) -> dict[str, Any]:
    """Build the facts from the JSON output of crm_mon, which has a list for each tag of the XML output."""
    cluster, summary = status["cluster"], status["summary"][0]
    nodes = [node for container in status.get("nodes", ()) for node in container.get("node", ())]
    resources: dict[str, dict[str, Any]] = {}
    for instance in (primitive for container in status.get("resources", ()) for primitive in primitives(container)):
        node_names = [str(node["name"]) for node in instance.get("node", ())]
        empty = {"agent": instance["resource_agent"], "nodes": [], "promoted": [], "failed": False, "managed": True}
        facts = resources.setdefault(str(instance["id"]).partition(":")[0], empty)
        facts["nodes"] = sorted({*facts["nodes"], *node_names})
        facts["promoted"] += node_names if instance["role"] in ("Promoted", "Master") else []
        facts["failed"] |= instance["failed"]
        facts["managed"] &= instance["managed"]
    return {
        "running": True,
        "cluster": cluster["name"],
        "node": cluster["node"],
        "dc": summary["current_dc"][0].get("name"),
        "has_quorum": cluster["quorate"],
        "maintenance": summary["cluster_options"][0]["maintenance-mode"],
        "nodes": {
            node["name"]: {key: node[key] for key in ("online", "standby", "maintenance", "unclean")} for node in nodes
        },
        "resources": resources,
        "problems": status["banners"],
    }


def primitives(container: dict[str, Any]) -> Iterator[dict[str, Any]]:
    yield from container.get("resource", ())
    for tag in ("group", "clone", "bundle", "replica"):
        for inner in container.get(tag, ()):
            yield from primitives(inner)


def main() -> None:
    module = AnsibleModule(argument_spec={}, supports_check_mode=True)
    code, out, err = module.run_command(
        [module.get_bin_path("crm_mon", required=True), "--one-shot", "--inactive", "--output-as=json"]
    )
    if code == NOT_RUNNING:
        module.exit_json(changed=False, ansible_facts={"quorate": {"running": False}})
    if code:
        module.fail_json(msg=f"crm_mon has failed: {(err or out).strip()}", rc=code)
    module.exit_json(changed=False, ansible_facts={"quorate": facts_of(json.loads(out))})


if __name__ == "__main__":
    main()
