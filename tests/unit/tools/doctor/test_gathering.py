"""Tests of `quorate doctor`: where its facts come from, what it could not check, its output and its exit code."""

from __future__ import annotations

import json
import os
import time
from collections.abc import Callable
from pathlib import Path

import pytest
from lxml import etree

from quorate.diagnosis.doctor import MachineProblem, NetworkInterface
from quorate.host.manager.storage import StateStorage
from quorate.host.state import last_exit
from quorate.model import entries
from quorate.model.boot import BootFacts
from quorate.model.entries import Position
from quorate.model.sentences import say
from quorate.model.settings import Settings
from quorate.tools import invocation
from quorate.tools.doctor import gathering, machine
from quorate.tools.doctor.stored import read_stored_cib
from quorate.tools.installation import accounts
from tests import REPO_ROOT
from tests.unit.diagnosis.doctor.clusters import POWER, SETTINGS, WEB, pair_cib

Run = Callable[..., tuple[int, str, str]]


@pytest.fixture
def home(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Return a directory with the settings of a node that can run on this machine."""
    places = "".join(f'{name} = "{tmp_path / name}"\n' for name in ("key_file", "state_dir", "run_dir"))
    text = (
        SETTINGS.replace('node = "n1"\n', f'node = "n1"\n{places}', 1)
        .replace("10.0.0.", "127.0.0.")
        .replace("10.0.1.", "127.0.1.")
    )
    (tmp_path / "quorate.toml").write_text(text)
    monkeypatch.setenv("QUORATE_CONFIG", str(tmp_path / "quorate.toml"))
    monkeypatch.delenv("QUORATE_RUN", raising=False)
    monkeypatch.setattr(os, "uname", lambda: type("Name", (), {"nodename": "n1"}))
    monkeypatch.setattr(accounts, "missing_accounts", lambda: [])  # whichever accounts this machine has
    monkeypatch.setattr(gathering, "local_interfaces", dict)
    monkeypatch.setattr(gathering, "read_boot_facts", BootFacts)
    monkeypatch.setattr(gathering, "disk_space_problem", lambda *_: None)
    monkeypatch.setattr(gathering.machine, "cgroup_problems", lambda: ())
    return tmp_path


@pytest.fixture
def quorate(capsys: pytest.CaptureFixture[str]) -> Run:
    from quorate.cli import main as command

    def run(*arguments: str) -> tuple[int, str, str]:
        with pytest.raises(SystemExit) as caught:
            command.main(arguments)
        out, err = capsys.readouterr()
        return int(caught.value.code or 0), out, err

    return run


def change(xml: bytes) -> bytes:
    return entries.encode_change(
        entries.Change(
            request_id="r",
            origin="n1",
            client="test",
            user="root",
            kind="modify",
            section="resources",
            xml=xml,
            allow_create=True,
        )
    )


def test_a_stored_configuration_is_read_with_its_journal_and_nothing_is_changed(tmp_path: Path) -> None:
    assert read_stored_cib(tmp_path / "cib") is None
    storage = StateStorage(tmp_path / "cib")
    storage.load()
    storage.save_state(3, Position(3, 7), pair_cib(POWER).serialize())
    storage.append([(Position(3, 8), change(f"<resources>{WEB}</resources>".encode()))])
    storage.close()
    files = {path: path.read_bytes() for path in (tmp_path / "cib").iterdir()}
    stored = read_stored_cib(tmp_path / "cib")
    assert stored is not None and stored.find_id("power") is not None and stored.find_id("web") is not None
    assert files == {path: path.read_bytes() for path in (tmp_path / "cib").iterdir()}


def test_a_damaged_generation_is_passed_over(tmp_path: Path) -> None:
    storage = StateStorage(tmp_path)
    storage.load()
    storage.save_state(3, Position(3, 7), pair_cib(POWER).serialize())
    storage.save_state(3, Position(3, 8), pair_cib(POWER, WEB).serialize())
    storage.close()
    newest = max(tmp_path.glob("cib-*.xml"), key=lambda path: int(path.stem[4:]))
    newest.write_bytes(newest.read_bytes()[:100])
    stored = read_stored_cib(tmp_path)
    assert stored is not None and stored.find_id("web") is None


def test_a_newcomer_is_led_from_step_to_step(home: Path, quorate: Run) -> None:
    code, out, _ = quorate("doctor")
    assert code == 2 and "CANNOT RUN  cannot-run" in out and "quorate keygen" in out
    assert "Next: fix what keeps this node from running" in out
    assert quorate("keygen")[0] == 0
    code, out, _ = quorate("doctor")
    assert code == 2 and "UNSAFE  no-fencing" in out and "Next: start every node" in out
    assert "crm configure primitive fence-n2 " in out and out.rstrip().endswith("NOT SAFE: 1 thing is unsafe")


def test_commands_are_printed_as_they_are_typed(home: Path, quorate: Run) -> None:
    """Commands are not split at a semicolon, wrapped, or capitalized at the start of a sentence."""
    quorate("keygen")
    (home / "quorate.toml").chmod(0o666)
    _, out, _ = quorate("doctor")
    assert (
        f"To do: Make it writable only by root:\n    chown root {home}/quorate.toml\n    chmod go-w {home}/quorate.toml\n"
        in out
    )
    _, out, _ = quorate("check")
    assert f"run as root: chown root {home}/quorate.toml; chmod go-w {home}/quorate.toml\n" in out


def test_a_given_configuration_is_judged(home: Path, quorate: Run) -> None:
    assert quorate("keygen")[0] == 0
    (home / "good.xml").write_bytes(pair_cib(POWER, WEB).serialize())
    (home / "bad.xml").write_bytes(b"<cib>")
    code, out, _ = quorate("doctor", "--cib", str(home / "good.xml"))
    assert code == 1 and "fencing-untested" in out and "stonith_admin --reboot n1" in out
    accepted = '\n[doctor.accepted]\nfencing-untested = "no time yet"\n'
    with open(home / "quorate.toml", "a") as file:
        file.write(accepted)
    code, out, _ = quorate("doctor", "--cib", str(home / "good.xml"))
    assert code == 0 and "accepted  fencing-untested" in out and "no time yet" in out
    assert quorate("doctor", "--brief", "--cib", str(home / "good.xml"))[:2] == (0, "SOUND: 1 accepted\n")
    code, out, err = quorate("doctor", "--cib", str(home / "bad.xml"))
    assert code == 3 and "bad.xml" in err and out.startswith("UNKNOWN")
    assert quorate("doctor", "--cib", str(home / "none.xml"))[0] == 3


@pytest.mark.parametrize(("zone", "is_unfenced"), [("UTC", False), ("<+08>-8", True)])
def test_date_rules_are_read_in_local_time(
    home: Path, quorate: Run, monkeypatch: pytest.MonkeyPatch, zone: str, is_unfenced: bool
) -> None:
    cib = pair_cib(POWER, WEB)
    by_day = (
        '<cluster_property_set id="day"><rule id="r"><date_expression id="e" operation="date_spec">'
        '<date_spec id="s" hours="9-16"/></date_expression></rule>'
        '<nvpair id="p" name="stonith-enabled" value="false"/></cluster_property_set>'
    )
    cib.root.find("configuration/crm_config").append(etree.fromstring(by_day))
    (home / "cib.xml").write_bytes(cib.serialize())
    monkeypatch.setenv("TZ", zone)
    monkeypatch.setattr(time, "time", lambda: 20_000 * 86_400 + 2 * 3600)  # It is 02:00 UTC.
    _, out, _ = quorate("doctor", "--for-console", "--cib", str(home / "cib.xml"))
    assert ("fencing-disabled" in {finding["code"] for finding in json.loads(out)["findings"]}) == is_unfenced


def test_an_oversized_configuration_is_not_read(home: Path, quorate: Run, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(invocation, "INPUT_BYTES_MAX", 100)
    (home / "good.xml").write_bytes(pair_cib(POWER, WEB).serialize())
    code, _, err = quorate("doctor", "--cib", str(home / "good.xml"))
    assert code == 3 and err == f"error: {home / 'good.xml'} is larger than 0 MiB\n"


def test_json_has_what_a_program_needs(home: Path, quorate: Run) -> None:
    quorate("keygen")
    code, out, _ = quorate("doctor", "--json")
    report = json.loads(out)
    assert (code, report["exit_code"], report["running"]) == (2, 2, False)
    assert [(finding["code"], finding["severity"]) for finding in report["findings"]] == [("no-fencing", "unsafe")]


def test_unreadable_settings_give_the_verdict_unknown(home: Path, quorate: Run) -> None:
    (home / "quorate.toml").write_text("cluster = ")
    code, out, err = quorate("doctor")
    assert code == 3 and out.startswith("UNKNOWN") and "line 1" in err


def test_what_may_not_be_read_is_named_and_nothing_follows_from_it(
    home: Path, quorate: Run, monkeypatch: pytest.MonkeyPatch
) -> None:
    quorate("keygen")

    def refused(directory: Path) -> None:
        raise PermissionError(13, "Permission denied")

    monkeypatch.setattr(gathering, "read_stored_cib", refused)
    code, out, _ = quorate("doctor")
    assert code == 3 and "no-fencing" not in out and "not seen  the stored configuration" in out


def test_every_finding_is_in_the_list_and_on_the_page(quorate: Run) -> None:
    code, out, _ = quorate("doctor", "--codes")
    page = (REPO_ROOT / "docs" / "dev/findings.md").read_text()
    assert code == 0
    for line in out.splitlines():
        name, _, meaning = line.partition("  ")
        assert f"| `{name}` | {meaning.strip()} |" in page
    assert page.count("\n| `") == len(out.splitlines()), "the page lists a code that the doctor does not have"


def test_a_node_answers_the_doctor_on_another(home: Path) -> None:
    report = gathering.examine_for_peer(home / "quorate.toml")
    assert report.digest == Settings.parse((home / "quorate.toml").read_text(), "f").digest()
    assert [problem.is_fatal for problem in report.problems] == [True]  # no key file yet
    (home / "quorate.toml").write_text("cluster = 7\n")
    changed = gathering.examine_for_peer(home / "quorate.toml")
    assert changed.digest == "" and changed.problems and all(problem.is_fatal for problem in changed.problems)


def test_the_interface_below_a_vlan_is_found() -> None:
    def interface(name: str, address: str, kind: str = "", below: str = "") -> dict[str, object]:
        link = {"link": below} if below else {}
        return {
            "ifname": name,
            "linkinfo": {"info_kind": kind},
            "addr_info": [{"local": address, "prefixlen": 24}],
            **link,
        }

    interfaces = machine.parse_interfaces(
        [
            interface("eth0", "10.0.0.1"),
            interface("eth0.7", "10.0.7.1", "vlan", "eth0"),
            interface("bond0", "10.0.8.1", "bond"),
            interface("bond0.9", "10.0.9.1", "vlan", "bond0"),
            interface("veth1", "10.0.5.1", "veth", "veth0"),
        ]
    )
    assert interfaces["10.0.7.1"] == NetworkInterface(interface="eth0.7", network="10.0.7.0/24", underlying_nic="eth0")
    assert (interfaces["10.0.9.1"].underlying_nic, interfaces["10.0.5.1"].underlying_nic) == ("", "veth1")


def test_a_file_that_only_root_may_read_is_not_a_fault_of_the_node(
    home: Path, quorate: Run, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Monitoring runs as a non-root user, so the result is unknown rather than unsafe."""
    quorate("keygen")
    refused = MachineProblem(
        is_fatal=True,
        place="/etc/quorate/authkey",
        localized_message=say("keys.unread", error="Permission denied"),
        is_refused=True,
    )
    monkeypatch.setattr(gathering, "examine_machine", lambda settings: [refused])
    (home / "good.xml").write_bytes(pair_cib(POWER, WEB).serialize())
    monkeypatch.setattr(os, "geteuid", lambda: 0)
    assert quorate("doctor", "--cib", str(home / "good.xml"))[0] == 2
    monkeypatch.setattr(os, "geteuid", lambda: 1000)
    code, out, _ = quorate("doctor", "--cib", str(home / "good.xml"))
    assert code == 3 and "cannot-run" not in out and "not seen  /etc/quorate/authkey" in out


def test_the_doctor_says_why_the_last_start_has_failed(home: Path, quorate: Run) -> None:
    quorate("keygen")
    (home / "run_dir").mkdir()
    last_exit.record_reason(home / "run_dir", "link net0: 127.0.0.1 port 5405 is in use by another program")
    assert "is in use by another program" in " ".join(quorate("doctor")[1].split())
    last_exit.clear_reason(home / "run_dir")
    assert "last-start" not in quorate("doctor", "--json")[1]


def test_a_missing_address_is_fatal_for_the_doctor_only_if_no_link_is_left(home: Path, quorate: Run) -> None:
    quorate("keygen")
    config = home / "quorate.toml"
    config.write_text(config.read_text().replace("127.0.1.", "192.0.2."))
    out = quorate("doctor", "--json")[1]
    assert "192.0.2.1 is not an address of this machine" in out and "cannot-run" not in out
    assert quorate("check")[0] == 78, "a typo in one address is still found"
    config.write_text(config.read_text().replace("127.0.0.", "198.51.100."))
    assert "cannot-run" in quorate("doctor", "--json")[1]
