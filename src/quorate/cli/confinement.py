"""`quorate confinement`: shows which of quorate's processes SELinux or AppArmor confines, and switches confinement on
and off.
"""

from __future__ import annotations

import os
from collections.abc import Callable
from pathlib import Path

import click

from quorate.base import directories
from quorate.model.access.confinement import OFF_FILE
from quorate.model.words import in_words
from quorate.tools.confinement import policy, problems
from quorate.tools.failure import Exit, print_error_and_return

from .json_output import json_option, print_json

_OFF_FILE_TEXT = (
    "While this file exists, SELinux and AppArmor do not confine quorate. `quorate confinement on` deletes it.\n"
)
_RESTART_HINT = "`quorate reload` on a node, `systemctl restart quorate-arbiter` or `systemctl restart quorate-witness` on a third machine"


@click.group(invoke_without_command=True)
@json_option
@click.pass_context
def confinement(context: click.Context, as_json: bool) -> int:
    """Show which processes SELinux or AppArmor confines, and what they were denied.

    This covers the local machine only. The exit code is 1 if a process is not confined or was denied something.
    """
    if context.invoked_subcommand is not None:
        return Exit.OK
    return _print_document() if as_json else _print_status()


def _process_state(process: problems.ConfinedProcess, is_off: bool) -> str:
    if not process.is_confined:
        return "not confined"
    return "confined" if process.is_enforced and not is_off else "only logged"


def _print_document() -> int:
    module, is_off = problems.active_security_module(), os.path.exists(OFF_FILE)
    found_problems = problems.confinement_problems() if module else []
    processes = [
        {"role": process.role, "pid": process.pid, "state": _process_state(process, is_off), "label": process.label}
        for process in (problems.running_processes(module) if module else ())
    ]
    print_json(
        {
            "module": module or None,
            "switched_off": is_off,
            "processes": processes if module else None,
            "problems": [
                {"code": problem.code, "text": in_words(problem.localized_message), "commands": problem.lines}
                for problem in found_problems
            ],
        }
    )
    return Exit.ERROR if found_problems else Exit.OK


def _print_status() -> int:
    module = problems.active_security_module()
    if not module:
        click.echo("The kernel of this machine uses neither SELinux nor AppArmor, so nothing is confined.")
        return Exit.OK
    is_off, processes = os.path.exists(OFF_FILE), problems.running_processes(module)
    click.echo(f"This machine uses {module}." + (" Confinement is disabled." if is_off else ""))
    for process in processes:
        state = _process_state(process, is_off)
        click.echo(f"{'quorate-' + process.role:<17}{process.pid:>8}  {state:<14}{process.label}")
    if not processes:
        click.echo("No process of quorate that faces a network runs here.")
    found_problems = problems.confinement_problems()
    for problem in found_problems:
        click.echo("\n".join(("", in_words(problem.localized_message), *(f"    {line}" for line in problem.lines))))
    return Exit.ERROR if found_problems else Exit.OK


@confinement.command()
def on() -> int:
    """Install and load the policy. Processes are confined from their next start."""

    def switch_on() -> None:
        if not (modules := policy.install_policy()):
            raise policy.PolicyError(
                "this machine has neither AppArmor 3 or later nor an SELinux policy; install one of them"
            )
        Path(OFF_FILE).unlink(missing_ok=True)
        click.echo(
            f"The policy for {' and '.join(modules)} is installed. To confine processes that run unconfined: {_RESTART_HINT}."
        )

    return _run_as_root(switch_on)


@confinement.command()
def off() -> int:
    """Switch confinement off, at once and across upgrades and reboots. No process is restarted."""

    def switch_off() -> None:
        directories.make(Path(OFF_FILE).parent, 0o755)
        Path(OFF_FILE).write_text(_OFF_FILE_TEXT)
        policy.stop_enforcing()
        click.echo("Confinement is disabled on this machine. `quorate confinement on` enables it again.")

    return _run_as_root(switch_off)


@confinement.command()
def install() -> int:
    """Install and load the policy of this version, if confinement is enabled. The packages call this."""
    return _run_as_root(
        lambda: policy.install_policy() if not os.path.exists(OFF_FILE) and policy.is_policy_installed() else None
    )


@confinement.command()
def remove() -> int:
    """Remove the policy. The packages call this."""

    def remove_policy() -> None:
        if not policy.remove_policy():
            click.echo(
                "note: the SELinux module quorate stays and denies nothing, because processes still run in it", err=True
            )

    return _run_as_root(remove_policy)


def _run_as_root(action: Callable[[], object]) -> int:
    """Run `action` and return the exit code. Refuse if the caller is not root."""
    if os.geteuid() != 0:
        return print_error_and_return(
            Exit.INSUFFICIENT_PRIV, "only root can change the confinement, and nothing was changed; run it as root"
        )
    try:
        action()
    except (policy.PolicyError, OSError) as error:
        return print_error_and_return(Exit.ERROR, str(error))
    return Exit.OK
