"""The finding for a cluster of virtual IPs that gets its first service with data, and still has a short token timeout."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from pathlib import Path

from quorate.base.locations import config_file
from quorate.model.cib import Cib
from quorate.model.cib.overlap import has_only_harmless_services, has_services_with_data

from .agent_checks import ConfigFinding


def check_token(original: Cib, staged: Cib, environ: Mapping[str, str]) -> Iterator[ConfigFinding]:
    """Yield it if the staged change adds that service: an error if `quorate init` chose the timeout, else a note."""
    if not has_only_harmless_services(original.root) or not has_services_with_data(staged.root):
        return
    from quorate.model.settings import SettingsError
    from quorate.model.settings.options import TOKEN_MS_VIRTUAL_IP
    from quorate.model.settings.short_token import format_longer_token_command, short_token_advice

    from ..node.node_files import read_settings

    try:
        settings = read_settings(Path(config_file(environ)))
    except SettingsError:  # A CIB in a file can be edited on a machine that is no node.
        return
    if advice := short_token_advice(settings):
        is_error = settings.token_ms == TOKEN_MS_VIRTUAL_IP and not environ.get("CIB_file")
        text = f"{advice}: `{format_longer_token_command(settings)}`"
        if is_error:
            text += ". If two copies of the new service can do no harm, give it `meta overlap=harmless` instead"
        yield ConfigFinding(is_error=is_error, message=text, is_note=not is_error)
