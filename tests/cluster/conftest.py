"""The cluster tests say at the end what their rounds have measured, also those that other processes of the run have measured."""

from __future__ import annotations

from typing import Any

import pytest

from .rounds import add, measured, table


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    for line in table():
        terminalreporter.write_line(line)


def pytest_sessionfinish(session: pytest.Session) -> None:
    output = getattr(
        session.config, "workeroutput", None
    )  # of a worker of pytest-xdist: it goes to the one that reports
    if output is not None:
        output["outages"] = measured()


@pytest.hookimpl(optionalhook=True)
def pytest_testnodedown(node: Any) -> None:  # noqa: ANN401 - of pytest-xdist
    add(getattr(node, "workeroutput", {}).get("outages", {}))
