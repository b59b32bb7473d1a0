"""What Corosync's error numbers (cs_error_t) are called in messages."""

from __future__ import annotations

import pytest

from quorate.host.engine.adapters.corosync import CorosyncError


@pytest.mark.parametrize(
    ("code", "said"),
    [
        (13, "name too long"),
        (19, "not supported"),
        (20, "bad operation"),
        (26, "too big"),
        (30, "too many groups"),
        (29, "error 29"),
    ],
)
def test_a_number_has_its_word(code: int, said: str) -> None:
    assert str(CorosyncError("cpg_join", code)) == f"cpg_join: {said}"
