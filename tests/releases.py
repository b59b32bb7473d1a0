"""The releases whose real programs the tests run. They are unpacked from the git history."""

from __future__ import annotations

# The commit of `OLDEST_RELEASE` in `quorate.model.rule_versions`. Mixed clusters and upgrades run this one.
LAST_RELEASE = "49638f113"
# The release before it, which must be refused.
REFUSED_RELEASE = "c1dfdbae3"
REFUSED_VERSION = "0.4.0"
