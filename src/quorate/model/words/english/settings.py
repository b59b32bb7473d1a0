"""Short descriptions of the differences between two versions of the cluster's settings.

{what} is "node", "link" or "arbiter". {former} is the value that is compared against.
"""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "missing": "{what} {name} is missing",
    "added": "{what} {name} is added",
    "other": "{what} {name} differs in {keys:row}",
    "value": "{name} is {value} instead of {former}",
    "unknown": "something that this release does not know",
}
