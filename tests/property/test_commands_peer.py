"""Run generated command lines with Pacemaker 2.1's tools and with ours, and compare exit code, XML and resulting CIB.

The clusters are random, and a simulated transition gives each a realistic status. The test is skipped if the tools are
not installed, and ignores runs in which Pacemaker's tool crashes. The generated lines avoid the intended differences
(wording of failures, Pacemaker 3 spellings), which docs/reference/commands.md and docs/dev/compatibility.md list.
"""

from __future__ import annotations

import os
import subprocess
from collections.abc import Callable
from pathlib import Path

import pytest
from lxml import etree

from quorate.tools.monitor import output_schema
from tests.property.commands_peer_helpers import LINES, Cluster, crm_attribute, crm_mon, crm_resource, crm_ticket, ours
from tests.waiting import PATIENCE_SECONDS

PLACE = Path("/usr/sbin")
SCHEMAS = output_schema.SCHEMA_DIRECTORY
STAMPS = (
    "cib-last-written",
    "update-origin",
    "update-client",
    "update-user",
    "epoch",
    "num_updates",
    "crm_feature_set",
)

pytestmark = pytest.mark.skipif(
    not os.access(PLACE / "crm_mon", os.X_OK), reason="Pacemaker's commands are not installed: 0 lines compared"
)


def cibadmin(of: Cluster) -> list[str]:
    id = of.rnd.choice(of.tops)
    resource = '<primitive id="{}" class="ocf" provider="pacemaker" type="Dummy"/>'
    action = of.rnd.choice(
        (
            ["-Q", "-o", of.rnd.choice(("resources", "nodes", "constraints", "status"))],
            ["-Q", "--xpath", f"//*[@id='{id}']"],
            ["-C", "-o", "resources", "-X", resource.format("new")],
            ["-C", "-o", "resources", "-X", resource.format(id)],
            ["-D", "--xpath", "//rsc_location"],
            ["-D", "-o", "constraints", "-X", '<rsc_order id="nosuch"/>'],
            ["-M", "--xpath", "//nosuch", "-X", resource.format("new")],
            ["-M", "-c", "-o", "resources", "-X", resource.format("new")],
        )
    )
    return ["cibadmin", *action]


def meaning(element: etree._Element) -> tuple[object, ...]:
    attributes = sorted((k, v) for k, v in element.attrib.items() if element.tag != "cib" or k not in STAMPS)
    children = tuple(meaning(child) for child in element if isinstance(child.tag, str))
    return (element.tag, tuple(attributes), (element.text or "").strip(), children)


def answer(text: str, code: int) -> object:
    """Return the output in comparable form, without times, the request and the wording of errors."""
    if not text.lstrip().startswith("<"):
        return text.strip()
    root = etree.fromstring(text.encode())
    for name in ("request", "api-version"):
        root.attrib.pop(name, None)
    for update in root.iter("last_update"):
        update.attrib.clear()
    for errors in list(root.iter("errors")) if code else ():
        errors.clear()
    return meaning(root)


def peers(line: list[str], file: Path) -> tuple[int, str]:
    environment = {"PATH": "/usr/sbin:/usr/bin:/sbin:/bin", "CIB_file": str(file), "TZ": "UTC", "LC_ALL": "C.UTF-8"}
    result = subprocess.run(
        [PLACE / line[0], *line[1:]],
        env=environment,
        capture_output=True,
        text=True,
        timeout=PATIENCE_SECONDS,
        check=False,
    )
    return result.returncode, result.stdout


@pytest.mark.parametrize("command", [crm_mon, crm_resource, crm_attribute, cibadmin, crm_ticket])
def test_the_same_answer_as_pacemaker(
    command: Callable[[Cluster], list[str]], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("TZ", "UTC")
    # The schema that other tests use has attributes that this Pacemaker does not know.
    monkeypatch.setattr(output_schema, "SCHEMA_DIRECTORY", SCHEMAS)
    differences = []
    for seed in range(int(os.environ.get("QUORATE_PEER_LINES", LINES))):
        cluster = Cluster(seed)
        line = command(cluster)
        results = []
        for run in (peers, ours):
            file = tmp_path / "cib.xml"
            file.write_text(cluster.text)
            code, output = run(line, file)
            if code < 0:
                break
            results.append((code, answer(output, code), meaning(etree.parse(str(file)).getroot())))
        if len(results) == 2 and results[0] != results[1]:
            which = [
                word
                for word, left, right in zip(("code", "output", "configuration"), *results, strict=True)
                if left != right
            ]
            differences.append(f"{seed}: {' '.join(line)}: {', '.join(which)} {results[0][0]} {results[1][0]}")
    assert not differences, "\n".join(differences)
