"""What has been forgotten of a resource on a node, although it may run there.

What is configured is looked for wherever nothing is known of it. What was deleted or renamed while it ran is looked for by nobody, and
the record that is taken away may have been the last word of it. So its history stays as an empty `lrm_resource` with a mark, until the
next operation of the resource there is recorded. The scheduler has it looked for as what it was when it ran
(`core/scheduler/actions/probes`).
"""

from __future__ import annotations

from .document import Element
from .unseen import never_seen

SOUGHT = "sought"  # attribute of an `lrm_resource`: it may run there, and nothing else is known
_WHAT_IT_IS = frozenset({"id", "class", "provider", "type", "container"})


def seek(resource: Element) -> None:
    """Mark a resource as sought on a node, and forget everything else of it; what was never seen there is forgotten whole. `resource`: an
    `lrm_resource`."""
    parent = resource.getparent()
    if never_seen(resource) and parent is not None:
        parent.remove(resource)
        return
    for record in list(resource):
        resource.remove(record)
    for name in [name for name in resource.attrib if name not in _WHAT_IT_IS]:
        del resource.attrib[name]
    resource.set(SOUGHT, "true")


def is_sought(resource: Element) -> bool:
    return SOUGHT in resource.attrib


def note_record(resource: Element) -> None:
    """End the search for a resource, because something is recorded of it: that tells more."""
    if SOUGHT in resource.attrib:
        del resource.attrib[SOUGHT]
