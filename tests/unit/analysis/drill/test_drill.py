"""Tests of `quorate drill`: when it refuses, and what it writes.

If a drill is stopped at any step, the service still returns home.
"""

from __future__ import annotations

from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import msgspec
import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from lxml import etree

from quorate.analysis.drill import trial
from quorate.analysis.drill.check import split_checks
from quorate.analysis.drill.services import DrilledService, drill_objections, power_cut_objections
from quorate.analysis.drill.trial import DrillPlan, DrillRunner
from quorate.cli import drill as command
from quorate.core import readiness
from quorate.core.readiness import find_problems, follow_up_requests
from quorate.host.readiness import digests, file_facts, machine
from quorate.host.readiness.paths import PathOrigin, ServicePathFinder
from quorate.model.cib import Cib
from quorate.model.cib.drill_constraint import build_drill_constraint
from quorate.model.dates.zones import zone_of
from quorate.model.messages.peer_requests import encode
from quorate.model.messages.protocol import NodeInfo, StatusReply
from quorate.model.readiness import PrimitiveReport, Readiness, ReadinessFact
from quorate.model.rules import RuleInput, evaluate_rule
from quorate.model.sentences import say
from quorate.model.state.drills import (
    BYTES_MAX,
    Drill,
    DrillRecord,
    ReadinessProblem,
    ServiceReadinessCheck,
    StoreDrillRecordRequest,
    encode_record,
    parse_record,
)
from quorate.model.state.fencings import FencingAttempts
from quorate.model.words import table, template_fields
from quorate.tools.failure import CommandFailed
from tests import build

T = 1_800_000_000
WEB = DrilledService(id="web", primitive_ids=("server",), allowed_nodes=("n1", "n2"), active_nodes=("n1",))
DRILL = Drill(id="d", service="web", at=T, user="root", cuts_power=False, cib_version="0.1.2")


def node(name: str, *, is_there: bool = True) -> NodeInfo:
    return NodeInfo(
        id=1, name=name, in_view=is_there, has_manager=is_there, synced=is_there, boot_id="b", feature_set="", votes=1
    )


def status(*nodes: NodeInfo, quorate: bool = True) -> StatusReply:
    return StatusReply(serial=1, quorate=quorate, nodes=nodes)


def no_nodes(constraints: str = "", options: str = "") -> Cib:
    """A CIB with nothing but these constraints and options."""
    return build.cib(constraints=constraints, options=options, nodes=0, header=build.VERSION)


@pytest.mark.parametrize(
    ("service", "told", "configuration", "words"),
    [
        (WEB, status(node("n1"), node("n2"), quorate=False), no_nodes(), "no quorum"),
        (WEB, status(node("n1"), node("n2", is_there=False)), no_nodes(), "n2 is offline"),
        (
            DrilledService(id="web", primitive_ids=(), allowed_nodes=("n1",), active_nodes=("n1",)),
            status(node("n1")),
            no_nodes(),
            "no other node may run web",
        ),
        (
            DrilledService(id="web", primitive_ids=(), allowed_nodes=("n1", "n2"), active_nodes=()),
            status(node("n1")),
            no_nodes(),
            "does not run on exactly one node",
        ),
        (
            DrilledService(id="c", primitive_ids=(), allowed_nodes=("n1",), active_nodes=("n1",), is_clone=True),
            status(node("n1")),
            no_nodes(),
            "several nodes at once",
        ),
        (
            WEB,
            status(node("n1")),
            no_nodes('<rsc_location id="cli-prefer-web" rsc="web" node="n1" score="1"/>'),
            "crm resource clear web",
        ),
        (
            WEB,
            status(node("n1")),
            no_nodes(options='<nvpair id="m" name="maintenance-mode" value="true"/>'),
            "maintenance mode",
        ),
    ],
)
def test_a_drill_needs_a_second_node_and_no_other_activity(
    service: DrilledService, told: StatusReply, configuration: Cib, words: str
) -> None:
    assert words in " ".join(drill_objections(service, told, configuration, T))


def test_a_sound_cluster_has_no_objection() -> None:
    assert list(drill_objections(WEB, status(node("n1"), node("n2")), no_nodes(), T)) == []


def test_power_is_cut_only_by_a_device_that_has_worked_lately() -> None:
    worked = {"n1": FencingAttempts(succeeded_at=T - 1000)}
    assert list(power_cut_objections("n1", "n2", worked, T)) == []
    assert "this node" in "".join(power_cut_objections("n1", "n1", worked, T))
    assert "nobody has seen" in "".join(power_cut_objections("n1", "n2", {}, T))
    assert "nobody has seen" in "".join(
        power_cut_objections("n1", "n2", {"n1": FencingAttempts(succeeded_at=5, failed_at=6)}, T)
    )
    assert "180 days" in "".join(power_cut_objections("n1", "n2", worked, T + 200 * 86_400))


def wanted(at: int, constraint: bytes) -> list[str]:
    """Return the nodes that the constraint prefers at the time `at`."""
    rules = etree.fromstring(constraint).findall("rule")
    nodes = ("n1", "n2")
    return [
        name
        for rule in rules
        for name in nodes
        if evaluate_rule(rule, RuleInput(now=at, node_attributes={"#uname": name}))
    ]


def test_the_constraint_alone_brings_the_service_home() -> None:
    way = build_drill_constraint("web", "n1", "n2", return_at=T + 60, end_at=T + 120)
    assert [wanted(at, way) for at in (T, T + 59, T + 61, T + 119, T + 121)] == [["n2"], ["n2"], ["n1"], ["n1"], []]
    assert wanted(T, build_drill_constraint("web", "n1", None, return_at=T + 60, end_at=T + 120)) == []


class Cluster:
    """A fake cluster whose service follows the constraint. It calls `happens` at poll number `fails_at`."""

    def __init__(
        self, monkeypatch: pytest.MonkeyPatch, happens: Callable[[], None] = lambda: None, fails_at: int = -1
    ) -> None:
        self.now, self.looks, self.happens, self.fails_at = T, 0, happens, fails_at
        self.way = b""
        self.home = "n1"
        monkeypatch.setattr(trial.time, "time", lambda: self.now)
        monkeypatch.setattr(trial.time, "sleep", self.sleep)
        monkeypatch.setattr(trial, "_now", lambda: float(self.now))
        monkeypatch.setattr(trial, "current_node", lambda cib, now, service: self.place)

    def sleep(self, seconds: float) -> None:
        self.now += 1

    @property
    def place(self) -> str:
        preferred = wanted(self.now, self.way) if self.way else []
        return preferred[0] if preferred else self.home

    def cib(self) -> Any:
        self.looks += 1
        if self.looks == self.fails_at:
            self.happens()
        return no_nodes(self.way.decode())

    def change(self, kind: str, *, section: str, xml: bytes) -> None:
        assert section == "constraints"
        if kind == "create" and self.way:
            raise CommandFailed(108, "File exists")
        if kind == "replace" and not self.way:
            raise CommandFailed(6, "No such device or address")
        self.way = b"" if kind == "delete" else xml


def plan(limit_s: int = 60) -> DrillPlan:
    return DrillPlan(service=WEB, home="n1", target="n2", is_hard=False, time_limit_s=limit_s)


def test_a_drill_goes_there_and_back_and_leaves_nothing(monkeypatch: pytest.MonkeyPatch) -> None:
    cluster = Cluster(monkeypatch)
    done = DrillRunner(plan(), cluster, None, lambda line: None).run(DRILL)  # type: ignore[arg-type]
    assert done.is_done and [(step.origin, step.target) for step in done.steps] == [("n1", "n2"), ("n2", "n1")]
    assert cluster.way == b"" and cluster.place == "n1"


def test_a_drill_reads_date_rules_in_local_time(monkeypatch: pytest.MonkeyPatch) -> None:
    """A rule may stop a member of the group at some hours. In UTC, the drill would wait for that member to arrive."""
    cluster, zones = Cluster(monkeypatch), set()
    monkeypatch.setenv("TZ", "<+08>-8")
    monkeypatch.setattr(trial, "current_node", lambda _, now, __: zones.add(zone_of(now).name) or cluster.place)
    assert DrillRunner(plan(), cluster, None, lambda line: None).run(DRILL).is_done  # type: ignore[arg-type]
    assert zones == {"<+08>-8"}


def interrupt() -> None:
    raise KeyboardInterrupt


def lose() -> None:
    raise CommandFailed(102, "the manager has ended")


@pytest.mark.parametrize("happens", [interrupt, lose])
@pytest.mark.parametrize("look", [1, 2])
def test_a_drill_that_is_stopped_anywhere_brings_the_service_home(
    monkeypatch: pytest.MonkeyPatch, happens: Callable[[], None], look: int
) -> None:
    cluster = Cluster(monkeypatch, happens, look)
    done = DrillRunner(plan(), cluster, None, lambda line: None).run(DRILL)  # type: ignore[arg-type]
    assert not done.is_done and done.outcome in ("stopped by hand", "the manager has ended")
    cluster.now += 70
    assert cluster.place == "n1"


class Late(Cluster):
    """A cluster whose home node boots late, so that nothing runs there during the test."""

    @property
    def place(self) -> str:
        return "n2"


@pytest.mark.parametrize("is_cleared", [False, True])
def test_a_home_that_boots_late_gets_its_service_back_all_the_same(
    monkeypatch: pytest.MonkeyPatch, is_cleared: bool
) -> None:
    cluster, messages = Late(monkeypatch), list[str]()
    if is_cleared:  # as if by `crm resource clear` during the drill
        cluster.happens, cluster.fails_at = lambda: setattr(cluster, "way", b""), 1
    done = DrillRunner(plan(), cluster, None, messages.append).run(DRILL)  # type: ignore[arg-type]
    assert not done.is_done
    assert ("by itself as soon as that can run it" in messages[-1]) != is_cleared and (
        "was deleted" in messages[-1]
    ) == is_cleared
    assert is_cleared or wanted(cluster.now + 3600, cluster.way) == ["n1"]


def test_a_closed_terminal_does_not_crash_a_drill(monkeypatch: pytest.MonkeyPatch) -> None:
    def gone(_: str) -> None:
        raise OSError(5, "Input/output error")

    monkeypatch.setattr(command.click, "echo", gone)
    cluster = Cluster(monkeypatch, interrupt, 1)
    done = DrillRunner(plan(), cluster, None, command._print_line).run(DRILL)  # type: ignore[arg-type]
    assert done.outcome == "stopped by hand" and cluster.way == b"" and cluster.place == "n1"


class Turns:
    """Replaces the stop event, and allows `count` probes."""

    def __init__(self, count: int) -> None:
        self.left = count

    def wait(self, _: float) -> bool:
        self.left -= 1
        return self.left < 0


def begun(monkeypatch: pytest.MonkeyPatch, answered: Callable[[], bool]) -> trial.ProbingClient:
    """Return a client that has probed once."""
    client = trial.ProbingClient((), (), "true")
    monkeypatch.setattr(client, "_probe", answered)
    client._stop_event = Turns(0)  # type: ignore[assignment]
    assert client.start()
    client._thread.join()
    return client


def test_a_slow_probe_program_is_not_an_outage(monkeypatch: pytest.MonkeyPatch) -> None:
    now, answers = [0.0], [True, True, True, False, False, True]

    def answered() -> bool:
        now[0] += 1.5
        return answers.pop(0)

    monkeypatch.setattr(trial, "_now", lambda: now[0])
    client = begun(monkeypatch, answered)
    for turns, is_served, longest_ms in ((2, True, 0), (1, False, 1500), (2, True, 3000)):
        client._stop_event = Turns(turns)  # type: ignore[assignment]
        client._probe_loop()
        assert (client.is_service_answering(), client.longest_outage_ms()) == (is_served, longest_ms)


def test_a_program_that_waits_through_the_outage_hides_nothing(monkeypatch: pytest.MonkeyPatch) -> None:
    """`psql` and `curl` block until the service answers."""
    now, took, seen = [0.0], [0.25, 0.25, 5.25], list[tuple[bool, int]]()

    def answered() -> bool:
        ends = now[0] + took.pop(0)
        while now[0] < ends:
            now[0] += 0.25
            if not took:
                seen.append((client.is_service_answering(), client.longest_outage_ms()))
        return True

    monkeypatch.setattr(trial, "_now", lambda: now[0])
    client = begun(monkeypatch, answered)
    client._stop_event = Turns(2)  # type: ignore[assignment]
    client._probe_loop()
    assert seen[0] == (True, 0) and seen[7] == (False, 1750) and seen[-1] == (False, 5000)
    assert client.is_service_answering() and client.longest_outage_ms() == 5000
    assert client.is_service_answering(since=now[0]) and not client.is_service_answering(since=now[0] + 1)


def test_an_answer_from_before_the_switchover_does_not_end_the_measurement(monkeypatch: pytest.MonkeyPatch) -> None:
    cluster = Cluster(monkeypatch)

    class Waiting(trial.ProbingClient):
        """A client whose probe starts just before the service moves and is answered 3 s after the move."""

        def is_service_answering(self, since: float = 0.0) -> bool:
            return since <= self._answered_at or cluster.now >= since + 3

        def longest_outage_ms(self) -> int:
            return (cluster.now - T) * 1000

    done = DrillRunner(plan(), cluster, Waiting((), (), "true"), lambda line: None).run(DRILL)  # type: ignore[arg-type]
    assert done.steps[0].measured_ms == 3000


def test_a_second_drill_at_the_same_time_is_refused(monkeypatch: pytest.MonkeyPatch) -> None:
    cluster = Cluster(monkeypatch)
    cluster.way = build_drill_constraint("web", "n1", "n2", return_at=T + 60, end_at=T + 120)
    with pytest.raises(CommandFailed, match="exists"):
        DrillRunner(plan(), cluster, None, lambda line: None).run(DRILL)  # type: ignore[arg-type]


def test_merged_records_keep_the_latest_entries() -> None:
    initial = DrillRecord(
        drills=(DRILL,), checks=(ServiceReadinessCheck(service="server", checked_at=5, nodes=("n1",)),)
    )
    later = DrillRecord(
        drills=(Drill(id="d", service="web", at=T, user="root", cuts_power=False, cib_version="1", outcome="done"),)
    )
    joined = initial.with_updates(later).with_updates(
        DrillRecord(checks=(ServiceReadinessCheck(service="server", checked_at=4, nodes=()),))
    )
    assert [drill.outcome for drill in joined.drills] == ["done"] and [check.checked_at for check in joined.checks] == [
        4
    ]
    assert parse_record(encode_record(joined)) == joined and parse_record(b"{") is None


def test_the_results_of_a_check_fit_into_messages_and_into_the_file() -> None:
    lack = ReadinessProblem(
        node="n2", services=("a",), severity="error", localized_message=say("drill.no-agent", name="x" * 1000)
    )
    checks = tuple(
        ServiceReadinessCheck(service=f"s{number}", checked_at=number, nodes=("n1", "n2"), problems=(lack,) * 20)
        for number in range(10)
    )
    sent = list(split_checks(checks))
    assert sum(sent, ()) == checks and all(
        len(encode(StoreDrillRecordRequest(updates=DrillRecord(checks=chunk)))) < 64 * 1024 for chunk in sent
    )
    many = tuple(msgspec.structs.replace(checks[0], service=f"s{number}", checked_at=number) for number in range(500))
    kept = encode_record(DrillRecord(checks=many, drills=(DRILL,)))
    read = parse_record(kept)
    assert len(kept) <= BYTES_MAX and read is not None and read.drills == (DRILL,) and read.checks[-1] == many[-1]


def told(node: str, *facts: ReadinessFact, is_active: bool = False) -> Readiness:
    return Readiness(node=node, services={"server": PrimitiveReport(facts=facts, is_active=is_active)})


@pytest.mark.parametrize(
    ("listens", "is_taken"),
    [
        ("tcp 0.0.0.0 80", True),
        ("tcp 10.0.0.100 80", True),
        ("tcp 10.0.0.2 80", False),
        ("udp 0.0.0.0 80", False),
        ("tcp :: 81", False),
    ],
)
def test_a_port_counts_as_taken_if_the_addresses_overlap(listens: str, is_taken: bool) -> None:
    serving = told("n1", ReadinessFact("serves", "tcp 10.0.0.100 80", "nginx"), is_active=True)
    problems = find_problems({"n1": serving, "n2": told("n2", ReadinessFact("taken", listens, "apache2"))}, {}, T)
    assert [lack.localized_message.code for lack in problems] == ["drill.port-taken"] * is_taken


def certificate(first_day: int, *names: str) -> bytes:
    key, begin = ec.generate_private_key(ec.SECP256R1()), datetime.fromtimestamp(T, UTC) + timedelta(days=first_day)
    builder = x509.CertificateBuilder(
        x509.Name([]), x509.Name([]), key.public_key(), 1, begin, begin + timedelta(days=365)
    )
    builder = builder.add_extension(x509.SubjectAlternativeName(list(map(x509.DNSName, names))), critical=True)
    return builder.sign(key, hashes.SHA256()).public_bytes(serialization.Encoding.PEM)


@pytest.mark.parametrize(
    ("first_day", "name", "codes"),
    [
        (-1, "shop.example.com", []),
        (-1, "*.example.com", []),
        (-1, "test.example.com", ["names"]),
        (3, "shop.example.com", ["early"]),
    ],
)
def test_a_certificate_must_be_valid_now_and_for_the_same_names(
    tmp_path: Path, first_day: int, name: str, codes: list[str]
) -> None:
    """Each node's certificate may also contain the node's own name."""
    answers = {}
    for own, text in (
        ("n1", certificate(-1, "shop.example.com", "n1.example.com")),
        ("n2", certificate(first_day, name, "n2")),
    ):
        (tmp_path / "crt").write_bytes(text)
        answers[own] = told(
            own,
            *file_facts.path_facts(str(tmp_path / "crt"), "", digests.FileDigester(b"salt", (own,))),
            is_active=own == "n1",
        )
    assert [(lack.node, lack.localized_message.code) for lack in find_problems(answers, {}, T)] == [
        ("n2", f"drill.certificate-{code}") for code in codes
    ]


def test_a_file_that_a_pattern_finds_on_one_node_only() -> None:
    def said(*of_reference: ReadinessFact) -> list[str]:
        standby = told("n2", ReadinessFact("pattern", "/etc/web/*.conf", "/etc/web/a.conf\n/etc/web/test.conf"))
        return [
            lack.localized_message.code
            for lack in find_problems({"n1": told("n1", *of_reference, is_active=True), "n2": standby}, {}, T)
        ]

    assert said(ReadinessFact("pattern", "/etc/web/*.conf", "/etc/web/a.conf")) == ["drill.one-more"]
    assert said() == [], "an earlier release does not tell of patterns"


def test_each_parent_directory_of_a_file_is_compared(monkeypatch: pytest.MonkeyPatch) -> None:
    reach = ServicePathFinder()
    reach.paths = dict.fromkeys(("/srv/shop/www/index.html", "/srv/other/logs/new.log"), PathOrigin(named_by="root"))
    monkeypatch.setattr(file_facts, "file_type", lambda path: "file" if path.endswith(".html") else "")
    directories = [fact.name for fact in file_facts.parent_directory_facts(reach, (), digests.FileDigester(b"", ()))]
    assert directories == ["/srv/shop/www", "/srv/shop", "/srv/other/logs"]


def test_free_space_is_checked_in_the_directory_of_a_log_that_does_not_exist_yet() -> None:
    facts = (
        ReadinessFact("path", "/var/log/shop/error.log", ""),
        ReadinessFact("path", "/var/log/shop", "folder"),
        ReadinessFact("path", "/var/lib/db/data", "file"),
    )
    assert machine.directories_written_by_service(facts) == ["/var/lib/db", "/var/log/shop"]


def test_a_firewall_problem_names_the_blocking_rule() -> None:
    def said(rules: str) -> list[str]:
        answers = {
            "n1": told("n1", ReadinessFact("firewall", "input"), is_active=True),
            "n2": told("n2", ReadinessFact("firewall", "input", rules)),
        }
        return [str(lack.localized_message.fields["rule"]) for lack in find_problems(answers, {}, T)]

    head = "type filter hook input priority filter; policy accept;"
    assert said(head) == [] and said(f"{head}\ntcp dport 443 drop") == ["tcp dport 443 drop"]


def test_uids_matter_only_where_files_move() -> None:
    ours, theirs = ReadinessFact("user-number", "db", "105"), ReadinessFact("user-number", "db", "110")
    assert find_problems({"n1": told("n1", ours, is_active=True), "n2": told("n2", theirs)}, {}, T) == ()
    moving = told("n1", ours, ReadinessFact("on-disk", "/srv/db", "present"), is_active=True)
    assert [lack.localized_message.code for lack in find_problems({"n1": moving, "n2": told("n2", theirs)}, {}, T)] == [
        "drill.user-number"
    ]


def test_files_that_a_service_creates_itself_are_not_differences() -> None:
    facts = [
        ReadinessFact("path", path, "file")
        for path in ("/run/server.pid", "/var/log/server/access.log", "/var/lib/server/db.sock")
    ]
    assert find_problems({"n1": told("n1", *facts, is_active=True), "n2": told("n2")}, {}, T) == ()


def test_what_starts_outside_the_cluster_is_reported_for_each_node() -> None:
    """Debian enables a service on every node where it is installed."""
    facts = (
        ReadinessFact("at-boot", "nginx.service", "enabled"),
        ReadinessFact("account-ended", "www", "ended"),
        ReadinessFact("in-fstab", "/srv", "/dev/sdb"),
    )
    problems = find_problems({"n1": told("n1", *facts, is_active=True), "n2": told("n2", *facts)}, {}, T)
    codes = ("drill.in-fstab", "drill.account-ended", "drill.at-boot")
    assert [(lack.node, lack.localized_message.code) for lack in problems] == [
        *((node, code) for node in ("n1", "n2") for code in codes[:2]),
        *((node, codes[2]) for node in ("n1", "n2")),
    ]


def test_each_code_of_the_table_finds_its_fields() -> None:
    fields = {"name", "value", "other", "reference", "by"}
    codes = [
        code for rule in readiness._EQUALITY_RULES.values() for code in (rule.missing_code, rule.differs_code) if code
    ]
    codes += [code for code, _ in readiness._DEFECT_RULES.values()]
    for component, _, name in (code.partition(".") for code in codes):
        assert template_fields(table("english", component)[name]) <= fields


def test_facts_that_a_node_does_not_report_are_not_missing() -> None:
    """A check that was cut short is no evidence against the node."""
    full = [
        ReadinessFact("user", "www", "present"),
        ReadinessFact("path", "/etc/x", "file"),
        ReadinessFact("package", "nginx", "1"),
        ReadinessFact("setting", "a", "1"),
    ]
    assert find_problems({"n1": told("n1", *full, is_active=True), "n2": told("n2")}, {}, T) == ()
    requests = follow_up_requests({"n1": told("n1", *full, is_active=True), "n2": told("n2")})
    assert requests == {"n2": {"server": (("user", "www"), ("path", "/etc/x"), ("peer", "n1"))}}
