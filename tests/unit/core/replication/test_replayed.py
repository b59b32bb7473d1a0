"""The journal is read again by a manager that starts: what the cluster has accepted is done again, and not judged again."""

from __future__ import annotations

from quorate.core.replication.stored import replay_journal
from quorate.model import entries
from quorate.model.cib import Cib
from quorate.model.entries import Position


def test_what_a_newer_release_has_accepted_is_still_there() -> None:
    """To check a whole large configuration once more for every record would also take longer than a manager has to start."""
    xml = b'<crm_config><cluster_property_set id="o" later="yes"><nvpair id="a" name="a" value="1"/></cluster_property_set></crm_config>'
    change = entries.Change(
        request="r", origin="n1", client="c", user="", kind="replace", section="crm_config", xml=xml, at=1
    )
    found = replay_journal(Cib.empty().serialize(), [(Position(1, 1), entries.encode_change(change))])
    assert (found.problem, found.last_position) == ("", Position(1, 1))
    assert found.cib.configuration.xpath("crm_config/cluster_property_set/@later") == ["yes"]
