"""The floor: the oldest release that can share a cluster with this one.

Each release raises it to the release before it.
"""

from __future__ import annotations

OLDEST_RELEASE = "0.5.0"
OLDEST_RULES = 22  # The rule version of that release.
