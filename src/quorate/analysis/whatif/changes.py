"""Applies the OPTION=VALUE argument of `quorate what-if` to a configuration.

NAME is a cluster option, RESOURCE.NAME is a resource option, and RESOURCE.OPERATION.NAME is an operation option. The
names `token_ms`, `votes.NODE` and the keys of [quorum] are settings of quorate.toml, as for `quorate set`.
"""

from __future__ import annotations

import difflib
from collections.abc import Iterable

import msgspec
from lxml import etree

from quorate.core.manager import ManagerConfiguration
from quorate.model.cib import Cib
from quorate.model.options import CLUSTER, OPERATION, RESOURCE, without_effect
from quorate.model.settings import Quorum
from quorate.model.settings.agreed import agreed_in
from quorate.model.settings.changes import options_set
from quorate.model.settings.raw import ChangeError
from quorate.tools.failure import CommandFailed, Exit

SETTINGS = ("token_ms", *(field.name for field in msgspec.structs.fields(Quorum)))
_SET = "what-if"


class Wish(msgspec.Struct, frozen=True):
    """A requested change of one option. `resource` and `operation` are empty if the option does not belong to one."""

    resource: str
    operation: str
    name: str
    value: str


class Variant(msgspec.Struct, frozen=True):
    """The cluster with one option changed. `was` is the previous value, or "" if it was not set."""

    option: str
    value: str
    was: str
    configuration: ManagerConfiguration
    cib: Cib


def varied(text: str, configuration: ManagerConfiguration, cib: Cib) -> Variant:
    """Return the cluster with one OPTION=VALUE applied. Raises CommandFailed."""
    option, equals, value = text.partition("=")
    if not equals or not option or not value:
        raise _wrong(f"{text!r} is no OPTION=VALUE, such as stonith-timeout=90s or pgsql.stop.timeout=40s")
    if option in SETTINGS or option.startswith("votes."):
        return _other_settings(option, value, configuration, cib)
    wish = parsed(text, cib)
    return Variant(option, value, former(wish, cib), configuration, changed(wish, cib))


def _other_settings(option: str, value: str, configuration: ManagerConfiguration, cib: Cib) -> Variant:
    agreed = agreed_in(cib) or configuration.file
    if agreed is None:
        raise _wrong(f"the recording does not say which settings the nodes had, so {option} cannot be changed")
    try:
        following = options_set(agreed, {option: value})
    except ChangeError as error:
        raise _wrong(str(error)) from None
    was = {"token_ms": agreed.token_ms, **msgspec.structs.asdict(agreed.quorum)}
    was |= {f"votes.{node.name}": node.votes for node in agreed.nodes}
    told = was.get(option, "")
    return Variant(
        option, value, str(told).lower() if isinstance(told, bool) else str(told), configuration.under(following), cib
    )


def parsed(text: str, cib: Cib) -> Wish:
    option, _, value = text.partition("=")
    *owner, name = option.split(".")
    if len(owner) > 2:
        raise _wrong(f"{option} has too many parts: write OPTION, RESOURCE.OPTION or RESOURCE.OPERATION.OPTION")
    resource, operation = (*owner, "", "")[:2]
    table = OPERATION if operation else RESOURCE if resource else CLUSTER
    if resource and _primitive(cib, resource) is None:
        known = [each.get("id") or "" for each in cib.configuration.iterfind("resources//primitive")]
        raise _wrong(f"there is no resource {resource}{_meant(resource, known)}")
    if name not in table:
        kind = "of operations" if operation else "of resources" if resource else "of the cluster"
        raise _wrong(f"there is no option {name} {kind}{_meant(name, table if owner else (*table, *SETTINGS))}")
    if not owner and (answer := without_effect(name)) is not None:
        raise _wrong(f"{name} has no effect here: {answer}")
    try:
        table[name].parse(value)
    except ValueError as error:
        raise _wrong(str(error)) from None
    return Wish(resource, operation, name, value)


def _wrong(text: str) -> CommandFailed:
    return CommandFailed(Exit.USAGE, text)


def _meant(name: str, known: Iterable[str]) -> str:
    close = difflib.get_close_matches(name, list(known), n=1, cutoff=0.6)
    return f"; did you mean {close[0]}?" if close else ""


def _primitive(cib: Cib, name: str) -> etree._Element | None:
    return next((each for each in cib.configuration.iterfind("resources//primitive") if each.get("id") == name), None)


def former(wish: Wish, cib: Cib) -> str:
    """Return the option's current value, or "" if it is not set."""
    if wish.operation:
        found = _operation(cib, wish)
        return "" if found is None else found.get(wish.name) or ""
    holder = _primitive(cib, wish.resource) if wish.resource else cib.configuration.find("crm_config")
    path = "meta_attributes/nvpair" if wish.resource else "cluster_property_set/nvpair"
    pairs = holder.iterfind(path) if holder is not None else ()
    return next((pair.get("value") or "" for pair in pairs if pair.get("name") == wish.name), "")


def _operation(cib: Cib, wish: Wish) -> etree._Element | None:
    primitive = _primitive(cib, wish.resource)
    operations = primitive.iterfind("operations/op") if primitive is not None else ()
    return next((each for each in operations if each.get("name") == wish.operation), None)


def changed(wish: Wish, cib: Cib) -> Cib:
    """Return a copy of the CIB with the change applied."""
    made = cib.copy()
    if wish.operation:
        _set_operation(made, wish)
    elif wish.resource:
        primitive = _primitive(made, wish.resource)
        assert primitive is not None
        _set_pair(primitive, "meta_attributes", wish)
    else:
        options = made.configuration.find("crm_config")
        assert options is not None
        _set_pair(options, "cluster_property_set", wish)
    made.touch()
    return made


def _set_operation(cib: Cib, wish: Wish) -> None:
    found, primitive = _operation(cib, wish), _primitive(cib, wish.resource)
    assert primitive is not None
    if found is None:
        operations = primitive.find("operations")
        operations = etree.SubElement(primitive, "operations") if operations is None else operations
        interval = "10s" if wish.operation == "monitor" else "0"
        found = etree.SubElement(operations, "op", id=f"{_SET}-op", name=wish.operation, interval=interval)
    found.set(wish.name, wish.value)


def _set_pair(holder: etree._Element, tag: str, wish: Wish) -> None:
    """Set the name-value pair where it already exists, or else add it to the first set."""
    for pair in holder.iterfind(f"{tag}/nvpair"):
        if pair.get("name") == wish.name:
            pair.set("value", wish.value)
            return
    block = holder.find(tag)
    if block is None:
        block = etree.Element(tag, id=_SET)
        holder.insert(0, block)
    etree.SubElement(block, "nvpair", id=f"{_SET}-{wish.name}", name=wish.name, value=wish.value)
