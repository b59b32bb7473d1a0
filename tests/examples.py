"""Set a minimum number of examples for a property test. The Hypothesis profile may ask for more (`make simulate ONLY=properties`)."""

from __future__ import annotations

from typing import Any

from hypothesis import settings


def at_least(number: int, **others: Any) -> settings:
    return settings(max_examples=max(number, settings.default.max_examples), **others)
