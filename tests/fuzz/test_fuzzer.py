"""The fuzzer reaches every decoder, and it notices what it is meant to find."""

from __future__ import annotations

import time
import tomllib
from pathlib import Path

import msgspec
import pytest

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.model import update
from quorate.model.cib import status

from . import __main__ as runner
from . import decoder_table, decoders, makers, manager, patterns, target, values


def test_every_decoder_has_a_target_or_an_exemption() -> None:
    problems = {}
    for name in set(decoders.in_source()) - set(decoder_table.EXEMPT):
        try:
            decoders.load_decoder(name)
        except LookupError as error:
            problems[name] = str(error)
    assert problems == {}, "add these to CALLS or EXEMPT in tests/fuzz/decoder_table.py"


def test_the_table_names_only_decoders_that_exist() -> None:
    known = {*decoders.in_source(), *decoder_table.CALLS}
    assert {*decoder_table.EXEMPT, *decoder_table.REFUSALS, *decoder_table.SAMPLES, *makers.MAKERS} - known == set()


def test_a_nested_recipe_is_the_same_tree_in_both_formats() -> None:
    tree = values.Deep(2, ["txn", [values.HOLE], 1])
    expected = ["txn", [["txn", [["txn", [], 1]], 1]], 1]
    assert (
        msgspec.msgpack.decode(values.packed(tree))
        == msgspec.json.decode(values.as_bytes(values.Json(tree)))
        == expected
    )


def test_a_value_of_the_remote_node_reaches_both_members() -> None:
    cluster = manager.FuzzedCluster()
    request = {
        "type": "attribute-set",
        "serial": 1,
        "request": "@new",
        "name": update.RESULT_ATTRIBUTE,
        "value": "told",
    }
    cluster.remote_says({"type": "question", "client": 1, "uid": 0, "user": "root", "groups": [], "request": request})
    cluster.wait(1)
    told = [
        status.get_attribute(node.manager.state.cib, manager.REMOTE, update.RESULT_ATTRIBUTE)
        for node in cluster.cluster.nodes.values()
    ]
    assert told == ["told", "told"]


def test_a_disabled_part_is_a_finding() -> None:
    report = fx.Report(severity="error", code=target.PART_DISABLED, fields={})
    with pytest.raises(target.Finding, match=target.PART_DISABLED):
        manager.check_effects(0, ev.TimerFired(name="a"), [report])


def test_a_slow_step_is_a_finding(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(time, "process_time", iter((0.0, 1.5)).__next__)
    with pytest.raises(target.Finding, match="slow step"), target.timed("a"):
        pass


def test_a_round_goes_on_after_a_finding_and_keeps_its_case(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setattr(runner, "FINDINGS", tmp_path)
    cases = values.cases(values.Source.hostile_text, {"": ("a",)})
    tally = runner.Tally()
    runner.run_round(target.Target("naive", cases, lambda case: int(values.as_text(case)), examples=10), "1", tally)
    assert tally.cases["naive"] == 10 and tally.failed["naive"] > 1
    assert list(tally.findings) == list(tmp_path.iterdir()) != []


def test_a_target_that_accepts_nothing_fails_the_run(capsys: pytest.CaptureFixture[str]) -> None:
    cases = values.cases(values.Source.hostile_text, {"": ("a",)})
    tally = runner.Tally()
    runner.run_until_accepted(target.Target("open", cases, lambda case: 1, examples=2), "1", tally)
    assert runner.report([tally], "1") == 0
    runner.run_until_accepted(target.Target("signed", cases, lambda case: 0, examples=2), "1", tally)
    assert runner.report([tally], "1") == 1
    assert tally.cases == {"open": 2, "signed": 2 * runner.ATTEMPTS_MAX}
    assert "signed accepted no case" in capsys.readouterr().out


@pytest.mark.parametrize(
    "name",
    [
        "core.arbitration.disk_format:read_header",
        "model.state.files:parse_journal",
        "base.frames:FrameReader.feed",
        "model.store.won:parse_attribute",
    ],
)
def test_a_refusal_by_return_value_is_not_counted_as_accepted(name: str) -> None:
    assert decoders.load_decoder(name).run(b"\0\0\x10\0" * 300) == 0


def test_a_toml_recipe_is_the_same_tree() -> None:
    tree = {"a b": [{"c": '\0"\U0001f4a5', "d": True}], "e": -1, "f": float("inf")}
    assert tomllib.loads(values.as_text(values.Toml({**tree, "g": None}))) == tree


def test_each_exempt_regular_expression_exists() -> None:
    texts = [expression.text for expression in patterns.find_expressions()]
    assert len(texts) > 200
    assert [start for start in patterns.EXEMPT if not any(text.startswith(start) for text in texts)] == []
