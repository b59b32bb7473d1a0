"""The time for a script grows with its lines: what a line needs to know of the configuration is looked up, not searched for."""

from __future__ import annotations

from collections.abc import Callable

import pytest

from tests.counting import growth

from .shells import CIB, Shell

LINEAR = 5.5  # times the work for four times as many lines; with the square it would be near 16


def alone(count: int) -> list[str]:
    resources = [f"primitive r{n} ocf:heartbeat:Dummy params fake={n} op monitor interval=10s" for n in range(count)]
    return [*resources, *(f"location l{n} r{n} 10: node1" for n in range(count))]


def grouped(count: int) -> list[str]:
    """Constraints that stand before a group has its members pass to it."""
    resources = [
        f"primitive {name}{n} ocf:heartbeat:Dummy op monitor interval=10s" for name in "rs" for n in range(count)
    ]
    orders = [f"order o{n} Mandatory: r{n} s{n - 1}" for n in range(1, count)]
    return [*resources, *orders, *(f"group g{n} r{n} s{n}" for n in range(count))]


@pytest.mark.parametrize("lines", [alone, grouped])
@pytest.mark.parametrize("way", ["load", "typed"])
def test_the_work_for_a_script_grows_linearly(shell: Shell, lines: Callable[[int], list[str]], way: str) -> None:
    def work(count: int) -> Callable[[], object]:
        script = shell.directory / f"{count}.crm"
        if way == "load":
            script.write_text("\n".join(lines(count)))
            return lambda: run("configure", "load", "update", str(script))
        script.write_text("\n".join(["configure", *lines(count), "commit"]))
        return lambda: run("-f", str(script))

    def run(*words: str) -> None:
        shell.path.write_text(CIB)
        done = shell.run(*words)
        assert done.code == 0, done.err

    work(2)()  # what is imported once does not count
    assert growth(work, 25) < LINEAR
