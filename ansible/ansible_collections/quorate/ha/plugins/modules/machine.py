"""The module quorate.ha.machine writes one machine's quorate.toml from the document of its cluster."""

from __future__ import annotations

DOCUMENTATION = r"""
module: machine
short_description: Write the quorate.toml of a machine
description:
  - A machine on which quorate has never run gets the whole file. Its addresses and the agents of the resources are checked first.
  - A node of a cluster gets only the keys that are its own, such as C(log_file) and C(console). It reads them at its next start.
    M(quorate.ha.cluster) changes the settings that all nodes share.
  - The module neither makes the key nor starts quorate. The role C(quorate.ha.cluster) does all of these steps.
options:
  document:
    description: The text of a document for C(quorate apply).
    type: str
  settings:
    description: In place of I(document), the keys of quorate.toml without C(node).
    type: dict
  name:
    description: Which node this machine is. Without it, the name of the machine decides, or else its addresses.
    type: str
extends_documentation_fragment:
  - quorate.ha.apply
author: The quorate project
"""

EXAMPLES = r"""
- name: Write quorate.toml on every node
  quorate.ha.machine:
    document: "{{ lookup('ansible.builtin.file', 'web.toml') }}"
"""

RETURN = r"""
difference:
  description: The lines of quorate.toml that change.
  type: list
  elements: str
  returned: success
machine:
  description:
    - The name of this node (C(node)), all nodes of the document (C(nodes)), and the paths C(file) and C(key_file).
    - Also whether it has a key (C(has_key)), has ever been a member (C(has_joined)), and runs quorate (C(is_running)).
  type: dict
  returned: success
"""

from ansible.module_utils.basic import AnsibleModule
from ansible_collections.quorate.ha.plugins.module_utils import apply


def main() -> None:
    module = AnsibleModule(
        argument_spec={**apply.DOCUMENT_OPTIONS, **apply.FORCE, "name": {"type": "str"}},
        required_one_of=[("document", "settings")],
        mutually_exclusive=[("document", "settings")],
        supports_check_mode=True,
    )
    params = module.params
    document = params["settings"] if params["document"] is None else params["document"]
    report = apply.run(module, document, "--local", *([f"--node={params['name']}"] if params["name"] else []))
    module.exit_json(machine=report["machine"], **apply.result(module, report))


if __name__ == "__main__":
    main()
