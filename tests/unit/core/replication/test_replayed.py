"""Tests that a starting manager replays its journal without validating again what the cluster has accepted."""

from __future__ import annotations

from quorate.core.replication.stored import replay_journal
from quorate.model import entries
from quorate.model.cib import Cib
from quorate.model.entries import Position


def test_a_change_that_a_newer_release_accepted_survives_the_replay() -> None:
    """Validating a large configuration again for every record would also take longer than a manager may take to
    start.
    """
    xml = b'<crm_config><cluster_property_set id="o" later="yes"><nvpair id="a" name="a" value="1"/></cluster_property_set></crm_config>'
    change = entries.Change(
        request_id="r", origin="n1", client="c", user="", kind="replace", section="crm_config", xml=xml, at=1
    )
    replayed = replay_journal(Cib.empty().serialize(), [(Position(1, 1), entries.encode_change(change))])
    assert (replayed.problem, replayed.last_position) == ("", Position(1, 1))
    assert replayed.cib.configuration.xpath("crm_config/cluster_property_set/@later") == ["yes"]
