"""Lists the JSON keys that commands print."""

from __future__ import annotations

from collections.abc import Iterator

from .commands import click_commands
from .documents import printed_keys, returned_keys, struct_keys
from .source import find_object


def list_json_keys() -> Iterator[str]:
    """Yield the keys. Raise LookupError if none is found for a command that has `--json`."""
    keys_by_command = _indirect_keys()
    for name, command in click_commands():
        if any("--json" in parameter.opts for parameter in command.params):
            keys_by_command.setdefault(name, set()).update(printed_keys(command.callback))
    for name, keys in keys_by_command.items():
        if not keys:
            raise LookupError(f"No JSON keys of `{name}` were found: add their source to {__file__}")
        yield from (f"json {name}: {key}" for key in keys)


def _indirect_keys() -> dict[str, set[str]]:
    """Return the keys that a search from the command's own function does not reach."""
    store_keys = struct_keys(find_object("model.store.requests:StoreState"))
    return {
        "crm_mon": printed_keys(find_object("tools.monitor.json:render")),
        "crm_simulate": returned_keys(find_object("tools.pacemaker_commands.crm_simulate:as_json")),
        "quorate apply": struct_keys(find_object("cli.apply:ApplyReport")),
        "quorate arbiters": returned_keys(find_object("core.manager.arbiter_status:arbiters_report")),
        "quorate detect": printed_keys(find_object("detector.report:format_json")),
        "quorate explain": _incident_keys(),
        "quorate status": _service_keys(),
        "quorate store status": {key for key in store_keys if not key.startswith(("because", "is_counted"))},
    }


def _service_keys() -> set[str]:
    return {f"services.{key}" for key in struct_keys(find_object("diagnosis.doctor.service_list:ListedService"))}


def _incident_keys() -> set[str]:
    listing = find_object("analysis.incidents.listing:")
    return struct_keys(listing.IncidentList) | struct_keys(listing.IncidentDocument)
