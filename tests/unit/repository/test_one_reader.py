"""Only `quorate.model.cib.resolved` decides what a resource's configuration means (docs/decisions/0700).

Any other file that searches for name-value pairs, operations or templates fails here, unless it is listed with a reason.
"""

from __future__ import annotations

import re

import pytest

from tests import REPO_ROOT

SOURCE = REPO_ROOT / "src/quorate"
# The simulator and the lab judge the product independently, and the shell's language is a spelling of the XML.
LEFT_OUT = ("simulation/", "lab/", "tools/shell/language/")
SEARCH = re.compile(r"""(?:\.find|\.findall|\.iter\w*|xpath|XPath|\.tag [=!]= )\(?\s*f?"([^"]*)\"""")
SEARCHED = re.compile(r"\b(nvpair|instance_attributes|meta_attributes|op)\b")
OTHER_SUBJECT = re.compile(r"transient_attributes|cluster_property_set|crm_config|node_state|nodes/node")
OTHER_SIGNS = ('.get("template"', '.attrib["template"]', "NvpairSets(", "pair_value(", "values_at(")

FILES_BY_REASON = {
    "is the reader": """
        model/cib/resolved.py model/cib/old_defaults.py
    """,
    "edits the XML, or advises where to edit it": """
        analysis/proof/candidates.py analysis/proof/present_state.py analysis/whatif/changes.py cli/lab.py
        console/actions/editing.py model/addresses/remedies.py model/cib/agent_state.py model/cib/node_names.py
        model/cib/nvpairs.py model/cib/schema.py migration/core/sbd.py tools/apply/operator_state.py
        tools/apply/resources.py tools/commands/attributes.py tools/commands/shared_addresses.py
        tools/explain/changes.py tools/pacemaker_commands/cibsecret.py tools/shell/configuration.py
        tools/shell/insertion.py tools/shell/levels/configure_changes.py tools/shell/levels/resource_tracing.py
        tools/shell/removal.py
        tools/shell/structure.py storage/commands/renaming.py
        console/reading/inherited.py migration/keepalived/director.py model/cib/options.py
        model/cib/initial_stickiness.py model/cib/ended_maintenance.py tools/commands/failover_check.py
    """,
    "shows, masks or checks what is written": """
        cli/import_.py console/reading/definitions.py core/access/changes.py core/scheduler/configuration/checks.py
        core/scheduler/configuration/resources.py model/cib/grammar.py model/options/lookup.py
        tools/commands/retired.py tools/pacemaker_commands/crm_verify.py tools/pacemaker_commands/resource_lists.py
        model/cib/stored_secrets.py tools/report/logged_secrets.py
        tools/report/recordings.py tools/shell/advice.py tools/shell/agent_checks.py tools/shell/checks.py
        tools/shell/levels/configure.py tools/shell/obscured.py core/incidents/changes.py
        core/replication/foreign_configuration.py model/cib/acl.py
    """,
    "reads cluster options or node attributes": """
        cli/history.py core/manager/clients/promise_status.py core/quorum/agreement.py core/remotes/rights.py
        model/cib/acl_changes.py model/options/reading.py model/cib/private.py model/cib/status/attributes.py
        model/fencing/stored_times.py migration/core/configuration.py peer_requests/visitors/console_socket.py
        core/incidents/entries.py tools/shell/levels/configure_load.py tools/shell/levels/node.py
        core/replication/provisional_scope.py core/replication/agent_attributes.py core/manager/own_status.py
        host/arbiters/witness.py
    """,
    "only looks whether a name occurs at all, to save work": """
        model/cib/health.py model/cib/overlap.py model/cib/recovery.py model/cib/start_requirements.py
        model/cib/service_files.py
        tools/pacemaker_commands/resource_request.py core/scheduler/configuration/__init__.py
        core/scheduler/configuration/options.py core/fencing/last_owners.py model/cib/former_definitions.py
    """,
    "only follows which primitives name a template": """
        model/cib/stop_order.py
    """,
    "finds `remote-node`, which counts only where it is written": """
        core/manager/clients/writes.py model/cib/remotes.py model/fencing/advice.py
    """,
    "must get the same result as a node with an earlier release": """
        core/quorum/stop_timeouts.py model/cib/holdings.py
    """,
}


def is_reader(source: str) -> bool:
    return any(sign in source for sign in OTHER_SIGNS) or any(
        SEARCHED.search(path) and not OTHER_SUBJECT.search(path) for path in SEARCH.findall(source)
    )


def test_there_is_no_other_reader() -> None:
    names = (str(path.relative_to(SOURCE)) for path in SOURCE.rglob("*.py"))
    readers = {name for name in names if not name.startswith(LEFT_OUT) and is_reader((SOURCE / name).read_text())}
    listed = {name for files in FILES_BY_REASON.values() for name in files.split()}
    assert readers - listed == set(), "use quorate.model.cib.resolved"
    assert listed - readers == set(), "these need no exception"


@pytest.mark.parametrize(
    "source",
    [
        'primitive.iterfind("instance_attributes/nvpair")',
        """element.find(\n    f"meta_attributes/nvpair[@name='{name}']")""",
        '[child for child in block if child.tag == "nvpair"]',
        'primitive.iter("op")',
        'cib.find_id(primitive.get("template", ""))',
        "NvpairSets(blocks, resolve)",
    ],
)
def test_a_new_reader_would_be_found(source: str) -> None:
    assert is_reader(source)
