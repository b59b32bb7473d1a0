"""Run recorded crmsh commands on CIB files in this process, and compare the exit codes and resulting configurations.

The recordings are not part of the project. If they or their agents are missing, the tests are skipped and report their
number. `shell_floor.json` holds the numbers of matches, which must not fall. docs/dev/compatibility.md lists the intended
differences.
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
from tests.reworded import CRMSH, reword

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
# These commands give a second resource the same state file by a reference. crmsh says nothing; quorate must warn, as it
# does when the value is written out.
ADDED_WARNINGS = dict.fromkeys(
    ("primitive-params-idref", "primitive-nvpair-ref"),
    "WARNING: d9: d1 has state=/tmp/d1 too, and loses it when d9 stops\n",
)


def _vectors() -> Path | None:
    file = recorded("crm_vectors.json")
    return None if file is None else file.parent


def meaning(node: ET.Element) -> tuple[Any, ...]:
    """Return a comparable form of the element that ignores generated IDs, and order where it does not matter."""
    attributes = tuple(sorted((k, v) for k, v in node.attrib.items() if k != "id" or node.tag in NAMED))
    children = [meaning(child) for child in node]
    return (node.tag, attributes, tuple(children if node.tag in ORDERED else sorted(children, key=repr)))


def configuration(text: str) -> ET.Element:
    root = ET.fromstring(text)
    element = root if root.tag == "configuration" else root.find("configuration")
    assert element is not None
    return element


def run(vector: dict[str, Any], initial: str, place: Path) -> tuple[int, str, str]:
    """Run a recorded command, and return its exit code, its stdout and the resulting CIB."""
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
    directory = _vectors()
    if directory is None:
        pytest.skip(f"{count} {what} are not here (set QUORATE_SHARED)")
    missing = [path for path in AGENTS if not os.path.exists(path)]
    if missing:
        pytest.skip(f"{count} {what} need agents that are not installed: {', '.join(missing)}")
    return directory


def test_no_fewer_recorded_commands_match_than_the_floor(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    floor = json.loads(FLOOR.read_text())["commands"]
    directory = _skip_unless_recorded("recorded commands", floor["runs"])
    recorded = json.loads((directory / "crm_vectors.json").read_text())
    reached = dict.fromkeys(("runs", "code", "configuration", "both", "output"), 0)
    rewordings: list[set[str]] = []  # the entries used by each output that agrees only when reworded
    for number, vector in enumerate(recorded["vectors"]):
        scratch = tmp_path / str(number)
        scratch.mkdir()
        initial = recorded["cibs"].get(vector["initial"], vector["initial"])
        code, output, after = run(vector, initial, scratch)
        expected = configuration(vector["configuration"] or initial)
        same_code = (code == 0) == (vector["rc"] == 0)
        same = meaning(configuration(after)) == meaning(expected)
        reached["runs"] += 1
        reached["code"] += same_code
        reached["configuration"] += same
        reached["both"] += same_code and same
        stdout, applied = reword(vector["stdout"], CRMSH)
        expected_output = ADDED_WARNINGS.get(vector["name"], "") + stdout
        same_output = output.replace(str(scratch), "<DIR>").rstrip() == expected_output.rstrip()
        reached["output"] += same_output
        if same_output and applied:
            rewordings.append(applied)
    with capsys.disabled():
        print(f"\nshell commands: {reached} ({len(rewordings)} reworded)")
    assert not set(CRMSH).difference(*rewordings), "stale entries in tests/reworded.py"
    for name, count in floor.items():
        assert reached[name] >= count, name


def test_what_is_shown_can_be_loaded(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    floor = json.loads(FLOOR.read_text())["roundtrip"]
    directory = _skip_unless_recorded("recorded configurations", floor["runs"])
    base = json.loads((directory / "crm_vectors.json").read_text())["cibs"]["base"]
    reached = dict.fromkeys(("runs", "configuration", "shown"), 0)
    for number, vector in enumerate(json.loads((directory / "crm_roundtrip.json").read_text())):
        scratch = tmp_path / str(number)
        scratch.mkdir()
        # crmsh masked the passwords in these listings and then stored the mask, which quorate refuses to do.
        vector |= {key: vector[key].replace('"******"', '"sesame"') for key in ("input", "configuration")}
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
