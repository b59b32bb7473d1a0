"""Generates the reference page of the options from the option tables."""

from __future__ import annotations

from quorate.model.options.cluster import CLUSTER_OPTIONS, NO_EFFECT_REASONS
from quorate.model.options.option import Option, ValueKind
from quorate.model.options.resource import FENCE_ACTION_OPTIONS, FENCING_OPTIONS, OPERATION_OPTIONS, RESOURCE_OPTIONS

_INTRODUCTION = """# Options

This page lists the options of the cluster configuration (CIB).

| Type | How it is written |
|---|---|
| time | a whole number with a unit (`100ms`, `30s`, `5min`, `2h`), or an ISO 8601 duration (`PT5M`). Without a unit it means seconds |
| boolean | true: `true`, `on`, `yes`, `y` or `1`. False: `false`, `off`, `no`, `n` or `0`. Upper and lower case are the same |
| score | a whole number, `INFINITY` or `-INFINITY` |

If the value of an option is not valid, the cluster uses the default instead. For `critical` and `is-managed` it uses false. `crm_verify`,
`quorate doctor` and the log name such values.
"""

_NO_EFFECT_INTRODUCTION = """
quorate accepts these options of Pacemaker, but they have no effect. A command that sets one of them says so.

| Option | Why, or what to use |
|---|---|
"""

_FENCE_ACTIONS = """
Each of the actions `reboot`, `off`, `on`, `list`, `monitor` and `status` has three more options, such as `pcmk_reboot_timeout`:

| Option | Type | Default | What it does |
|---|---|---|---|
| `pcmk_ACTION_action` | string | the action's name | The agent's name for this action, if it uses another. |
| `pcmk_ACTION_timeout` | time | `60s` | How long the action may take. Replaces stonith-timeout. |
| `pcmk_ACTION_retries` | integer | `2` | How many times the action is tried at most within its timeout. |

The default of `pcmk_monitor_timeout` is the timeout of the device's monitor operation.
"""

_SECTIONS = (
    (
        "Cluster options",
        "Set them with `crm configure property NAME=VALUE`.",
        CLUSTER_OPTIONS,
    ),
    (
        "Resource meta options",
        "Set them for one resource in its `meta_attributes`, or for all resources in `rsc_defaults`.",
        RESOURCE_OPTIONS,
    ),
    (
        "Operation options",
        "Set them for one operation in `<op>` or in its `meta_attributes`, or for all operations in `op_defaults`.",
        OPERATION_OPTIONS,
    ),
    (
        "Fence device options",
        "Set them as parameters of a fence device (a resource of the class stonith). Every fence agent has them.",
        FENCING_OPTIONS,
    ),
)


def reference_page() -> str:
    """Return the text of docs/reference/options.md."""
    parts = [_INTRODUCTION]
    for title, introduction, options in _SECTIONS:
        parts.append(
            f"\n## {title}\n\n{introduction}\n\n| Option | Type | Default | What it does |\n|---|---|---|---|\n"
        )
        parts += [_format_row(option) for option in options if option not in FENCE_ACTION_OPTIONS]
        if options is CLUSTER_OPTIONS:
            parts.append(_NO_EFFECT_INTRODUCTION)
            parts += [
                f"| `{name}` | {explanation[0].upper()}{explanation[1:]}. |\n"
                for name, explanation in NO_EFFECT_REASONS.items()
            ]
    return "".join([*parts, _FENCE_ACTIONS])


def _format_row(option: Option) -> str:
    kind = option.kind.value if not option.values else ", ".join(option.values)
    if option.values and option.kind is ValueKind.TIME:
        kind = f"time, {kind}"
    default = "" if option.default is None else f"`{option.default}`"
    text = option.summary + "." + (f" {option.description}" if option.description else "")
    notes = []
    if option.newer_names or option.older_names:
        notes.append("also named " + ", ".join(f"`{name}`" for name in (*option.newer_names, *option.older_names)))
    if option.generated:
        notes.append("written by the cluster")
    if option.deprecated:
        notes.append("deprecated")
    suffix = f" ({'; '.join(notes)})" if notes else ""
    return f"| `{option.name}` | {kind} | {default} | {text}{suffix} |\n"
