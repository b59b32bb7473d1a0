"""Tests of `quorate history`: entries read from the storage thread's files, diffs, restoring and forks."""

from __future__ import annotations

import json
import os
import time
from pathlib import Path

import msgspec
import pytest
from click.testing import CliRunner, Result

from quorate.cli.history import history
from quorate.core.quorum import agreement
from quorate.core.replication.stored import apply_stored_change
from quorate.host.manager.history import HistoryWriter
from quorate.model import entries
from quorate.model.cib import Cib
from quorate.model.entries import Position
from quorate.model.messages import peer_requests
from quorate.model.settings import ConfiguredNode as Member
from quorate.model.settings import Quorum
from quorate.model.settings.agreed import AgreedSettings
from quorate.model.state import history as lineages
from quorate.model.state.history import FORKS_DIRECTORY, LostChangesNote, encode_note
from quorate.tools import pacemaker_commands
from quorate.tools.failure import CommandFailed
from quorate.tools.history import restore
from quorate.tools.history.difference import format_difference
from quorate.tools.history.reader import OFFLINE_NOTE, OLDEST_NOTE, UNREADABLE_NOTE, ConfigurationHistory, _change_entry
from quorate.tools.history.text import format_heading
from quorate.tools.report import collection
from quorate.tools.report.excerpts import log_excerpt
from tests import build

NOON = 1_795_262_400  # 2026-11-21 12:00:00 UTC


class Node:
    """Writes the history files as the manager of one node does."""

    def __init__(self, state: Path) -> None:
        state.mkdir()
        self.state = state
        self.book = HistoryWriter(state / "history")
        self.cib = Cib.empty()
        self.at, self.index = NOON, 0
        self.behind: lineages.Lineages = ()
        self.save()

    def change(
        self, xml: str, section: str = "resources", *, command: str = "crm configure", whole: bool = False
    ) -> None:
        self.index, self.at = self.index + 1, self.at + 3600
        change = entries.Change(
            request_id=f"r{self.index}",
            origin="n1",
            client="crm",
            user="root",
            kind="modify",
            section=section,
            xml=xml.encode(),
            allow_create=True,
            at=self.at,
            command=command,
        )
        assert apply_stored_change(self.cib, change) == ""
        position = Position(1_000_000, self.index)
        self.behind = lineages.with_change(self.behind, position, change.request_id)
        if whole:
            self.save(entries.encode_change(msgspec.structs.replace(change, xml=None)))
        else:
            self.book.add_changes([(position, entries.encode_change(change))])

    def save(self, change: bytes = b"", fork: str = "") -> None:
        document = self.cib.serialize() + lineages.format_lineages_comment(self.behind)
        self.book.add_snapshot(Position(1_000_000, self.index), document, change, fork, self.at)

    def keep_fork(self, name: str, cib: Cib, base: int) -> None:
        forks = self.state / "cib" / FORKS_DIRECTORY
        forks.mkdir(parents=True)
        (forks / f"{name}.xml").write_bytes(cib.serialize(pretty=True))
        (forks / f"{name}.lost").write_bytes(
            encode_note(LostChangesNote(replaced_at=self.at, common_position=Position(1_000_000, base)))
        )


def changed(xml: str, section: str = "resources") -> entries.Change:
    """Return a change that was made on another node."""
    return entries.Change(
        request_id=xml,
        origin="n2",
        client="crm",
        user="root",
        kind="modify",
        section=section,
        xml=xml.encode(),
        allow_create=True,
        at=NOON,
    )


def dummy(name: str, **values: str) -> str:
    return f"<resources>{build.primitive(name, build.parameters(name, **values) if values else '', 'ocf:quorate:Dummy')}</resources>"


@pytest.fixture
def node(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Node:
    monkeypatch.setenv("TZ", "UTC")
    time.tzset()
    config = tmp_path / "quorate.toml"
    config.write_text(build.settings_toml(f'state_dir = "{tmp_path}/state"\n'))
    monkeypatch.setenv("QUORATE_CONFIG", str(config))
    monkeypatch.setenv("QUORATE_RUN", str(tmp_path / "run"))
    return Node(tmp_path / "state")


def run(*words: str) -> Result:
    return CliRunner().invoke(history, list(words), standalone_mode=False)


def test_each_change_is_listed_with_time_author_command_and_difference(node: Node) -> None:
    node.change(dummy("web", state="/a"), command="crm configure primitive web")
    node.change(dummy("web", state="/b"), command="crm_resource -r web -p state -v /b", whole=True)
    out = run().output
    assert "1  2026-11-21 13:00:00  root@n1  crm configure primitive web" in out
    assert "+ primitive web ocf:quorate:Dummy" in out
    assert "2  2026-11-21 14:00:00  root@n1  crm_resource -r web -p state -v /b" in out
    changed = out[out.index("14:00:00") :].splitlines()[1:4]
    assert [line.strip() for line in changed] == [
        "primitive web ocf:quorate:Dummy",
        '-     params state="/a"',
        '+     params state="/b"',
    ]
    assert OLDEST_NOTE in out


def test_a_change_of_any_node_attribute_names_its_user(node: Node) -> None:
    """Database agents call `crm_attribute` in this way, but so do administrators."""
    pair = '<nvpair id="a-1" name="{}" value="1"/>'
    for number, name in enumerate(("data-status", "standby"), 1):
        xml = (
            f'<nodes><node id="1"><instance_attributes id="a">{pair.format(name)}</instance_attributes></node></nodes>'
        )
        written = msgspec.structs.replace(changed(xml, "nodes"), command=f"crm_attribute -n {name}", origin="n1")
        heading = format_heading(_change_entry(entries.encode_change(written), Position(1, number), 1))
        assert "root@n1  crm_attribute" in heading


def test_secrets_are_masked(node: Node) -> None:
    node.change(dummy("fence", passwd="hush"))
    node.change(dummy("fence", passwd="hush2"))
    assert "hush" not in run().output and "******" in run("show", "1").output


def test_a_report_has_the_changes_of_its_time(node: Node) -> None:
    for name in ("a", "b", "c"):
        node.change(dummy(name, community="hush"))
    request = peer_requests.CollectFilesRequest(since=NOON + 7200, until=NOON + 8000, name_prefixes=("changes",))
    text = collection.collect_node_report(os.environ["QUORATE_CONFIG"], request, pacemaker_commands.execute)[
        "changes.txt"
    ].decode()
    assert "+ primitive b" in text and "primitive a" not in text and "primitive c" not in text and "hush" not in text


def test_a_time_selects_the_configuration_in_force_then(node: Node) -> None:
    for name in ("a", "b", "c"):
        node.change(dummy(name))
    book = ConfigurationHistory(node.state / "history")
    selected = [book.entry_at_time(NOON + later) for later in (0, 3600, 7000, 10**6)]
    assert [entry.number for entry in selected if entry is not None] == ["0", "1", "1", "3"]
    assert book.entry_at_time(NOON - 1) is None
    assert "nothing as old as '2020-01-01'; the history of this node begins at 2026-11-21 12:00:00" in failed(
        "show", "2020-01-01"
    )
    assert "There is no entry 77" in failed("show", "77")
    assert "is not a valid time" in failed("show", "some", "day")


def failed(*words: str) -> str:
    result = run(*words)
    assert result.return_value not in (0, None)
    return result.stderr


def test_changes_made_while_the_node_was_offline_are_one_entry(node: Node) -> None:
    node.change(dummy("a"))
    assert apply_stored_change(node.cib, changed(dummy("b"))) == ""
    node.behind = lineages.with_change(node.behind, Position(1_000_000, 2), "x")
    node.book = HistoryWriter(node.state / "history")
    node.save()
    node.save()
    *_, last = ConfigurationHistory(node.state / "history").latest_changes(5)
    assert last.note == OFFLINE_NOTE and format_difference(Cib.parse(b"<cib><configuration/></cib>"), last.cib)
    assert len(ConfigurationHistory(node.state / "history").latest_changes(5)) == 3


def test_entries_continue_across_files(node: Node, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("quorate.host.manager.history.HISTORY_FILE_BYTES", 1)
    for number in range(6):
        node.change(dummy(f"r{number}"), whole=number % 2 == 0)
    assert len(list((node.state / "history").iterdir())) == 4
    book = ConfigurationHistory(node.state / "history")
    assert [entry.number for entry in book.latest_changes(3)] == ["4", "5", "6"]
    assert all(entry.compressed_previous_cib for entry in book.latest_changes(3))
    book.read_all()
    assert [entry.number for entry in book.entries] == [str(number) for number in range(7)]


def test_damage_loses_the_diffs_up_to_the_next_snapshot(node: Node) -> None:
    for name in ("a", "b", "c"):
        node.change(dummy(name))
    (path,) = (node.state / "history").iterdir()
    before = path.read_bytes()
    marks = [at for at in range(len(before)) if before.startswith(b"\xffQH1", at)]
    path.write_bytes(before[: marks[2] + 30] + b"??" + before[marks[2] + 32 :])
    node.book = HistoryWriter(node.state / "history")
    node.change(dummy("d"))
    node.index += 1
    node.behind = lineages.with_change(node.behind, Position(1_000_000, node.index), "r")
    node.save()
    out = run().output
    assert "this record is damaged" in out and "a change before it is damaged" in out and UNREADABLE_NOTE in out
    assert [entry.number for entry in ConfigurationHistory(node.state / "history").latest_changes(9)] == [
        "0",
        "1",
        "",
        "",
        "4",
    ]
    with pytest.raises(CommandFailed, match="cannot be rebuilt: a change before it is damaged"):
        assert ConfigurationHistory(node.state / "history").latest_changes(2)[0].cib


NODES = """<nodes><node id="1" uname="n1"><instance_attributes id="a-{0}"><nvpair id="s-{0}" name="rack" value="{0}"/>
</instance_attributes></node>{1}</nodes>"""


def test_restoring_leaves_nodes_votes_and_status_as_they_are(node: Node) -> None:
    node.change(NODES.format("old", '<node id="2" uname="n2"/>'), "nodes")
    past = node.cib.copy()
    present = Cib.empty()
    assert apply_stored_change(present, changed(NODES.format("new", '<node id="3" uname="n3"/>'), "nodes")) == ""
    present.status.append(present.status.makeelement("node_state", {"id": "1", "uname": "n1"}))
    present.invalidate_caches()
    staged = restore.stage_change(present, restore.with_past_configuration(present, past), NOON)
    assert staged is not None
    assert [element.get("uname") for element in staged.new_cib.configuration.iterfind("nodes/node")] == ["n1", "n3"]
    assert staged.new_cib.find_id("s-old") is not None and staged.new_cib.find_id("s-new") is None
    assert len(staged.new_cib.status) == 1


def test_a_single_section_is_restored_and_an_invalid_result_is_reported(node: Node) -> None:
    node.change(dummy("a"))
    past = node.cib.copy()
    node.change("<resources/>", "resources")
    node.cib.configuration.find("resources").clear()  # type: ignore[union-attr]
    node.cib.invalidate_caches()
    node.change(dummy("b"))
    node.change('<constraints><rsc_location id="l" rsc="b" node="n1" score="1"/></constraints>', "constraints")
    with pytest.raises(CommandFailed, match="would refuse this: .*give other sections with it, or fewer"):
        restore.stage_change(node.cib, restore.with_past_configuration(node.cib, past, ["resources"]), NOON)
    staged = restore.stage_change(node.cib, restore.with_past_configuration(node.cib, past, ["constraints"]), NOON)
    assert staged is not None and staged.new_cib.find_id("l") is None and staged.new_cib.find_id("b") is not None
    assert restore.stage_change(node.cib, restore.with_past_configuration(node.cib, node.cib), NOON) is None


def test_cluster_settings_are_described_but_never_restored(node: Node) -> None:
    first = AgreedSettings(
        cluster="web",
        nodes=(Member(name="n1", id=1),),
        links=(),
        engine="heartbeat",
        token_ms=1000,
        quorum=Quorum(),
        epoch=1,
        cluster_id="mine",
    )
    second = msgspec.structs.replace(first, token_ms=2000, epoch=2, previous_settings=first)
    past = node.cib.copy()
    docs = []
    for agreed in (first, second):
        assert (
            apply_stored_change(
                past, agreement.settings_change_entry(agreed, request="", node="n1", at=NOON, client="quorate-core")
            )
            == ""
        )
        docs.append(past.copy())
    assert format_difference(*docs) == ["+ settings: token_ms is 2000 instead of 1000"]
    assert format_difference(node.cib, docs[0]) == []
    assert restore.stage_change(node.cib, restore.with_past_configuration(node.cib, docs[1]), NOON) is None


def test_changes_of_a_fork_are_merged_with_later_ones(node: Node) -> None:
    node.change(dummy("common"))
    base = node.cib.copy()
    fork, present = base.copy(), base.copy()
    for cib, name in ((fork, "mine"), (present, "theirs")):
        assert apply_stored_change(cib, changed(dummy(name))) == ""
    staged = restore.stage_change(present, restore.merge_fork(present, base, fork), NOON)
    assert staged is not None and staged.diff_lines == ["+ primitive mine ocf:quorate:Dummy"]
    assert {element.get("id") for element in staged.new_cib.configuration.iter("primitive")} == {
        "common",
        "mine",
        "theirs",
    }


def test_a_loss_is_reported_until_it_is_reviewed(node: Node) -> None:
    node.change(dummy("common"))
    fork = node.cib.copy()
    assert apply_stored_change(fork, changed(dummy("mine"))) == ""
    node.keep_fork("fork-1000000-1-ab", fork, base=1)
    assert "fork-1000000-1-ab: changes that the cluster does not have. NOBODY HAS LOOKED AT THEM" in run().output
    shown = run("show", "fork-1000000-1-ab").output
    assert "+ primitive mine" in shown and "common" not in shown
    assert "NOBODY" not in run().output and "fork-1000000-1-ab" in run().output
    assert os.stat(node.state / "cib/forks/fork-1000000-1-ab.lost").st_mode & 0o777 == 0o600


@pytest.mark.parametrize("name", ["fork-9-9-zz", "fork-../../x"])
def test_a_fork_that_is_not_here_is_named(node: Node, name: str) -> None:
    assert name in failed("show", name)


def test_an_entry_and_a_difference_are_printed_as_json_without_secrets(node: Node) -> None:
    node.change(dummy("web", state="/a"), command="crm configure primitive web")
    node.change(dummy("web", state="/b", password="hunter2"), command="crm configure edit", whole=True)
    shown, compared = run("show", "2", "--json"), run("--json", "diff", "1", "2")
    assert json.loads(shown.stdout)["command"] == "crm configure edit"
    assert compared.return_value == 1 and any("/b" in line for line in json.loads(compared.stdout)["difference"])
    assert "hunter2" not in shown.stdout + compared.stdout


def test_a_report_masks_the_passwords_that_agents_have_logged(tmp_path: Path) -> None:
    node = Node(tmp_path / "state")
    node.change(dummy("shop", passwd="Tr0ub4dor", fake="lrm://", test_passwd="shop"))
    (node.state / "secrets/shop").mkdir(parents=True)
    (node.state / "secrets/shop/fake").write_text("tiger")
    log, config = tmp_path / "log", tmp_path / "quorate.toml"
    log.write_text("2026-11-21T13:00:00Z shop refused Tr0ub4dor and tiger\n")
    config.write_text(f'state_dir = "{node.state}"\nlog_file = "{log}"\n')
    request = peer_requests.CollectFilesRequest(since=NOON, until=node.at, name_prefixes=("log.txt",))
    files = collection.collect_node_report(str(config), request, pacemaker_commands.execute)
    assert files["log.txt"].endswith(b"shop refused ****** and ******\n")
    assert log_excerpt(str(log), NOON, node.at, node.state).lines == (files["log.txt"].decode().strip(),)


def test_a_restore_names_the_secret_that_it_keeps_for_a_mask(tmp_path: Path) -> None:
    node, codes = Node(tmp_path / "state"), []
    node.change(dummy("shop", passwd="******"))
    past = node.cib.copy()
    node.change(dummy("shop", passwd="tiger"))
    restored = restore.with_past_configuration(node.cib, past, report=lambda note: codes.append(note.code))
    assert b"tiger" in restored.serialize() and codes == ["state.mask-kept"]
