"""The command `quorate doctor [--config FILE] [--cib FILE] [--json | --brief | --codes]`.

It checks the settings, this machine and the cluster for unsafe setups, and prints each finding with its remedy.
"""

from __future__ import annotations

import os
import shutil

import click
import msgspec

from quorate.analysis.drill.for_doctor import with_node_comparison
from quorate.analysis.drill.renewal import renew_verdict
from quorate.analysis.drill.verdict import judge_and_publish
from quorate.base.locations import config_path
from quorate.diagnosis.doctor import FINDING_CODES, examine_cluster, explanation_of
from quorate.diagnosis.doctor.failover_verdict import NO_VERDICT
from quorate.model.cib import Cib, CibError
from quorate.model.masking.masks import mask_commands
from quorate.model.settings import SettingsError
from quorate.model.words import in_words
from quorate.tools.command_line.staging import CONFIG_HELP
from quorate.tools.command_line.terminal import colourize
from quorate.tools.doctor import text
from quorate.tools.doctor.console_report import build_report
from quorate.tools.doctor.gathering import gather_facts
from quorate.tools.doctor.verdict_text import format_brief_failover
from quorate.tools.failure import CommandFailed
from quorate.tools.invocation import invocation_from_process

BRIEF_VERDICT_NODES_MAX = 8  # The verdict predicts the loss of each node, which takes many seconds with 32.


@click.command(
    context_settings={"help_option_names": ["-h", "--help"]},
    epilog="Exit codes, as for monitoring plugins: 0 no problems; 1 warnings or advice; 2 unsafe, or this node cannot run; 3 some checks "
    "were not possible.",
)
@click.option("--config", type=click.Path(dir_okay=False), help=CONFIG_HELP)
@click.option(
    "--cib",
    "file",
    metavar="FILE",
    help="Check the configuration in this file ('-': standard input) instead of the cluster's.",
)
@click.option("--json", "as_json", is_flag=True, help="Print JSON.")
@click.option("--brief", is_flag=True, help="Print the result and the codes in one line, for monitoring.")
@click.option("--codes", is_flag=True, help="List all possible findings.")
@click.option("--for-console", is_flag=True, hidden=True, help="Print the report for the web console.")
@click.option("--reuse", is_flag=True, hidden=True, help="Reuse a recent comparison of the nodes.")
@click.option("--renew", is_flag=True, hidden=True, help="Only renew the verdict on a failover, if that is due.")
def doctor(
    config: str | None,
    file: str | None,
    as_json: bool,
    brief: bool,
    codes: bool,
    for_console: bool,
    reuse: bool,
    renew: bool,
) -> int:
    """Show whether a failover will work, what this cluster needs to be safe, and what to do.

    You can run it before the first start, too. If you decide to live with a finding, write its code and your reason under
    [doctor.accepted] in quorate.toml."""
    if codes:
        width = max(map(len, FINDING_CODES))
        click.echo("\n".join(f"{code:<{width}}  {in_words(explanation_of(code))}" for code in FINDING_CODES))
        return 0
    if for_console or renew:
        os.nice(10)
    if renew:
        return _renew(config)
    try:
        collected_data = gather_facts(config_path(config), None if file is None else _read_cib(file), os.environ)
    except SettingsError as error:
        for setting_error in error.problems:
            click.echo(f"error: {setting_error}", err=True)
        click.echo("UNKNOWN: the settings cannot be read, so nothing else was checked")
        return text.EXIT_UNKNOWN
    except (OSError, CibError) as error:
        # An OSError without `strerror` was raised by quorate itself, and its message is complete.
        has_own_message = isinstance(error, OSError) and error.strerror is None
        click.echo(
            f"error: {error}" if has_own_message else f"error: {file}: {getattr(error, 'strerror', None) or error}",
            err=True,
        )
        click.echo("UNKNOWN: there is no configuration to check")
        return text.EXIT_UNKNOWN
    # Monitoring expects a quick answer, and cannot store one without root.
    is_judged = not brief or (os.geteuid() == 0 and len(collected_data.facts.settings.nodes) <= BRIEF_VERDICT_NODES_MAX)
    collected_data = with_node_comparison(
        collected_data,
        os.environ,
        is_polled=brief or reuse,
        is_for_verdict=is_judged,
    )
    diagnosis = examine_cluster(collected_data.facts)
    failover = judge_and_publish(collected_data, diagnosis) if is_judged else NO_VERDICT
    if for_console:
        click.echo(msgspec.json.encode(build_report(diagnosis, collected_data, failover)))
        return 0
    if as_json:
        click.echo(text.format_json(diagnosis, collected_data, failover))
    elif brief:
        codes_found = " ".join(dict.fromkeys(finding.code for finding in diagnosis.findings))
        verdict = ". ".join(
            [
                text.format_verdict(diagnosis, collected_data),
                *(text.format_outages(diagnosis, collected_data)[:1] or format_brief_failover(failover)),
            ]
        )
        click.echo(mask_commands(verdict) + (f" ({codes_found})" if codes_found else ""))
    else:
        invocation = invocation_from_process("quorate", [])
        width = (
            min(140, shutil.get_terminal_size((text.REPORT_WIDTH, 24)).columns)
            if invocation.out_is_tty
            else text.REPORT_WIDTH
        )
        report = text.format_report(diagnosis, collected_data, width, failover)
        report = mask_commands(report)
        click.echo(colourize(report, text.COLOURS) if invocation.uses_colour else report)
    return text.exit_code(diagnosis, collected_data)


def _renew(config: str | None) -> int:
    try:
        renew_verdict(config_path(config))
    except (CommandFailed, SettingsError, CibError, OSError) as error:
        click.echo(str(error), err=True)
        return text.EXIT_UNKNOWN
    return 0


def _read_cib(file: str) -> Cib:
    """Read a CIB from a file. Raises OSError, CibError."""
    return Cib.parse(invocation_from_process("quorate", []).read_file(file))
