"""The `template` level of the crm shell: ready-made pieces of configuration with placeholders to fill in.

A template is text in the configuration language in which `%name` marks a placeholder (the help calls it a blank).
`apply` takes the values from its arguments and loads the result into the staged configuration.
"""

from __future__ import annotations

from collections.abc import Iterable

import msgspec

from quorate.model.text.patterns import lazy_pattern

from ..completions import fixed_choices
from ..language.lexer import LanguageError, quote_value
from ..session import Session
from ..structure import did_you_mean
from . import Command, Level, configure_load

_PLACEHOLDER = lazy_pattern(r"%([a-z][a-z0-9_]*)")


class Template(msgspec.Struct, frozen=True, kw_only=True):
    summary: str
    placeholders: dict[str, str]  # The description of each placeholder, by name.
    text: str


TEMPLATES = {
    "virtual-ip": Template(
        summary="A virtual IP (floating IP)",
        placeholders={"id": "id of the resource", "ip": "the address", "netmask": "length of the network's prefix"},
        text="primitive %id ocf:heartbeat:IPaddr2 params ip=%ip cidr_netmask=%netmask op monitor interval=10s timeout=20s",
    ),
    "filesystem": Template(
        summary="A file system on shared storage",
        placeholders={
            "id": "id of the resource",
            "device": "block device",
            "directory": "mount point",
            "fstype": "type",
        },
        text="primitive %id ocf:heartbeat:Filesystem params device=%device directory=%directory fstype=%fstype "
        "op monitor interval=20s timeout=40s op start interval=0 timeout=60s op stop interval=0 timeout=60s",
    ),
    "apache": Template(
        summary="A web server with its address, on one node",
        placeholders={"id": "prefix of the ids", "ip": "the address", "configfile": "configuration file of apache"},
        text="primitive %id-ip ocf:heartbeat:IPaddr2 params ip=%ip op monitor interval=10s timeout=20s\n"
        "primitive %id-server ocf:heartbeat:apache params configfile=%configfile "
        "op monitor interval=20s timeout=30s op start interval=0 timeout=60s op stop interval=0 timeout=60s\n"
        "group %id %id-ip %id-server",
    ),
    "ping": Template(
        summary="Keep a resource off nodes that cannot ping an address",
        placeholders={
            "id": "prefix of the ids",
            "hosts": "addresses, separated by spaces",
            "resource": "the resource to keep off such nodes",
        },
        text="primitive %id-check ocf:pacemaker:ping params host_list=%hosts multiplier=100 name=%id "
        "op monitor interval=15s timeout=60s op start interval=0 timeout=60s\n"
        "clone %id-everywhere %id-check meta interleave=true\n"
        "location %id-needed %resource rule -inf: not_defined %id or %id number:lte 0",
    ),
}


def _list(session: Session, args: list[str]) -> int:
    for name, template in TEMPLATES.items():
        session.print_text(f"{name:<14} {template.summary}")
    return 0


def _require_template(name: str) -> Template:
    if name not in TEMPLATES:
        raise LanguageError(f"there is no template {name}{did_you_mean(name, TEMPLATES)}")
    return TEMPLATES[name]


def _show(session: Session, args: list[str]) -> int:
    if len(args) != 1:
        raise session.usage_error("template show NAME")
    template = _require_template(args[0])
    session.print_text(template.summary)
    for name, text in template.placeholders.items():
        session.print_text(f"  {name:<12} {text}")
    session.print_text(template.text)
    return 0


def _apply(session: Session, args: list[str]) -> int:
    if not args:
        raise session.usage_error("template apply NAME BLANK=VALUE ...")
    template = _require_template(args[0])
    values: dict[str, str] = {}
    for arg in args[1:]:
        name, equals, value = arg.partition("=")
        if not equals or name not in template.placeholders:
            raise LanguageError(f"{args[0]} has no blank {name}{did_you_mean(name, template.placeholders)}")
        values[name] = value
    missing_names = [name for name in template.placeholders if not values.get(name)]
    if missing_names:
        raise LanguageError(
            f"{args[0]} needs {', '.join(f'{name}= ({template.placeholders[name]})' for name in missing_names)}"
        )
    unquoted_names = {"id", "resource"}
    text = _PLACEHOLDER.sub(
        lambda match: values[match[1]] if match[1] in unquoted_names else quote_value(values[match[1]]), template.text
    )
    configure_load.load(session, "update", text, xml=False)
    session.info("staged; look at `show changed`, then commit")
    return 0


def _complete_apply(session: Session, args: list[str]) -> Iterable[str]:
    if len(args) <= 1:
        return TEMPLATES
    return [f"{name}=" for name in TEMPLATES[args[0]].placeholders] if args[0] in TEMPLATES else ()


LEVEL = Level(
    name="template",
    summary="Ready-made pieces of configuration",
    commands=(
        Command(
            name="list",
            summary="The templates",
            example="configure template list",
            run=_list,
            aliases=("listtemplates",),
        ),
        Command(
            name="show",
            usage="NAME",
            summary="Show a template and its blanks",
            example="configure template show apache",
            run=_show,
            complete=fixed_choices(*TEMPLATES),
        ),
        Command(
            name="apply",
            usage="NAME BLANK=VALUE ...",
            summary="Fill in a template and stage the result",
            example="configure template apply virtual-ip id=vip ip=10.0.0.5 netmask=24",
            run=_apply,
            complete=_complete_apply,
        ),
    ),
)
