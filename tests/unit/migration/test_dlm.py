"""The DLM and resources that need it are reported by `quorate import`, and refused by a running cluster, unless the engine is Corosync."""

from __future__ import annotations

import pytest

from quorate.migration.core.configuration import configuration_differences
from quorate.model.cib import Cib, parse_fragment, unsupported
from quorate.model.words import in_words
from tests.build import parameters, primitive
from tests.messages import has_message
from tests.unit.core.manager.requests_helpers import change
from tests.unit.core.manager.rig import ManagerRig


def resource(agent: str, **values: str) -> bytes:
    return f"<resources>{primitive('it', parameters('p', **values), f'ocf:heartbeat:{agent}')}</resources>".encode()


@pytest.mark.parametrize(
    ("xml", "begins"),
    [
        (resource("controld"), "controld needs the DLM, which works only on Corosync"),
        (resource("o2cb"), "o2cb needs the DLM"),
        (resource("lvmlockd"), "lvmlockd usually needs the DLM"),
        (resource("Filesystem", fstype="gfs2"), "fstype=gfs2 usually"),
        (resource("Filesystem", fstype="ocfs2"), "fstype=ocfs2 usually"),
        (resource("LVM-activate", vg_access_mode="lvmlockd"), "vg_access_mode=lvmlockd usually"),
        (resource("Raid1", force_clones="true"), "force_clones usually"),
        (resource("Filesystem", fstype="gfs2", options="lockproto=lock_nolock"), ""),
        (resource("Filesystem", fstype="xfs"), ""),
        (resource("LVM-activate", vg_access_mode="system_id"), ""),
    ],
)
def test_resources_that_need_the_dlm_are_named(xml: bytes, begins: str) -> None:
    messages = [in_words(sentence) for _, sentence in unsupported.dlm_resources(parse_fragment(xml))]
    assert [text[: len(begins)] for text in messages] == ([begins] if begins else [])


def test_its_daemon_is_refused_unless_it_is_forced_or_there_already() -> None:
    node = ManagerRig()
    node.form()
    answer = node.ask(change(1, resource("controld"), section="resources"))
    assert answer.rc == 78 and has_message(answer.message, "configuration.dlm") and "inactive" not in answer.message
    assert node.ask(change(2, resource("controld"), section="resources", forced=True)).rc == 0
    assert node.ask(change(3, resource("controld", args="-q0"), section="resources")).rc == 0


def test_the_import_objects_to_it_only_on_the_built_in_engine() -> None:
    cib = Cib.parse(
        b"<cib><configuration><crm_config/><nodes/>%s<constraints/></configuration><status/></cib>"
        % resource("controld")
    )
    for engine, is_named in (("heartbeat", True), ("corosync", False)):
        assert any("DLM" in str(difference) for difference in configuration_differences(cib, (), engine)) is is_named
