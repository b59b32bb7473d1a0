"""A staged configuration that the manager would reject for its size is rejected before it is processed."""

from __future__ import annotations

import pytest

from quorate.console.actions import changes
from quorate.model.cib import Cib
from quorate.tools.failure import CommandFailed
from tests.messages import pattern_of


def test_thousands_of_attributes_on_one_element_are_refused_unread(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(changes, "parse_fragment", None)
    pairs = " ".join(f'a{number}="1"' for number in range(300_000))
    document = f'<cib><configuration><resources><primitive id="web" {pairs}/></resources></configuration></cib>'
    with pytest.raises(CommandFailed, match=pattern_of("configuration.crowded", most="200")):
        changes.target_cib(Cib.empty(), document.encode())
