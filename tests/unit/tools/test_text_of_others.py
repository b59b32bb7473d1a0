"""In the output of every command, untrusted text cannot forge lines or control the terminal.

Machine-readable output keeps it unchanged.
"""

from __future__ import annotations

import io
import json
import shlex
from collections.abc import Iterator
from pathlib import Path
from typing import TextIO, cast

import click
import msgspec
import pytest
from lxml import etree

from quorate.cli.arbiters import format_status
from quorate.cli.wrapper import run_and_exit
from quorate.model.messages import protocol
from quorate.model.text.escaping import (
    UNSAFE_CHARACTERS,
    escape_for_terminal,
    escape_lines,
    escape_one_line,
    escape_xml,
)
from quorate.model.words.reports import format_report
from quorate.tools import pacemaker_commands
from quorate.tools.history import text as history_text
from quorate.tools.history.reader import HistoryEntry
from quorate.tools.invocation import TerminalSink, capturing_invocation
from tests.unit.tools.monitor.monitor_helpers import history, lrm, state, two_nodes

from .fake_manager import FakeManager

FORGED = "  * db\t(ocf:heartbeat:Dummy):\t Started n9"
# Line breaks, a colour code, and right-to-left text.
HOSTILE = f"x\n{FORGED}\n\x9b31m\u202egnirts\u2028\x85primitive db Dummy"
XML = HOSTILE.replace("\n", "&#10;").replace("\t", "&#9;")

RESOURCES = f"""<primitive id="a" class="ocf" provider="pacemaker" type="Dummy" description="{XML}">
<instance_attributes id="a-i"><nvpair id="a-i-1" name="state" value="{XML}"/></instance_attributes>
<meta_attributes id="a-m"><nvpair id="a-m-1" name="{XML}" value="{XML}"/>
<nvpair id="a-m-2" name="priority" value="{XML}"/></meta_attributes>
<operations><op id="a-o" name="monitor" interval="10s" description="{XML}"/></operations></primitive>
<group id="g" description="{XML}"><primitive id="b" class="ocf" provider="pacemaker" type="Dummy"/></group>
<clone id="c" description="{XML}"><primitive id="d" class="ocf" provider="pacemaker" type="Dummy"/></clone>"""
NODES = f"""<node id="1" uname="node1" description="{XML}"><instance_attributes id="n1"><nvpair id="n1-1" name="place" value="{XML}"/>
<nvpair id="n1-2" name="{XML}" value="1"/></instance_attributes></node><node id="2" uname="n{XML}"/>"""
FAILED = f'exit-reason="{XML}"'
STATES = state(
    1, lrm("1", ("a", history("a", rc=1, extra=FAILED)), ("b", history("b", "monitor", 1, 10_000, extra=FAILED)))
) + state(2)
OPTIONS = f'<nvpair id="o-1" name="cluster-name" value="{XML}"/><nvpair id="o-2" name="{XML}" value="{XML}"/>'
LOCATION = '<rsc_location id="l" rsc="a" node="node1" score="-INFINITY"/>'

FOR_PEOPLE = """
crm_mon -1V
crm_mon -1 -A -f -o -t -r -R -c -L -m 3
crm_mon -1 --group-by-node --show-detail --brief
crm_mon --simple-status
crm status
crm status full
crm configure show
crm resource status
crm resource constraints a
crm node show
crm node status
crm node server
crm history timeline
crm_resource --list
crm_resource --list-raw
crm_resource --list-operations
crm_resource --list-all-operations
crm_resource --query-xml -r a
crm_resource --why
crm_resource --constraints -r a
crm_resource --locate -r a
crm_attribute -t crm_config -n cluster-name -G
crm_attribute -t nodes -N node1 -n place -G
crm_attribute -t status -N node1 -n seen -G
attrd_updater -n seen -Q -A
crm_failcount -G -r a -N node1
crm_node -l
crmadmin -N
crm_simulate -x {file} -s -U
crm_simulate -x {file} -S
crm_verify -x {file} -V
stonith_admin --list-registered
""".strip().splitlines()


@pytest.fixture
def file(tmp_path: Path) -> Path:
    transient = (
        f'<transient_attributes id="1"><instance_attributes id="t"><nvpair id="t-1" name="seen" value="{XML}"/>'
        f'<nvpair id="t-2" name="{XML}" value="{XML}"/></instance_attributes></transient_attributes>'
    )
    text = two_nodes(
        RESOURCES,
        nodes=NODES,
        options=OPTIONS,
        constraints=LOCATION,
        states=STATES.replace("<lrm ", f"{transient}<lrm ", 1),
    )
    path = tmp_path / "cib.xml"
    who = f'<cib update-origin="{XML}" update-user="{XML}" update-client="{XML}" cib-last-written="{XML}" '.encode()
    path.write_bytes(text.replace(b"<cib ", who, 1))
    return path


def shown(file: Path, command: str, *, at_a_terminal: bool = False) -> tuple[str, str]:
    name, *args = shlex.split(command.format(file=file))
    call, out, err = capturing_invocation(name, *args, environ={"CIB_file": str(file), "USER": "root"})
    call.wall_clock = lambda: file.stat().st_mtime  # Outputs are compared, and some of them show the time.
    if at_a_terminal:
        call.out_is_tty, call.out = True, TerminalSink(out)
    pacemaker_commands.execute(call)
    return out.getvalue(), err.getvalue()


def forges(text: str) -> bool:
    return bool(UNSAFE_CHARACTERS.search(text)) or any(
        line.startswith((FORGED, "primitive db")) for line in text.splitlines()
    )


def without_documents(text: str) -> str:
    """Return the text without XML documents, which may contain any character."""
    return "" if text.startswith("<") else text.partition("Resource XML:\n")[0]


@pytest.mark.parametrize("command", FOR_PEOPLE)
def test_no_command_prints_forged_lines_or_control_characters(file: Path, command: str) -> None:
    texts = (*shown(file, command), *shown(file, command, at_a_terminal=True))
    assert any(texts), "it says something"
    assert not any(forges(without_documents(text)) for text in texts)


def test_the_text_itself_is_still_there(file: Path) -> None:
    assert r"(x\n  * db" in shown(file, "crm_mon -1")[0]
    assert r"\x9b31m\u202egnirts\u2028\x85primitive" in shown(file, "crm_mon -1 -A")[0]


@pytest.mark.parametrize(
    "command", ["cibadmin -Q", "crm_mon --output-as=xml", "crm configure show xml", "crm_resource -q -r a"]
)
def test_a_terminal_gets_a_document_that_says_the_same(file: Path, command: str) -> None:
    plain, there = shown(file, command)[0], shown(file, command, at_a_terminal=True)[0]
    assert UNSAFE_CHARACTERS.search(plain) and not UNSAFE_CHARACTERS.search(there)
    if plain.startswith("<"):
        parsed = [etree.canonicalize(text.partition("?>")[2] or text) for text in (plain, there)]
        assert parsed[0] == parsed[1]


@pytest.mark.parametrize(
    "command",
    [
        "crm_attribute -t nodes -N node1 -n place -G -q",
        "crm_resource -r a -g state",
        "crm_resource -r a -m -g priority",
        "crm configure get_property cluster-name",
        "crm resource meta a show priority",
    ],
)
def test_scripts_get_a_value_as_it_is(file: Path, command: str) -> None:
    assert shown(file, command)[0] == f"{HOSTILE}\n"
    assert shown(file, command, at_a_terminal=True)[0] == f"{escape_one_line(HOSTILE)}\n"


def test_json_is_exact(file: Path) -> None:
    data = json.loads(shown(file, "crm_mon --output-as=json")[0])
    assert HOSTILE in json.dumps(data, ensure_ascii=False).replace("\\n", "\n").replace("\\t", "\t")


def test_a_page_has_text_as_text(file: Path) -> None:
    page = shown(file, "crm_mon -1 --output-as=html -A")[0]
    assert not UNSAFE_CHARACTERS.search(page) and "<li>db" not in page


def test_a_listing_that_is_loaded_again_says_the_same(file: Path, tmp_path: Path) -> None:
    listing = shown(file, "crm configure show")[0]
    assert "xml <primitive" in listing
    (tmp_path / "listing").write_text(listing)
    before = etree.parse(file).find("configuration/resources")
    assert before is not None
    assert "ERROR" not in shown(file, f"crm configure load replace {tmp_path / 'listing'}")[1]
    after = etree.parse(file).find("configuration/resources")
    assert after is not None
    descriptions = [[element.get("description") for element in tree.iter(etree.Element)] for tree in (before, after)]
    assert descriptions[0] == descriptions[1] and HOSTILE in descriptions[0]


def test_text_from_a_manager_forges_nothing(tmp_path: Path) -> None:
    fence = protocol.FenceRecord(
        id="f",
        target="node2",
        action="off",
        client=HOSTILE,
        origin=HOSTILE,
        executor="node1",
        device=HOSTILE,
        state="success",
        reason=HOSTILE,
        cause=f"a of {HOSTILE}",
        began_at=1_799_999_000,
        ended_at=1_799_999_010,
    )
    with FakeManager(str(tmp_path)) as manager:
        manager.fences, manager.banners = (fence, msgspec.structs.replace(fence, id="g", state="failed")), (HOSTILE,)
        for command in (
            "crm_mon -1 -m 3",
            "crm_mon -1 -m 3 --show-detail",
            "crm status",
            "stonith_admin --history=*",
            "stonith_admin -H * -V",
            "crm history takeovers",
            "crm history timeline",
            "crm cluster status",
            "crm cluster health",
        ):
            name, *args = command.split()
            call, out, err = capturing_invocation(name, *args, environ={"QUORATE_RUN": str(tmp_path), "USER": "root"})
            pacemaker_commands.execute(call)
            assert "x\\n" in out.getvalue(), command
            assert not forges(out.getvalue())
            assert not forges(err.getvalue())


def test_text_from_an_arbiter_is_one_line() -> None:
    row = {
        "name": "lock",
        "kind": "lock",
        "nature": "vote",
        "votes": 1,
        "hold": False,
        "word": "",
        "counts": False,
        "last": "silent",
        "last_ms": 0,
        "holder": "",
        "detail": HOSTILE,
    }
    facts = {
        "votes": 1,
        "expected": 2,
        "needed": 2,
        "tie_breaker": "",
        "dc": "n1",
        "node": "n1",
        "deliberating": False,
        "missing": [],
        "arbiters": [row],
        "postponed": [],
        "words": {},
        "lapses": [],
    }
    assert not forges(format_status(facts))


def test_a_report_in_the_log_is_one_line() -> None:
    for code in ("agent-failed", "unknown-code"):
        assert not forges(format_report(code, {"resource": "web", "reason": HOSTILE, "error": HOSTILE}))


def test_the_history_shows_who_changed_what_in_one_line() -> None:
    entry = HistoryEntry(number="1", at=0, node="n1", user=HOSTILE, command=HOSTILE)
    assert escape_one_line(history_text.format_heading(entry)).count("\n") == 0


def streams() -> Iterator[tuple[bool, io.TextIOWrapper]]:
    for is_terminal in (False, True):
        stream = io.TextIOWrapper(io.BytesIO(), encoding="utf-8")
        stream.isatty = lambda is_terminal=is_terminal: is_terminal  # type: ignore[method-assign]
        yield is_terminal, stream


def test_every_subcommand_of_quorate_writes_to_an_escaping_stream(monkeypatch: pytest.MonkeyPatch) -> None:
    @click.command()
    def command() -> None:
        click.echo(f"\x1b[31mred\x1b[0m {HOSTILE}")
        click.echo(HOSTILE.encode())

    for is_terminal, stream in streams():
        monkeypatch.setattr("sys.stdout", cast(TextIO, stream))
        with pytest.raises(SystemExit):
            run_and_exit(command, [])
        stream.flush()
        data = cast(io.BytesIO, stream.buffer).getvalue().decode()
        text = data.removesuffix(f"{HOSTILE}\n")
        assert (
            text != data
            and ("\x1b[31mred" in text) == is_terminal
            and not UNSAFE_CHARACTERS.search(text.replace("\x1b", ""))
        )


def test_which_characters_are_escaped() -> None:
    assert escape_one_line("Grüße, 東京, שלום\tü") == "Grüße, 東京, שלום\tü"
    assert escape_one_line("a\nb\rc\x1b[2J\x9b\u202e") == r"a\nb\rc\x1b[2J\x9b\u202e"
    assert escape_lines("a\n\x00b") == "a\n\\x00b"
    assert escape_for_terminal("\x1b[1;31mred\x1b[0m \x1b[2J\x1b[8m") == "\x1b[1;31mred\x1b[0m \\x1b[2J\\x1b[8m"
    assert escape_xml('<a b="\x85\u202e"/>') == '<a b="&#x85;&#x202E;"/>'
