"""Tests that restoring a saved configuration ignores its old status, because the cluster knows better which nodes and
services are up.
"""

from __future__ import annotations

import msgspec
import pytest

from quorate.core.replication.guard import apply_guarded
from quorate.model.cib import Cib, Operation

NODE = '<node_state id="{0}" uname="n{0}" in_ccm="{1}" holding="{2}"/>'
CIB = """<cib admin_epoch="0" epoch="{epoch}" num_updates="0" validate-with="pacemaker-3.9"><configuration><crm_config/>
<nodes><node id="1" uname="n1"/></nodes><resources/><constraints/></configuration><status>{status}</status></cib>"""


def document(epoch: int, status: str) -> bytes:
    return CIB.format(epoch=epoch, status=status).encode()


BROUGHT_BACK = (
    Operation(kind="replace", xml=document(9, NODE.format(2, "true", "then"))),
    Operation(kind="replace", section="all", xml=document(9, "")),
    Operation(kind="erase", force=True),
)
NAMES = ("with another status", "with an empty one", "erased")


@pytest.mark.parametrize("change", BROUGHT_BACK, ids=NAMES)
def test_quorum_is_not_taken_from_a_saved_document(change: Operation) -> None:
    """Otherwise a backup from a moment without quorum would stop everything."""
    cib = Cib.parse(document(3, ""))
    cib.root.set("have-quorum", "1")
    cib.root.set("dc-uuid", "2")
    assert (
        apply_guarded(
            cib,
            msgspec.structs.replace(change, xml=change.xml and change.xml.replace(b"<cib ", b'<cib have-quorum="0" ')),
        ).rc
        == 0
    )
    assert (cib.root.get("have-quorum"), cib.root.get("dc-uuid")) == ("1", "2")


def test_quorum_is_not_taken_from_a_part_of_a_document() -> None:
    cib = Cib.parse(document(3, ""))
    cib.root.set("have-quorum", "1")
    assert (
        apply_guarded(cib, Operation(kind="modify", xml=document(3, "").replace(b"<cib ", b'<cib have-quorum="0" '))).rc
        == 0
    )
    assert cib.root.get("have-quorum") == "1"


@pytest.mark.parametrize("change", BROUGHT_BACK, ids=NAMES)
def test_the_status_stays_as_it_is(change: Operation) -> None:
    cib = Cib.parse(document(3, NODE.format(1, "true", "") + NODE.format(2, "false", "boot-2")))
    assert apply_guarded(cib, change).rc == 0
    states = [(state.get("uname"), state.get("in_ccm"), state.get("holding")) for state in cib.status]
    assert states == [("n1", "true", ""), ("n2", "false", "boot-2")]
