"""Tests for `detect.toml`, the detector's output, and the small parsers for the replies of nodes."""

from __future__ import annotations

import json
import os
import signal
from pathlib import Path

import msgspec
import pytest
from click.testing import CliRunner

from quorate.cli import detect as command
from quorate.cli.detect import detect
from quorate.detector import report
from quorate.detector.core import (
    AddressObservation,
    ClusterObservation,
    ExpectedNodeRole,
    NodeObservation,
    ProbeAnswer,
    ProbeFailure,
    check_observation,
)
from quorate.detector.core import config as detector_file
from quorate.detector.probes import ProbeRound, parse_addresses, parse_dc, read_keepalived
from quorate.host.probes import ProbeError
from quorate.model.settings import SettingsError
from tests.messages import pattern_of

GOOD = """\
[[addresses]]
address = "192.0.2.100"

[[nodes]]
name = "n1"
address = "192.0.2.1"
role = "primary"

[[nodes.services]]
name = "web"
port = 80

[[nodes]]
name = "n2"
address = "192.0.2.2"
"""


def test_the_example_can_be_used() -> None:
    assert len(detector_file.parse(detector_file.EXAMPLE.encode(), "x").nodes) == 2


@pytest.mark.parametrize(
    ("old", "new", "place", "what"),
    [
        ('role = "primary"', 'role = "master"', "line 7: nodes[1].role", "use one of any, primary, standby"),
        ("port = 80", "", "line 9: nodes[1].services[1]", "has no port"),
        ("port = 80", "port = 80000", "line 11: nodes[1].services[1].port", "use 65535 or less"),
        ("port = 80", "prot = 80", "line 11: nodes[1].services[1].prot", "no such key"),
        ('name = "n2"', 'name = "n1"', "line 14: nodes[2].name", "is listed twice"),
        ("port = 80", 'kind = "http"\nhost = " web"', "line 12: nodes[1].services[1].host", "not a host"),
        ("192.0.2.2", "node2", "line 15: nodes[2].address", "not an IP address"),
        ("192.0.2.100", "192.0.2.100/24", "line 2: addresses[1].address", "not an IP address"),
        ('name = "n2"\n', "", "line 13: nodes[2]", "name is missing"),
        ("[[addresses]]", "[[addresses]", "", "is not TOML"),
        ("[[addresses]]", "[[adresses]]", "line 1: adresses", "did you mean addresses?"),
        ("[[addresses]]", "[addresses]", "line 1: addresses", "write [[addresses]]"),
        ("port = 80", "port = true", "line 11: nodes[1].services[1].port", "write a whole number"),
    ],
)
def test_each_mistake_names_line_key_and_remedy(old: str, new: str, place: str, what: str) -> None:
    with pytest.raises(SettingsError) as raised:
        detector_file.parse(GOOD.replace(old, new).encode(), "detect.toml")
    text = str(raised.value)
    assert place in text and what in text and "; " in text and "\n" not in text


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_a_file_as_editors_save_it(encoding: str) -> None:
    data = GOOD.replace("\n", "\r\n").encode(encoding)
    assert detector_file.parse(data, "x") == detector_file.parse(GOOD.encode(), "x")


def test_a_file_with_nothing_to_check_is_refused() -> None:
    with pytest.raises(SettingsError, match=pattern_of("detector.nothing")):
        detector_file.parse(b'[[nodes]]\nname = "n1"\naddress = "192.0.2.1"\n', "x")


@pytest.mark.parametrize(
    ("content", "sentence"), [(None, "--example"), (b"\xff", "is not UTF-8"), (b"x = 1", "no such key")]
)
def test_an_unusable_file_gives_unknown_and_not_ok(tmp_path: Path, content: bytes | None, sentence: str) -> None:
    path = tmp_path / "detect.toml"
    if content is not None:
        path.write_bytes(content)
    done = CliRunner().invoke(detect, ["--config", str(path)], standalone_mode=False)
    assert done.return_value == 3 and sentence in done.output and "Traceback" not in done.output


def seen() -> ClusterObservation:
    return ClusterObservation(
        nodes=(
            NodeObservation(
                name="n1",
                role=ExpectedNodeRole.PRIMARY,
                alive=ProbeAnswer.YES,
                macs=frozenset({"52:54:00:00:00:01"}),
                services={"web": ProbeAnswer.YES},
            ),
            NodeObservation(
                name="n2",
                role=ExpectedNodeRole.STANDBY,
                alive=ProbeAnswer.UNKNOWN,
                macs=frozenset({"52:54:00:00:00:02"}),
                dc="n2",
            ),
        ),
        addresses=(AddressObservation(address="192.0.2.100", macs=frozenset({"52:54:00:00:00:02"})),),
        failures=(ProbeFailure(subject="n2/dc", problem='said "no"\n| twice'),),
    )


def test_all_output_formats_report_the_same() -> None:
    findings = check_observation(seen())
    assert report.format_text(findings, seen()).splitlines()[0] == "SPLIT BRAIN"
    document = json.loads(report.format_json(findings, seen()))
    assert (document["state"], document["exit_code"]) == ("split-brain", 2)
    assert [f["code"] for f in document["findings"]] == ["split-brain", "look-failed"]
    line = report.format_plugin_line(findings, seen())
    assert line.startswith("DETECT CRITICAL - split-brain: n2 holds") and "\n" not in line and line.count("|") == 1
    metrics = report.format_metrics(findings, seen(), 1_700_000_000).decode()
    assert "quorate_detect_state 2.0\n" in metrics
    assert 'quorate_detect_address_held{address="192.0.2.100",node="n2"} 1.0\n' in metrics
    assert 'quorate_detect_node_alive{node="n2"} NaN\n' in metrics
    assert all(line.startswith(("#", "quorate_detect_")) for line in metrics.splitlines())
    assert "quorate_detect_look_timestamp_seconds 1.7e+09\n" in metrics


class Looks:
    """A fake prober that returns prepared samples in order, and then ends the command.

    Each sample says whether the primary's service is alive while the standby holds the address. None means that all is
    well.
    """

    def __init__(self, *web: ProbeAnswer | None) -> None:
        self._web = list(web)

    async def run_round(self) -> ProbeRound:
        web = self._web.pop(0)
        if not self._web:
            os.kill(os.getpid(), signal.SIGTERM)
        there = seen()
        services = {"web": web or ProbeAnswer.YES}
        nodes = (msgspec.structs.replace(there.nodes[0], services=services), there.nodes[1])
        addresses = there.addresses if web is not None else ()
        return ProbeRound(observation=ClusterObservation(nodes=nodes, addresses=addresses), mismatches=())


def run(monkeypatch: pytest.MonkeyPatch, path: Path, looks: Looks, *more: str) -> tuple[int, list[str]]:
    """Run the command, and return its exit code and the first word after DETECT on each line."""
    path.write_text("confirm_pause_ms = 50\ninterval_ms = 200\n" + GOOD)
    monkeypatch.setattr(command, "Prober", lambda file: looks)
    done = CliRunner().invoke(detect, ["--config", str(path), "--output", "plugin", *more], standalone_mode=False)
    return done.return_value, [line.split()[1] for line in done.output.splitlines()]


def test_ok_is_not_reported_between_two_problems(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    prober = Looks(*[ProbeAnswer.YES] * 3, *[ProbeAnswer.NO] * 3, *[None] * 3)
    assert run(monkeypatch, tmp_path / "x", prober, "--watch") == (0, ["CRITICAL", "WARNING", "OK"])


def test_a_single_run_reports_what_it_saw_even_if_the_state_keeps_changing(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    assert run(monkeypatch, tmp_path / "x", Looks(*[ProbeAnswer.YES, ProbeAnswer.NO] * 3)) == (2, ["CRITICAL"])


def test_replies_of_nodes_are_parsed_defensively() -> None:
    shown = (
        "2: eth0    inet 192.0.2.1/24 brd 192.0.2.255 scope global eth0\n2: eth0    inet6 2001:DB8::1/64 scope global\n"
    )
    assert parse_addresses(shown) == {"192.0.2.1", "2001:db8::1"}
    assert parse_addresses("192.0.2.100/24\nnonsense\n") == {"192.0.2.100"}
    assert parse_dc("Designated Controller is: n1\n") == "n1"
    assert parse_dc("Designated Controller is: none\n") == parse_dc("") == parse_dc("\n$(rm)\n") == ""


def test_included_files_are_found_beside_the_one_that_includes_them(tmp_path: Path) -> None:
    (tmp_path / "conf.d" / "a directory").mkdir(parents=True)
    (tmp_path / "keepalived.conf").write_text("include conf.d/*\ninclude nowhere/*\n")
    (tmp_path / "conf.d" / "b.conf").write_text("vrrp_instance b {\ninclude ../ids\n}\n")
    (tmp_path / "conf.d" / "a.conf").write_text(f"vrrp_instance a {{\ninclude {tmp_path}/ids\n}}\n")
    (tmp_path / "ids").write_text("virtual_router_id 7\n")
    read = read_keepalived(tmp_path / "keepalived.conf", "n1")
    assert [(instance.name, instance.router_id) for instance in read.instances] == [
        ("a", 7),
        ("b", 7),
    ] and read.problems == ()
    (tmp_path / "keepalived.conf").unlink()
    with pytest.raises(ProbeError, match="cannot be read"):
        read_keepalived(tmp_path / "keepalived.conf", "n1")
