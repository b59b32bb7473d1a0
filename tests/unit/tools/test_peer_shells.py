"""Tests of the non-obvious behaviour that unmodified crmsh and pcs need from the commands."""

from __future__ import annotations

from pathlib import Path

from quorate.tools import pacemaker_commands
from quorate.tools.invocation import capturing_invocation

CIB = """<cib crm_feature_set="3.20.1" validate-with="pacemaker-3.9" epoch="1" num_updates="0" admin_epoch="0">
<configuration><crm_config/><nodes><node id="1" uname="node1"/><node id="2" uname="node2"/></nodes>
<resources><primitive id="power" class="stonith" type="fence_dummy"/><primitive id="r1" class="ocf" provider="heartbeat" type="Dummy"/>
</resources><constraints/></configuration>%s</cib>"""


def test_a_file_is_changed_in_place_so_that_an_open_descriptor_sees_it(tmp_path: Path) -> None:
    """pcs passes a temporary file and keeps reading it through its own descriptor."""
    path = tmp_path / "cib.xml"
    path.write_text(CIB % "")
    with open(path) as reader:
        for word in ("a-long-value-that-is-cut-off-again", "b"):
            call, out, err = capturing_invocation(
                "crm_attribute",
                "-n",
                "cluster-name",
                "-v",
                word,
                environ={"CIB_file": str(path), "TZ": "UTC"},
                cwd=str(tmp_path),
            )
            assert pacemaker_commands.execute(call) == 0, (out.getvalue(), err.getvalue())
            reader.seek(0)
            text = reader.read()
            assert f'value="{word}"' in text
            assert text.rstrip().endswith("</cib>")
    assert [entry.name for entry in tmp_path.iterdir()] == ["cib.xml"]


def test_a_configuration_alone_does_not_make_nodes_unclean(tmp_path: Path) -> None:
    """crmsh verifies a pending commit without the status section."""
    for status, code, expected in (("", 0, ""), ("<status/>", 78, "node1 is unclean")):
        call, out, err = capturing_invocation(
            "crm_verify", "--verbose", "-p", environ={"TZ": "UTC"}, stdin=(CIB % status).encode(), cwd=str(tmp_path)
        )
        assert pacemaker_commands.execute(call) == code, (out.getvalue(), err.getvalue())
        assert expected in err.getvalue()
