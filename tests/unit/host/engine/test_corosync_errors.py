"""Tests of the names that messages use for Corosync's error codes (cs_error_t)."""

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
def test_an_error_code_has_its_name(code: int, said: str) -> None:
    assert str(CorosyncError("cpg_join", code)) == f"cpg_join: {said}"
