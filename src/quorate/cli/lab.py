"""`quorate lab`: runs test clusters on this machine, to rehearse failures with one's own configuration.

Each test cluster is a `Laboratory`, whose nodes are Linux namespaces. A `LabPlan` describes its nodes and networks, and
a *stack* is the cluster software that runs on them.
"""

from __future__ import annotations

import dataclasses
import os
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any, TypeVar

import click
from lxml import etree

from quorate.lab import demonstration, own_root
from quorate.lab.lab import Laboratory, control_socket_paths, missing_prerequisite, quorate_command, running_lab_names
from quorate.lab.machine import LaboratoryError
from quorate.lab.plan import LabPlan
from quorate.lab.stacks import StackError
from quorate.lab.stacks.configuration import VIRTUAL_IP, initial_configuration_xml, nvpairs
from quorate.model.cib.resolved import ResolvedResource, Resolver
from quorate.model.settings.options import TOKEN_MS_DEFAULT
from quorate.tools.command_line.progress import pause_progress, set_step

from .json_output import json_option, print_json

# Pure functions that adapt an administrator's configuration for the lab: the emulated fence device replaces the real
# ones, and dummy agents replace the services.


FENCE_AGENT = "fence_laboratory"
_KEPT_FENCE_PARAMETERS = (
    "pcmk_host_list",
    "pcmk_host_map",
    "pcmk_host_check",
    "pcmk_delay_base",
    "pcmk_delay_max",
    "pcmk_action_limit",
)


class LabConfigurationError(Exception):
    """The configuration cannot be run in the lab. The message is one sentence."""


def configuration_of(tree: etree._Element) -> etree._Element:
    configuration = tree if tree.tag == "configuration" else tree.find("configuration")
    if configuration is None:
        raise LabConfigurationError(
            f"There is no <configuration> in the file, but <{tree.tag}>: make one with `cibadmin --query > FILE`"
        )
    return configuration


def cluster_node_names(tree: etree._Element | None) -> tuple[str, ...]:
    """Return the names of the cluster nodes in a configuration."""
    if tree is None:
        return ()
    return tuple(node.get("uname", "") for node in _member_elements(configuration_of(tree)))


def _member_elements(configuration: etree._Element) -> list[etree._Element]:
    return [node for node in configuration.findall("nodes/node") if node.get("type", "member") == "member"]


def adapt_for_lab(tree: etree._Element, nodes: Sequence[str], real_agents: bool) -> str:
    """Return the configuration as XML for the lab, with the lab's node ids and fence agent.

    Dummy agents replace the services unless `real_agents` is set.
    """
    configuration = etree.fromstring(etree.tostring(configuration_of(tree)))
    for member in _member_elements(configuration):
        if member.get("uname") not in nodes:
            raise LabConfigurationError(
                f"The configuration has a node {member.get('uname')}, but --nodes does not: name them all"
            )
        member.set("id", str(list(nodes).index(member.get("uname", "")) + 1))
    # The values are read from the original, because a change to one primitive may remove a set that another refers to.
    definitions = Resolver(configuration_of(tree)).primitives()
    for primitive, definition in zip(list(configuration.iter("primitive")), definitions, strict=True):
        if definition.is_fence_device:
            _use_lab_fence_agent(primitive, definition, nodes)
        elif not real_agents:
            _use_dummy_agent(primitive, definition.lineage[-1].is_promotable)
    return etree.tostring(configuration, encoding="unicode")


def _use_lab_fence_agent(primitive: etree._Element, definition: ResolvedResource, nodes: Sequence[str]) -> None:
    """Make a fence device use the lab's agent. Parameters that the cluster reads are kept, and those of the original
    agent are dropped.
    """
    primitive.attrib.update({"class": "stonith", "type": FENCE_AGENT})
    parameters = {name: value for name, value in definition.parameters().items() if name in _KEPT_FENCE_PARAMETERS}
    # The host map names plugs of the real device, so it is replaced by a host list. In the lab, a plug is named after
    # its node.
    if "pcmk_host_map" in parameters:
        hosts = [
            entry.partition(":")[0].strip()
            for entry in parameters.pop("pcmk_host_map").replace(",", ";").split(";")
            if entry.strip()
        ]
        parameters.setdefault("pcmk_host_list", " ".join(hosts))
    if "pcmk_host_list" not in parameters:
        parameters["pcmk_host_list"] = " ".join(nodes)
        parameters.pop("pcmk_host_check", None)
    _replace_parameters(primitive, parameters)


def _use_dummy_agent(primitive: etree._Element, promotable: bool) -> None:
    primitive.set("class", "ocf")
    primitive.set("provider", "heartbeat")
    primitive.set("type", "Stateful" if promotable else "Dummy")
    _replace_parameters(primitive, {})


def _replace_parameters(primitive: etree._Element, values: dict[str, str]) -> None:
    if "template" in primitive.attrib:
        del primitive.attrib["template"]
    for old_set in primitive.findall("instance_attributes"):
        primitive.remove(old_set)
    if values:
        set_id = f"{primitive.get('id')}-laboratory"
        new_set = etree.fromstring(
            f'<instance_attributes id="{set_id}">{nvpairs(set_id, values)}</instance_attributes>'
        )
        primitive.insert(0, new_set)


DEFAULT_LAB_NAME = "lab"
T = TypeVar("T")
# Options that several subcommands share.
engine_option = click.option(
    "--engine",
    type=click.Choice(sorted(demonstration.STACKS, reverse=True)),
    default="heartbeat",
    show_default=True,
    help="The group layer: the built-in one, or Corosync if it is installed.",
)
name_option = click.option("--name", default=DEFAULT_LAB_NAME, show_default=True, help="The name of the test cluster.")
# --name for commands that act on an existing lab.
existing_name_option = click.option(
    "--name",
    default=DEFAULT_LAB_NAME,
    help=f"The test cluster. Default: {DEFAULT_LAB_NAME}, else the only one that is up.",
)


def become_root() -> None:
    """Start this command again in a user namespace, unless it runs as root."""
    with pause_progress():
        fail_on_problem(own_root.enter_user_namespace(control_socket_paths()))


class _RootCommand(click.Command):
    """A command that runs as root, in a user namespace if necessary. Showing its help needs no privileges."""

    def invoke(self, ctx: click.Context) -> object:
        become_root()
        return super().invoke(ctx)


class _LabGroup(click.Group):
    command_class = _RootCommand


@click.group(cls=_LabGroup)
def lab() -> None:
    """Run test clusters on this machine, to try a configuration and to rehearse failures.

    The nodes are namespaces. Each test cluster (lab) has a name. It cannot reach other test clusters or the
    network of this machine. You need not be root if this system allows user namespaces.
    """


@lab.command()
@name_option
@click.option(
    "--nodes", help="The names of the nodes, separated by commas. Default: the nodes of the CIB, else n1,n2,n3."
)
@click.option(
    "--cib",
    type=click.Path(exists=True, dir_okay=False, path_type=Path),
    help="Your configuration, from `cibadmin --query > FILE`.",
)
@click.option(
    "--real-agents",
    is_flag=True,
    help="Run the real services of --cib, and let all services change the files of this machine.",
)
@engine_option
def up(name: str, nodes: str | None, cib: Path | None, real_agents: bool, engine: str) -> None:
    """Start a test cluster. With --cib it uses your own configuration, otherwise it has only a fence device.

    An emulated fence device replaces your fence devices. Stand-ins replace the services in the file of --cib: they only
    remember whether they run. Services that you add later are real ones. The nodes can read the files of this machine,
    but cannot change them. Each node has its own /etc, /var/lib, /var/log, /run and /tmp.
    """
    configuration = _call_or_fail(lambda: etree.parse(str(cib)).getroot()) if cib else None
    names = tuple(nodes.split(",")) if nodes else cluster_node_names(configuration) or ("n1", "n2", "n3")
    stack = demonstration.STACKS[engine]()

    fail_on_problem(missing_prerequisite() or stack.missing_prerequisite())

    def start() -> None:
        configuration_xml = None if configuration is None else adapt_for_lab(configuration, names, real_agents)
        plan = dataclasses.replace(
            stack.plan(names, token_ms=TOKEN_MS_DEFAULT, two_node=len(names) == 2, like_production=True),
            is_guarded=not real_agents,  # in a guarded lab, the nodes cannot change the files of this machine
        )
        laboratory = Laboratory(plan, detached=True, name=name)
        try:
            click.echo(f"Starting {', '.join(names)}")
            laboratory.power_on()
            set_step(f"Waiting for {', '.join(names)} to form a cluster")
            stack.wait_until_online(laboratory)
            set_step("Loading the configuration")
            if configuration_xml is not None:
                laboratory.run(
                    names[0],
                    ["cibadmin", "--replace", "--scope", "configuration", "--xml-pipe"],
                    input=configuration_xml,
                )
            else:
                laboratory.run(
                    names[0], ["cibadmin", "--modify", "--allow-create", "--xml-text", initial_configuration_xml(names)]
                )
        except BaseException:
            laboratory.close()
            raise
        _print_next_steps(name, plan)

    _call_or_fail(start)


def _print_next_steps(name: str, plan: LabPlan) -> None:
    addresses = ", ".join(f"{node} is {plan.address(node)}" for node in plan.nodes)

    click.echo(f"The lab {name} is up: {addresses}, and {VIRTUAL_IP} is free for a service. Look around with:")
    name_argument, first_node = "" if name == DEFAULT_LAB_NAME else f" --name {name}", plan.nodes[0]
    hints = (
        (f"enter{name_argument} {first_node}", "a shell on the node: crm status, crm configure edit, ..."),
        (
            f"enter{name_argument} {first_node} curl {VIRTUAL_IP}",
            "queries a web server at that address, which only the nodes can reach",
        ),
        (f"cut{name_argument} {first_node}", "unplugs its network cables; `heal` plugs them in again"),
        (f"off{name_argument} {first_node}", "cuts its power; `on` boots it again"),
        (f"down{name_argument}", "stops the lab"),
    )
    width = max(len(arguments) for arguments, _ in hints)
    for arguments, explanation in hints:
        click.echo(f"  {quorate_command()} lab {arguments:<{width}}  # {explanation}")


@lab.command("list")
@json_option
def list_(as_json: bool) -> None:
    """List the running test clusters and their nodes."""
    fail_on_problem(missing_prerequisite())
    running_labs = running_lab_names()
    documents = []
    for name in running_labs:
        laboratory = _call_or_fail(lambda name=name: Laboratory.named(name))  # type: ignore[misc]
        states = laboratory.send_command("state")["nodes"]
        nodes = [
            {
                "name": node,
                "on": state["on"],
                "unplugged": [laboratory.plan.networks[number] for number in state["cut"]],
            }
            for node, state in states.items()
        ]
        documents.append({"name": name, "nodes": nodes})
        if not as_json:
            click.echo(f"{name}: " + ", ".join(map(_format_node, nodes)))
        laboratory.disconnect()  # disconnect from the lab, and leave it running
    if as_json:
        print_json({"labs": documents})
    elif not running_labs:
        click.echo(f"No lab is up: start one with `{quorate_command()} lab up`", err=True)


def _format_node(node: dict[str, Any]) -> str:
    unplugged_note = f" (unplugged: {' and '.join(node['unplugged'])})" if node["unplugged"] else ""
    return f"{node['name']} {'on' if node['on'] else 'off'}{unplugged_note}"


@lab.command(context_settings={"ignore_unknown_options": True, "allow_interspersed_args": False})
@existing_name_option
@click.argument("node")
@click.argument("command", nargs=-1, type=click.UNPROCESSED)
def enter(name: str, node: str, command: tuple[str, ...]) -> None:
    """Open a shell on NODE, or run COMMAND there."""
    command = command[command[:1] == ("--",) :]  # Accept a leading `--`, as `ssh` and `docker exec` do.
    laboratory = _open_laboratory(name, node)
    argv = [
        *_call_or_fail(lambda: laboratory.enter_command(node)),
        "sh",
        "-c",
        'cd; exec "$@"',
        "sh",
        *(command or ("bash", "--norc")),
    ]
    os.execvpe(argv[0], argv, {**laboratory.environment(), "TERM": os.environ.get("TERM", "dumb"), "PS1": f"{node}# "})


def _add_node_command(name: str, help: str, message: str, operation: Callable[[Laboratory, str], None]) -> None:
    """Register a subcommand that applies `operation` to each given node and prints `message` for it."""

    @lab.command(name, help=help)
    @existing_name_option
    @click.argument("nodes", metavar="NODE...", nargs=-1, required=True)
    def command(name: str, nodes: tuple[str, ...]) -> None:
        laboratory = _open_laboratory(name, *nodes)

        def apply_to_nodes() -> None:
            for node in nodes:
                operation(laboratory, node)
                click.echo(message.format(node=node), err=True)

        _call_or_fail(apply_to_nodes)


_add_node_command(
    "off",
    "Cut the power of each NODE, as if somebody pulled its plug. It stays off until `on`.",
    "{node} has no power. It stays off until you power it on, also if the cluster orders a reboot.",
    Laboratory.unplug_power,
)
_add_node_command(
    "on", "Switch on the power of each NODE, so that it boots.", "{node} has power, and boots.", Laboratory.power_on
)
_add_node_command(
    "cut",
    "Unplug all network cables of each NODE.",
    "The network cables of {node} are unplugged.",
    Laboratory.cut,
)
_add_node_command(
    "heal",
    "Plug the network cables of each NODE in again.",
    "The network cables of {node} are plugged in.",
    Laboratory.heal,
)


@lab.command()
@name_option
def down(name: str) -> None:
    """Stop a test cluster and delete everything that belongs to it."""
    _open_laboratory(name).close()
    click.echo(f"The lab {name} is down.", err=True)


def _open_laboratory(name: str, *nodes: str) -> Laboratory:
    fail_on_problem(missing_prerequisite())
    running_labs = running_lab_names()
    if nodes and name == DEFAULT_LAB_NAME and len(running_labs) == 1:
        name = running_labs[0]  # only one lab is running, so the user must mean that one
    laboratory = _call_or_fail(lambda: Laboratory.named(name))
    if unknown_node := next((node for node in nodes if node not in laboratory.plan.nodes), None):
        raise click.UsageError(
            f"there is no node {unknown_node} in the lab {name}; its nodes are {', '.join(laboratory.plan.nodes)}"
        )
    return laboratory


def fail_on_problem(problem: str | None) -> None:
    if problem:
        raise click.ClickException(problem)


def _call_or_fail(function: Callable[[], T]) -> T:
    """Call `function`, and turn the errors that it is expected to raise into command-line errors."""
    try:
        return function()
    except (LaboratoryError, StackError, LabConfigurationError, etree.XMLSyntaxError, OSError) as error:
        raise click.ClickException(str(error)) from None
