"""What the cluster runs. What needs a person stands first; of many that are well only some are shown before somebody asks for all."""

from __future__ import annotations

from collections.abc import Sequence

from ...reading.resources import is_service
from ...values import Resource
from ...web.elements import Child, Element, element
from .. import paths
from ..document import View, row, section
from ..marks import of_resource, urgency
from ..standing import notes
from ..standing import of_resource as standing

SHOWN_MAX = 12


def services(view: View) -> Element:
    found = sorted((each for each in view.status.resources if is_service(each)), key=urgency)
    content = _list(view, found) if found else element("p", view.words("pages.no-services"), class_="soft")
    return section(view.words("pages.services"), content, name="services")


def fence_devices(view: View) -> Element | None:
    found = sorted((each for each in view.status.resources if not is_service(each)), key=urgency)
    return (
        section(view.words("pages.fence-devices"), _list(view, found), name="fence-devices", class_="quiet")
        if found
        else None
    )


def _list(view: View, found: Sequence[Resource]) -> Child:
    """The list of services, whose end is folded away if it is long. Those that are not well are all shown."""
    first = max(SHOWN_MAX, sum(of_resource(each) != "ok" for each in found))
    if len(found) <= first + 1:
        return element("ul", [service(view, each) for each in found], class_="rows")
    return [
        element("ul", [service(view, each) for each in found[:first]], class_="rows"),
        element(
            "details",
            element("summary", view.words("pages.more-services", count=len(found) - first)),
            element("ul", [service(view, each) for each in found[first:]], class_="rows"),
        ),
    ]


def service(view: View, resource: Resource) -> Element:
    """A group names what is inside it; a part that is not well says so itself."""
    inside = (
        "" if resource.kind == "clone" else view.words("pages.row", names=tuple(each.id for each in resource.children))
    )
    return row(
        of_resource(resource),
        resource.id,
        standing(view.words, resource),
        *notes(view.words, resource),
        inside,
        href=paths.resource(resource.id),
    )
