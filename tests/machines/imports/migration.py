"""Types the commands of docs/recipes/keepalived-import.md on the nodes of a case."""

from __future__ import annotations

import subprocess
from concurrent.futures import ThreadPoolExecutor

from quorate.lab import Laboratory
from tests.machines.parity.stacks import KEEPALIVED_CONF, START_IN_BACKGROUND, STATUS, run_script

from .case import CONF_DIRECTORY, Case, CaseError
from .machines import fit_to_kernel
from .verdict import Run


def write_files(case: Case, lab: Laboratory, run: Run) -> None:
    """Run the first step of the import, and note in `run` how it went."""
    confs = {node: fit_to_kernel(conf) for node, conf in case.imported_confs.items()}
    if confs != case.imported_confs:
        run.refusal = _import_confs(lab, case.imported_confs, run, "--dry-run")
    run.refusal = run.refusal or _import_confs(lab, confs, run)


def switch_to_quorate(case: Case, lab: Laboratory, run: Run) -> None:
    """Run the remaining steps. Raises CaseError."""
    first, *peers = case.nodes
    for peer in peers:
        invitation = lab.popen(first, ["quorate", "invite", peer], stdout=subprocess.PIPE, text=True)
        code = next((line.split()[-1] for line in invitation.stdout or () if "quorate join" in line), "")
        run_script(lab, peer, f"quorate join {lab.plan.address(first)}", code)
        invitation.wait(60)
    for node in case.nodes:
        run_script(lab, node, START_IN_BACKGROUND)
    STATUS.wait_until_online(lab)
    with ThreadPoolExecutor(len(case.nodes)) as pool:
        failure = "".join(pool.map(lambda node: _run_step(lab, node, run, "switch"), case.nodes))
    if failure := failure or _run_step(lab, first, run, "manage"):
        raise CaseError(f"the import stopped halfway: {failure}")


def _import_confs(lab: Laboratory, confs: dict[str, str], run: Run, *words: str) -> str:
    first, *peers = confs
    options = list(words)
    for node, conf in confs.items():
        run_script(lab, node, f"cat >{KEEPALIVED_CONF}", conf)
    for peer in peers:
        copy = f"/var/lib/{peer}-keepalived"
        run_script(lab, first, f"cp -aT {CONF_DIRECTORY} {copy}; cat >{copy}/keepalived.conf", confs[peer])
        options += ["--peer", f"{peer}={lab.plan.address(peer)}", "--peer-conf", copy]
    return _run_step(lab, first, run, *options)


def _run_step(lab: Laboratory, node: str, run: Run, *words: str) -> str:
    """Run a step, again with `--force` if it demands that. Return its error, or "". Raises CaseError if it crashes."""
    argv = ["quorate", "import", "--from", "keepalived", *words]
    result = lab.run(node, argv, check=False)
    if result.returncode and "--force" in result.stderr:
        run.output.append(result.stderr)
        run.is_forced = True
        result = lab.run(node, [*argv, "--force"], check=False)
    run.output.append(result.stdout + result.stderr)
    if "Traceback" in result.stderr:
        raise CaseError(result.stderr)
    return f"exit {result.returncode}: {result.stderr.strip()}" if result.returncode else ""
