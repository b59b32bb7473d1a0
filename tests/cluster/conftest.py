"""Tie the labs of live.py to their tests, and print the times that all workers measured at the end of the run."""

from __future__ import annotations

from collections.abc import Generator
from typing import Any

import pytest

from .live import open_labs, owned_by
from .rounds import add, measured, table


@pytest.hookimpl(wrapper=True)
def pytest_fixture_setup(request: pytest.FixtureRequest) -> Generator[None, object, object]:
    with owned_by(request):
        return (yield)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_setup() -> Generator[None, None, None]:
    for lab in open_labs:
        lab.forget_expectations()
    yield


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call(item: pytest.Item) -> Generator[None, None, None]:
    try:
        with owned_by(item):
            yield
    finally:
        if findings := [finding for lab in open_labs for finding in lab.audit()]:
            raise AssertionError("\n".join(findings))


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport() -> Generator[None, pytest.TestReport, pytest.TestReport]:
    report = yield
    if report.failed:
        report.sections += [("live cluster", lab.keep()) for lab in open_labs]
    return report


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    for line in table():
        terminalreporter.write_line(line)


def pytest_sessionfinish(session: pytest.Session) -> None:
    output = getattr(
        session.config, "workeroutput", None
    )  # set in a pytest-xdist worker, which sends it to the controller
    if output is not None:
        output["outages"] = measured()


@pytest.hookimpl(optionalhook=True)
def pytest_testnodedown(node: Any) -> None:  # a type of pytest-xdist
    add(getattr(node, "workeroutput", {}).get("outages", {}))
