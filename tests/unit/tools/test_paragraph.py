"""Text wrapping never breaks a command that somebody may copy."""

from __future__ import annotations

import pytest

from quorate.tools.command_line.terminal import wrap_paragraph

TEXT = (
    "To do: Look who has the port (`ss -ulpn 'sport = :5405'` shows it), stop it; or choose another port on all nodes."
)


def test_a_command_that_has_no_marks_is_named() -> None:
    text = "To do: Start it; or, if its power is off for certain, say so: stonith_admin --confirm n2:"
    for width in range(10, 100):
        assert any(
            "stonith_admin --confirm n2:" in line
            for line in wrap_paragraph(text, width, commands=["stonith_admin --confirm n2"])
        )


@pytest.mark.parametrize("width", range(10, 120))
def test_a_command_is_never_broken(width: int) -> None:
    lines = wrap_paragraph(TEXT, width, "  ")
    assert any("`ss -ulpn 'sport = :5405'`" in line for line in lines)
    assert " ".join(line.strip() for line in lines) == TEXT
    assert all(len(line) <= width for line in lines if "`" not in line and " " in line.strip())
