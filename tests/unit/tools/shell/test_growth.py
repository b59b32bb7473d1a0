"""The time for a script grows linearly with its length, because each line uses lookups rather than searches."""

from __future__ import annotations

from collections.abc import Callable

import pytest

from tests.counting import growth

from .shells import CIB, Shell

LINEAR = 5.5  # the work factor for four times as many lines; quadratic growth would be near 16


def alone(count: int) -> list[str]:
    resources = [f"primitive r{n} ocf:heartbeat:Dummy params fake={n} op monitor interval=10s" for n in range(count)]
    return [*resources, *(f"location l{n} r{n} 10: node1" for n in range(count))]


def grouped(count: int) -> list[str]:
    """Return a script whose constraints come before the groups, so that each group inherits them."""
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

    work(2)()  # warm up, so that imports do not count
    assert growth(work, 25) < LINEAR
