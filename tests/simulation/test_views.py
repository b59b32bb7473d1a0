"""Tests that reading the views of the manager's parts changes nothing while a service fails over."""

from tests.unit.core.manager.views_helpers import read_views

from .incident_stories import Story


def test_no_view_changes_a_manager_during_an_incident() -> None:
    story = Story()
    story.power_off(story.served_by("mail"))
    manager = next(node.manager for node in story.nodes.values() if node.manager is not None)
    for _ in range(5):
        read_views(manager, story.world.now)
        story.run(2)
    assert manager.incidents.list_incidents(story.world.now, is_complete=True)
