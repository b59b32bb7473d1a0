"""Each code that a release emitted in a situation is still emitted there, at the same place and with its fields."""

from __future__ import annotations

import re

import pytest

from tests.surface.outputs import RELEASES, find_losses, recording_path, run_checkout

# These differences are deliberate. A pattern is searched for in "situation: document path code".
CORRECTIONS = {
    "0.2.0": {
        r"/status .incidents": "Incidents come from the record, and are no longer guessed from the CIB.",
        r"(stop has failed|being started|ends with .*): \S+/why .text.said ": "A failed or starting service does not run.",
        r"no quorum.*: /status .(verdict|notes).said ": "The service comes first, and the quorum is a note.",
        r" (harmless.frozen|unknown.change-by-force)$": "These partitions can now change the configuration.",
        r"/why .nodes.moves.said.fields reasons.rc": "A client would offer the command twice. `reasons` has the code.",
    },
    "0.3.0": {
        r"its stop has failed: \S+/why \S+ why.best$": "The node of a failed stop has -INFINITY, and is not the best.",
    },
    "0.4.0": {},
}


def list_breaks(release: str, current: str) -> list[str]:
    losses = ["{}: {} {}".format(*loss) for loss in find_losses(recording_path(release).read_text(), current)]
    # A correction since a release also applies to the releases before it.
    patterns = [pattern for name in list(RELEASES)[list(RELEASES).index(release) :] for pattern in CORRECTIONS[name]]
    return [loss for loss in losses if not any(re.search(pattern, loss) for pattern in patterns)]


def test_no_released_code_or_field_is_lost() -> None:
    current = run_checkout()
    breaks = [f"{release}, {loss}" for release in RELEASES for loss in list_breaks(release, current)]
    assert not breaks, "\n".join(["See docs/dev/public-names.md:", *breaks])


def test_the_codes_that_a_release_replaced_are_found() -> None:
    breaks = list_breaks("0.2.0", recording_path("0.3.0").read_text())
    assert {loss.split()[-1] for loss in breaks} == {"reasons.rc", "reasons.rc-why", "why.fail-count"}


@pytest.mark.parametrize(("old", "new"), [("(reason,result)", "(result)"), (".because.said", ".causes.said")])
def test_a_lost_field_or_a_moved_code_is_found(old: str, new: str) -> None:
    assert list_breaks("0.3.0", recording_path("0.3.0").read_text().replace(old, new))
