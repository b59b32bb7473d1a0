"""Resource and operation defaults that Pacemaker 1 stored as cluster options keep their meaning."""

from __future__ import annotations

from pathlib import Path

import pytest

from quorate.migration.core.configuration import build_first_cib, configuration_differences
from quorate.migration.core.members import ImportedNode
from quorate.model.cib import Cib
from quorate.model.cib.old_defaults import old_default_sets, old_defaults
from quorate.tools import pacemaker_commands
from quorate.tools.invocation import capturing_invocation
from tests import build

OPTIONS = {
    "default-resource-stickiness": "100",
    "is_managed_default": "false",
    "default-action-timeout": "90s",
    "default-resource-failure-stickiness": "-INFINITY",
}
MEANT = {
    "rsc_defaults": {"resource-stickiness": "100", "is-managed": "false", "migration-threshold": "1"},
    "op_defaults": {"timeout": "90s"},
}
MEMBERS = (ImportedNode(name="n1", id=1, former_id="1", votes=1, addresses={}),)


def document(schema: str = "pacemaker-2.0", defaults: str = "", **options: str) -> Cib:
    return build.cib(
        options=options or OPTIONS, nodes=1, sections=defaults, header=build.VALIDATED | {"validate-with": schema}
    )


def written(cib: Cib) -> dict[str, dict[str, str]]:
    return {
        section: {
            p.get("name") or "": p.get("value") or ""
            for p in cib.configuration.iterfind(f"{section}/meta_attributes/nvpair")
        }
        for section in MEANT
    }


def test_they_are_defaults_of_resources_and_operations():
    assert old_defaults(document().root) == MEANT
    [default_set] = old_default_sets(document().root, "op_defaults")
    assert [(pair.get("name"), pair.get("value")) for pair in default_set] == [("timeout", "90s")]
    assert old_default_sets(document("pacemaker-3.0").root, "op_defaults") == []


def test_a_default_at_its_new_place_counts():
    newer = '<rsc_defaults><meta_attributes id="r"><nvpair id="r1" name="resource-stickiness" value="5"/></meta_attributes></rsc_defaults>'
    assert "resource-stickiness" not in old_defaults(document(defaults=newer).root)["rsc_defaults"]


def test_an_import_moves_them_to_their_new_section():
    imported = build_first_cib(document(), MEMBERS, cluster="web", version="1")
    assert written(imported) == MEANT
    assert imported.configuration.find("crm_config//nvpair[@name='is_managed_default']") is None
    consequences = {
        str(difference.place): difference.consequence for difference in configuration_differences(document(), MEMBERS)
    }
    assert getattr(consequences["default-action-timeout"], "fields", None) == {
        "section": "op_defaults",
        "name": "timeout",
    }


@pytest.mark.parametrize("words", [("cibadmin", "--upgrade", "--force"), ("crm", "configure", "upgrade")])
def test_an_upgrade_moves_them_to_their_new_section(words: tuple[str, ...], tmp_path: Path):
    file = tmp_path / "cib.xml"
    file.write_bytes(document().serialize())
    call, _, err = capturing_invocation(*words, environ={"CIB_file": str(file)})
    assert (pacemaker_commands.execute(call), err.getvalue()) == (0, "")
    upgraded = Cib.parse(file.read_bytes())
    assert written(upgraded) == MEANT
    assert upgraded.root.get("validate-with") == "pacemaker-3.9"
    assert upgraded.configuration.findall("crm_config//nvpair") == []
