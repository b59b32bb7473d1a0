"""Generate the reference page for quorate.toml. The tables come from the declared options; the prose is in this file.

`make generate` writes the page. A test checks that it is up to date.
"""

from __future__ import annotations

from quorate.model.arbiters import KIND_OPTIONS, KindOption
from quorate.model.settings import SETTINGS_KEYS, SettingsKey
from quorate.model.settings.options import SETTABLE_KEY_NAMES

_SECTION_TITLES = {
    "": "Top of the file",
    "quorum": "`[quorum]`",
    "watchdog": "`[watchdog]`",
    "alerts": "`[alerts]`",
    "console": "`[console]` ([console](../operate/console.md))",
    "store": "`[store]` ([claims](../recipes/claims.md))",
    "doctor": "`[doctor]` ([doctor](../troubleshoot/doctor.md))",
    "nodes": "`[[nodes]]`, one per node",
    "links": "`[[links]]`, one per heartbeat link",
    "arbiters": "`[[arbiters]]`, one per arbiter",
}

EXAMPLE_FILE = """\
cluster = "db"
node = "n1"

[quorum]
two_node = true

[[nodes]]
name = "n1"
id = 1

[[nodes]]
name = "n2"
id = 2

[[links]]
name = "net0"
kind = "udp"
port = 5405
addresses = { n1 = "10.0.0.1", n2 = "10.0.0.2" }
"""
_PAGE_INTRO = f"""# quorate.toml

`/etc/quorate/quorate.toml` defines the cluster's nodes, heartbeat links and quorum. Resources belong in the [CIB](cib.md).
`quorate init` writes the file. `quorate check` validates it against this machine, and exits with 78 on an error.
The file may have up to 1 MiB, and a dotted key or table name up to 32 parts.

```toml
{EXAMPLE_FILE}```

## Keys
"""

_PAGE_END = r"""
## Change the file

All nodes must agree on the cluster name, `engine`, {settable}, `[quorum]`, nodes, links, arbiters and the watchdog's `timeout_ms`.
Before the first start, compare the `digest` that `quorate check` prints on each node.

**Editing these settings does not change a running cluster,** because nodes that count different votes could each find a majority.
Use [commands](../operate/changes.md) such as `quorate set`, which update every node's file.
`quorate settings diff` shows edits that are not in effect.

| Edit | Takes effect |
|---|---|
| directories, devices, `manager_*` | when this node next starts |
| `engine` | likewise, but it isolates the node: use `quorate engine` |
| `[[links]]` | when this node next starts, if the new links reach all nodes |
| nodes, votes, `[quorum]`, `[[arbiters]]`, {settable} | after `quorate settings adopt`, or when all nodes restart with identical files |
| `cluster` | never; the node refuses to start |

If the cluster name, nodes, votes, `[quorum]` or arbiters differ at the first start, the status shows `THE FILES DIFFER`, and
nothing is started or fenced, although running services continue. Fix the file and restart that node.
If you have verified that the other node is off for good, run `stonith_admin --confirm NODE`.

## The key file

`quorate keygen` creates the cluster key. The file must be identical on all nodes, owned by root, with mode 0600.
`--force` overwrites an existing key, so in a running cluster [rotate it](../operate/changes.md#change-the-cluster-key) instead.

### A new node gets its files

`quorate invite` and `quorate node add` print a one-time code for each new node, and listen on TCP port 5405.
They give up after 10 minutes (exit code 124) or five wrong codes (4).
Run `quorate join ADDRESS` on the new node, which must have one of its configured addresses, and enter the code.
In scripts, pass the code on standard input, because arguments are visible to other users.

The node receives quorate.toml, the key and any Corosync files, encrypted. Copy certificates and arbiter tokens yourself.
Only `--force` replaces another cluster's files, and keeps them as `*.old`.
If the two nodes' releases cannot exchange the files, copy them with `scp -p`.

## Arbiters

An [arbiter](../concepts/quorum.md) helps decide which partition continues. Add one with `quorate arbiter add`.
Arbiters must have fewer votes in total than the nodes. A voting arbiter excludes `two_node`, `auto_tie_breaker` and `last_man_standing`.

## Links

Use at least two links, over different NICs and switches, so that one failure cannot split the cluster. Every pair of nodes needs a link,
so three nodes without a network need three serial cables. Link-local addresses are not allowed.

For multicast and broadcast, open the port for both the shared address and the nodes' addresses, and give each cluster its
own group or port.
Multicast needs an IGMP or MLD querier, or snooping disabled.
"""


def format_page() -> str:
    parts = [_PAGE_INTRO]
    for table, title in _SECTION_TITLES.items():
        parts.append(f"\n### {title}\n\n| Key | Value | Default | Meaning |\n|---|---|---|---|\n")
        parts.extend(_format_row(option) for option in SETTINGS_KEYS if option.table == table)
    parts.append(
        "\n### `[arbiters.options]`, by kind\n\n| Kind | Key | Value | Default | Meaning |\n|---|---|---|---|---|\n"
    )
    for kind, options in KIND_OPTIONS.items():
        parts.extend(_format_arbiter_row(kind, option) for option in options)
    return "".join([*parts, _PAGE_END.replace("{settable}", ", ".join(f"`{name}`" for name in SETTABLE_KEY_NAMES))])


def _format_row(option: SettingsKey) -> str:
    value = option.kind.value
    if option.allowed_values:
        value = ", ".join(f"`{choice}`" for choice in option.allowed_values)
    elif option.minimum is not None:
        value = f"{option.minimum} to {option.maximum}"
    return f"| `{option.name}` | {value} | {_format_default(option)} | {option.description} |\n"


def _format_arbiter_row(kind: str, option: KindOption) -> str:
    """Return the table row for one option of a kind of arbiter."""
    value = ", ".join(f"`{choice}`" for choice in option.values) or option.value_format.value
    default = "required" if option.required else f"`{option.default}`" if option.default else "empty"
    return f"| `{kind}` | `{option.name}` | {value} | {default} | {option.description} |\n"


def _format_default(option: SettingsKey) -> str:
    if option.default_description:
        return option.default_description
    if option.required:
        return "required"
    if option.default is None:
        return ""
    if isinstance(option.default, bool):
        return f"`{str(option.default).lower()}`"
    if option.default == () or option.default == "":
        return "empty"
    return f"`{option.default}`"
