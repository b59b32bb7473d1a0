"""Input that is too large for any cluster is refused before it is read to the end or parsed."""

from __future__ import annotations

from io import BytesIO
from pathlib import Path

import pytest

from quorate.tools import invocation
from quorate.tools.shell.language import lexer
from tests.unit.tools.shell.shells import CIB, Shell


class Counted(BytesIO):
    taken = 0

    def read(self, size: int | None = -1, /) -> bytes:
        data = super().read(size)
        self.taken += len(data)
        return data


def test_no_more_is_read_than_the_limit(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(invocation, "INPUT_BYTES_MAX", 1000)
    file = Counted(bytes(5000))
    with pytest.raises(OSError, match="x is larger than"):
        invocation.read_bounded(file, "x")
    assert file.taken == 1001
    assert invocation.read_bounded(Counted(bytes(1000)), "x") == bytes(1000)


def test_a_configuration_file_has_the_same_limit(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(invocation, "INPUT_BYTES_MAX", 100)
    done = Shell(tmp_path).run("configure", "show")
    assert done.code == 1 and "is larger than" in done.err


def test_a_script_of_too_many_lines_is_not_begun(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(lexer, "LINES_MAX", 3)
    shell = Shell(tmp_path)
    (tmp_path / "f").write_text("primitive x Dummy\n" * 4)
    for done in (
        shell.run(stdin="configure\n" + "primitive x Dummy\n" * 3),
        shell.run("configure", "load", "update", "f"),
    ):
        assert done.code == 1 and "there are more than 3 lines; name the right file, or give them in parts" in done.err
        assert done.text == CIB
