"""Run the examples in the help of the compatible commands on a simulated cluster, and check what each achieves."""

from __future__ import annotations

import re
import shlex
import syslog
import time
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

import pytest

from generators import roff
from generators.man_pages import help_table
from quorate.model.ids import SECOND
from quorate.simulation.cluster import SimulatedCluster
from quorate.tools import pacemaker_commands
from quorate.tools.invocation import AGENT_COMMANDS, COMPAT_COMMANDS, capturing_invocation
from quorate.tools.pacemaker_commands import cibsecret, dlm_stonith
from tests import REPO_ROOT

from .pacemaker_commands.cibsecret_helpers import Nodes
from .served_cluster import format_settings, served, start_cluster, wait

NODES = ("n1", "n2", "n3")
COMMANDS = (*COMPAT_COMMANDS, *AGENT_COMMANDS)


class Outcome(NamedTuple):
    pattern: str  # a regular expression that is searched for in the output
    query: str = ""  # the command whose output is searched; by default the example itself
    code: int = 0  # the example's exit code
    setup: tuple[str, ...] = ()  # commands that run before the example


LOCATE = "crm_resource -r web --locate"
CONSTRAINTS = "cibadmin -Q -o constraints"
FAIL = ("crm_resource -r web --fail",)
EDIT = ("cibadmin -Q > old.xml", "cibadmin -Q > new.xml", "CIB_file=new.xml crm_attribute -N n1 -n rack -v west")
ADD_RULE = (
    """cibadmin -C -o constraints -X '<rsc_location id="l" rsc="web"><rule id="office-hours" score="1">
    <date_expression id="e" operation="date_spec"><date_spec id="s" hours="9-16" weekdays="1-5"/></date_expression>
    </rule></rsc_location>'""",
)
ADD_TICKET = ("""cibadmin -C -o constraints -X '<rsc_ticket id="t" rsc="web" ticket="shop"/>'""",)
OUTCOMES = {
    "attrd_updater": [Outcome("uplinks.*: 2", "crm_mon -1 -A"), Outcome('host="n1" value="2"')],
    "cibadmin": [
        Outcome('^<resources>.*id="web"'),
        Outcome("web-n2", CONSTRAINTS),
        Outcome("^(?!.*web-n2)<", CONSTRAINTS),
    ],
    "cibsecret": [Outcome("^lrm://$", "crm_resource -r web -g password"), Outcome("^sesame$")],
    "corosync-cfgtool": [Outcome("LINK ID 0 udp.*localhost")],
    "corosync-cmapctl": [Outcome("^demo$"), Outcome(r"127\.0\.0\.3")],
    "corosync-quorumtool": [Outcome("Total votes: +3\nQuorum: +2")],
    "crm": [Outcome("primitive web"), Outcome("on: n2", LOCATE)],
    "crm_attribute": [
        Outcome('name="rack"', "cibadmin -Q -o nodes"),
        Outcome("^east$"),
        Outcome("management is DISABLED", "crm_mon -1"),
    ],
    "crm_diff": [Outcome("^<diff.*west", code=1, setup=EDIT), Outcome("^<cib.*west")],
    "crm_error": [Outcome("^No such object$")],
    "crm_failcount": [Outcome("value=1$", setup=FAIL), Outcome("^0$", "crm_failcount -Gq -r web -N n1")],
    "crm_master": [Outcome("^100$", "crm_attribute --promotion db -Gq")],
    "crm_mon": [Outcome("Full List.*fail-count=1", setup=FAIL), Outcome(r'^\{.*"web"')],
    "crm_node": [Outcome("3 n3 member"), Outcome("^1$")],
    "crm_report": [Outcome(r"/outage\.tar\.bz2")],
    "crm_resource": [
        Outcome("on: n2", LOCATE),
        Outcome("^(?!.*cli-prefer)<", CONSTRAINTS),
        Outcome("^0$", "crm_failcount -Gq -r web -N n2", setup=FAIL),
        Outcome("NOT running", LOCATE),
    ],
    "crm_rule": [Outcome("satisfies", setup=ADD_RULE)],
    "crm_shadow": [Outcome("export CIB_shadow=draft"), Outcome("on: n1", LOCATE), Outcome("on: n2", LOCATE)],
    "crm_simulate": [Outcome(r"Fence \(reboot\) n1.*Move +web"), Outcome("web allocation score on n1")],
    "crm_standby": [Outcome("on: n[23]", LOCATE), Outcome("^off$", "crm_standby -N n1 -Gq")],
    "crm_ticket": [
        Outcome("running on", LOCATE, setup=ADD_TICKET),
        Outcome("NOT running", LOCATE),
    ],
    "crm_verify": [
        Outcome("^(?!.*(error|warning):)"),
        Outcome(
            "error: .*no fence device",
            code=78,
            setup=("cibadmin -Q > new.xml", """CIB_file=new.xml cibadmin -d -f -A '//primitive[@class="stonith"]'"""),
        ),
    ],
    "crmadmin": [Outcome("^n[123]$"), Outcome("on n1 .*: ok")],
    "dlm_stonith": [Outcome("last fenced", "stonith_admin --last n3")],
    "iso8601": [Outcome("ends at: 2030-06-03 00:00:00Z")],
    "stonith_admin": [
        Outcome("1 fence device found"),
        Outcome("last fenced", "stonith_admin --last n3"),
        Outcome("reboot of n3 successful.*device="),
    ],
}


def run(directory: Path, line: str) -> tuple[int, str]:
    """Return the exit code and output of a line, which may begin with `NAME=VALUE` and end with a redirection."""
    words = shlex.split(line)
    environ = {"QUORATE_CONFIG": str(directory / "quorate.toml"), "TZ": "UTC"}
    environ |= dict.fromkeys(("QUORATE_RUN", "CIB_shadow_dir"), str(directory))
    if "=" in words[0]:
        name, value = words.pop(0).split("=")
        environ[name] = value
    redirections = {}
    if words[-2] in ("<", ">"):
        *words, operator, file = words
        redirections[operator] = directory / file
    stdin = redirections["<"].read_bytes() if "<" in redirections else b""
    call, out, err = capturing_invocation(*words, environ=environ, stdin=stdin, cwd=str(directory))
    code = pacemaker_commands.execute(call)
    if ">" in redirections:
        redirections[">"].write_text(out.getvalue())
    return code, out.getvalue() + err.getvalue()


@pytest.fixture
def directory(tmp_path: Path) -> Path:
    settings = re.sub(r'name = "n(\d)"', r"\g<0>\nid = \1", format_settings(tmp_path, NODES))
    (tmp_path / "quorate.toml").write_text(settings)
    (tmp_path / "password.txt").write_text("sesame\n")
    return tmp_path


@pytest.fixture
def cluster(directory: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[SimulatedCluster]:
    """Serve a cluster that runs web on n1. A command that sleeps advances the simulated time."""
    cluster = start_cluster(directory, NODES, (directory / "quorate.toml").read_text())
    monkeypatch.setattr(cibsecret, "ask_peers", Nodes(directory).errand)
    monkeypatch.setattr(syslog, "syslog", lambda priority, text: None)
    monkeypatch.setattr(time, "sleep", lambda _: wait(cluster, 1))
    monkeypatch.setattr(dlm_stonith, "_boottime", lambda: cluster.world.now / SECOND)
    with served(cluster, directory):
        for action in ("--move --node n1 --force", "--wait", "--clear"):
            assert run(directory, f"crm_resource -r web {action}")[0] == 0
        yield cluster


@pytest.mark.parametrize("name", COMMANDS)
def test_the_examples_do_what_they_say(name: str, directory: Path, cluster: SimulatedCluster) -> None:
    for example, outcome in zip(help_table(name).examples, OUTCOMES[name], strict=True):
        for line in outcome.setup:
            code, output = run(directory, line)
            assert code == 0, (line, output)
            wait(cluster, 3)
        code, output = run(directory, example.line)
        assert code == outcome.code, (example.line, output)
        if outcome.query:
            wait(cluster, 3)
            code, output = run(directory, outcome.query)
            assert code == 0, (outcome.query, output)
        assert re.search(outcome.pattern, output, re.DOTALL), (example.line, output)


@pytest.mark.parametrize("name", COMPAT_COMMANDS)
def test_the_help_and_the_man_page_show_the_examples(name: str, directory: Path) -> None:
    code, output = run(directory, f"{name} --help")
    examples = help_table(name).examples
    assert code == 0 and examples
    for example in examples:
        assert example.line in output
        assert roff.escape(example.line) in (REPO_ROOT / f"share/man/man8/{name}.8").read_text()


@pytest.mark.parametrize(
    ("name", "texts"),
    [
        ("crm_attribute", ["--list-options"]),
        ("crm_mon", ["--fence-history", "--output-as="]),
        ("crm_resource", ["--expired", "--digests"]),
        ("stonith_admin", ["--history", "--broadcast", "--cleanup"]),
    ],
)
def test_the_help_has_what_pcs_searches_it_for(name: str, texts: list[str], directory: Path) -> None:
    output = run(directory, f"{name} --help-all")[1]
    assert [text for text in texts if text not in output] == []
