"""Templates that join a location, a problem and a remedy into one message.

They are part of refusals in the replicated log, so they are stored and must never change
(tests/golden/messages/stored.txt).
"""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "at": "{place}: {problem}",
    "with-remedy": "{problem} ({remedy})",
    "line": "line {line}",
    "line-of": "{element}, line {line}",
    "in-file": "{file}: {place}",
    "and-remedy": "{problem}; {remedy}",
    "so": "{problem}: {remedy}",  # a problem and its remedy, joined by a colon
    "together": "{sentences:clauses}",  # several messages, joined by semicolons
}
