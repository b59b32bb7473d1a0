"""Generate the reference page for quorate.toml. The tables come from the declared options; the prose is in this file.

`make docs` writes the page. A test checks that it is up to date.
"""

from __future__ import annotations

import sys
from pathlib import Path

from quorate.model.arbiters import KIND_OPTIONS, POWER_BY_KIND, KindOption, Nature
from quorate.model.settings import SETTINGS_KEYS, SettingsKey
from quorate.model.settings.options import SETTABLE_KEY_NAMES

_SECTION_TITLES = {
    "": "Top of the file",
    "quorum": "`[quorum]`",
    "watchdog": "`[watchdog]`",
    "alerts": "`[alerts]`",
    "console": "`[console]`, see [console.md](console.md)",
    "store": "`[store]`, see [store.md](store.md)",
    "doctor": "`[doctor]`, see [doctor.md](doctor.md)",
    "nodes": "`[[nodes]]`, one for each node",
    "links": "`[[links]]`, one for each heartbeat path",
    "arbiters": "`[[arbiters]]`, one for each third party that helps to decide ([Arbiters](#arbiters))",
}

_PAGE_INTRO = """# The configuration file quorate.toml

This page describes the file quorate.toml and the cluster's key file, and how to change both. quorate.toml names the cluster, its
nodes, and the links over which the nodes send heartbeats. Resources and constraints are not in this file. They are in the
cluster information base (CIB), as in Pacemaker.

The file is `/etc/quorate/quorate.toml`, in the TOML format. It can be the same on all nodes, except for the line `node = ...`.
These commands make the file and the key, check the file, and start the node:

    quorate init --cluster demo --node n1=10.0.0.1,10.1.0.1 --node n2=10.0.0.2,10.1.0.2
    quorate keygen          # makes the cluster's key
    quorate invite          # prints a command; type it on the other nodes, and they fetch this file and the key
    quorate check           # on each node: checks the file
    systemctl enable --now quorate    # on each node; without systemd: quorate run

`quorate check` finds mistakes in the file, and settings that do not fit this machine. Each message says where the mistake is and
how to correct it. Examples:

- a key that does not exist, or a value out of range
- two nodes with the same id, name or address
- an address that this machine does not have, a port in use, or a missing device
- a key file that other users can read
- a file that other users can change, although it names programs that root runs

The exit code is 78 if the file is wrong or does not fit this machine, else 0. That includes a single link whose address is missing,
although the node would [start without that link](engine.md#links-that-are-missing-at-the-start).
Warnings do not change the exit code. For example,
`quorate check` warns you if there is only one link, or if a cluster of two nodes does not set `two_node`.

To run several nodes on one machine, set two environment variables for each of them: `QUORATE_CONFIG` is the path of its
configuration file, and `QUORATE_RUN` is its run directory.

This is an example of the file:

```toml
cluster = "demo"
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

[[links]]
name = "ser0"
kind = "serial"
baud = 115200
devices = { n1 = "/dev/ttyS0", n2 = "/dev/ttyS0" }
```

## Keys
"""

_PAGE_END = r"""
## What must be equal on all nodes

These settings must be equal on all nodes:

- cluster name, `engine`, {settable}, `[quorum]`
- nodes: names, ids and votes
- links: names, ports, addresses and speed
- arbiters and their options
- `timeout_ms` of the watchdog

Directories, devices and the keys that begin with `manager_` may differ. A node reads them when it starts.

Before the first start, make sure that the files on all nodes agree. `quorate check` prints a checksum (`digest`) of these
settings: it must be the same on each node. When the cluster runs, it keeps the settings itself. One command changes them on all
nodes ([operations.md](operations.md)), and each node writes the new settings into its file.

### If you edit the file of a running cluster
An edit of one file does not change the running cluster. `quorate settings diff` shows how the files differ from the settings in
use. If you edit all files in the same way and restart all nodes, the cluster uses the new settings.

| What you edit | When the edit takes effect |
|---|---|
| directories, devices, `manager_*` | at the next start of this node |
| `engine` | at the next start of this node. Nodes with different engines cannot hear each other, so use `quorate engine` instead |
| `[[links]]` | at the next start of this node, if the new links reach all nodes. In this way you can move the nodes to another network |
| nodes, votes, `[quorum]`, `[[arbiters]]`, {settable} | after `quorate settings adopt`, or when all nodes restart with equal files |
| `cluster` | never. The node does not start (exit code 78), because the data in `state_dir` belongs to the old cluster |

### If the files differ at the first start
When the nodes start for the first time, each node uses its own file. Then the nodes agree on common settings. The same happens
after an upgrade from a release that had no common settings.

If the files differ in the cluster name, nodes, votes, `[quorum]` or `[[arbiters]]`, the nodes cannot agree. Services that run
keep running, but the nodes start nothing, fence nothing and take over nothing. `crm_mon` and `quorate status` show
`THE FILES DIFFER` and list the differences.

Correct the wrong file. Then stop that node (`quorate stop`) and start it again. If the other node is off and will not come back,
confirm that it is off: `stonith_admin --confirm NODE`.

## The key file

`quorate keygen [PATH]` makes the cluster's key file. It contains the key (32 random bytes as text), a checksum, and the *epoch*:
a number that grows with each new key. The file must belong to root, have mode 0600, and be the same on all nodes. quorate refuses
a key file that other users can read. `quorate keygen` replaces an existing key only with `--force`.

### A new node gets its files

A new node needs quorate.toml and the key. It fetches both from another node with a code that is valid once:

1. In a running cluster, type `quorate node add` on any node. Before the first start of a cluster, write the node into
   quorate.toml and type `quorate invite [NODE ...]` instead. Both commands print `quorate join ADDRESS` and a code for each new
   node, and then wait.
2. Type `quorate join ADDRESS` on the new node. It asks for the code, and writes both files.

`crm cluster invite` and `crm cluster join` do the same.

| | |
|---|---|
| Which nodes `quorate invite` invites | the nodes that you name. Without names: all nodes that are not up |
| Where it listens | on the node's link addresses, TCP port 5405 (`--port`) |
| When it ends | when each node has its files; after 10 minutes (`--minutes`, exit code 124); after five wrong codes (exit code 4) |
| Who gets the files | a machine that has the code, and one of the addresses that quorate.toml gives the new node. Each code works once |
| Name of the new node | `quorate join` finds it by the addresses of the machine. `--node` sets it |
| Encryption | AES-256-GCM. New keys each time (X25519). Who records the network cannot read the files later, not even with the code |
| If one machine has an older version | It gets and gives no files. Install the same version, or copy both files yourself (`scp`) |
| Files of another cluster on the new node | `quorate join` replaces them only with `--force`. It saves the old file as `*.old` |
| With Corosync | Corosync's key and configuration file are sent too |
| What is not sent | other files that quorate.toml names, such as certificates and tokens. Copy them yourself |

A node that joins the cluster appears in the `nodes` section of the CIB automatically.

**In a script,** `quorate join 10.0.0.1 < FILE` reads the code from standard input. `quorate join ADDRESS CODE` works too, but then
every user of the machine can see the code in the process list. `quorate invite` prints this form if its output is not a terminal.

### Changing the key without a stop

All nodes stay in the cluster during these steps. The order of the nodes does not matter.

| Step | Type it on | What to do |
|---|---|---|
| 1 | one node | `quorate keygen --rotate`. The file then has two keys, the present one and the new one |
| 2 | the same node | Copy the file to the other nodes (mode 0600) |
| 3 | every node | `quorate key reload`. The node then accepts both keys, and still sends with the present one |
| 4 | any node | `quorate key status`. Repeat it until all nodes send with the new epoch. They do so when all nodes have the new key |
| 5 | one node | `quorate keygen --finish`. The file then has only the new key. Copy it to the other nodes |
| 6 | every node | `quorate key reload`. The node refuses the old key as soon as no node sends with it |

- **A node that was off** needs the current file before it starts again. In step 4, the other nodes wait for this node. You can
  type `quorate keygen --finish` without waiting for it.
- **To cancel** before all nodes send with the new key, copy the old file back to the nodes, and type `quorate key reload` on each.
- **If a node is late:** `quorate key status`, `quorate status`, `crm_mon` and the log name the nodes that do not have the new key
  yet, or still send with the old one. `quorate check` says that a change of the key is not finished.
- **With Corosync,** the nodes use Corosync's key. `corosync-cfgtool -R` reads it again.
- **A node with an old or a wrong key** hears no other node. Copy the key file of another node to it, and type `quorate key reload` there.
- A [quorum disk](quorum-disk.md) needs no extra step. The signal SIGHUP to `quorate run` does the same as `quorate key reload`.

quorate refuses a key file that would separate the nodes, and continues with the keys in use. The message names the reason:

- Other users can read the file, or the file is damaged.
- The file has none of the keys in use.
- The file has a different key with an epoch that was used before.
- The file has only the new key, and a node that is up does not have this key yet. In this case `quorate keygen --finish` also
  refuses to change the file (exit code 75). Copy the file with both keys to that node first.

## Dates in rules

Rules with dates in the CIB use the local time of the DC. So set the same time zone on all nodes (`timedatectl set-timezone`). You
can change it while the cluster runs.

| In a rule | Meaning |
|---|---|
| `2026-12-24 18:00` | local time |
| `2026-12-24 18:00 +01:00`, `... 18:00Z` | the time in the given time zone |
| `2026-12-24` | midnight UTC, as in Pacemaker |
| `<date_spec hours="0-5"/>` | the hours 0 to 5 in local time. The rule changes exactly when the hour changes |
| `<duration days="1"/>` | until the clock shows the same time on the next day, also if summer time begins or ends in between |
| an hour that the change to summer time skips | the first moment after it |
| an hour that comes twice when summer time ends | the first of the two |

`crm_rule -c -r ID -d DATE` and `crm_simulate -R -t DATE` show what a rule does at a given date. They use the time zone of your
shell (`TZ`). If DATE contains a time zone, they use that one.

## Arbiters

An arbiter is a third party that helps to decide which nodes continue when they lose contact with each other.
[split-brain.md](split-brain.md) says what each kind does. Some kinds have votes. Such an arbiter gives its votes to one side at a
time: this side has the arbiter's *grant*. The grant ends after some time (the *lease*) if the side does not renew it.

In this example, a lock service outside the cluster has one vote. With two nodes there are three votes, and a side needs two of
them:

```toml
[[arbiters]]
name = "office"
kind = "lock"
lease_ms = 8000

[arbiters.options]
url = "https://lock.example.net:5480"
server_ca = "/etc/quorate/lock-ca.pem"
token_file = "/etc/quorate/lock-token"
```

An option can be a text, a number, true or false, or a list of texts. quorate refuses the file in these cases:

- The arbiter has an option that does not exist for its kind.
- A lease would end before it can be renewed.
- `votes` or `hold` is set for a kind that cannot vote.
- The arbiters together have as many votes as all nodes, or more.
- `two_node`, `auto_tie_breaker` or `last_man_standing` is used together with an arbiter that votes.

## Links

A link is one path for heartbeats and messages. Use at least two, over different network cards and switches.

| Kind | How it sends | What it needs |
|---|---|---|
| `udp` | one packet to each node | an IP network |
| `multicast` | packets for all nodes to the group address; packets for one node to its own address | see below |
| `broadcast` | as `multicast`, but to the broadcast address | IPv4, and all nodes in one network |
| `serial` | to the node at the other end of the cable | a null-modem cable |

```toml
[[links]]
name = "net1"
kind = "multicast"
group = "239.192.7.1"
addresses = { n1 = "10.1.0.1", n2 = "10.1.0.2", n3 = "10.1.0.3" }
```

A multicast or broadcast link needs `addresses` too: the nodes recognise each other by these addresses. A firewall must allow the
port for the group or broadcast address *and* for the address of each node. Link-local addresses (fe80::) are not allowed.

For multicast, the switches must have IGMP or MLD snooping switched off, or there must be a querier in the network.

The cluster checks each link in both directions. If heartbeats arrive in one direction only, for example because a switch drops
the packets of the group, the link is reported as `one-way`.

Several clusters can use the same group address and port, but then each node also receives the packets of the other clusters. So
give each cluster its own group address or port.

**Without a network.** A serial line connects exactly two nodes, and every pair of nodes needs a link. So three nodes without a
network need three cables.
"""


def format_page() -> str:
    parts = [_PAGE_INTRO]
    for table, title in _SECTION_TITLES.items():
        parts.append(f"\n### {title}\n\n| Key | Value | Default | Meaning |\n|---|---|---|---|\n")
        parts.extend(_format_row(option) for option in SETTINGS_KEYS if option.table == table)
    parts.append(
        "\n### `[arbiters.options]`, by kind\n\n| Kind | What it does | Key | Value | Default | Meaning |\n|---|---|---|---|---|---|\n"
    )
    for kind, options in KIND_OPTIONS.items():
        parts.extend(_format_arbiter_row(kind, option) for option in options)
    return "".join([*parts, _PAGE_END.replace("{settable}", ", ".join(f"`{name}`" for name in SETTABLE_KEY_NAMES))])


def _format_row(option: SettingsKey) -> str:
    value = option.kind.value
    if option.allowed_values:
        value = ", ".join(f"`{choice}`" for choice in option.allowed_values)
    elif option.minimum is not None:
        value += f", {option.minimum} to {option.maximum}"
    return f"| `{option.name}` | {value} | {_format_default(option)} | {option.description} |\n"


def _format_arbiter_row(kind: str, option: KindOption) -> str:
    """Return the table row for one option of a kind of arbiter (a third party that helps to decide quorum).

    The row also says what this kind of arbiter can do: vote, veto, or postpone the actions against a lost node.
    """
    effect = {Nature.VOTE: "votes", Nature.VETO: "objects", Nature.POSTPONE: "postpones"}[POWER_BY_KIND[kind]]
    value = ", ".join(f"`{choice}`" for choice in option.values) or option.value_format.value
    default = "required" if option.required else f"`{option.default}`" if option.default else "empty"
    return f"| `{kind}` | {effect} | `{option.name}` | {value} | {default} | {option.description} |\n"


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


if __name__ == "__main__":
    Path(sys.argv[1]).write_text(format_page())
