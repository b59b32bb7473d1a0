"""Run the example play on three empty nodes until they serve a virtual IP, then again in each relevant cluster
state.
"""

from __future__ import annotations

import dataclasses
import json
import os
import re
import sys
import tempfile
from pathlib import Path

import click

from quorate.lab.kernel import boottime_ns
from quorate.lab.lab import Laboratory
from quorate.lab.machine import LaboratoryError
from quorate.lab.stacks.configuration import VIRTUAL_IP, web_server_files
from quorate.lab.stacks.quorate import SYSLOG_SCRIPT, QuorateStack
from quorate.lab.stacks.stack import StackError

from .controller import EXAMPLE, TOP, Controller, Missing, Played, install

NODES = ("n1", "n2", "n3")
ADDED = "n4"
CONFIG = "/etc/quorate/quorate.toml"
TOKEN_MS = 10_000  # Ansible keeps a small machine busy
OTHER_ADDRESS = "10.77.0.101"
STANDBY_AND_MAINTENANCE = (("n2", "standby"), ("n3", "maintenance"))
LOG = TOP / "build" / "ansible" / "plays.log"


class Failed(Exception):
    """An expectation was not met."""


def expect(condition: object, what: str) -> None:
    if not condition:
        raise Failed(what)
    click.echo(f"   ok: {what}")


class Story:
    """The lab, the inventory and the play variables that consecutive scenarios share."""

    def __init__(self, lab: Laboratory, controller: Controller) -> None:
        self.lab = lab
        self.stack = QuorateStack()
        self.controller = controller
        self.nodes: tuple[str, ...] = NODES
        self.variables: dict[str, object] = {"floating_address": VIRTUAL_IP, "token_ms": TOKEN_MS}

    def play(
        self, title: str, *options: str, playbook: Path = EXAMPLE, fails: bool = False, **variables: object
    ) -> Played:
        """Run a playbook and print its recap. Raise `Failed` unless it fails exactly when `fails` is set."""
        click.echo(f"== {title}")
        began = boottime_ns()
        result = self.controller.play(
            playbook, {node: self._host_variables(node) | variables for node in self.nodes}, *options
        )
        with LOG.open("a") as log:
            log.write(f"==== {title}\n{result.output}\n")
        for line in (*result.recap, f"({(boottime_ns() - began) / 1e9:.0f} s, load {os.getloadavg()[0]:.0f})"):
            click.echo(f"   {line}")
        if bool(result.code) != fails:
            raise Failed(
                f"the play was expected to end with {'an error' if fails else 'success'}\n{result.output[-4000:]}"
            )
        return result

    def _host_variables(self, node: str) -> dict[str, object]:
        lab = self.lab
        environment = [f"{name}={value}" for name, value in lab.environment().items()]
        return {
            "ansible_connection": "laboratory",
            "laboratory_enter": [*lab.enter_command(node), "env", "-i", *environment] if lab.is_on(node) else [],
            "ansible_python_interpreter": sys.executable,
            "ansible_become": False,
            "ansible_remote_tmp": "/tmp/ansible",
            "node_id": lab.plan.nodes.index(node) + 1,
            "heartbeat_address": lab.plan.address(node),
            "fence_device": "stonith:fence_laboratory params",
            **self.variables,
        }

    def is_empty(self) -> bool:
        return all(
            self.lab.run(node, ["test", "-e", CONFIG], check=False).returncode
            for node in self.nodes
            if self.lab.is_on(node)
        )

    def configuration(self) -> str:
        return self.lab.run("n1", ["cibadmin", "--query", "--scope", "configuration"]).stdout

    def crm(self, line: str) -> None:
        click.echo(f"   n1# crm {line}")
        self.lab.run("n1", ["crm", "--wait", *line.split()])

    def serving_node(self, address: str) -> str:
        """Return the node that answers a client outside the cluster at this address."""
        began = boottime_ns()
        self.lab.client_start(address)
        try:
            return self.lab.await_answer(began, 60).answer or ""
        finally:
            self.lab.client_stop()

    def has_standby_and_maintenance(self) -> bool:
        """Return whether n2 is in standby and n3 is in maintenance."""
        status = self.stack.status(self.lab, "n1")
        return all(
            status.find(f"nodes/node[@name='{node}'][@{state}='true']") is not None
            for node, state in STANDBY_AND_MAINTENANCE
        )


def with_bad_input(story: Story) -> None:
    story.lab.power_on("n1", "n2")
    result = story.play("n3 is unreachable", fails=True)
    expect(
        "n3 has failed, is unreachable" in result.words and story.is_empty(), "the play names n3, and writes nothing"
    )
    story.lab.power_on("n3")
    result = story.play(
        "A misspelt parameter", fails=True, fence_device="stonith:fence_laboratory params pcmk_delay_mx=1"
    )
    expect(
        "did you mean pcmk_delay_max?" in result.words and story.is_empty(),
        "the play names the right one, and writes nothing",
    )


def from_nothing(story: Story) -> None:
    story.lab.power_on(*NODES)
    result = story.play("First run: from nothing")
    expect(
        all(result.changed.values()), f"each node has changed, and {story.serving_node(VIRTUAL_IP)} serves {VIRTUAL_IP}"
    )
    before = story.configuration()
    result = story.play("Second run")
    expect(result.changed == dict.fromkeys(NODES, 0) and story.configuration() == before, "changed=0 on each node")


def with_outage(story: Story) -> None:
    before = story.configuration()
    result = story.play("Check mode, with another address", "--check", "--diff", floating_address=OTHER_ADDRESS)
    prediction = re.search(r"Predicted outage: address about .*? s\.", result.words)
    expect(
        prediction and story.configuration() == before,
        f"nothing has changed, and it says: {prediction[0] if prediction else 'no outage'}",
    )


def with_standby_and_maintenance(story: Story) -> None:
    click.echo("== An operator puts n2 into standby, and n3 into maintenance")
    for line in ("node standby n2 n3", "node maintenance n3", "node online n3"):  # so the service is on n1
        story.crm(line)
    result = story.play("The same play")
    expect(
        not any(result.changed.values()) and story.has_standby_and_maintenance(),
        "changed=0, and standby and maintenance stay",
    )
    story.variables |= {"floating_address": OTHER_ADDRESS, "token_ms": TOKEN_MS + 1000}
    result = story.play("Another address and another token time-out", "--diff")
    expect(
        result.changed["n1"] == 1 and story.has_standby_and_maintenance(),
        "one task has changed, and standby and maintenance stay",
    )
    expect(story.serving_node(OTHER_ADDRESS) == "n1", f"n1 serves {OTHER_ADDRESS}")
    expect(
        f"token_ms = {TOKEN_MS + 1000}" in story.lab.run("n3", ["quorate", "settings"]).stdout,
        "n3 has the new time-out",
    )


def with_other_modules(story: Story) -> None:
    story.play("The modules node, resource and facts", playbook=Path(__file__).with_name("modules.yml"))


def with_a_new_node(story: Story) -> None:
    story.nodes = (*NODES, ADDED)
    story.lab.power_on(ADDED)
    story.play("A fourth node in the inventory")
    story.stack.wait_until_online(story.lab)
    expect(story.serving_node(OTHER_ADDRESS) == "n1", f"{ADDED} is online, and n1 still serves")
    result = story.play("The same again")
    expect(result.changed == dict.fromkeys(story.nodes, 0), "changed=0 on each node")


def with_half_a_cluster(story: Story) -> None:
    lab, before = story.lab, story.configuration()
    lab.set_fence_device_mode("fail")
    lab.unplug_power(ADDED)
    story.stack.wait_until(f"{ADDED} is lost", lambda: ADDED not in story.stack.online_nodes(lab, "n1"))
    result = story.play(
        f"{ADDED} is lost, and cannot be fenced", fails=True, floating_address=VIRTUAL_IP, quorate_wait=0
    )
    expect(
        f"{ADDED} is unreachable and may still run" in result.words and story.configuration() == before,
        "refused, nothing has changed",
    )
    lab.unplug_power("n3")
    story.stack.wait_until(
        "no quorum",
        lambda: not json.loads(lab.run("n1", ["quorate", "status", "--json"], check=False).stdout)["quorate"],
    )
    result = story.play("Half of the cluster is lost", fails=True, floating_address=VIRTUAL_IP, quorate_wait=0)
    expect(
        "has no quorum (2 of 4 votes)" in result.words and story.configuration() == before,
        "refused, nothing has changed",
    )


SHORT = (from_nothing, with_outage, with_standby_and_maintenance)
ALL = (with_bad_input, *SHORT, with_other_modules, with_a_new_node, with_half_a_cluster)


@click.command()
@click.option(
    "--ansible",
    "version",
    default="debian",
    show_default=True,
    help="debian, newest, or a version of ansible-core on PyPI.",
)
@click.option("--all", "is_all", is_flag=True, help="Also bad input, the other modules, a fourth node, and lost nodes.")
def main(version: str, is_all: bool) -> None:
    plan = QuorateStack().plan(
        (*NODES, ADDED), files=web_server_files(), like_production=True, observe=(VIRTUAL_IP, OTHER_ADDRESS)
    )
    files = {path: content for path, content in plan.files.items() if not path.startswith("/etc/quorate/")}
    plan = dataclasses.replace(plan, files=files, boot=tuple(argv for argv in plan.boot if SYSLOG_SCRIPT in argv))
    LOG.parent.mkdir(parents=True, exist_ok=True)
    LOG.write_text("")
    try:
        commands = install(version)
        with tempfile.TemporaryDirectory() as home, Laboratory(plan) as lab:
            story = Story(lab, Controller(commands, Path(home)))
            version_lines = story.controller.run("ansible-playbook", "--version").output.splitlines()
            click.echo(
                next(
                    (line for line in version_lines if line.startswith("ansible-playbook")),
                    "ansible-playbook reports no version",
                )
            )
            for scenario in ALL if is_all else SHORT:
                scenario(story)
            expect(
                not lab.overlapping_holdings(VIRTUAL_IP) and not lab.overlapping_holdings(OTHER_ADDRESS),
                "no address was ever on two nodes",
            )
    except (Failed, LaboratoryError, Missing, StackError) as error:
        sys.exit(f"FAILED: {error}\nAll output of Ansible is in {LOG}")
    click.echo(f"All checks passed. All output of Ansible is in {LOG.relative_to(TOP)}")


if __name__ == "__main__":
    main()
