"""An incident gives the time of a node's last contact as exact only if the engine has reported it."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from quorate.core.incidents.losses import LossReader
from quorate.model.ids import SECOND
from quorate.model.incidents import FactKind, Side

from .onset_helpers import account
from .told import done, fact, runs


@pytest.mark.parametrize("is_reported", [True, False])
def test_a_time_that_is_derived_from_the_token_is_an_estimate(is_reported: bool) -> None:
    reader, at = LossReader(), fact(10, FactKind.NODE_LOST).at
    reader.token_ns = 3 * SECOND
    contacts = ((1, 96 * SECOND, 0),) if is_reported else None
    event = SimpleNamespace(view=SimpleNamespace(nodes=(2,)), last_contacts=contacts, broken_paths=())
    loss = reader.describe_loss(event, 1, lambda node_id: f"n{node_id}", at, 100 * SECOND, Side())
    lines = account(runs(("web", "n1")), loss, fact(11, FactKind.FENCED, node="n1"), *done(12, "start", "n2"))
    assert any(line.endswith("n1 was heard for the last time") for line in lines) == is_reported
    assert sum("(estimated: " in line for line in lines) == (0 if is_reported else 2)
