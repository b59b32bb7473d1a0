"""A stop by a date rule is no outage in the incident record or in a recording, but a failed start afterwards is."""

from __future__ import annotations

from datetime import UTC, datetime
from pathlib import Path

from quorate.model.ids import SECOND

from .incident_stories import Story, account_of
from .incident_truth import NODES, wall


def test_only_the_failure_after_the_night_is_an_outage(tmp_path: Path) -> None:
    story = Story()
    start, end = (datetime.fromtimestamp(wall(story.world.now) // SECOND + s, UTC).isoformat() for s in (10, 40))
    night = f'<date_expression id="date" operation="in_range" start="{start}" end="{end}"/>'
    story.change(
        f'<rsc_location id="l" rsc="mail"><rule id="night" score="-INFINITY">{night}</rule></rsc_location>',
        "constraints",
        "create",
    )
    story.cluster.agents.failing_actions.update((node, "mail", "start") for node in NODES)
    for name, expected in (("night", set()), ("morning", {"mail"})):
        story.run(25)
        story.tapes.write(tmp_path / name)
        for incidents in (story.ask("n1"), account_of(tmp_path / name, "n1")):
            assert {gap.resource for incident in incidents for gap in incident.open_interruptions} == expected
