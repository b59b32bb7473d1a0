"""Tests of cluster reports: masking, the requested time range, the merged log of all nodes, and the archive."""

from __future__ import annotations

import bz2
import os
import stat
import tarfile
from pathlib import Path

import msgspec
import pytest
from lxml import etree

from quorate.model.cib.digests import parameters_digest, secure_digest
from quorate.model.cib.grammar import GRAMMAR_BY_TAG
from quorate.model.masking.masks import MaskError, SecretMasker
from quorate.model.messages import peer_requests
from quorate.model.options import CLUSTER_OPTIONS_BY_NAME, FENCING_OPTIONS_BY_NAME, RESOURCE_OPTIONS_BY_NAME
from quorate.model.secrets import names_a_secret
from quorate.model.words.english.reports import SENTENCES
from quorate.tools import pacemaker_commands
from quorate.tools.invocation import capturing_invocation
from quorate.tools.pacemaker_commands import crm_report
from quorate.tools.report import collection
from tests.build import history, live_cib, primitive
from tests.unit.core.scheduler.schedule_helpers import actions

CIB = b"""<cib><configuration><resources><primitive id="f"><instance_attributes id="i">
<nvpair id="a" name="passwd" value="hush"/><nvpair id="b" name="ip" value="10.0.0.1"/>
<nvpair id="c" name="snmp_secret_key" value="hush2"/><nvpair id="d" name="login" value="who"/>
</instance_attributes></primitive></resources></configuration></cib>"""
LOG = (
    "2026-11-21T10:00:00.000Z n1 manager notice started: before\n"
    "2026-11-21T11:00:00.500Z n1 manager error agent-failed: passwd=hush rejected, login=me\n"
    "  a line that belongs to it\n"
    "2026-11-21T12:00:00.000Z n1 manager notice stopping: after\n"
)
NOON = int(collection.line_timestamp("2026-11-21T12:00:00Z") or 0)


def test_secrets_are_hidden_by_their_names() -> None:
    text = SecretMasker(["login"]).mask_xml(CIB).decode()
    assert "hush" not in text and "who" not in text and 'value="10.0.0.1"' in text
    assert SecretMasker().mask_xml(b"<not xml passwd=hush") == b"<not xml passwd=******"


@pytest.mark.parametrize(
    ("given", "shown"),
    [
        ("passwd=hush login=me", "passwd=****** login=me"),
        ('password: "a b c", x', "password: ******, x"),
        ("OCF_RESKEY_ip=1.2.3.4", "OCF_RESKEY_ip=1.2.3.4"),
        ("client_secret = 'x y'", "client_secret = ******"),
        ('<nvpair id="a" value="hush" name="passwd"/> x', '<nvpair id="a" value="******" name="passwd"/> x'),
        ("PASSWORD=Hush;", "PASSWORD=******;"),
        ("replication_passwd=hush api_key=hush2 turkey=x", "replication_passwd=****** api_key=****** turkey=x"),
        ("key=web monkey=x", "key=****** monkey=x"),
        ('<nvpair id="a" name="key" value="hush"/>', '<nvpair id="a" name="key" value="******"/>'),
        ("bypass the cluster", "bypass the cluster"),
        ("Pass phrase: hush", "Pass phrase: ******"),
        ("accessKeyId=hush vaultToken: hush", "accessKeyId=****** vaultToken: ******"),
        (
            "fence_x --password hush --ip 10.0.0.1 --token=hush",
            "fence_x --password ****** --ip 10.0.0.1 --token=******",
        ),
        ("{'passwd': 'hu\\'sh', 'ip': '10.0.0.1'}", "{'passwd': ******, 'ip': '10.0.0.1'}"),
        (r'"{\"api_key\": \"hush hush\", \"ip\": 1}"', r'"{\"api_key\": ******, \"ip\": 1}"'),
        ("(passwd=hu,sh;hush)", "(passwd=******)"),
        ("Authorization: Bearer hush", "Authorization: ******"),
        ('keys = ["hush", "hush"]', "keys = ******"),
        ('password = """hush\nhush"""', "password = ******"),
        (r"<nvpair name=\"passwd\" value=\"hush\"/>", r"<nvpair name=\"passwd\" value=\"******\"/>"),
        ("<nvpair name='passwd' value='a>hush'/>", "<nvpair name='passwd' value=\"******\"/>"),
        ('<nvpair name="passwd" value="hus ...', '<nvpair name="passwd" value="******"'),
        (
            "+ //nvpair[@id='f-instance_attributes-key']:  @value=hu sh",
            "+ //nvpair[@id='f-instance_attributes-key']:  @value=******",
        ),
        ("a missing key:\n2026-11-21T11:00:00Z n1", "a missing key:\n2026-11-21T11:00:00Z n1"),
        ("passwd=lrm:// passwd=******", "passwd=lrm:// passwd=******"),
        ("n1 engine notice key-sends: All nodes", "n1 engine notice key-sends: All nodes"),
        ("token_ms = 3000", "token_ms = 3000"),
    ],
)
def test_secrets_in_text_are_masked(given: str, shown: str) -> None:
    assert SecretMasker().mask_text(given) == shown


@pytest.mark.parametrize(
    "held",
    [
        '<nvpair id="a" name="passwd" value="hush"/>',
        '<nvpair id="a" name="Login-Key" value="hush"/>',
        '<!-- <nvpair id="a" name="passwd" value="hush"/> -->',
        '<nvpair id="a" name="options" value="login=me password=hush"/>',
        '<expression id="a" attribute="secret" operation="eq" value="hush"/>',
        '<lrm_rsc_op id="a" exit-reason="refused: token=hush"/>',
        '<x key="hush"/>',
        "<x>password: hush</x>",
    ],
)
def test_masking_is_the_same_in_all_formats(held: str) -> None:
    masks = SecretMasker()
    document = f"<!-- passwd=hush --><cib><a>{held}</a></cib>".encode()
    for shown in (
        masks.mask_xml(document),
        masks.mask_text(document.decode()).encode(),
        masks.mask_xml(document + b"<cut"),
    ):
        assert b"hush" not in shown and b"******" in shown
    assert sum(masks.counts.values()) == 6


def test_built_in_names_are_not_masked() -> None:
    codes = {*SENTENCES}
    attributes = {name for shape in GRAMMAR_BY_TAG.values() for name in shape.attributes}
    options = {*CLUSTER_OPTIONS_BY_NAME, *RESOURCE_OPTIONS_BY_NAME, *FENCING_OPTIONS_BY_NAME}
    assert [name for name in sorted(codes | attributes | options) if names_a_secret(name)] == []


@pytest.mark.parametrize("passwd", ["hush", "changed"])
def test_a_masked_input_leads_to_the_same_decision(passwd: str) -> None:
    """A report's scheduler inputs are meant for `crm_simulate`. They cannot show whether a secret was changed."""
    parameters = {"ip": "10.0.0.1", "passwd": "hush"}
    everything, public = parameters_digest(parameters), secure_digest(parameters, ["passwd"])
    digests = f'op-digest="{everything}" op-restart-digest="{everything}" op-secure-params=" passwd " op-secure-digest="{public}"'
    pairs = "".join(
        f'<nvpair id="p-{name}" name="{name}" value="{value}"/>'
        for name, value in (parameters | {"passwd": passwd}).items()
    )
    resource = primitive("a", f'<instance_attributes id="i">{pairs}</instance_attributes>')
    status = {
        1: history("a", ("start", 0, 0)).replace("operation=", f"{digests} operation="),
        2: history("a", ("monitor", 0, 7)),
    }
    document = etree.tostring(live_cib(resource, nodes=2, status=status))
    masked = SecretMasker().mask_xml(document)
    assert b"hush" not in masked and b'transition-key="1:1:0:u' in masked
    assert (actions(etree.fromstring(document)) == set()) == (passwd == "hush")
    assert actions(etree.fromstring(masked)) == set()


@pytest.mark.parametrize("pattern", ["(", "*", "x" * 300])
def test_an_invalid_mask_is_refused(pattern: str) -> None:
    with pytest.raises(MaskError, match="regular expression|characters"):
        SecretMasker([pattern])


def node(place: Path) -> str:
    (place / "state" / "pengine").mkdir(parents=True)
    for number, hour in enumerate((-5, -1)):
        path = place / "state" / "pengine" / f"pe-input-{number}.bz2"
        path.write_bytes(bz2.compress(CIB))
        os.utime(path, (NOON + hour * 3600, NOON + hour * 3600))
    (place / "log").write_text(LOG)
    config = place / "quorate.toml"
    config.write_text(f'node = "n1"\nstate_dir = "{place}/state"\nlog_file = "{place}/log"\nrun_dir = "{place}/run"\n')
    return str(config)


def test_what_a_node_collects(tmp_path: Path) -> None:
    request = peer_requests.CollectFilesRequest(since=NOON - 5400, until=NOON - 1800)
    files = collection.collect_node_report(node(tmp_path), request, pacemaker_commands.execute)
    assert files["log.txt"].decode().splitlines() == [
        "2026-11-21T11:00:00.500Z n1 manager error agent-failed: passwd=****** rejected, login=me",
        "  a line that belongs to it",
    ]
    assert [name for name in files if name.startswith("pengine/")] == ["pengine/pe-input-1.bz2"]
    assert b"hush" not in bz2.decompress(files["pengine/pe-input-1.bz2"])
    assert b"not running" in files["cib.xml"] and b"node: n1" in files["system.txt"]
    assert files["masked.txt"].decode().splitlines() == ["passwd 2", "snmp_secret_key 1"]


def test_an_input_that_cannot_be_unpacked_is_named(tmp_path: Path) -> None:
    config = node(tmp_path)
    path = tmp_path / "state" / "pengine" / "pe-input-1.bz2"
    path.write_bytes(b"BZh9 no more")
    os.utime(path, (NOON - 3600, NOON - 3600))
    files = collection.collect_node_report(
        config,
        peer_requests.CollectFilesRequest(since=NOON - 5400, until=NOON - 1800, name_prefixes=("pengine",)),
        pacemaker_commands.execute,
    )
    assert list(files) == ["pengine/pe-input-1.bz2.DAMAGED"]


def test_only_what_is_asked_for_is_collected(tmp_path: Path) -> None:
    request = peer_requests.CollectFilesRequest(since=0, until=NOON, name_prefixes=("log.txt",), logs=("/nonexistent",))
    assert list(collection.collect_node_report(node(tmp_path), request, pacemaker_commands.execute)) == ["log.txt"]


def test_the_logs_of_all_nodes_are_merged_by_time() -> None:
    lines = collection.merge_logs(
        {
            "n2": "2026-11-21T11:00:00.200Z n2 a\n2026-11-21T11:00:01+01:00 n2 an hour earlier\n",
            "n1": "2026-11-21T11:00:00.100Z n1 b\nits second line\n2026-11-21T11:00:00.200Z n1 c\n",
        }
    )
    assert [line for _, _, line in lines] == [
        "2026-11-21T11:00:01+01:00 n2 an hour earlier",
        "2026-11-21T11:00:00.100Z n1 b",
        "its second line",
        "2026-11-21T11:00:00.200Z n1 c",
        "2026-11-21T11:00:00.200Z n2 a",
    ]


def test_differences_between_nodes_and_what_is_missing_stand_out() -> None:
    files = crm_report.assemble_report(
        {"n1": {"cib.xml": b"<a/>", "log.txt": LOG.encode()}, "n2": {"cib.xml": b"<b/>"}},
        {"n3": "it is offline"},
        since=0,
        until=NOON,
        local_node="n1",
        patterns=["stopping"],
    )
    analysis = files["analysis.txt"].decode()
    assert "n3 sent nothing: it is offline" in analysis and "cib.xml differs: n1 | n2" in analysis
    assert "agent-failed" in analysis and "stopping" in analysis and "started" not in analysis
    assert b"n3" in files["n3/MISSING.txt"]


def test_masked_values_are_summarized_by_name_and_count() -> None:
    nodes = {"n1": {"masked.txt": b"passwd 3\npass phrase 1\n"}, "n2": {"masked.txt": b"passwd 2\n"}}
    assert crm_report.format_masked_summary(nodes) == "Masked values: pass phrase (1), passwd (5)"
    assert (
        crm_report.format_masked_summary({"n1": {"masked.txt": b""}, "n2": {}}) == "Masked values: none; unknown for n2"
    )
    many = b"".join(b"key%d 1\n" % number for number in range(100))
    assert crm_report.format_masked_summary({"n1": {"masked.txt": many}}).endswith(
        ", and 70 more names (NODE/masked.txt)"
    )


def report(place: Path, *words: str) -> tuple[int, str, str]:
    environ = {"QUORATE_CONFIG": str(place / "quorate.toml"), "QUORATE_RUN": str(place / "run")}
    call, out, err = capturing_invocation("crm_report", *words, environ=environ, cwd=str(place))
    call.wall_clock = lambda: float(NOON)
    return pacemaker_commands.execute(call), out.getvalue(), err.getvalue()


def test_without_a_cluster_it_is_what_this_node_has(tmp_path: Path) -> None:
    node(tmp_path)
    code, out, err = report(tmp_path, "-f", "2h", "trouble")
    assert code == 0 and "trouble.tar.bz2" in out
    assert "The cluster is not running on this node" in err and "from this node only" in err
    assert "crm_report: Masked values: passwd (2), snmp_secret_key (1)\n" in err
    path = tmp_path / "trouble.tar.bz2"
    assert stat.S_IMODE(path.stat().st_mode) == 0o600
    with tarfile.open(path) as packed:
        names = packed.getnames()
        log = packed.extractfile("trouble/log.txt")
        assert log is not None and b"agent-failed" in log.read()
        summary = packed.extractfile("trouble/report.txt")
        assert summary is not None and b"Masked values: passwd (2)" in summary.read()
    assert {
        "trouble/report.txt",
        "trouble/analysis.txt",
        "trouble/n1/cib.xml",
        "trouble/n1/pengine/pe-input-1.bz2",
    } <= {*names}


@pytest.mark.parametrize("name", ["../../evil", "/evil", "pengine/../../evil", "", "a//b", "x\0"])
def test_files_from_a_node_stay_inside_the_report(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, name: str) -> None:
    node(tmp_path)
    sent = {"n1": {"cib.xml": b"<a/>", "pengine/pe-input-1.bz2": b"x"}, "n2": {name: b"evil", "cib.xml": b"<a/>"}}
    answers = {item: peer_requests.NodeAnswer(data=msgspec.msgpack.encode(parts)) for item, parts in sent.items()}
    monkeypatch.setattr(
        crm_report, "ask_peers", lambda *given, **more: peer_requests.PeerAnswers(node="n1", answers=answers)
    )
    code, _, err = report(tmp_path, "-f", "2h", "-d", "--dest", "tree")
    assert code == 0 and f"n2 is missing: it sent {name!r}, which is a path outside the report" in err
    assert (tmp_path / "tree/n1/pengine/pe-input-1.bz2").is_file() and not list(tmp_path.rglob("evil"))
    assert [item.name for item in (tmp_path / "tree/n2").iterdir()] == ["MISSING.txt"]


def test_a_report_is_written_as_a_directory_on_request(tmp_path: Path) -> None:
    node(tmp_path)
    assert report(tmp_path, "-f", "2h", "-S", "-d", "--dest", "tree", "-Q") == (0, f"{tmp_path}/tree\n", "")
    assert (tmp_path / "tree" / "n1" / "system.txt").is_file()


@pytest.mark.parametrize(
    ("words", "code", "said"),
    [
        ((), 64, "--from"),
        (("-f", "soon"), 64, "is not a valid time"),
        (("-f", "1h", "-t", "2h"), 64, "before the start time"),
        (("-f", "1h", "-S", "-p", "("), 64, "not a regular expression"),
        (("-f", "1h", "-S", "-L", "("), 64, "not a regular expression"),
        (("-f", "1h", "quorate.toml", "-d"), 73, "exists already"),
        (("-f", "1h", "none/there"), 73, "not a directory"),
        (("-f", "1h", "-n", "n2"), 102, "not running"),
    ],
)
def test_bad_input_makes_no_file(tmp_path: Path, words: tuple[str, ...], code: int, said: str) -> None:
    node(tmp_path)
    before = sorted(tmp_path.iterdir())
    result = report(tmp_path, *words)
    assert result[0] == code and said in result[2]
    assert sorted(tmp_path.iterdir()) == before
