"""iso8601 prints the same as recorded runs of Pacemaker's command in the Europe/Berlin time zone."""

from __future__ import annotations

import io

import pytest
from lxml import etree

from quorate.tools.invocation import Invocation
from quorate.tools.pacemaker_commands import execute, needs_caller_process


def run(*args: str) -> tuple[int, str, str]:
    out, err = io.StringIO(), io.StringIO()
    environ = {"TZ": "Europe/Berlin"}
    code = execute(
        Invocation(
            name="iso8601", args=list(args), out=out, err=err, wall_clock=lambda: 1_700_000_000.0, environ=environ
        )
    )
    return code, out.getvalue(), err.getvalue()


@pytest.mark.parametrize(
    "args, expected",
    [
        (("-n",), "Current date/time: 2023-11-14 22:13:20Z"),
        (("-d", "2024-W10-3"), "Date: 2024-03-06 00:00:00Z"),
        (("-d", "2024-03-05T10:11"), "Date: 2024-03-05 09:11:00Z"),
        (("-d", "2024-03-05 10:11:12 +02:00"), "Date: 2024-03-05 08:11:12Z"),
        (("-L", "-d", "2024-03-05 10:11:12 +02:00"), "Date: 2024-03-05 09:11:12 +01:00"),
        (("-s", "-d", "2024-03-05T10:11:12Z"), "Date: 63845230272"),
        (("-O", "-p", "2024-01-01/P1M"), "Period: 2024-001 00:00:00Z to 2024-032 00:00:00Z"),
        (("-p", "P1D/2024-01-05"), "Period: 2024-01-04 00:00:00Z to 2024-01-05 00:00:00Z"),
        (("-W", "-d", "2024-12-30"), "Date: 2025-W01-1 00:00:00Z"),
        (("-O", "-L", "-d", "2024-03-05T10:11"), "Date: 2024-065 10:11:00 +01:00"),
        (("-D", "P-1Y2DT-90S"), "Duration:   -1 years  2 days -90 seconds (1 minute 30 seconds)"),
        (("-D", "P1Y2M3DT4H5M6S"), "Duration:    1 year  2 months  3 days 14706 seconds (4 hours 5 minutes 6 seconds)"),
    ],
)
def test_the_output_matches_that_of_pacemaker(args: tuple[str, ...], expected: str) -> None:
    assert run(*args) == (0, expected + "\n", "")


@pytest.mark.parametrize(
    "args", [("-d", "junk"), ("-d", "2024-02-30"), ("-D", "junk"), ("-p", "junk"), ("-p", "P1D/P2D")]
)
def test_invalid_input_is_reported(args: tuple[str, str]) -> None:
    code, out, error = run(*args)
    assert (code, out) == (2, "") and "Invalid" in error and args[1] in error


@pytest.mark.parametrize(
    ("date", "span", "end", "utc"),
    [
        ("2024-03-01 00:30 +02:00", "P1M", "2024-04-01 00:30:00 +02:00", "2024-03-31 22:30:00Z"),
        ("2024-03-30T12:00", "P1D", "2024-03-31 12:00:00 +02:00", "2024-03-31 10:00:00Z"),  # summer time begins
        ("2024-03-31", "P-1M", "2024-02-29 00:00:00Z", "2024-02-29 00:00:00Z"),
    ],
)
def test_the_end_of_a_duration_is_shown_in_the_zone_of_its_start(date: str, span: str, end: str, utc: str) -> None:
    code, out, _ = run("-d", date, "-D", span, "-E", utc)
    assert code == 0 and out.endswith(f"Duration ends at: {end}\n")


@pytest.mark.parametrize("zone", ["+24:00", "-00:60", "+2"])
def test_an_invalid_zone_offset_is_refused(zone: str) -> None:
    assert run("-p", f"2024-03-01 00:30 {zone}/P1M")[:2] == (2, "")


@pytest.mark.parametrize("span", ["P99999Y", "P-3000Y", "P9999999999999D", "PT9999999999999999999S"])
def test_years_beyond_the_calendar_are_refused(span: str) -> None:
    code, _, error = run("-d", "2024-03-01", "-D", span)
    assert code == 2 and "years are 1 to 9999" in error


def test_the_same_as_xml() -> None:
    code, out, _ = run("--output-as=xml", "-d", "2024-03-05", "-D", "P1D", "-p", "2024-065/P1D")
    assert code == 0
    assert [
        (element.tag, element.text)
        for element in etree.fromstring(out).iter("date", "duration", "duration_ends", "start", "end")
    ] == [
        ("date", "2024-03-05 00:00:00Z"),
        ("duration", " 1 day "),
        ("duration_ends", "2024-03-06 00:00:00Z"),
        ("start", "2024-03-05 00:00:00Z"),
        ("end", "2024-03-06 00:00:00Z"),
    ]
    assert 'code="2"' in run("--output-as=xml", "-d", "junk")[1]


def test_expected_decides_the_exit_code() -> None:
    assert run("-d", "2024-03-05", "-E", "2024-03-05 00:00:00Z")[0] == 0
    assert run("-d", "2024-03-05", "-E", "other")[0] == 1
    assert run("-E", "other")[0] == 64


def test_it_runs_in_the_callers_own_zone() -> None:
    assert needs_caller_process("iso8601", [], stdout_tty=False)
