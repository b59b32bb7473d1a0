"""cibsecret changes the CIB and the files in an order that never leaves a parameter without its value."""

from __future__ import annotations

from pathlib import Path

import pytest

from quorate.tools.pacemaker_commands import cibsecret
from tests.messages import has_message

from .cibsecret_helpers import CIB, Nodes


@pytest.fixture
def nodes(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Nodes:
    instance = Nodes(tmp_path)
    monkeypatch.setattr(cibsecret, "ask_peers", instance.errand)
    return instance


def test_set_get_check_delete(nodes: Nodes) -> None:
    assert nodes.run("set", "f", "password", "hush") == (0, "", "")
    assert nodes.parameter("password") == "lrm://"
    assert [store.get("f", "password") for store in nodes.stores.values()] == ["hush"] * 3
    assert nodes.run("get", "f", "password") == (0, "hush\n", "")
    assert nodes.run("check", "f", "password") == (0, "", "")
    assert nodes.run("set", "f", "password", "-", stdin=b"hush two\n")[0] == 0
    assert nodes.run("get", "f", "password")[1] == "hush two\n"
    assert nodes.run("delete", "f", "password")[0] == 0
    assert nodes.parameter("password") is None
    assert nodes.run("get", "f", "password")[0] == 105


def test_the_files_get_a_secret_before_the_cib_refers_to_it(nodes: Nodes) -> None:
    assert nodes.run("stash", "f", "key")[0] == 0
    assert nodes.seen == ["plain"] * 3 and nodes.parameter("key") == "lrm://"
    nodes.seen.clear()
    assert nodes.run("unstash", "f", "key")[0] == 0
    assert nodes.seen == ["plain"] * 3 and nodes.parameter("key") == "plain"
    assert nodes.run("get", "f", "key")[0] == 105


def test_a_node_that_is_not_up_is_named(nodes: Nodes) -> None:
    nodes.down = {"n3"}
    code, _, err = nodes.run("set", "f", "password", "hush")
    assert code == 0 and "n3 is not up: it gets the value when it comes back" in err
    nodes.down = set()
    assert nodes.run("sync")[0] == 0
    assert nodes.stores["n3"].get("f", "password") == "hush"


def test_a_damaged_value_is_found(nodes: Nodes) -> None:
    nodes.run("set", "f", "password", "hush")
    (nodes.stores["n1"].directory / "f" / "password").write_text("hash")
    code, out, err = nodes.run("check", "f", "password")
    assert code == 104 and out == "" and has_message(err, "secrets.altered") and "hash" not in err


def test_a_node_that_cannot_keep_it_leaves_the_cib_as_it_was(nodes: Nodes) -> None:
    (nodes.stores["n2"].directory).write_text("in the way")
    code, _, err = nodes.run("stash", "f", "key")
    assert code == 1 and "n2" in err and "plain" not in err
    assert nodes.parameter("key") == "plain"


@pytest.mark.parametrize(
    ("words", "code", "said"),
    [
        ((), 64, "not one of set, get"),
        (("frob", "f", "key"), 64, "frob is not one of"),
        (("get", "f"), 64, "get takes 2 arguments"),
        (("-C", "stash", "f", "key"), 64, "cannot be done with -C"),
        (("set", "f", "../x", "v"), 64, "cannot be the name of a parameter"),
        (("set", "nosuch", "key", "v"), 105, "Resource 'nosuch' not found"),
        (("set", "f", "key", "other"), 108, "another value in the CIB"),
        (("set", "f", "password", "x" * 20_000), 65, "more than 16 KiB"),
        (("stash", "f", "nosuch"), 105, "nothing to stash"),
        (("unstash", "f", "key"), 105, "nothing to unstash"),
        (("get", "f", "key"), 105, "no secret key of f"),
    ],
)
def test_bad_input_changes_nothing(nodes: Nodes, words: tuple[str, ...], code: int, said: str) -> None:
    result = nodes.run(*words)
    assert (result[0], result[1]) == (code, "") and said in result[2]
    assert nodes.cib.read_text() == CIB
    assert not any(store.all_secrets() for store in nodes.stores.values())


def test_without_a_cluster_the_exit_code_is_that_of_pacemaker(nodes: Nodes) -> None:
    nodes.down = {"n1"}
    for words in (
        ("set", "f", "password", "v"),
        ("get", "f", "key"),
        ("stash", "f", "key"),
        ("delete", "f", "x"),
        ("sync",),
    ):
        assert nodes.run(*words)[0] == 69
    assert nodes.cib.read_text() == CIB
