"""`quorate answer`: answer an alert that asks for a decision, such as whether to fail over.

The alert contains one token for each possible answer. This command passes the chosen token to the cluster.
"""

from __future__ import annotations

import sys

import click

from quorate.model.alerts import answers
from quorate.model.messages import protocol
from quorate.model.reports import ExitCode

from .alert import send_request
from .wrapper import config_option

_MAIL_BYTES_MAX = 1024 * 1024


@click.command()
@click.argument("token", required=False)
@click.option("--mail", is_flag=True, help="Read a mail from standard input, and use the token in it.")
@config_option
def answer(token: str | None, mail: bool, config: str | None) -> int:
    """Answer an alert that asks for a decision.

    TOKEN is the text from the alert that stands for your answer. Each token works once."""
    if mail == (token is not None):
        click.echo("give the token, or --mail and the message on standard input", err=True)
        return ExitCode.USAGE
    try:
        answer_token = answers.find_token(sys.stdin.buffer.read(_MAIL_BYTES_MAX)) if mail else str(token)
    except answers.AnswerError as error:
        click.echo(str(error), err=True)
        return ExitCode.USAGE
    return send_request(
        config, protocol.AnswerGiven(serial=1, token=answer_token, client="quorate answer"), "the answer is taken"
    )
