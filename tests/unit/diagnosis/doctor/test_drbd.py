"""Tests of the findings about DRBD, on output that `make soak ONLY=drbd PART=scripted` has recorded from DRBD 8.4.11."""

from __future__ import annotations

from pathlib import Path

import msgspec
import pytest

from quorate.base.drbd import drbd8_resources
from quorate.diagnosis.doctor import (
    DoctorFacts,
    Finding,
    MachineFacts,
    PeerFacts,
    RunningClusterFacts,
    Severity,
    drbd,
    examine_cluster,
)
from quorate.migration.steps import check_safe_to_manage
from quorate.model.cib import Cib
from quorate.model.storage.drbd import DrbdReport, DrbdSettings, parse_resources, parse_settings
from quorate.model.words import LANGUAGES, can_localize, in_words
from quorate.tools.failure import CommandFailed, Exit

from .clusters import facts, status
from .drbd_helpers import DUMP, FENCED, RECORDED


def recorded(state: str, root: Path, **changes: object) -> DrbdReport:
    (root / "proc").mkdir(exist_ok=True)
    (root / "proc/drbd").write_bytes((RECORDED / f"{state}.proc").read_bytes())
    report = DrbdReport(resource="data", settings=FENCED, states=drbd8_resources(root) or ())
    return msgspec.structs.replace(report, **changes)


def pair(own: DrbdReport, peer: DrbdReport | None, *, is_banned: bool = False) -> DoctorFacts:
    return facts(
        configuration=Cib.parse((RECORDED / ("banned.cib.xml" if is_banned else "in-sync.cib.xml")).read_bytes()),
        machine=MachineFacts(drbd=(own,)),
        running_cluster=RunningClusterFacts(status=status(), peers={"n2": PeerFacts(drbd=(peer,) if peer else None)}),
    )


def found(given: DoctorFacts) -> list[Finding]:
    findings = list(drbd.findings(given))
    for finding in findings:
        assert finding.code in drbd.CODES
        assert all(can_localize(text, name) for text in (finding.problem, finding.remedy) for name in LANGUAGES)
    return findings


def codes(given: DoctorFacts) -> list[str]:
    return [finding.code for finding in found(given)]


def test_a_pair_in_sync_and_a_cluster_without_drbd_have_no_finding(tmp_path: Path) -> None:
    report = recorded("in-sync", tmp_path)
    assert codes(pair(report, report)) == codes(facts()) == []


@pytest.mark.parametrize(
    ("old", "new"),
    [(b'"fencing"', b'"other"'), (b"resource-only", b"dont-care"), (b'"fence-peer"', b'"other"')],
)
def test_a_missing_policy_or_handler_on_one_node_is_unsafe(old: bytes, new: bytes, tmp_path: Path) -> None:
    settings = (parse_settings(DUMP.replace(old, new)) or {})["data"]
    given = pair(recorded("in-sync", tmp_path), recorded("in-sync", tmp_path, settings=settings))
    (finding,) = found(given)
    assert (finding.code, finding.severity) == ("drbd-no-fencing", Severity.UNSAFE)
    assert "n2" in in_words(finding.problem) and finding in examine_cluster(given).findings


@pytest.mark.parametrize(
    ("version", "handler", "is_wrong"),
    [
        (9, b"crm-fence-peer.sh", True),
        (9, b"crm-fence-peer.sh --timeout 30", True),
        (9, b"crm-fence-peer.9.sh", False),
        (9, b"stonith_admin-fence-peer.sh", False),
        (8, b"crm-fence-peer.sh", False),
        (8, b"crm-fence-peer.9.sh", False),
    ],
)
def test_drbd_9_needs_its_own_handler(version: int, handler: bytes, is_wrong: bool, tmp_path: Path) -> None:
    settings = (parse_settings(DUMP.replace(b"crm-fence-peer.sh", handler)) or {})["data"]
    report = recorded("in-sync", tmp_path, settings=settings, major_version=version)
    findings = found(pair(report, report))
    assert [finding.code for finding in findings] == ["drbd-no-fencing"] * is_wrong
    assert all("for DRBD 8.4" in in_words(finding.problem) for finding in findings)


@pytest.mark.parametrize(
    ("versions", "sections"), [((8, 8), ["disk"]), ((9, 9), ["net"]), ((9, 0), ["net"]), ((8, 9), ["disk", "net"])]
)
def test_the_lines_to_copy_fit_the_version(versions: tuple[int, int], sections: list[str], tmp_path: Path) -> None:
    own, peer = (recorded("in-sync", tmp_path, settings=DrbdSettings(), major_version=version) for version in versions)
    lines = [finding.remedy_lines for finding in found(pair(own, peer))]
    assert [policy.split()[0] for policy, _ in lines] == sections
    assert all(handlers.count(".9.sh") == 2 * policy.startswith("net") for policy, handlers in lines)


def test_settings_come_from_the_resource_and_the_common_section() -> None:
    assert parse_settings(DUMP) == {"data": FENCED}
    common = b'<common><section name="net"><option name="fencing" value="resource-and-stonith"/></section>'
    assert parse_settings(DUMP.replace(b"<common>", common)) == {"data": FENCED}
    inherited = parse_settings(DUMP.replace(b'"fencing"', b'"other"').replace(b"<common>", common)) or {}
    assert inherited["data"].fencing_policy == "resource-and-stonith"
    assert parse_settings(b"") is None and parse_settings(b"<other/>") is None


@pytest.mark.parametrize(("hosts", "expected"), [(b"", ["drbd-no-fencing"]), (b'<host name="c3"/>', [])])
def test_quorum_replaces_fencing_only_among_three_nodes(hosts: bytes, expected: list[str], tmp_path: Path) -> None:
    dump = DUMP.replace(b'"fencing" value="resource-only"', b'"quorum" value="majority"')
    settings = (parse_settings(dump.replace(b"</resource>", hosts + b"</resource>")) or {})["data"]
    report = recorded("in-sync", tmp_path, settings=settings)
    assert codes(pair(report, report)) == expected


def test_a_ban_during_a_cut_must_stay(tmp_path: Path) -> None:
    findings = found(pair(recorded("cut-primary", tmp_path), recorded("cut-secondary", tmp_path), is_banned=True))
    assert [finding.code for finding in findings] == ["drbd-disconnected", "drbd-peer-banned"]
    assert not any("delete" in line for finding in findings for line in finding.remedy_lines)


def test_a_ban_is_left_over_only_if_every_copy_is_known_to_be_current(tmp_path: Path) -> None:
    report = recorded("in-sync", tmp_path)
    (finding,) = found(pair(report, report, is_banned=True))
    assert finding.code == "drbd-ban-left"
    assert finding.remedy_lines == ("crm configure delete drbd-fence-by-handler-data-drbd-clone",)
    down = DrbdReport(resource="data", settings=FENCED)
    assert codes(pair(down, down, is_banned=True)) == ["drbd-unknown", "drbd-peer-banned"]
    assert codes(pair(report, None, is_banned=True)) == ["drbd-unknown", "drbd-peer-banned"]


@pytest.mark.parametrize(
    ("disk", "is_client", "expected"),
    [
        ("Inconsistent", "false", ["drbd-not-in-sync"]),
        ("Diskless", "false", ["drbd-not-in-sync"]),
        ("Diskless", "true", []),
    ],
)
def test_a_connected_peer_needs_current_data(disk: str, is_client: str, expected: list[str]) -> None:
    output = f"""[{{"name": "data", "devices": [{{"volume": 0, "disk-state": "UpToDate"}}], "connections": [
        {{"connection-state": "Connected",
        "peer_devices": [{{"volume": 0, "peer-disk-state": "{disk}", "peer-client": {is_client}}}]}}]}}]"""
    report = DrbdReport(resource="data", settings=FENCED, states=parse_resources(output.encode()) or ())
    assert codes(pair(report, report)) == expected


def test_split_brain_advice_says_whose_data_is_discarded(tmp_path: Path) -> None:
    (finding,) = found(
        pair(recorded("cut-primary", tmp_path, is_split_brain=True), recorded("cut-secondary", tmp_path))
    )
    assert (finding.code, finding.severity) == ("drbd-split-brain", Severity.UNSAFE)
    assert finding.remedy_lines[0].endswith("unless it is StandAlone")  # `drbdadm disconnect` fails in that state.
    (discard,) = (line for line in finding.remedy_lines if "--discard-my-data" in line)
    assert discard.endswith("# on VICTIM") and "VICTIM" in in_words(finding.remedy)


def test_unknown_is_not_fine_but_a_node_may_lack_drbd(tmp_path: Path) -> None:
    report, absent = recorded("in-sync", tmp_path), DrbdReport(resource="data")
    assert codes(pair(report, DrbdReport(resource="data", errors=("drbdadm: no",)))) == ["drbd-unknown"]
    assert codes(pair(report, None)) == codes(pair(absent, absent)) == ["drbd-unknown"]
    assert codes(pair(report, absent)) == []


def test_a_migration_ends_only_when_all_copies_are_known_to_be_current(tmp_path: Path) -> None:
    current = recorded("in-sync", tmp_path)
    check_safe_to_manage(pair(current, current), None)
    for peer in (None, msgspec.structs.replace(current, is_split_brain=True)):
        with pytest.raises(CommandFailed) as refusal:
            check_safe_to_manage(pair(current, peer), None)
        assert refusal.value.code == Exit.UNSAFE


def test_a_migration_does_not_end_while_a_node_cannot_be_checked(tmp_path: Path) -> None:
    current = recorded("in-sync", tmp_path)
    unanswered = msgspec.structs.replace(pair(current, current), running_cluster=RunningClusterFacts(status=status()))
    with pytest.raises(CommandFailed) as refusal:
        check_safe_to_manage(unanswered, None)
    assert refusal.value.code == Exit.UNSAFE


def test_a_ban_belongs_to_one_of_the_resources_in_a_clone(tmp_path: Path) -> None:
    second = (
        '<primitive id="second" class="ocf" provider="linbit" type="drbd"><instance_attributes id="s">'
        '<nvpair id="s-r" name="drbd_resource" value="data-2"/></instance_attributes></primitive></group></clone>'
    )
    text = (RECORDED / "banned.cib.xml").read_text().replace("handler-data-", "handler-data-2-")
    text = text.replace('<primitive id="drbd"', '<group id="both"><primitive id="drbd"').replace("</clone>", second)
    reports = (recorded("in-sync", tmp_path), recorded("cut-primary", tmp_path, resource="data-2"))
    given = facts(
        configuration=Cib.parse(text.encode()),
        machine=MachineFacts(drbd=reports),
        running_cluster=RunningClusterFacts(status=status(), peers={"n2": PeerFacts(drbd=reports)}),
    )
    assert codes(given) == ["drbd-disconnected", "drbd-peer-banned"]


def test_a_ban_with_its_own_id_prefix_is_recognized(tmp_path: Path) -> None:
    report = recorded("cut-primary", tmp_path)
    cib = Cib.parse((RECORDED / "banned.cib.xml").read_bytes().replace(b"drbd-fence-by-handler", b"site"))
    assert codes(msgspec.structs.replace(pair(report, report), cib=cib)) == ["drbd-disconnected", "drbd-peer-banned"]


def test_an_online_node_that_does_not_answer_is_unknown(tmp_path: Path) -> None:
    report = recorded("in-sync", tmp_path)
    given = pair(report, report, is_banned=True)
    unanswered = msgspec.structs.replace(given, running_cluster=RunningClusterFacts(status=status()))
    assert codes(unanswered) == ["drbd-unknown", "drbd-peer-banned"]


@pytest.mark.parametrize(("quorum", "expected"), [(b"1", False), (b"2", True), (b"all", True), (b"off", False)])
def test_only_a_majority_counts_as_quorum(quorum: bytes, expected: bool) -> None:
    dump = DUMP.replace(b'"fencing" value="resource-only"', b'"quorum" value="%s"' % quorum)
    settings = parse_settings(dump.replace(b"</resource>", b'<host name="c3"/></resource>')) or {}
    assert settings["data"].has_quorum is expected


def test_every_connection_needs_the_fencing_policy() -> None:
    fenced = b'<connection><section name="net"><option name="fencing" value="resource-only"/></section></connection>'
    dump = DUMP.replace(b'"fencing"', b'"other"')
    for connections, expected in ((fenced * 2, "resource-only"), (b"<connection/>" + fenced, "dont-care")):
        settings = parse_settings(dump.replace(b"</resource>", connections + b"</resource>")) or {}
        assert settings["data"].fencing_policy == expected


def test_minors_are_those_of_this_host() -> None:
    dump = DUMP.replace(b'minor="0"', b'minor="7"', 1)
    assert [(parse_settings(dump, host) or {})["data"].minors for host in ("c1", "c2", "")] == [(7,), (0,), (0, 7)]


def test_the_commands_name_the_configuration_file_of_the_agent(tmp_path: Path) -> None:
    report = recorded("cut-primary", tmp_path, is_split_brain=True)
    anchor = b'<nvpair name="drbd_resource"'
    text = (RECORDED / "in-sync.cib.xml").read_bytes()
    cib = Cib.parse(text.replace(anchor, b'<nvpair id="f" name="drbdconf" value="/etc/b.conf"/>' + anchor))
    (finding,) = found(msgspec.structs.replace(pair(report, report), cib=cib))
    assert all(line.startswith("drbdadm -c /etc/b.conf ") for line in finding.remedy_lines)
