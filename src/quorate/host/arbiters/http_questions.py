"""What the drivers of the lock service and the witness share: both put each question as one HTTP request."""

from __future__ import annotations

import asyncio
import ssl
from collections.abc import Awaitable, Callable, Sequence

from quorate.model.arbiters import Arbiter, ArbiterAnswer, Question, Verdict

from . import tls
from .http import HttpError


def check_option_names(arbiter: Arbiter, known_options: Sequence[str]) -> None:
    """Raise ValueError if the arbiter has an unknown option, or lacks a required one."""
    unknown_options = sorted(set(arbiter.options) - set(known_options))
    if unknown_options:
        raise ValueError(
            f"arbiter {arbiter.name}: there is no option {unknown_options[0]}; there are {', '.join(known_options)}"
        )
    for required_option in ("url", "token_file"):
        if not arbiter.options.get(required_option):
            raise ValueError(f"arbiter {arbiter.name}: option {required_option} is missing")


async def ask_within_timeout(
    exchange: Callable[[Question], Awaitable[ArbiterAnswer]],
    question: Question,
    arbiter: Arbiter,
    origin: str,
    context: ssl.SSLContext,
) -> ArbiterAnswer:
    """Return the answer that `exchange` gets, or `SILENT` with the cause if the request fails or times out."""
    try:
        async with asyncio.timeout(arbiter.timeout_ms / 1000):
            return await exchange(question)
    except TimeoutError:
        return silent_answer(question, f"{origin}: no answer in {arbiter.timeout_ms} ms")
    except (OSError, UnicodeError) as error:  # an invalid host name raises UnicodeError
        tls.reload_authority(context, arbiter.options.get("server_ca", ""), error)
        return silent_answer(question, tls.format_connection_error(error, origin))
    except HttpError as error:
        return silent_answer(question, str(error))


def silent_answer(question: Question, detail: str) -> ArbiterAnswer:
    return ArbiterAnswer(arbiter=question.arbiter, key=question.key, verdict=Verdict.SILENT, detail=detail)
