"""cibsecret: the CIB and the files change in an order that never leaves a parameter without its value."""

from __future__ import annotations

import io
from collections.abc import Mapping
from pathlib import Path

import pytest
from lxml import etree

from quorate.host.secrets import SecretError, SecretStore
from quorate.model.messages import courier
from quorate.model.messages.courier import NodeAnswer, PeerAnswers
from quorate.tools import pacemaker_commands
from quorate.tools.failure import CommandFailed
from quorate.tools.invocation import captured
from quorate.tools.pacemaker_commands import cibsecret

CIB = """<cib crm_feature_set="3.16.1" validate-with="pacemaker-3.9" epoch="1" num_updates="0" admin_epoch="0"><configuration>
<crm_config/><nodes/><resources><primitive id="f" class="stonith" type="fence_x"><instance_attributes id="f-p">
<nvpair id="f-p-login" name="login" value="admin"/><nvpair id="f-p-key" name="key" value="plain"/></instance_attributes>
</primitive></resources><constraints/></configuration><status/></cib>"""


class Nodes:
    """A store for each node, asked without a network; `seen` is what the CIB said when a value was kept or dropped."""

    def __init__(self, place: Path) -> None:
        self.cib = place / "cib.xml"
        self.cib.write_text(CIB)
        self.stores = {name: SecretStore(place / name) for name in ("n1", "n2", "n3")}
        self.down: set[str] = set()
        self.seen: list[str | None] = []

    def errand(
        self, _: Mapping[str, str], work: courier.Work, nodes: tuple[str, ...] | None, **__: object
    ) -> PeerAnswers:
        if "n1" in self.down:
            raise CommandFailed(102, "The cluster is not running on this node")
        answers = {}
        for name in self.stores if nodes is None else nodes:
            if name in self.down:
                answers[name] = courier.refusal(courier.NOT_UP)
                continue
            try:
                match work:
                    case courier.KeepSecrets():
                        self.seen.append(self.parameter("key"))
                        answer: object = self.stores[name].keep(work.secrets)
                    case courier.ReadSecret():
                        answer = self.stores[name].get(work.resource, work.parameter)
                    case _:
                        answer = self.stores[name].all()
                answers[name] = NodeAnswer(data=courier.encode(answer))
            except SecretError as error:
                answers[name] = courier.refusal(error.said)
        return PeerAnswers(node="n1", answers=answers)

    def parameter(self, name: str) -> str | None:
        found = etree.parse(self.cib).getroot().find(f".//primitive/instance_attributes/nvpair[@name='{name}']")
        return None if found is None else found.get("value")

    def run(self, *words: str, stdin: bytes = b"") -> tuple[int, str, str]:
        call, out, err = captured("cibsecret", *words, environ={"CIB_file": str(self.cib)}, stdin=stdin)
        code = pacemaker_commands.execute(call)
        assert isinstance(out, io.StringIO)
        return code, out.getvalue(), err.getvalue()


@pytest.fixture
def nodes(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Nodes:
    made = Nodes(tmp_path)
    monkeypatch.setattr(cibsecret, "ask_peers", made.errand)
    return made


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


def test_the_files_have_it_before_the_cib_asks_for_it(nodes: Nodes) -> None:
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
    assert code == 104 and out == "" and "digest differs" in err and "hash" not in err


def test_a_node_that_cannot_keep_it_leaves_the_cib_as_it_was(nodes: Nodes) -> None:
    (nodes.stores["n2"].directory).write_text("in the way")
    code, _, err = nodes.run("stash", "f", "key")
    assert code == 1 and "n2" in err and "plain" not in err
    assert nodes.parameter("key") == "plain"


@pytest.mark.parametrize(
    ("words", "code", "said"),
    [
        ((), 64, "none of set, get"),
        (("frob", "f", "key"), 64, "frob is none of"),
        (("get", "f"), 64, "get takes 2 words"),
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
    assert not any(store.all() for store in nodes.stores.values())


def test_without_a_cluster_the_peers_code(nodes: Nodes) -> None:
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
