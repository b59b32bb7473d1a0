"""Print the times that the cluster tests measured at the end of the run, including those of all pytest-xdist
workers.
"""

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
    )  # set in a pytest-xdist worker, which sends it to the controller
    if output is not None:
        output["outages"] = measured()


@pytest.hookimpl(optionalhook=True)
def pytest_testnodedown(node: Any) -> None:  # noqa: ANN401 - a type of pytest-xdist
    add(getattr(node, "workeroutput", {}).get("outages", {}))
