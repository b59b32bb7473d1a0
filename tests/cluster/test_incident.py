"""`quorate explain --incident`: a person stops a service, its agent fails at that, and the node is fenced. The chain says all of it."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from quorate.lab import Laboratory
from quorate.lab.stacks import QuorateStack
from quorate.lab.stacks.configuration import Configuration, cluster_properties, fence_device_primitive, primitive

pytestmark = pytest.mark.namespaces

NODES = ("n1", "n2", "n3")
WORDS = "the disk does not answer"
SCRIPT = f"""#!/bin/sh
state=/run/stubborn
case "$1" in
start) touch $state;;
status) test -e $state || exit 3;;
stop) if test -e /run/stuck; then echo "{WORDS}" >&2; exit 1; fi; rm -f $state;;
esac
"""


@pytest.fixture
def lab() -> Iterator[Laboratory]:
    stack = QuorateStack()
    if problem := stack.missing_prerequisite():
        pytest.skip(problem)
    with Laboratory(stack.plan(NODES, files={"/etc/init.d/stubborn": (SCRIPT, 0o755)})) as made:
        made.power_on()
        stack.wait_until_online(made)
        service = primitive("service", "lsb:stubborn", {}, [("monitor", "10s", "20s")])
        stack.configure(
            made,
            "n1",
            Configuration(properties=cluster_properties(NODES), resources=(fence_device_primitive(NODES), service)),
        )
        stack.wait_until_running(made, "n1", ["service"])
        yield made


def test_a_stop_that_fails_is_told_with_the_words_of_the_agent(lab: Laboratory) -> None:
    stack = QuorateStack()
    where = lab.run("n1", ["crm_resource", "--locate", "-r", "service", "-Q"]).stdout.split()[0]
    other = next(node for node in NODES if node != where)
    lab.run(where, ["touch", "/run/stuck"])
    lab.run(other, ["crm", "resource", "move", "service", other, "force"], check=False)
    stack.wait_until("the service runs elsewhere", lambda: stack_runs(lab, other, where), timeout=120)
    lab.run(other, ["sleep", "2"])  # what was heard is written within a second
    told = lab.run(other, ["quorate", "explain", "--incident"]).stdout
    steps = [
        "typed: crm",
        f"stop of service on {where} FAILED",
        f"{where} is to be fenced",
        f"{where} IS FENCED",
        f"service started on {other}",
        "Unavailable: service for",
    ]
    places = [told.find(step) for step in steps]
    assert -1 not in places and places == sorted(places), told
    assert WORDS in told


def stack_runs(lab: Laboratory, viewer: str, former: str) -> bool:
    found = lab.run(viewer, ["crm_resource", "--locate", "-r", "service", "-Q"], check=False).stdout.split()
    return bool(found) and former not in found
