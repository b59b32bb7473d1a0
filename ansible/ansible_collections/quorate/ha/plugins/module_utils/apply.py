"""Run `quorate apply --json` for a module, and convert its report into the result of the task.

The document is passed on standard input, so that no password appears in a command line or in a file.
"""

from __future__ import annotations

import json
import re
from typing import Any

FORMAT = 1  # the supported version of the report format
FORCE = {"force": {"type": "bool", "default": False}}
CLUSTER_OPTIONS = {**FORCE, "max_outage": {"type": "float"}, "wait": {"type": "int", "default": 120}}
DOCUMENT_OPTIONS = {
    "document": {"type": "str", "no_log": True},  # fence devices have passwords
    "settings": {"type": "dict"},
}
_LOCATION_PREFIX = re.compile(r"^standard input(?:: resources\.crm, line \d+)?: ")


def run(
    module: Any, document: str | dict[str, Any], *options: str, check: bool = False, done: str = ""
) -> dict[str, Any]:
    """Apply the document and return the report. Exit the module with `fail_json` if the command fails.

    `check` makes this a dry run even outside check mode. `done` is a sentence about what an earlier step of the task
    has already changed, for the error message.
    """
    argv = [
        module.get_bin_path("quorate", required=True),
        "apply",
        "--json",
        "--check" if check or module.check_mode else "--yes",
    ]
    for name in ("max_outage", "wait"):
        if module.params.get(name) is not None:
            argv += ["--" + name.replace("_", "-"), str(module.params[name])]
    argv += [*(["--force"] if module.params["force"] else []), *options, "-"]
    text = document if isinstance(document, str) else json.dumps(document, default=str)
    code, out, err = module.run_command(argv, data=text or "\n", expand_user_and_vars=False)
    try:
        report = json.loads(out)
    except ValueError:
        module.fail_json(
            msg=f"`quorate apply` gave no report; is quorate on this node too old? It said: {err.strip()}", rc=code
        )
    if report["format"] != FORMAT:
        module.fail_json(
            msg="quorate on this node is newer than this collection; use the collection of its release", rc=code
        )
    for key in ("errors", "warnings"):
        lines = (
            report[key]
            if isinstance(document, str) or "settings" in module.params
            else [_LOCATION_PREFIX.sub("", line) for line in report[key]]
        )
        report[key] = [line.replace("standard input", "the document") for line in lines]
    if report["errors"]:
        sentences = "; ".join(report["errors"]).rstrip(".")
        message = f"{sentences}{'' if sentences.endswith('?') else '.'} {done or report['summary']}"
        module.fail_json(
            **{**result(module, report), "changed": report["changed"] or bool(done), "msg": message, "rc": code}
        )
    return report


def result(module: Any, report: dict[str, Any]) -> dict[str, Any]:
    """Return the arguments for `exit_json`.

    In check mode a predicted outage is also raised as a warning, because without --diff Ansible prints nothing else.
    """
    outage = report["outage"]
    for warning in (*report.get("dangers", ()), *report["warnings"]):  # older releases report no dangers
        module.warn(warning)
    if (
        module.check_mode
        and not report["errors"]
        and any(outage.get(key) for key in ("away_s", "untimed", "stops", "lost", "deferred", "unknowns"))
    ):
        module.warn(report["summary"])
    fields = {key: report[key] for key in ("settings", "difference", "outage", "kept", "ended")}
    fields.update(changed=report["differs"] if module.check_mode else report["changed"], msg=report["summary"])
    if report["differs"] and module._diff:
        lines = [*report["settings"], *report["difference"], *outage["actions"], report["summary"]]
        fields["diff"] = {"prepared": "".join(f"{line}\n" for line in lines)}
    return fields
