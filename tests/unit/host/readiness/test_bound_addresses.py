"""Tests of the addresses on which a service would listen, and of what a standby learns from the active node."""

from __future__ import annotations

from pathlib import Path

import pytest

from quorate.analysis.drill.check import ReadinessCheckResult
from quorate.core.readiness import find_problems
from quorate.host.readiness import bound_addresses, look, machine
from quorate.model.readiness import Look, PrimitiveReport, Readiness, ReadinessFact
from quorate.model.words import in_words


def unbindable(text: str) -> list[str]:
    facts = bound_addresses.bound_address_facts({"file": text}, ["10.0.0.2"], ["10.0.0.100"])
    return [fact.name for fact in facts if fact.kind == "cannot-bind"]


@pytest.fixture(autouse=True)
def ordinary_machine(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(bound_addresses, "_allows_nonlocal_bind", lambda _: False)
    monkeypatch.setattr(bound_addresses, "hosts_file_addresses", lambda: {"n1": "10.0.0.1"})


@pytest.mark.parametrize(
    "text",
    [
        "http { server { listen 10.0.0.1:8081; } }",
        "Listen n1:80",
        "frontend web\n    bind 10.0.0.1:443 ssl",
        "bind-address = 10.0.0.1",
        "listen_addresses = 'localhost, 10.0.0.1'",
        "options { listen-on { 127.0.0.1; 10.0.0.1; }; };",
        "ListenAddress 10.0.0.1",
        "cmdline_options -m http.server --bind 10.0.0.1",
    ],
)
def test_the_address_of_a_listening_directive_is_found(text: str) -> None:
    assert unbindable(text) == ["10.0.0.1"]


def test_an_ipv6_address_is_found_in_canonical_form() -> None:
    assert unbindable("listen [2001:DB8:0::1]:80;\nlisten [::]:80;") == ["2001:db8::1"]


@pytest.mark.parametrize(
    "text",
    [
        "listen 10.0.0.100:80; listen 10.0.0.2:81; listen 0.0.0.0:82; listen 127.0.0.1:83;",
        "listen 80; proxy_pass http://10.0.0.1:8080;",
        "listen_addresses = '10.0.0.1,10.0.0.2'",
        "primary_conninfo = 'host=10.0.0.1'",
        "frontend web\n    bind 10.0.0.1:443 transparent",
        "listen 80 # was 10.0.0.1",
    ],
)
def test_peers_virtual_ips_and_own_addresses_are_no_finding(text: str) -> None:
    assert unbindable(text) == []


@pytest.mark.parametrize(("named_addresses", "count"), [(("10.0.0.1",), 1), (("10.0.0.1", "10.0.0.2"), 0)])
def test_an_unknown_directive_is_found_by_the_socket_on_the_active_node(
    named_addresses: tuple[str, ...], count: int
) -> None:
    active = PrimitiveReport(facts=(ReadinessFact("serves", "tcp 10.0.0.1 80", "app"),), is_active=True)
    standby = PrimitiveReport(
        facts=tuple(ReadinessFact("names-address", address, "present", "/etc/app") for address in named_addresses)
    )
    answers = {
        "n1": Readiness(node="n1", services={"app": active}, addresses=("10.0.0.1",)),
        "n2": Readiness(node="n2", services={"app": standby}, addresses=("10.0.0.2",)),
    }
    problems = find_problems(answers, {}, 0)
    assert ["belongs to n1" in in_words(problem.localized_message) for problem in problems] == [True] * count


def test_a_standby_examines_the_paths_that_only_the_active_node_knows(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(
        machine, "started_at_boot_facts", lambda programs: (ReadinessFact("at-boot", name, "on") for name in programs)
    )
    (tmp_path / "app.conf").write_text("listen 198.51.100.1:80\n")
    (tmp_path / "data").mkdir()
    paths = (str(tmp_path / "app.conf"), str(tmp_path / "data"), "/usr/bin/sort")
    request = Look(node="n2", candidates=(), salt=b"", also={"app": tuple(("path", path) for path in paths)})
    facts = {(fact.kind, fact.value) for fact in look.collect_readiness(request).services["app"].facts}
    assert {("cannot-bind", "absent"), ("has-files", "no"), ("at-boot", "on")} <= facts


@pytest.mark.parametrize(("enabled_nodes", "nodes_differ"), [(("n2",), True), (("n1", "n2"), False)])
def test_nodes_with_the_same_defect_do_not_differ(enabled_nodes: tuple[str, ...], nodes_differ: bool) -> None:
    enabled = (ReadinessFact("at-boot", "app.service", "enabled"),)
    answers = {
        node: Readiness(node=node, services={"app": PrimitiveReport(facts=enabled if node in enabled_nodes else ())})
        for node in ("n1", "n2")
    }
    result = ReadinessCheckResult(
        services=(), nodes=tuple(answers), problems=find_problems(answers, {}, 0), unchecked=(), at=0, took_s=0
    )
    assert result.problems and result.nodes_differ == nodes_differ
