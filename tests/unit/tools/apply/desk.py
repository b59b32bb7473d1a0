"""Run `quorate apply` on a CIB file with fake agents. `settle` simulates the next transition in the file's status."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest
from click.testing import Result

from quorate.cli import main as command
from quorate.tools import pacemaker_commands
from quorate.tools.invocation import capturing_invocation
from tests.runner import RUNNER
from tests.unit.tools.shell.shells import Shell

_STATE = 'in_ccm="true" crmd="online" join="member" expected="member"'
CIB = f"""<cib crm_feature_set="3.20.1" validate-with="pacemaker-3.9" epoch="5" num_updates="0" admin_epoch="0" have-quorum="1" dc-uuid="1">
<configuration><crm_config><cluster_property_set id="cib-bootstrap-options">
<nvpair id="name" name="cluster-name" value="test"/><nvpair id="version" name="dc-version" value="quorate-0"/>
</cluster_property_set></crm_config>
<nodes><node id="1" uname="node1"/><node id="2" uname="node2"/></nodes><resources/><constraints/></configuration>
<status><node_state id="1" uname="node1" {_STATE}/><node_state id="2" uname="node2" {_STATE}/></status></cib>"""
WEB = """\
property stonith-enabled=false
rsc_defaults resource-stickiness=100
# what clients use
primitive address IPaddr2 params ip=10.0.0.100 \\
    op monitor interval=10s
primitive server Dummy params state=/run/one op monitor interval=10s
group web address server
location home web 50: node1
"""
SETTINGS = """\
cluster = "test"

[quorum]
two_node = true

[[nodes]]
name = "node1"
id = 1

[[nodes]]
name = "node2"
id = 2

[[links]]
name = "net0"
kind = "udp"
addresses = { node1 = "127.0.0.1", node2 = "127.0.0.2" }
"""


def document(crm: str = WEB, more: str = "", settings: str = "") -> str:
    return f"{settings}[resources]\n{more}\ncrm = '''\n{crm}'''\n"


class Desk:
    def __init__(self, directory: Path, monkeypatch: pytest.MonkeyPatch) -> None:
        self.shell = Shell(directory, CIB)
        self.file = directory / "web.toml"
        self.config = directory / "etc" / "quorate.toml"
        monkeypatch.chdir(directory)
        for name, value in {
            **self.shell.environ,
            "QUORATE_CONFIG": str(self.config),
            "QUORATE_RUN": str(directory),
        }.items():
            monkeypatch.setenv(name, value)

    def run(self, text: str | bytes | None, *options: str) -> Result:
        """Run `quorate apply` on a file with this text, or without a file if `text` is None."""
        if text is not None:
            self.file.write_bytes(text.encode() if isinstance(text, str) else text)
        words = ["apply", *options, *(() if text is None else (self.file.name,))]
        return RUNNER.invoke(command.quorate, words, standalone_mode=False, catch_exceptions=False)

    def told(self, text: str | bytes, *options: str) -> dict[str, Any]:
        result = self.run(text, "--json", *(options if "--check" in options else ("--yes", *options)))
        output: dict[str, Any] = json.loads(result.stdout)
        assert (output["exit_code"], result.stderr) == (result.return_value, "")
        return output

    def applied(self, text: str | bytes, *options: str) -> dict[str, Any]:
        """Assert that applying the text changes something and that a second run does not. Return the first result."""
        first = self.told(text, *options)
        assert (first["exit_code"], first["changed"]) == (0, True), first
        self.unchanged(text, *options)
        self.settle()
        return first

    def unchanged(self, text: str | bytes, *options: str) -> dict[str, Any]:
        before = self.files()
        output = self.told(text, *options)
        assert (output["exit_code"], output["differs"], output["changed"]) == (0, False, False), output
        assert self.files() == before
        return output

    def refused(self, text: str | bytes, *options: str, code: int = 78) -> str:
        """Assert that the text is rejected and nothing changes. Return the single error message."""
        before = self.files()
        output = self.told(text, *options)
        assert (output["exit_code"], output["changed"], output["summary"]) == (code, False, "Nothing was changed."), (
            output
        )
        assert self.files() == before
        (sentence,) = output["errors"]
        return str(sentence)

    def files(self) -> list[bytes]:
        return [path.read_bytes() for path in (self.shell.path, self.config) if path.exists()]

    def settle(self) -> None:
        self.command("crm_simulate", "--xml-file", str(self.shell.path), "--in-place", "--quiet")

    def command(self, name: str, *words: str) -> str:
        call, out, err = capturing_invocation(name, *words, environ=self.shell.environ, cwd=str(self.shell.directory))
        assert pacemaker_commands.execute(call) == 0, err.getvalue()
        return out.getvalue()

    def crm(self, line: str) -> str:
        return self.command("crm", *line.split())
