"""The part of the web console's data model that describes and edits the configuration. The rules of `values` apply."""

from __future__ import annotations

from typing import Annotated, Literal

import msgspec

from .values import Text

EDITS_MAX = 100
EditableKind = Literal["primitive", "group", "clone", "location", "colocation", "order", "property"]


class Operation(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """An operation of a resource. In an edit, an operation without `id` is new."""

    id: str = ""
    name: str
    interval: str = ""
    timeout: str = ""
    role: str = ""
    on_fail: str = ""


class FencingLevel(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """A fencing level. In an edit, a level without `id` is new.

    `target` is a node's name, `pattern:REGEX` or `attr:NAME=VALUE`. `devices` are separated by commas.
    """

    id: str = ""
    target: str
    index: str
    devices: str


class Definition(msgspec.Struct, frozen=True, kw_only=True):
    """An object of the configuration, with its secrets masked.

    `text` is the whole object in the language of `crm configure`. If `has_more` is true, it contains something that the
    other fields do not show, such as rules or resource sets. Edits keep that unchanged.
    """

    id: str
    kind: str  # The keyword of `crm configure`.
    text: str
    is_editable: bool = False
    has_more: bool = False
    agent: str = ""
    template: str = ""  # The template that provides the agent, and values for the parameters that are not set here.
    parent: str = ""
    members: tuple[str, ...] = ()
    parameters: dict[str, str] = {}  # For the kind `property`, these are the cluster properties.
    meta: dict[str, str] = {}
    operations: tuple[Operation, ...] = ()
    attributes: dict[str, str] = {}  # The editable XML attributes of a constraint. Unset ones are empty.
    levels: tuple[FencingLevel, ...] = ()
    sentence: Text | None = None  # What a constraint means. None unless one sentence says all of it.


class Definitions(msgspec.Struct, frozen=True, kw_only=True):
    """Objects of the configuration. Send `version` with the edits that are based on them."""

    version: str
    definitions: tuple[Definition, ...]


class Edit(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """Creates, updates or deletes one object. Whatever the edit does not name stays unchanged.

    In `parameters`, `meta` and `attributes`, an empty value removes the name. `operations` and `members` replace the
    whole list. A new primitive is appended to `group`, which is created if necessary.

    To set defaults, update `meta` of `rsc-options` or `op-options`. `levels` of `fencing_topology` replaces all levels.
    """

    do: Literal["create", "update", "delete"]
    id: str
    kind: EditableKind | None = None  # Required for "create".
    agent: str = ""
    group: str = ""
    parameters: dict[str, str] = {}
    meta: dict[str, str] = {}
    attributes: dict[str, str] = {}
    operations: tuple[Operation, ...] | None = None
    members: tuple[str, ...] | None = None
    levels: tuple[FencingLevel, ...] | None = None


class Edits(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """Edits that become one staged change.

    `version` is that of the definitions on which they are based. It may be omitted if they only create objects.
    """

    edits: Annotated[tuple[Edit, ...], msgspec.Meta(min_length=1, max_length=EDITS_MAX)]
    version: str = ""


class Parameter(msgspec.Struct, frozen=True, kw_only=True):
    """A parameter of an agent, or an option of the cluster."""

    name: str
    kind: str = "string"
    summary: str = ""
    description: str = ""
    default: str = ""
    values: tuple[str, ...] = ()  # The permitted values, if there is a closed set.
    is_required: bool = False
    is_advanced: bool = False


class Agent(msgspec.Struct, frozen=True, kw_only=True):
    """An installed agent. `operations` are those that it recommends for a new resource."""

    name: str
    summary: str = ""
    description: str = ""
    parameters: tuple[Parameter, ...] = ()
    operations: tuple[Operation, ...] = ()


class InheritedValue(msgspec.Struct, frozen=True):
    """A value that applies unless a resource sets its own. `source` names a parent, a template or `rsc_defaults`."""

    value: str
    source: str = ""


class Inheritance(msgspec.Struct, frozen=True, kw_only=True):
    """What a resource inherits."""

    parameters: dict[str, InheritedValue] = {}
    meta: dict[str, InheritedValue] = {}
    # The options of each operation, by its name and interval. Both are empty for any other operation.
    operations: dict[tuple[str, str], dict[str, str]] = {}
    is_partial: bool = False  # ACLs may hide some of it.
