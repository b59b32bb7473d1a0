"""Pin where unusual patch sets put children, because nodes of different releases must get the same document.

Pacemaker's crm_diff writes such patch sets: for siblings without an ID, it may move the same path several times.
"""

import pytest

from quorate.model.cib import Cib
from quorate.model.cib.edit import Edit
from quorate.model.cib.patchset import apply_patchset_to_edit

MOVE = """<change operation="move" path="/cib/status/p[@id='{}']" position="{}"/>"""
CREATE = '<change operation="create" path="/cib/status" position="{1}"><p id="{0}"/></change>'


@pytest.mark.parametrize(
    ("before", "changes", "after", "moved"),
    [
        ("ab", "X1 Y1", "aYXb", ""),
        ("ab", "X9 Y8", "abYX", ""),
        ("ab", "a0", "ab", "a"),
        ("ab", "b1", "ab", ""),
        ("abcde", "X9 a9 a9", "bcdXea", "a"),
        ("abcde", "a0 X1 a2", "Xbacde", "a"),
        ("a", "a0 a0", "a", "a"),
        ("a", "X0 Y0 a9 a9", "XYa", ""),
        ("ab", "a0 L1 M1 a1 a2 b9 O9 Q9", "LabMOQ", "ab"),
    ],
)
def test_children_arrive_where_they_always_did(before: str, changes: str, after: str, moved: str) -> None:
    """Each change is an ID and a position. A capital letter is created, and a small one is moved."""
    children = "".join(f'<p id="{id}"/>' for id in before)
    edit = Edit(Cib.parse(f"<cib><configuration/><status>{children}</status></cib>".encode()))
    patch = "".join((CREATE if id.isupper() else MOVE).format(id, position) for id, position in changes.split())
    assert apply_patchset_to_edit(edit, f"<diff>{patch}</diff>".encode()) is None
    assert [child.get("id") for child in edit.cib.status] == list(after)
    assert {child.get("id") for child in edit.moved} == set(moved)
