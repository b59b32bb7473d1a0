"""A document with an error gets one sentence with the location and remedy.

Documents are read however editors save them.
"""

from __future__ import annotations

import json
import tomllib

import pytest

from quorate.model.settings import SettingsError
from quorate.tools.apply.document import parse_document

from .desk import SETTINGS, WEB, Desk, document

WHOLE = document(settings=SETTINGS)


@pytest.mark.parametrize(
    ("right", "wrong", "sentence"),
    [
        ("[resources]", "[resource]", "web.toml, line 18: resource: unknown key; did you mean 'resources'?"),
        ("two_node", "two_nodes", "line 4: quorum.two_nodes: unknown key; did you mean 'two_node'?"),
        ('name = "node1"', 'nmae = "node1"', "line 7: nodes[1].nmae: unknown key; did you mean 'name'?"),
        ("crm =", "cmr =", "line 20: resources.cmr: unknown key; did you mean 'crm'?"),
        ("[quorum]", "prune = true\n[quorum]", "line 3: prune: unknown key; it belongs"),
        (
            "[quorum]",
            'node = "node1"\n[quorum]',
            "line 3: node: the document is the same for all nodes; remove this line",
        ),
        (
            "crm =",
            'absent = "web"\ncrm =',
            'resources.absent: it is not a list of names; write it like absent = ["web"]',
        ),
        ("crm =", 'absent = ["web"]\ncrm =', "web is defined, and is also in absent"),
        ("crm =", 'absent = ["node2"]\ncrm =', "node2 is a node"),
        ("crm =", 'stopped = ["wbe"]\ncrm =', "there is no resource wbe; did you mean web?"),
        ('"test"', '"shop"', "web.toml is for the cluster shop, and this is test"),
        ("state=", "stat=", "line 26: server: parameter 'stat' is not known; did you mean state?"),
        (
            "stickiness",
            "stickyness",
            "line 22: rsc-options: unknown attribute 'resource-stickyness'; did you mean resource-stickiness?",
        ),
        ("group web", "gruop web", "line 27: 'gruop' does not begin a configuration object; did you mean group?"),
        ("address server", "address sever", "line 27: web: there is no resource sever; did you mean server?"),
        ("50: node1", "50: nod1", "line 28: home: the cluster has no node nod1; check the name with `crm node show`"),
        (
            "group web",
            "node nod2 attributes standby=on\ngroup web",
            "line 27: there is no node nod2; did you mean node2?",
        ),
        ("group web", "node node2 attributes standby=of\ngroup web", "line 27: standby=of is neither on nor off"),
        ("group web", "primitive server Dummy\ngroup web", "line 27: server is defined in line 26 already"),
    ],
)
def test_a_mistake_is_one_sentence(desk: Desk, right: str, wrong: str, sentence: str) -> None:
    assert sentence in desk.refused(WHOLE.replace(right, wrong))


@pytest.mark.parametrize(
    ("text", "sentence"),
    [
        ("", "it is empty"),
        (WEB, "it has only crm text; put it below [resources]"),
        ("---\ncluster: test\n", "it looks like YAML"),
        ("<cib/>", "it looks like XML"),
        ("token_ms = 2000\n", "token_ms: a document has all settings or none"),
        ("[resources]\nprune = true\n", "it would remove everything"),
        ('{"resources": {"crm":\n"",}}', "line 2: it is not valid JSON"),
        ('{"cluster": "a", "cluster": "b"}', "the key cluster appears twice"),
        ('{"resources": {"crm": "\\n\\nprimitve a Dummy"}}', "resources.crm, line 3:"),
        (WHOLE[:-30], "TOML"),
        (b"# caf\xe9\n" + WHOLE.encode(), "UTF-8"),
    ],
)
def test_input_that_is_not_a_document_is_refused(desk: Desk, text: str | bytes, sentence: str) -> None:
    assert sentence in desk.refused(text)


def test_a_file_that_is_not_there(desk: Desk) -> None:
    done = desk.run(None, "--check", "absent.toml")
    assert done.return_value == 66 and done.stderr.startswith("error: absent.toml cannot be read: No such file")


def test_a_custom_name_needs_force_only_once(desk: Desk) -> None:
    own = WEB.replace("address server", "address server meta priorities=1")
    assert "did you mean priority?" in desk.refused(document(own))
    desk.applied(document(own), "--force")
    desk.applied(document(own.replace("priorities=1", "priorities=2")))


@pytest.mark.parametrize(
    "saved",
    [
        WHOLE.encode("utf-8-sig"),
        WHOLE.replace("\n", "\r\n").encode("utf-16"),
        WHOLE.replace("\n", "  \r\n").encode(),
        WHOLE.replace(" = ", "\u00a0=\u00a0").replace("op monitor", "op\u00a0monitor").encode(),
        WHOLE.rstrip().encode(),
        WHOLE.replace("'''", '"""').encode(),
        json.dumps(tomllib.loads(WHOLE) | {"arbiters": None}).encode(),
    ],
)
def test_files_saved_by_different_editors_are_equivalent(desk: Desk, saved: bytes) -> None:
    desk.applied(WHOLE)
    desk.unchanged(saved)
    assert desk.told(saved, "--check", "--local", "--node", "node2")["machine"]["nodes"] == ["node1", "node2"]


@pytest.mark.parametrize("text", ["\x85", "\u00a0\n", "# a comment with a control character: \x01\n"])
def test_a_faulty_file_without_any_statement_is_refused(text: str) -> None:
    with pytest.raises(SettingsError):
        parse_document(text.encode(), "cluster.toml")
