"""Tests of `quorate usage`: what services need, whether they fit after a node loss, and filling in utilization."""

from __future__ import annotations

import io
import json
from pathlib import Path

import msgspec
import pytest
from click.testing import CliRunner

from quorate.cli import usage
from quorate.model.cib import Cib
from quorate.model.messages import protocol
from quorate.model.state.usage import NodeUsage, ServiceUsage
from quorate.tools.backends.offline import OfflineBackend
from quorate.tools.failure import CommandFailed, Exit
from quorate.tools.invocation import Invocation
from tests.unit.diagnosis.doctor.states import APP, POWER, State, cluster, resource, up

GIB = 1024
STATE = cluster(up("power", "app"), up("db"), size=2, resources=APP + resource("db") + POWER)
TOLD = (
    NodeUsage(
        node="n1",
        total_mib=64 * GIB,
        non_service_mib=4 * GIB,
        cpus=8,
        services=(ServiceUsage(name="app", memory_mib=20 * GIB, peak_mib=30 * GIB, cpu_percent=150),),
    ),
    NodeUsage(
        node="n2",
        total_mib=64 * GIB,
        non_service_mib=4 * GIB,
        cpus=8,
        services=(
            ServiceUsage(name="db", memory_mib=37 * GIB, peak_mib=37 * GIB),
            ServiceUsage(name="gone", memory_mib=0, peak_mib=9),
        ),
    ),
)


class Known(OfflineBackend):
    """A file backend that also reports the measured usage of its services."""

    told: tuple[NodeUsage, ...] = TOLD

    def status(self, *, cib: bool = True) -> protocol.StatusReply:
        return msgspec.structs.replace(STATE.reply(), usage=self.told)


@pytest.fixture
def file(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    place = tmp_path / "cib.xml"
    place.write_bytes(_document(STATE))
    call = Invocation(name="quorate", args=[], out=io.StringIO(), err=io.StringIO(), environ={}, cwd=str(tmp_path))
    monkeypatch.setattr(usage, "open_backend", lambda _: Known(call, str(place)))
    return place


def _document(state: State) -> bytes:
    return state.cib.serialize()


def asked(*arguments: str) -> tuple[int, str]:
    done = CliRunner().invoke(usage.usage, arguments, standalone_mode=False)
    assert done.exception is None, done.exception
    return done.return_value, done.output


def test_it_says_what_would_not_fit(file: Path) -> None:
    code, text = asked()
    assert code == 1
    assert text.splitlines() == [
        "node  memory    needed    processors",
        "n1    64.0 GiB  24.0 GiB  8",
        "n2    64.0 GiB  41.0 GiB  8",
        "",
        "service  node  memory    most in a day  processors",
        "db       n2    37.0 GiB  37.0 GiB       0.0",
        "app      n1    20.0 GiB  30.0 GiB       1.5",
        "",
        "If n2 is lost, n1 needs 71 GiB of memory and has 64: db starts there.",
        "If n1 is lost, n2 needs 71 GiB of memory and has 64: app starts there.",
    ]


def test_json_lists_the_services_and_the_losses_that_do_not_fit(file: Path) -> None:
    code, text = asked("--json")
    data = json.loads(text)
    assert code == 1 and [entry["lost"] for entry in data["too_full"]] == ["n2", "n1"]
    assert data["nodes"][0]["services"] == [
        {"name": "app", "memory_mib": 20 * GIB, "peak_mib": 30 * GIB, "processors": 1.5}
    ]


def test_utilization_is_filled_on_request(file: Path) -> None:
    code, text = asked("--fill")
    assert code == 0 and "These values change nothing yet" in text
    cib = Cib.parse(file.read_bytes())
    memory = {
        holder.get("uname") or holder.get("id"): pair.get("value")
        for holder in cib.configuration.iter("node", "primitive")
        for pair in holder.iterfind("utilization/nvpair[@name='memory']")
    }
    assert memory == {"n1": str(60 * GIB), "n2": str(60 * GIB), "app": str(30 * GIB), "db": str(37 * GIB)}


def test_without_a_cluster_it_exits_with_102(monkeypatch: pytest.MonkeyPatch) -> None:
    """Exit code 1 would mean that memory is short."""

    def refuse(_: object) -> None:
        raise CommandFailed(Exit.DISCONNECT, "The cluster is not running on this node")

    monkeypatch.setattr(usage, "open_backend", refuse)
    assert asked() == asked("--fill") == (102, "quorate: The cluster is not running on this node\n")


def test_without_measurements_it_says_so(file: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(Known, "told", ())
    assert asked() == (3, f"{usage.NO_DATA_MESSAGE}\n")


@pytest.mark.parametrize(
    ("reports", "nodes", "words"),
    [
        ((TOLD[0], msgspec.structs.replace(TOLD[1], services=())), [], "Not measured: the memory of db on n2."),
        (TOLD[:1], ["n2"], "Not measured: the memory of n2."),
    ],
)
def test_what_is_not_measured_is_named_and_is_not_enough(
    file: Path, monkeypatch: pytest.MonkeyPatch, reports: tuple[NodeUsage, ...], nodes: list[str], words: str
) -> None:
    file.write_bytes(file.read_bytes().replace(b'type="Dummy"', b'type="anything"'))
    monkeypatch.setattr(Known, "told", reports)
    code, text = asked()
    assert code == 3 and words in text and "enough" not in text
    code, text = asked("--json")
    missing = json.loads(text)["not_measured"]
    assert (code, missing["nodes"], missing["services"]) == (3, nodes, [{"name": "db", "node": "n2"}])
    assert asked("--fill")[0] == 3


def test_a_service_without_processes_is_not_missed(file: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(Known, "told", tuple(msgspec.structs.replace(report, services=()) for report in TOLD))
    code, text = asked()
    assert code == 0 and "there is enough memory" in text
