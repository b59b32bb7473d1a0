"""Tests that message codes and their texts match, in every language."""

from __future__ import annotations

import ast
import functools
import string
from collections.abc import Iterator
from pathlib import Path

import pytest

import quorate
from quorate.diagnosis.doctor import ACCEPTABLE_CODES, explanation_of
from quorate.model import words
from quorate.model.options import CLUSTER_OPTIONS_BY_NAME
from quorate.model.options.option import OptionError
from quorate.model.sentences import map_texts, say
from quorate.model.words import LANGUAGES, can_localize, in_words, problem_and_remedy, table, template_fields
from quorate.model.words.reports import format_report

SOURCE = Path(quorate.__path__[0])
PARTS = {
    "addressing": ("host/addresses", "model/addresses"),
    "advice": ("model/settings/__init__.py", "model/settings/short_token.py", "diagnosis/doctor/dependencies.py"),
    "agents": ("model/agents",),
    "answers": ("model/alerts", "host/alerts/alert_links.py", "core/manager/clients/liveness_checks.py"),
    "changes": ("model/settings",),
    "checks": ("tools/shell",),
    "commit": (
        "diagnosis/doctor/wrong_addresses.py",
        "tools/commands/change_check.py",
        "tools/commands/data_risks.py",
        "tools/commands/unsafe_settings.py",
        "host/readiness/proposals.py",
        "peer_requests/proposals.py",
        "console/actions/change_check.py",
        "analysis/drill/for_doctor.py",
    ),
    "conf": ("model/settings/corosync.py", "model/settings/corosync_change.py"),
    "configuration": ("model/cib", "model/secrets.py"),
    "conversion": ("migration/core/keepalived",),
    "director": ("migration/core/keepalived",),
    "decisions": ("core/arbitration",),
    "detector": ("detector/core", "detector/core/config.py"),
    "devices": ("model/fencing",),
    "disk": ("core/arbitration",),
    "doctor": ("diagnosis/doctor", "tools/doctor/gathering.py"),
    "drill": ("base/checks", "core/readiness", "host/readiness"),
    "entry": (
        "console/access",
        "console/web",
        "console/process.py",
        "peer_requests/visitors",
        "host/alerts/answering.py",
        "host/alerts/receiver.py",
    ),
    "enrolment": ("model/messages/enrolment.py",),
    "service": ("cli/service.py", "host/new_services.py", "tools/service"),
    "errands": ("peer_requests", "model/messages/peer_requests.py"),
    "failures": (
        "host/agents/failures",
        "model/state/full_file_systems.py",
        "model/state/failed_alerts.py",
        "diagnosis/doctor/file_systems.py",
        "diagnosis/doctor/alerts.py",
    ),
    "flaws": ("model/reports.py", "model/sentences.py", "model/cib", "model/settings", "core/arbitration"),
    "forms": ("console", "peer_requests/visitors"),
    "harmless": ("diagnosis/doctor", "core/manager", "model/addresses"),
    "healing": ("diagnosis/doctor", "core/executor", "core/scheduler/conditions.py", "tools/explain"),
    "health": (
        "model/health_check.py",
        "model/cib/health.py",
        "core/access/changes.py",
        "core/incidents/entries.py",
        "diagnosis/doctor/health_points.py",
        "diagnosis/doctor/outages.py",
        "tools/explain/text.py",
    ),
    "history": ("model/state/history.py",),
    "imported": ("tools/doctor/imported_scripts.py", "migration/keepalived/scripts.py"),
    "provisional": ("core/manager", "core/replication", "tools/backends/live.py"),
    "keys": (
        "model/files/authkey.py",
        "model/files/remote_key.py",
        "host/keys.py",
        "host/remote/daemon.py",
        "tools/node/node_files.py",
        "tools/enrolment/keys.py",
    ),
    "leases": ("model/arbiters",),
    "losses": ("console/reading", "core/incidents", "core/manager", "diagnosis/doctor", "model/incident_text"),
    "machine": (
        "base/requirements.py",
        "tools/setup",
        "tools/node/node_files.py",
        "tools/doctor/old_stack.py",
        "tools/doctor/machine.py",
        "tools/doctor/mirrors.py",
        "tools/doctor/storage_files.py",
    ),
    "manager": (
        "core/manager",
        "core/controller",
        "core/lost_nodes/outlook.py",
        "core/replication/floor.py",
        "model/state/disk_problems.py",
        "model/state/link_faults.py",
        "model/state/optional_parts.py",
    ),
    "migration": (
        "migration/core",
        "migration/unit_ties.py",
        "migration/other_files.py",
        "model/cib/pitfalls.py",
        "cli/import_.py",
    ),
    "mistakes": ("model/settings", "model/arbiters", "model/files/saved_text.py", "model/files/toml.py"),
    "notifications": ("migration/core/keepalived",),
    "outage": ("diagnosis/doctor",),
    "pages": ("console/pages", "console/reading/incident_summary.py"),
    "patterns": ("model/posix",),
    "recordings": ("core/recording", "model/state/recording.py", "tools/report/recordings.py"),
    "refusals": ("core/access", "core/fencing", "core/manager", "core/quorum", "core/remotes", "core/replication"),
    "remedies": ("diagnosis/doctor", "tools/setup"),
    "rules": ("model/rules",),
    "secrets": ("host/secrets.py", "host/agents/runner.py", "model/secrets.py"),
    "settings": ("core/quorum", "model/settings"),
    "update": (
        "host/update",
        "base/package_managers",
        "core/update",
        "diagnosis/doctor/departure.py",
        "core/manager/updating.py",
        "core/replication/guard.py",
    ),
    "values": ("model/options", "model/dates/time.py"),
    "vrrp": ("detector/core", "model/files/keepalived.py"),
    "warnings": ("core/scheduler",),
    "watchdog": ("model/self_fencing/watchdog_driver.py",),
    "why": ("tools/explain",),
    "witness": ("arbiter_servers/core/witness.py",),
}
FROM_TABLES = ("drill", "health")  # many codes come from a table, and are used with the same fields
SPEAKERS = ("say", "i18n")  # `i18n(code, ...)` is what pages call


def trees_of(part: str) -> list[ast.Module]:
    return [tree for place in PARTS[part] for tree in trees_at(place)]


@functools.cache
def trees_at(place: str) -> list[ast.Module]:
    """Return the syntax trees of a source file or directory."""
    top = SOURCE / place
    return [ast.parse(path.read_text()) for path in ([top] if top.is_file() else sorted(top.rglob("*.py")))]


def codes_of(part: str) -> set[str]:
    """Return all message codes of `part` that the source names."""
    trees = trees_of(part)
    texts = (
        node.value
        for tree in trees
        for node in ast.walk(tree)
        if isinstance(node, ast.Constant) and isinstance(node.value, str)
    )
    return {text.removeprefix(f"{part}.") for text in texts if text.startswith(f"{part}.") and " " not in text}


def said_in(part: str) -> Iterator[tuple[str, set[str]]]:
    """Yield each message code of `part` that the source uses, with the fields that are passed to it."""
    for tree in trees_of(part):
        for node in ast.walk(tree):
            if isinstance(node, ast.Call) and _speaker(node.func) in SPEAKERS and node.args:
                given = {child.arg for child in node.keywords if child.arg}
                for child in ast.walk(node.args[0]):
                    if isinstance(child, ast.Constant) and str(child.value).startswith(f"{part}."):
                        yield str(child.value).removeprefix(f"{part}."), given


def _speaker(called: ast.expr) -> str:
    return called.id if isinstance(called, ast.Name) else called.attr if isinstance(called, ast.Attribute) else ""


@pytest.mark.parametrize("language", LANGUAGES)
@pytest.mark.parametrize("part", PARTS)
def test_every_code_has_a_text_and_every_text_is_used(part: str, language: str) -> None:
    retired = {code.removeprefix(f"{part}.") for code in words.RETIRED_CODES if code.startswith(f"{part}.")}
    assert retired <= set(table(language, part))
    assert codes_of(part) == set(table(language, part)) - retired


@pytest.mark.parametrize("language", LANGUAGES)
@pytest.mark.parametrize("part", PARTS)
def test_a_sentence_gets_the_fields_that_it_names(part: str, language: str) -> None:
    known, checked = table(language, part), 0
    for name, given in said_in(part):
        wanted = template_fields(known[name])
        assert wanted <= given, name
        checked += 1
    assert (3 if part in FROM_TABLES else 2) * checked > len(known)


def test_every_field_of_a_manager_message_is_in_its_text() -> None:
    """A user restricted by ACLs does not get a message whose text names something hidden, so no field may reveal more
    than the text.
    """
    known = table("english", "manager")
    for name, given in said_in("manager"):
        assert given == template_fields(known[name]), name


@pytest.mark.parametrize("language", LANGUAGES)
def test_each_language_has_the_same_tables_and_fields(language: str) -> None:
    english, place = Path(words.__path__[0]) / "english", Path(words.__path__[0]) / language
    parts = {path.stem for path in english.glob("*.py")} - {"__init__", "reports"}  # the log is always in English
    assert parts <= {path.stem for path in place.glob("*.py")}
    for part in parts:
        known, there = table("english", part), table(language, part)
        assert set(known) == set(there)
        for name, template in there.items():
            assert template_fields(template) <= template_fields(known[name]), f"{part}.{name}"


def test_every_finding_of_the_doctor_has_a_meaning() -> None:
    assert set(ACCEPTABLE_CODES) == set(table("english", "findings")) and "more than 180 days ago" in in_words(
        explanation_of("fencing-test-old")
    )


def test_fields_are_formatted_for_the_language() -> None:
    def absent(*nodes: str) -> str:
        return in_words(say("doctor.node-absent", nodes=nodes))

    assert absent("n1").startswith("n1 is not in the cluster")
    assert absent("n1", "n2", "n3").startswith("n1, n2 and n3 are not in the cluster")
    many = in_words(say("doctor.no-monitor", names=tuple("abcdefgh")))
    assert many.startswith("a, b, c, d, e, f and 2 more have no monitor")
    why = say("doctor.same-card", card="eth0")
    assert in_words(say("doctor.shared-path", one="a", other="b", why=why)).endswith(
        "interface eth0, so one cable carries both"
    )
    assert "may take 1.5 s to stop" in in_words(say("doctor.lock-outrun", lock="l", needed_ms=1500, stop_ms=1000))
    assert in_words("as it came {x}") == "as it came {x}"


@pytest.mark.parametrize(("what", "told"), [("arbiter", "an arbiter"), ("link", "a link"), ("node", "a node")])
def test_a_word_gets_its_article(what: str, told: str) -> None:
    assert in_words(say("changes.name-taken", what=what, name="office")).startswith(f"there is {told} office already")


def test_a_report_may_hold_sentences() -> None:
    fields = {"what": say("doctor.no-fencing"), "remedy": say("doctor.stop-part")}
    assert format_report("not-safe-yet", fields).startswith("Not safe yet: No fence device is configured. ")
    assert "overlap=harmless" in format_report("not-safe-yet", fields)


def test_a_message_of_another_release_may_have_no_text() -> None:
    assert can_localize(say("manager.stranger", node="n1"), "chinese")
    assert not can_localize(say("manager.stranger", name="n1"), "chinese")
    assert not can_localize(say("manager.of-tomorrow"), "english") and not can_localize(say("tomorrow.new"), "english")
    assert not can_localize(
        say("manager.unfenced-idle", node="n1", look=say("manager.of-tomorrow"), command=""), "english"
    )


@pytest.mark.parametrize("language", LANGUAGES)
def test_problem_and_remedy_can_be_separated(language: str) -> None:
    message = say("manager.lapse", node="db. 2", seconds=7, command="halt")
    problem, remedy = problem_and_remedy(message)
    whole = in_words(message, language)
    assert can_localize(problem, language) and can_localize(remedy, language) and "\n" not in whole
    assert (
        "db. 2" in in_words(problem, language)
        and "halt" in in_words(remedy, language)
        and "halt" not in in_words(problem, language)
    )
    assert whole in [in_words(problem, language) + mark + in_words(remedy, language) for mark in (". ", "。")]
    assert problem_and_remedy("db. 2 waits") == ("db. 2 waits", "")
    assert problem_and_remedy(say("manager.not-synced")) == (say("manager.not-synced"), "")


def test_a_break_splits_each_template_in_all_languages_or_in_none() -> None:
    parted = {name for name, template in table("english", "manager").items() if "\n" in template}
    assert len(parted) > 9
    assert parted == {name for name, template in table("chinese", "manager").items() if "\n" in template}


def test_texts_within_a_sentence_can_be_changed() -> None:
    inner = say("manager.names", names=("a", "b"), more="")
    changed = map_texts(say("manager.unfenced", node="n", services=inner, look="l", command="c"), str.upper)
    assert changed == say(
        "manager.unfenced", node="N", services=say("manager.names", names=("A", "B"), more=""), look="L", command="C"
    )


def test_the_reason_for_an_invalid_option_value_exists_in_every_language() -> None:
    with pytest.raises(OptionError) as refused:
        CLUSTER_OPTIONS_BY_NAME["stonith-enabled"].parse("perhaps")
    assert str(refused.value) == "stonith-enabled='perhaps': must be true or false"
    assert in_words(refused.value.localized_message, "chinese") == "stonith-enabled='perhaps'：必须是 true 或 false"


def test_the_warning_of_a_full_run_directory_has_a_blank_before_its_remedy() -> None:
    assert "space. Free" in in_words(say("manager.run-directory-full", node="n1", directory="/run/quorate"))


@pytest.mark.parametrize("language", LANGUAGES)
def test_no_message_shows_a_python_tuple(language: str) -> None:
    """Every field without a format is given a list, since a template cannot know what its callers pass."""
    parts = {path.stem for path in (Path(words.__path__[0]) / "english").glob("*.py")} - {"__init__", "reports"}
    checked = 0
    for part in sorted(parts):
        for name, template in table(language, part).items():
            fields = [(field, spec, how) for _, field, spec, how in string.Formatter().parse(template) if field]
            if all(
                not how and (spec in ("", "listed", "several", "row") or "|" in str(spec)) for _, spec, how in fields
            ):
                message = say(f"{part}.{name}", **{field: ("n1", "n2") for field, _, _ in fields})
                assert "('n1'" not in in_words(message, language), message.code
                checked += 1
    assert checked > 2000
