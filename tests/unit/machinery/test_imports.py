"""The judge of `make soak ONLY=imports` finds each kind of difference, and excuses only what the import has announced."""

from __future__ import annotations

import pytest

from tests.machines.imports import machines
from tests.machines.imports.__main__ import PACKAGE
from tests.machines.imports.case import add_notify, load_case
from tests.machines.imports.verdict import Listing, Observation, Run, Verdict, judge_run

BACKUP, MASTER = "record(INSTANCE,web,BACKUP,100) as root", "record(INSTANCE,web,MASTER,100) as root"
OTHER = "record(INSTANCE,mail,MASTER,100) as root"


def make_run(observation: Observation, output: str = "") -> Run:
    return Run(steps={"stop n1": {"n2": observation}}, output=[output])


@pytest.mark.parametrize(
    ("theirs", "ours", "verdict"),
    [
        (Observation(addresses=("10.77.0.100/24 eth0",)), Observation(), Verdict.SILENT),
        (Observation(), Observation(routes=("10.99.0.0/24 dev eth0",)), Verdict.SILENT),
        (Observation(calls=(BACKUP, MASTER)), Observation(calls=(MASTER, BACKUP)), Verdict.SILENT),
        (Observation(calls=(MASTER,)), Observation(calls=(MASTER, MASTER)), Verdict.SILENT),
        (Observation(calls=(MASTER,)), Observation(calls=(MASTER.replace("100", "90"),)), Verdict.SILENT),
        (Observation(calls=(MASTER, OTHER)), Observation(calls=(OTHER, MASTER)), Verdict.SAME),
        (Observation(), Observation(removals=("10.77.0.100",)), Verdict.SILENT),
        (Observation(removals=("10.77.0.100",)), Observation(), Verdict.SAME),
    ],
)
def test_observations_are_compared(theirs, ours, verdict):
    assert judge_run(make_run(theirs), make_run(ours), [])[0] is verdict


@pytest.mark.parametrize(
    ("output", "pattern", "verdict"),
    [
        ("is not\n  called", "stop n.: calls", Verdict.LISTED),
        ("is called", "stop n.: calls", Verdict.SILENT),
        ("is not called", "stop n.: addresses", Verdict.SILENT),
    ],
)
def test_a_listing_needs_its_sentence_and_its_difference(output, pattern, verdict):
    listings = [Listing(quote="is not called", differences=pattern)]
    assert judge_run(make_run(Observation(calls=(MASTER,))), make_run(Observation(), output), listings)[0] is verdict


def test_a_kernel_without_ipvs_keeps_the_instances(monkeypatch):
    monkeypatch.setattr(machines, "HAS_IPVS", False)
    server, instance = "virtual_server 10.77.0.100 80 {\n lb_algo rr\n}\n", "vrrp_instance web {\n}\n"
    assert machines.fit_to_kernel(server + instance + server) == instance


@pytest.mark.parametrize("name", sorted(path.name for path in (PACKAGE / "cases").iterdir()))
def test_each_case_gets_one_notify_script(name):
    for conf in load_case(PACKAGE / "cases" / name).imported_confs.values():
        assert add_notify(conf).count(" notify ") == 1
