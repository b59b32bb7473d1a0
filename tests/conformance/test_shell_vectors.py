"""Recorded commands of crmsh on CIBs in files: the same exit code and the same configuration, in this process.

The recordings are not part of the project; where they are absent, or the agents they name are not installed, the test is
skipped and says how many there are. `shell_floor.json` holds what is reached; a change must not fall below it. What is
different on purpose is in docs/compatibility.md.
"""

from __future__ import annotations

import json
import os
import xml.etree.ElementTree as ET
from pathlib import Path
from typing import Any

import pytest

from quorate.tools import pacemaker_commands
from quorate.tools.invocation import capturing_invocation
from tests.conformance.shared import recorded

FLOOR = Path(__file__).with_name("shell_floor.json")
AGENTS = (
    "/usr/lib/ocf/resource.d/heartbeat/IPaddr2",
    "/usr/lib/ocf/resource.d/pacemaker/ping",
    "/usr/sbin/fence_ipmilan",
)
NAMED = {"primitive", "group", "clone", "master", "bundle", "template", "rsc_location", "rsc_colocation", "rsc_order",
         "rsc_ticket", "node", "tag", "acl_role", "acl_target", "role", "alert", "cluster_property_set", "resource_ref",
         "port-mapping", "storage-mapping"}  # fmt: skip
ORDERED = {"group", "resource_set", "fencing-topology", "template"}


def _vectors() -> Path | None:
    file = recorded("crm_vectors.json")
    return None if file is None else file.parent


def meaning(node: ET.Element) -> tuple[Any, ...]:
    """Without ids that nobody chose; order only where it counts."""
    attributes = tuple(sorted((k, v) for k, v in node.attrib.items() if k != "id" or node.tag in NAMED))
    children = [meaning(child) for child in node]
    return (node.tag, attributes, tuple(children if node.tag in ORDERED else sorted(children, key=repr)))


def configuration(text: str) -> ET.Element:
    root = ET.fromstring(text)
    found = root if root.tag == "configuration" else root.find("configuration")
    assert found is not None
    return found


def run(vector: dict[str, Any], initial: str, place: Path) -> tuple[int, str, str]:
    """Exit code, standard output, document afterwards."""
    (place / "home").mkdir(exist_ok=True)
    cib = place / "cib.xml"
    cib.write_text(initial)
    for name, text in (vector.get("files") or {}).items():
        (place / name).write_text(text)
    arguments = [word.replace("<DIR>", str(place)) for word in vector["argv"]]
    call, out, _ = capturing_invocation(
        *arguments,
        environ={"CIB_file": str(cib), "HOME": str(place / "home"), "TERM": "dumb"},
        stdin=(vector.get("stdin") or "").replace("<DIR>", str(place)).encode(),
        cwd=str(place),
    )
    return pacemaker_commands.execute(call), out.getvalue(), cib.read_text()


def _skip_unless_recorded(what: str, count: int) -> Path:
    place = _vectors()
    if place is None:
        pytest.skip(f"{count} {what} are not here (set QUORATE_SHARED)")
    missing = [path for path in AGENTS if not os.path.exists(path)]
    if missing:
        pytest.skip(f"{count} {what} need agents that are not installed: {', '.join(missing)}")
    return place


def test_no_fewer_recorded_commands_match_than_the_floor(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    floor = json.loads(FLOOR.read_text())["commands"]
    place = _skip_unless_recorded("recorded commands", floor["runs"])
    recorded = json.loads((place / "crm_vectors.json").read_text())
    reached = dict.fromkeys(("runs", "code", "configuration", "both", "output"), 0)
    for number, vector in enumerate(recorded["vectors"]):
        scratch = tmp_path / str(number)
        scratch.mkdir()
        initial = recorded["cibs"].get(vector["initial"], vector["initial"])
        code, output, after = run(vector, initial, scratch)
        wanted = configuration(vector["configuration"] or initial)
        same_code = (code == 0) == (vector["rc"] == 0)
        same = meaning(configuration(after)) == meaning(wanted)
        reached["runs"] += 1
        reached["code"] += same_code
        reached["configuration"] += same
        reached["both"] += same_code and same
        reached["output"] += output.replace(str(scratch), "<DIR>").rstrip() == vector["stdout"].rstrip()
    with capsys.disabled():
        print(f"\nshell commands: {reached}")
    for name, count in floor.items():
        assert reached[name] >= count, name


def test_what_is_shown_can_be_loaded(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    floor = json.loads(FLOOR.read_text())["roundtrip"]
    place = _skip_unless_recorded("recorded configurations", floor["runs"])
    base = json.loads((place / "crm_vectors.json").read_text())["cibs"]["base"]
    reached = dict.fromkeys(("runs", "configuration", "shown"), 0)
    for number, vector in enumerate(json.loads((place / "crm_roundtrip.json").read_text())):
        scratch = tmp_path / str(number)
        scratch.mkdir()
        vector = {**vector, "files": {"F1": vector["input"]}}
        code, _, after = run(vector, base, scratch)
        shown = capturing_invocation("crm", "configure", "show", environ={"CIB_file": str(scratch / "cib.xml")})
        assert pacemaker_commands.execute(shown[0]) == 0
        same = meaning(configuration(after)) == meaning(configuration(vector["configuration"]))
        reached["runs"] += 1
        reached["configuration"] += same and (code == 0) == (vector["rc"] == 0)
        reached["shown"] += shown[1].getvalue().rstrip() == vector["show_after"].rstrip()
    with capsys.disabled():
        print(f"\nshell roundtrips: {reached}")
    for name, count in floor.items():
        assert reached[name] >= count, name
