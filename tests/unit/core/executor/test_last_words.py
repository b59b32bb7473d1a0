"""Tests that the output and exit code of a failed agent reach the node's log, and the resource history as far as they
fit.
"""

from __future__ import annotations

import itertools

import msgspec
import pytest

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.model.agents.error_output import (
    EXCERPT_CHARACTERS_MIN,
    LOG_LINES_MAX,
    REASON_CHARACTERS_MAX,
    full_reason,
    log_lines,
    shorten,
)
from quorate.model.agents.waits import WaitSample
from quorate.model.fencing.devices import failure_reason, timeout_message
from quorate.model.sentences import say
from quorate.model.words import in_words
from tests.rig import all_of, only

from .rig import ExecutorRig, request, result

MOUNT = "mount: /data: wrong fs type, bad superblock on /dev/sdb1"


def said(effects: list[fx.Effect]) -> list[tuple[str, str]]:
    return [
        (report.severity, report.fields["text"]) for report in all_of(effects, fx.Report) if report.code == "agent-says"
    ]


@pytest.mark.parametrize(
    ("event", "rc", "reason"),
    [
        ({"errors": f"trying\n{MOUNT}\n"}, 1, f"trying; {MOUNT}"),
        (
            {"errors": f"ocf-exit-reason:early\n{MOUNT}\nocf-exit-reason:no mount\n", "reason": "no mount"},
            1,
            f"no mount; {MOUNT}",
        ),
        ({"errors": "ocf-exit-reason:no mount\n", "reason": "no mount"}, 1, "no mount"),
        ({}, 1, ""),
        ({}, 5, ""),
        ({"exit_code": 150}, 5, "exit code 150"),
        ({"exit_code": 127, "errors": "line 7: mysqld: not found"}, 127, "exit code 127; line 7: mysqld: not found"),
        (
            {"timed_out": True, "errors": "waiting for 10.0.0.1"},
            1,
            "Resource agent did not complete within 20s; waiting for 10.0.0.1",
        ),
        ({"errors": "a warning"}, 0, ""),
    ],
)
def test_a_failure_includes_the_output_of_the_agent(event: dict[str, object], rc: int, reason: str) -> None:
    assert result(ExecutorRig().done(request("start"), rc, **event)).reason == reason


def test_a_long_exit_reason_is_truncated_for_the_log() -> None:
    outcome = result(ExecutorRig().done(request("start"), 1, timed_out=True, reason="x" * 30_000))
    assert len(msgspec.json.encode(outcome)) < 3_000


def test_an_init_script_gives_its_reason_on_standard_output() -> None:
    start = request("start", agent_class="lsb", provider=None)
    assert (
        result(ExecutorRig().done(start, 1, output="Starting web: web\nno such user\n")).reason
        == "Starting web: web; no such user"
    )
    assert result(ExecutorRig().done(request("start"), 1, output="Starting web")).reason == ""


def test_an_expected_code_is_no_failure() -> None:
    probe = request("monitor", key="1:1:7:u")
    effects = ExecutorRig().done(probe, 7, errors="no such file")
    assert result(effects).reason == "" and said(effects) == [("info", "no such file")]


def test_the_whole_output_is_in_the_log_line_by_line() -> None:
    effects = ExecutorRig().done(request("stop"), 1, errors="first\n\n\tsecond \x1b[31m\n")
    assert said(effects) == [("warning", "first"), ("warning", "second ?[31m")]


def test_a_monitor_is_logged_by_its_outcome_and_its_output_is_reported_when_it_changes() -> None:
    rig = ExecutorRig()
    monitor = request("monitor", 10_000)
    run = only(rig.commit(monitor), fx.RunAgent)
    news = []
    for errors in ("down at 12:00", "down at 12:00", "down at 12:10", "", "down at 12:10"):
        effects = rig.exit(run, 1, errors=errors)
        news.append((len(all_of(effects, fx.SubmitEntry)), [text for _, text in said(effects)]))
        timer = only(effects, fx.SetTimer)
        rig.now = timer.at
        run = only(rig.give(fired(timer)), fx.RunAgent)
    assert news == [(1, ["down at 12:00"]), (0, []), (0, ["down at 12:10"]), (0, []), (0, ["down at 12:10"])]


def fired(timer: fx.SetTimer) -> ev.TimerFired:
    return ev.TimerFired(name=timer.name)


def test_long_output_keeps_its_beginning_and_its_end() -> None:
    reason = full_reason("", None, "psql: error: " + "x" * 500 + " password authentication failed")
    assert (
        len(reason) == REASON_CHARACTERS_MAX
        and reason.startswith("psql: error: ")
        and reason.endswith("password authentication failed")
    )
    own = "r" * 200
    assert (
        full_reason(own, None, "y" * 500).startswith(f"{own}; yyy")
        and len(full_reason(own, None, "y" * 500)) == 202 + EXCERPT_CHARACTERS_MIN
    )
    logged = log_lines("\n".join(str(number) for number in range(LOG_LINES_MAX + 5)))
    assert logged[0] == "(5 earlier lines are left out)" and logged[1] == "5" and len(logged) == LOG_LINES_MAX + 1


# fence_ipmilan of Debian 12 writes this at every run.
IPMILAN = """/usr/sbin/fence_ipmilan:8: DeprecationWarning: 'pipes' is deprecated and slated for removal in Python 3.13
  from pipes import quote
WARNING:root:Parse error: Ignoring unknown option 'nodeid=2'

"""


VAGUE = "Unable to obtain correct plug status or plug is not available"


@pytest.mark.parametrize(
    ("errors", "cause"),
    [
        ("", ""),
        (f"2026-01-02 10:00:00,123 ERROR: Failed: {VAGUE}\n\n", f"{VAGUE}; with verbose=1 the agent says why"),
        (
            "2026-01-02 10:00:00,100 DEBUG: 1  Error: Unable to establish IPMI v2 / RMCP+ session\n\n"
            f"2026-01-02 10:00:00,123 ERROR: Failed: {VAGUE}\n",
            f"{VAGUE}: 1 Error: Unable to establish IPMI v2 / RMCP+ session",
        ),
        (
            "2026-01-02 10:00:00,123 ERROR: Failed: You have to set login name\n\n2026-01-02 "
            "10:00:00,124 ERROR: Please use '-h' for usage\n",
            "You have to set login name",
        ),
        (
            "ERROR:root:Unable to connect/login to fencing device\nsys:1: ResourceWarning: unclosed file\n",
            "Unable to connect/login to fencing device",
        ),
        (
            "/usr/lib/python3/dist-packages/urllib3/connectionpool.py:1062: InsecureRequestWarning: "
            "Unverified HTTPS request is being made\n"
            "  warnings.warn(\n",
            "",
        ),
        (
            'Traceback (most recent call last):\n  File "/usr/sbin/fence_x", line 9, in <module>\n    main()\nOSError: no route to host\n',
            "OSError: no route to host",
        ),
        ("Warning: the plug is locked\n", "Warning: the plug is locked"),
    ],
)
def test_output_that_a_fence_agent_writes_at_every_run_is_no_cause(errors: str, cause: str) -> None:
    assert failure_reason(IPMILAN + errors) == cause
    assert failure_reason(errors + IPMILAN) == cause
    assert full_reason("", None, errors + IPMILAN).startswith(cause.partition(VAGUE)[1] or cause)


def test_lines_that_the_agent_marks_as_errors_come_first() -> None:
    """The configuration of nginx has a mistake, and `ls` also complains about an irrelevant directory."""
    unrelated = "ls: cannot access '/etc/nginx/conf.d/*.conf': No such file or directory"
    mistake = 'unknown directive "nonsense" in /etc/nginx/nginx.conf:84 nginx: configuration file /etc/nginx/nginx.conf test failed'
    errors = f"ERROR: 2026/01/02 10:00:00 [emerg] 16#16: {mistake}\n{unrelated}\n{unrelated}\n"
    assert full_reason("", None, errors) == f"[emerg] 16#16: {mistake}"
    assert (
        full_reason("", None, f"WARNING: it is slow\nERROR: no device\nmount: {unrelated}")
        == f"no device; it is slow; mount: {unrelated}"
    )


def test_a_timeout_names_the_option_that_gives_more_time() -> None:
    assert (
        in_words(timeout_message("reboot", 60_000, IPMILAN))
        == "timed out after 60 s; pcmk_reboot_timeout makes it longer"
    )
    assert (
        in_words(timeout_message("off", 1_500, "no route"))
        == "timed out after 1.5 s: no route; pcmk_off_timeout makes it longer"
    )


BANNER = (
    "Example Server 4.4.3\nCopyright 2004-2022 its authors.\nAll rights reserved.\n"
    + "Reading /etc/example/error.conf\n" * 2
)
ADVICE = (
    "".join(f"\nIf you think that this is a bug, read page {page} of the manual first." for page in range(4))
    + "\nexiting."
)


@pytest.mark.parametrize(
    "cause",
    [
        "Can't open lease database /var/lib/dhcp/dhcpd.leases: No such file or directory",
        "/etc/example.conf line 12: semicolon expected.",
        "bind to 0.0.0.0:80: Address already in use",
        "java.io.IOException: the journal is too old",
        "/srv/data/pid: Permission denied",
    ],
)
@pytest.mark.parametrize("own", ["", "r" * 60])
@pytest.mark.parametrize("is_joined", [True, False], ids=["by ocf_run", "line by line"])
def test_an_error_between_a_banner_and_advice_is_kept(cause: str, own: str, is_joined: bool) -> None:
    output = BANNER + cause + ADVICE
    errors = "ERROR: " + " ".join(output.split()) if is_joined else output
    reason = result(ExecutorRig().done(request("start"), 1, errors=errors, reason=own)).reason
    assert cause in reason and len(reason) <= REASON_CHARACTERS_MAX


def test_an_error_in_the_middle_does_not_displace_those_at_the_ends() -> None:
    filler = "and so on " * 30
    reason = full_reason("", None, f"start failed: {filler}Cannot read /etc/key {filler}FATAL: no password")
    assert (
        reason.startswith("start failed") and "Cannot read /etc/key" in reason and reason.endswith("FATAL: no password")
    )


def test_the_log_and_a_long_reason_of_the_agent_keep_the_error_too() -> None:
    line = "banner " * 200 + "Cannot read /etc/key " + "advice " * 200
    assert "Cannot read /etc/key" in log_lines(line)[0]
    assert "Cannot read /etc/key" in result(ExecutorRig().done(request("start"), 1, reason=line)).reason


@pytest.mark.parametrize("room", [80, 81, 200])
def test_an_excerpt_fits_its_limit_wherever_the_error_is(room: int) -> None:
    for before, after, ends in itertools.product(range(0, 300, 7), range(0, 300, 11), ("", "error ")):
        excerpt = shorten(f"{ends}{'x' * before} denied {'y' * after} {ends}", room)
        assert len(excerpt) <= room and "denied" in excerpt, (before, after, ends)


FULL = say("failures.full", point="/data", mib=0)


def test_facts_come_first_and_outlast_a_long_reason() -> None:
    outcome = result(ExecutorRig().done(request("start"), 1, reason="x" * 900, facts=(FULL,)))
    assert outcome.reason.startswith(f"{in_words(FULL)}; xxx") and in_words(outcome.localized_reason) == outcome.reason


@pytest.mark.parametrize("final_facts", [(), (FULL,)])
def test_the_facts_of_a_hanging_start_are_shown_meanwhile_and_once_in_its_result(final_facts) -> None:
    rig = ExecutorRig()
    run = only(rig.commit(request("start")), fx.RunAgent)
    report = only(rig.give(ev.AgentSlow(key=run.key, sample=WaitSample(0, 0), facts=(FULL,))), fx.Report)
    assert report.fields["why"] == in_words(FULL) in in_words(rig.executor.describe_delays(rig.now)[0][1])
    assert result(rig.exit(run, 1, timed_out=True, facts=final_facts)).reason.count(in_words(FULL)) == 1


def test_a_monitor_that_keeps_succeeding_logs_only_its_first_output() -> None:
    rig, codes = ExecutorRig(), []
    run = only(rig.commit(request("monitor", 10_000)), fx.RunAgent)
    for number, rc in enumerate((0, 0, 1, 0, 0)):
        effects = rig.exit(run, rc, errors=f"run {number}")
        codes.append([report.code for report in all_of(effects, fx.Report)])
        rig.now = only(effects, fx.SetTimer).at
        run = only(rig.give(fired(only(effects, fx.SetTimer))), fx.RunAgent)
    assert codes == [["agent-says"], [], ["agent-says"], ["monitor-recovered"], []]


def test_a_deprecation_warning_is_not_logged() -> None:
    assert log_lines(IPMILAN) == [IPMILAN.splitlines()[2]]


def test_a_path_between_two_error_words_stays_whole():
    line = (
        '[emerg] 725#725: cannot load certificate "/etc/ssl/shop.pem": BIO_new_file() failed (SSL: error:80000002:system'
        " library::No such file or directory:calling fopen(/etc/ssl/shop.pem, r) error:10000080:BIO routines::no such"
        " file) nginx: configuration file /etc/nginx/nginx.conf test failed"
    )
    assert shorten(line, 200).startswith(line[:140])


def test_a_reason_with_double_spaces_is_not_repeated() -> None:
    reason = "command 'ip route replace  10.77.0.0/24 dev eth0 proto kernel  src 10.77.0.100 ' failed"
    output = f"Error: Invalid prefsrc address.\nocf-exit-reason:{reason}\nERROR: {reason}\n"
    assert full_reason(reason, None, output) == f"{reason}; Error: Invalid prefsrc address."


CERTIFICATE = "/etc/letsencrypt/live/shop.example.org/fullchain.pem"
FILLER = "Please read the manual, and ask your administrator about it. " * 3


@pytest.mark.parametrize("width", [EXCERPT_CHARACTERS_MIN, 120, REASON_CHARACTERS_MAX])
@pytest.mark.parametrize(
    ("text", "name"),
    [
        (
            f'[emerg] 112#112: cannot load certificate "{CERTIFICATE}": BIO_new_file() failed (SSL: error:80000002:'
            f"system library::No such file or directory:calling fopen({CERTIFICATE}, r) error:10000080:BIO routines::"
            "no such file); nginx: configuration file /etc/nginx/nginx.conf test failed",
            CERTIFICATE,
        ),
        (
            "AH00526: Syntax error on line 33 of /etc/apache2/sites-enabled/shop-le-ssl.conf: SSLCertificateFile: file "
            f"'{CERTIFICATE}' does not exist or is empty. Action 'start' failed. {FILLER}",
            "/etc/apache2/sites-enabled/shop-le-ssl.conf",
        ),
        (
            f'{FILLER}FATAL: could not open "/srv/my data/base one/PG_VERSION" {FILLER}',
            "/srv/my data/base one/PG_VERSION",
        ),
        (f"{FILLER}{CERTIFICATE}: Permission denied. {FILLER}", CERTIFICATE),
        (f"{FILLER}It wants {CERTIFICATE} first. {FILLER}", CERTIFICATE),
    ],
    ids=["nginx", "apache", "spaces", "before the error", "no error"],
)
def test_a_cut_keeps_the_path_that_the_error_names(text: str, name: str, width: int) -> None:
    excerpt = shorten(text, width)
    assert name in excerpt and len(excerpt) <= width
    assert name in shorten(excerpt, EXCERPT_CHARACTERS_MIN)
    if width == REASON_CHARACTERS_MAX:
        assert all(cause in excerpt for cause in ("No such file", "Permission denied", CERTIFICATE) if cause in text)


def test_a_path_that_cannot_fit_is_cut() -> None:
    excerpt = shorten(f"cannot open {'/directory' * 30}/file", 80)
    assert len(excerpt) == 80 and excerpt.startswith("cannot open /directory") and excerpt.endswith("/file")
