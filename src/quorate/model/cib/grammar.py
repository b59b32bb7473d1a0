"""The grammar of a CIB's configuration, as tables: the attributes, children and extra conditions of each element.

`schema` validates documents against it. One grammar covers all schema versions, because documents of every version must
load. So old and new spellings are both accepted (master and clone, Master and Promoted, acl_user and acl_target). Free
content (the status section) is not described.

`say` builds a localized message (a `Sentence`) from its code; `LocalizedText` is such a message or plain text.

Source: Pacemaker Explained and the schemas of Pacemaker 1.0 to 4.0, whose results on the scheduler corpus are compared
in tests/property/test_cib_schema.py.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping

import msgspec

from ..sentences import LocalizedText, Sentence, say
from ..text.patterns import lazy_pattern
from .document import Element
from .id_characters import is_valid_id

UNBOUNDED = 1 << 30


class AttributeType(msgspec.Struct, frozen=True, kw_only=True):
    """A type of attribute value."""

    display_name: LocalizedText
    matches: Callable[[str], bool]  # Returns whether a value is valid.
    is_id: bool = False  # The value defines an ID.
    is_reference: bool = False  # The value refers to an ID.


def _pattern_matcher(expression: str) -> Callable[[str], bool]:
    compiled = lazy_pattern(expression)
    return lambda value: compiled.fullmatch(value) is not None


def one_of(*values: str) -> AttributeType:
    allowed = frozenset(values)
    return AttributeType(
        display_name=say("configuration.one-of", values=values), matches=lambda value: value in allowed
    )


TEXT = AttributeType(display_name=say("configuration.a-text"), matches=lambda value: True)
ID = AttributeType(display_name=say("configuration.an-id"), matches=is_valid_id, is_id=True)
REFERENCE = AttributeType(display_name=say("configuration.a-reference"), matches=is_valid_id, is_reference=True)
BOOLEAN = one_of("true", "false", "1", "0")
INTEGER = AttributeType(display_name=say("configuration.an-integer"), matches=_pattern_matcher(r"\s*[+-]?[0-9]+\s*"))
COUNT = AttributeType(display_name=say("configuration.a-count"), matches=_pattern_matcher(r"\s*\+?[0-9]+\s*"))
POSITIVE = AttributeType(
    display_name=say("configuration.positive"), matches=_pattern_matcher(r"\s*\+?0*[1-9][0-9]*\s*")
)
SCORE = AttributeType(
    display_name=say("configuration.a-score"), matches=_pattern_matcher(r"\s*[+-]?[0-9]+\s*|[+-]?INFINITY")
)
PORTS = AttributeType(display_name=say("configuration.a-port"), matches=_pattern_matcher(r"[0-9]+(-[0-9]+)?"))
DEVICES = AttributeType(display_name=say("configuration.devices"), matches=_pattern_matcher(r"[^,]+(,[^,]+)*"))
ROLE = one_of("Stopped", "Started", "Promoted", "Unpromoted", "Master", "Slave")
ACTION = one_of("start", "promote", "demote", "stop")
ORDER_KIND = one_of("Optional", "Mandatory", "Serialize")

ElementCheck = Callable[[Element], Sentence | None]


class ElementGrammar(msgspec.Struct, frozen=True, kw_only=True):
    """The grammar of one element."""

    attributes: Mapping[str, AttributeType] = msgspec.field(default_factory=dict)
    required: tuple[str, ...] = ()
    # The minimum and maximum count of each child tag.
    children: Mapping[str, tuple[int, int]] = msgspec.field(default_factory=dict)
    check: ElementCheck | None = None  # Checks what the tables cannot express, and returns an error message or None.


def _any_number_of(*tags: str) -> dict[str, tuple[int, int]]:
    return dict.fromkeys(tags, (0, UNBOUNDED))


def _check_resource_class(element: Element) -> Sentence | None:
    if element.get("template") is not None and element.tag == "primitive":
        if element.get("class") is not None or element.get("type") is not None:
            return say("configuration.template-and-class")
        return None
    if element.get("class") is None or element.get("type") is None:
        return say(
            "configuration.needs-class" if element.tag != "primitive" else "configuration.needs-class-or-template"
        )
    if element.get("class") == "ocf" and element.get("provider") is None:
        return say("configuration.needs-provider")
    return None


def _check_one_resource(element: Element) -> Sentence | None:
    count = sum(1 for child in element.iterchildren("primitive", "group"))
    return None if count == 1 else say("configuration.one-resource", count=count)


def _check_one_container(element: Element) -> Sentence | None:
    count = sum(1 for child in element.iterchildren("docker", "podman", "rkt"))
    return None if count == 1 else say("configuration.one-container", count=count)


def _has_sets(element: Element) -> bool:
    return element.find("resource_set") is not None


def _check_location(element: Element) -> Sentence | None:
    selectors = [element.get("rsc") is not None, element.get("rsc-pattern") is not None, _has_sets(element)]
    if sum(selectors) != 1:
        return say("configuration.location-of")
    if _has_sets(element) and element.get("role") is not None:
        return say("configuration.role-beside-set")
    if element.get("node") is not None:
        if element.get("score") is None:
            return say("configuration.score-beside-node")
        if element.find("rule") is not None:
            return say("configuration.node-and-rule")
        return None
    if element.get("score") is not None:
        return (
            say("configuration.score-without-node")
            if element.find("rule") is None
            else say("configuration.score-beside-rule")
        )
    return None if element.find("rule") is not None else say("configuration.node-or-rule")


def _pair_or_sets_check(first: str, second: str) -> ElementCheck:
    """Return a check that a constraint names either both resources (the attributes `first` and `second`) or resource
    sets.
    """

    def check(element: Element) -> Sentence | None:
        has_both = element.get(first) is not None and element.get(second) is not None
        has_neither = element.get(first) is None and element.get(second) is None
        if has_both and not _has_sets(element):
            return None
        if has_neither and _has_sets(element):
            return None
        return say("configuration.pair-or-sets", first=first, second=second)

    return check


def _check_order(element: Element) -> Sentence | None:
    if element.get("score") is not None and element.get("kind") is not None:
        return say("configuration.order-score")
    return _pair_or_sets_check("first", "then")(element)


def _check_ticket(element: Element) -> Sentence | None:
    return None if (element.get("rsc") is not None) != _has_sets(element) else say("configuration.rsc-or-set")


def _check_fencing_level(element: Element) -> Sentence | None:
    by_attribute = element.get("target-attribute") is not None and element.get("target-value") is not None
    is_incomplete = (element.get("target-attribute") is None) != (element.get("target-value") is None)
    selectors = sum([element.get("target") is not None, element.get("target-pattern") is not None, by_attribute])
    return None if selectors == 1 and not is_incomplete else say("configuration.level-target")


def _check_permission(element: Element) -> Sentence | None:
    selectors = [name for name in ("xpath", "reference", "object-type") if element.get(name) is not None]
    if len(selectors) != 1:
        return say("configuration.permission-of")
    if element.get("attribute") is not None and selectors != ["object-type"]:
        return say("configuration.permission-attribute")
    return None


def _check_only_reference(element: Element, allowed: tuple[str, ...]) -> Sentence | None:
    if element.get("id") is not None:
        return say("configuration.id-and-ref")
    if set(element.attrib) - {"id-ref", *allowed} or element.find("*") is not None:
        return say("configuration.more-than-ref")
    return None


def _id_or_reference_check(*required_names: str) -> ElementCheck:
    """Return a check that an element either is a bare `id-ref`, or has an ID and the required attributes."""

    def check(element: Element) -> Sentence | None:
        if element.get("id-ref") is not None:
            return _check_only_reference(element, required_names)
        for name in ("id", *required_names):
            if element.get(name) is None:
                return say("configuration.needs-id") if name == "id" else say("configuration.needs", name=name)
        return None

    return check


def _check_resource_set(element: Element) -> Sentence | None:
    problem = _id_or_reference_check()(element)
    if problem is not None or element.get("id-ref") is not None:
        return problem
    if element.get("score") is not None and element.get("kind") is not None:
        return say("configuration.score-and-kind")
    return None if element.find("resource_ref") is not None else say("configuration.needs-member")


def _check_rule(element: Element) -> Sentence | None:
    if element.get("id-ref") is not None:
        return _check_only_reference(element, ())
    if element.get("id") is None:
        return say("configuration.needs-id")
    if element.get("score") is not None and element.get("score-attribute") is not None:
        return say("configuration.two-scores")
    if not any(True for _ in element.iterchildren(*_CONDITIONS)):
        return say("configuration.needs-expression")
    return None


def _check_date_expression(element: Element) -> Sentence | None:
    operation = element.get("operation")
    has_start, has_end = element.get("start") is not None, element.get("end") is not None
    if operation in (None, "in_range"):
        return None if has_start or has_end else say("configuration.needs-range")
    if operation == "gt":
        return None if has_start else say("configuration.needs-start")
    if operation == "lt":
        return None if has_end else say("configuration.needs-end")
    return None if element.find("date_spec") is not None else say("configuration.needs-spec")


def _check_port_mapping(element: Element) -> Sentence | None:
    return (
        None if (element.get("port") is None) != (element.get("range") is None) else say("configuration.port-or-range")
    )


def _check_storage_source(element: Element) -> Sentence | None:
    has_exactly_one = (element.get("source-dir") is None) != (element.get("source-dir-root") is None)
    return None if has_exactly_one else say("configuration.one-source")


def _check_promoted_max(element: Element) -> Sentence | None:
    has_both = element.get("masters") is not None and element.get("promoted-max") is not None
    return say("configuration.masters") if has_both else None


def _check_old_acl(element: Element) -> Sentence | None:
    if element.get("tag") is None and element.get("ref") is None and element.get("xpath") is None:
        return say("configuration.old-acl")
    return None


_CONDITIONS = ("expression", "date_expression", "rsc_expression", "op_expression", "rule")
_DATE_PARTS = dict.fromkeys(
    (
        "years",
        "months",
        "weeks",
        "days",
        "hours",
        "minutes",
        "seconds",
        "monthdays",
        "weekdays",
        "yearsdays",
        "yeardays",
        "weekyears",
        "moon",
    ),
    TEXT,
)
_NVSET = ElementGrammar(
    attributes={"id": ID, "id-ref": REFERENCE, "score": SCORE},
    children={"nvpair": (0, UNBOUNDED), "rule": (0, 1)},
    check=_id_or_reference_check(),
)
_ATTRIBUTE_SETS = _any_number_of("meta_attributes", "instance_attributes")
_CONTAINER = ElementGrammar(
    attributes={
        "image": TEXT,
        "replicas": INTEGER,
        "replicas-per-host": INTEGER,
        "masters": INTEGER,
        "promoted-max": INTEGER,
        "run-command": TEXT,
        "network": TEXT,
        "options": TEXT,
    },
    required=("image",),
    check=_check_promoted_max,
)
_CLONE = ElementGrammar(
    attributes={"id": ID, "description": TEXT},
    required=("id",),
    children=_ATTRIBUTE_SETS | _any_number_of("primitive", "group"),
    check=_check_one_resource,
)
_CLASS = one_of("ocf", "lsb", "heartbeat", "stonith", "upstart", "service", "systemd", "nagios")
_OLD_ACL = ElementGrammar(
    attributes={"id": ID, "tag": TEXT, "ref": REFERENCE, "xpath": TEXT, "attribute": TEXT},
    required=("id",),
    check=_check_old_acl,
)
_REFERENCE_BY_ID = ElementGrammar(attributes={"id": REFERENCE}, required=("id",))
_ACL_TARGET = ElementGrammar(attributes={"id": TEXT, "name": TEXT}, required=("id",), children=_any_number_of("role"))
_ACL_GROUP = ElementGrammar(attributes={"id": ID, "name": TEXT}, required=("id",), children=_any_number_of("role"))
_SETS_OR_LIFETIME = {"resource_set": (0, UNBOUNDED), "lifetime": (0, 1)}

GRAMMAR_BY_TAG: dict[str, ElementGrammar] = {
    "configuration": ElementGrammar(
        children={
            "crm_config": (1, 1),
            "nodes": (1, 1),
            "resources": (1, 1),
            "constraints": (1, 1),
            "rsc_defaults": (0, 1),
            "op_defaults": (0, 1),
            "fencing-topology": (0, 1),
            "acls": (0, 1),
            "tags": (0, 1),
            "alerts": (0, 1),
        }
    ),
    "crm_config": ElementGrammar(children=_any_number_of("cluster_property_set")),
    "rsc_defaults": ElementGrammar(children=_any_number_of("meta_attributes")),
    "op_defaults": ElementGrammar(children=_any_number_of("meta_attributes")),
    "cluster_property_set": _NVSET,
    "meta_attributes": _NVSET,
    "instance_attributes": _NVSET,
    "utilization": _NVSET,
    "nvpair": ElementGrammar(
        attributes={"id": ID, "id-ref": REFERENCE, "name": TEXT, "value": TEXT}, check=_id_or_reference_check("name")
    ),
    # nodes
    "nodes": ElementGrammar(children=_any_number_of("node")),
    "node": ElementGrammar(
        attributes={
            "id": TEXT,
            "uname": TEXT,
            "type": one_of("normal", "member", "ping", "remote"),
            "description": TEXT,
            "score": SCORE,
        },
        required=("id", "uname"),
        children=_any_number_of("instance_attributes", "utilization"),
    ),
    # resources
    "resources": ElementGrammar(children=_any_number_of("primitive", "template", "group", "clone", "master", "bundle")),
    "primitive": ElementGrammar(
        attributes={
            "id": ID,
            "class": _CLASS,
            "provider": TEXT,
            "type": TEXT,
            "template": REFERENCE,
            "description": TEXT,
        },
        required=("id",),
        children=_ATTRIBUTE_SETS | {"operations": (0, 1), "utilization": (0, UNBOUNDED)},
        check=_check_resource_class,
    ),
    "template": ElementGrammar(
        attributes={"id": ID, "class": _CLASS, "provider": TEXT, "type": TEXT, "description": TEXT},
        required=("id",),
        children=_ATTRIBUTE_SETS | {"operations": (0, 1), "utilization": (0, UNBOUNDED)},
        check=_check_resource_class,
    ),
    "group": ElementGrammar(
        attributes={"id": ID, "description": TEXT},
        required=("id",),
        children=_ATTRIBUTE_SETS | {"primitive": (1, UNBOUNDED)},
    ),
    "clone": _CLONE,
    "master": _CLONE,
    "bundle": ElementGrammar(
        attributes={"id": ID, "description": TEXT},
        required=("id",),
        children=_ATTRIBUTE_SETS
        | {
            "docker": (0, 1),
            "podman": (0, 1),
            "rkt": (0, 1),
            "network": (0, 1),
            "storage": (0, 1),
            "primitive": (0, 1),
        },
        check=_check_one_container,
    ),
    "docker": _CONTAINER,
    "podman": _CONTAINER,
    "rkt": _CONTAINER,
    "network": ElementGrammar(
        attributes={
            "ip-range-start": TEXT,
            "control-port": INTEGER,
            "host-interface": TEXT,
            "host-netmask": INTEGER,
            "add-host": BOOLEAN,
        },
        children=_any_number_of("port-mapping"),
    ),
    "port-mapping": ElementGrammar(
        attributes={"id": ID, "port": INTEGER, "internal-port": INTEGER, "range": PORTS},
        required=("id",),
        check=_check_port_mapping,
    ),
    "storage": ElementGrammar(children=_any_number_of("storage-mapping")),
    "storage-mapping": ElementGrammar(
        attributes={"id": ID, "source-dir": TEXT, "source-dir-root": TEXT, "target-dir": TEXT, "options": TEXT},
        required=("id", "target-dir"),
        check=_check_storage_source,
    ),
    "operations": ElementGrammar(attributes={"id": ID, "id-ref": REFERENCE}, children=_any_number_of("op")),
    "op": ElementGrammar(
        attributes={
            "id": ID,
            "name": TEXT,
            "interval": TEXT,
            "description": TEXT,
            "start-delay": TEXT,
            "interval-origin": TEXT,
            "timeout": TEXT,
            "enabled": BOOLEAN,
            "record-pending": BOOLEAN,
            "role": ROLE,
            "requires": one_of("nothing", "quorum", "fencing", "unfencing"),
            "on-fail": one_of("ignore", "block", "demote", "stop", "restart", "standby", "fence", "restart-container"),
        },
        required=("id", "name", "interval"),
        children=_ATTRIBUTE_SETS,
    ),
    # constraints
    "constraints": ElementGrammar(children=_any_number_of("rsc_location", "rsc_colocation", "rsc_order", "rsc_ticket")),
    "rsc_location": ElementGrammar(
        attributes={
            "id": ID,
            "rsc": REFERENCE,
            "rsc-pattern": TEXT,
            "role": ROLE,
            "node": TEXT,
            "score": SCORE,
            "resource-discovery": one_of("always", "never", "exclusive"),
        },
        required=("id",),
        children=_SETS_OR_LIFETIME | {"rule": (0, UNBOUNDED)},
        check=_check_location,
    ),
    "rsc_colocation": ElementGrammar(
        attributes={
            "id": ID,
            "rsc": REFERENCE,
            "with-rsc": REFERENCE,
            "score": SCORE,
            "rsc-role": ROLE,
            "with-rsc-role": ROLE,
            "node-attribute": TEXT,
            "influence": TEXT,
            "rsc-instance": INTEGER,
            "with-rsc-instance": INTEGER,
            "score-attribute": TEXT,
            "score-attribute-mangle": TEXT,
        },
        required=("id",),
        children=_SETS_OR_LIFETIME,
        check=_pair_or_sets_check("rsc", "with-rsc"),
    ),
    "rsc_order": ElementGrammar(
        attributes={
            "id": ID,
            "first": REFERENCE,
            "then": REFERENCE,
            "first-action": ACTION,
            "then-action": ACTION,
            "symmetrical": BOOLEAN,
            "require-all": BOOLEAN,
            "score": SCORE,
            "kind": ORDER_KIND,
            "first-instance": INTEGER,
            "then-instance": INTEGER,
        },
        required=("id",),
        children=_SETS_OR_LIFETIME,
        check=_check_order,
    ),
    "rsc_ticket": ElementGrammar(
        attributes={
            "id": ID,
            "rsc": REFERENCE,
            "rsc-role": ROLE,
            "ticket": TEXT,
            "loss-policy": one_of("stop", "demote", "fence", "freeze"),
        },
        required=("id", "ticket"),
        children={"resource_set": (0, UNBOUNDED)},
        check=_check_ticket,
    ),
    "resource_set": ElementGrammar(
        attributes={
            "id": ID,
            "id-ref": REFERENCE,
            "sequential": BOOLEAN,
            "require-all": BOOLEAN,
            "action": ACTION,
            "role": ROLE,
            "ordering": one_of("group", "listed"),
            "score": SCORE,
            "kind": ORDER_KIND,
        },
        children=_any_number_of("resource_ref"),
        check=_check_resource_set,
    ),
    "resource_ref": _REFERENCE_BY_ID,
    "lifetime": ElementGrammar(children={"rule": (1, UNBOUNDED)}),
    # rules
    "rule": ElementGrammar(
        attributes={
            "id": ID,
            "id-ref": REFERENCE,
            "score": SCORE,
            "score-attribute": TEXT,
            "role": TEXT,
            "boolean-op": one_of("or", "and"),
        },
        children=_any_number_of(*_CONDITIONS),
        check=_check_rule,
    ),
    "expression": ElementGrammar(
        attributes={
            "id": ID,
            "attribute": TEXT,
            "value": TEXT,
            "operation": one_of("lt", "gt", "lte", "gte", "eq", "ne", "defined", "not_defined"),
            "type": one_of("string", "integer", "number", "version"),
            "value-source": one_of("literal", "param", "meta"),
        },
        required=("id", "attribute", "operation"),
    ),
    "date_expression": ElementGrammar(
        attributes={"id": ID, "operation": one_of("in_range", "gt", "lt", "date_spec"), "start": TEXT, "end": TEXT},
        required=("id",),
        children={"duration": (0, 1), "date_spec": (0, 1)},
        check=_check_date_expression,
    ),
    "duration": ElementGrammar(attributes={"id": ID, **_DATE_PARTS}, required=("id",)),
    "date_spec": ElementGrammar(attributes={"id": ID, **_DATE_PARTS}, required=("id",)),
    "rsc_expression": ElementGrammar(
        attributes={"id": ID, "class": TEXT, "provider": TEXT, "type": TEXT}, required=("id",)
    ),
    "op_expression": ElementGrammar(attributes={"id": ID, "name": TEXT, "interval": TEXT}, required=("id", "name")),
    # fencing, acls, tags, alerts
    "fencing-topology": ElementGrammar(children=_any_number_of("fencing-level")),
    "fencing-level": ElementGrammar(
        attributes={
            "id": ID,
            "target": TEXT,
            "target-pattern": TEXT,
            "target-attribute": TEXT,
            "target-value": TEXT,
            "index": POSITIVE,
            "devices": DEVICES,
        },
        required=("id", "index", "devices"),
        check=_check_fencing_level,
    ),
    "acls": ElementGrammar(children=_any_number_of("acl_target", "acl_group", "acl_role", "acl_user")),
    "acl_target": _ACL_TARGET,
    "acl_group": _ACL_GROUP,
    "acl_role": ElementGrammar(
        attributes={"id": ID, "description": TEXT},
        required=("id",),
        children=_any_number_of("acl_permission", "read", "write", "deny"),
    ),
    "acl_user": ElementGrammar(
        attributes={"id": ID}, required=("id",), children=_any_number_of("role_ref", "read", "write", "deny")
    ),
    "role": _REFERENCE_BY_ID,
    "role_ref": _REFERENCE_BY_ID,
    "acl_permission": ElementGrammar(
        attributes={
            "id": ID,
            "kind": one_of("read", "write", "deny"),
            "xpath": TEXT,
            "reference": REFERENCE,
            "object-type": TEXT,
            "attribute": TEXT,
            "description": TEXT,
        },
        required=("id", "kind"),
        check=_check_permission,
    ),
    "read": _OLD_ACL,
    "write": _OLD_ACL,
    "deny": _OLD_ACL,
    "tags": ElementGrammar(children=_any_number_of("tag")),
    "tag": ElementGrammar(attributes={"id": ID}, required=("id",), children={"obj_ref": (1, UNBOUNDED)}),
    "obj_ref": ElementGrammar(attributes={"id": TEXT}, required=("id",)),
    "alerts": ElementGrammar(children=_any_number_of("alert")),
    "alert": ElementGrammar(
        attributes={"id": ID, "description": TEXT, "path": TEXT},
        required=("id", "path"),
        children=_ATTRIBUTE_SETS | {"select": (0, 1), "recipient": (0, UNBOUNDED)},
    ),
    "recipient": ElementGrammar(
        attributes={"id": ID, "description": TEXT, "value": TEXT}, required=("id", "value"), children=_ATTRIBUTE_SETS
    ),
    "select": ElementGrammar(
        children=dict.fromkeys(("select_attributes", "select_fencing", "select_nodes", "select_resources"), (0, 1))
    ),
    "select_attributes": ElementGrammar(children=_any_number_of("attribute")),
    "select_fencing": ElementGrammar(),
    "select_nodes": ElementGrammar(),
    "select_resources": ElementGrammar(),
    "attribute": ElementGrammar(attributes={"id": ID, "name": TEXT}, required=("id", "name")),
}

ROOT_GRAMMAR = ElementGrammar(
    attributes={
        "crm_feature_set": TEXT,
        "validate-with": TEXT,
        "epoch": COUNT,
        "num_updates": COUNT,
        "admin_epoch": COUNT,
        "remote-tls-port": COUNT,
        "remote-clear-port": COUNT,
        "have-quorum": BOOLEAN,
        "dc-uuid": TEXT,
        "no-quorum-panic": BOOLEAN,
        "cib-last-written": TEXT,
        "update-origin": TEXT,
        "update-client": TEXT,
        "update-user": TEXT,
        "execution-date": TEXT,
        "generated": TEXT,
        "cib_feature_revision": TEXT,
        "cib_feature_revision_max": TEXT,
        "ignore_dtd": TEXT,
        "ccm_transition": TEXT,
        "num_peers": TEXT,
        "last_written": TEXT,
        "debug_source": TEXT,
        "origin": TEXT,
        "request_id": TEXT,
        "crm-debug-origin": TEXT,
        "num_peers_seen": TEXT,
        "cib-origin": TEXT,
    },
    required=("epoch", "num_updates", "admin_epoch"),
    children={"configuration": (1, 1), "status": (0, 1)},
)

# Elements whose `id` names something else, such as a node or a user, and need not be unique.
NON_UNIQUE_ID_TAGS = frozenset({"node", "acl_target", "obj_ref", "resource_ref", "role", "role_ref"})
SCHEMA_NAME_PATTERN = lazy_pattern(
    r"none|pacemaker-next|pacemaker-0\.[67]|transitional-0\.6|pacemaker-1\.[0-3]"
    r"|pacemaker-2\.(10|[0-9])|pacemaker-3\.(10|[0-9])|pacemaker-4\.[0-9]+"
)
