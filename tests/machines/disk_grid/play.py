"""Play one round of a table."""

from __future__ import annotations

import json
from pathlib import Path

from msgspec.structs import replace

from tests.machines.storage.machines import CONTROLLERS, Trouble
from tests.machines.vms.lab import now

from . import drbd, files
from .cells import Cell, Place, Round
from .events import ACTIONS
from .owners import find_doubled_devices
from .site import DiskSite
from .verdict import Diagnosis, Outcome, format_outcome

TABLES = {table.name: table for table in (files.TABLE, drbd.TABLE)}
_ANSWER_SECONDS = 6  # how long a service is watched that answers nowhere


def ask_doctor(site: DiskSite, log: Path) -> dict[str, Diagnosis]:
    site.settle()
    log.write_text(output := site.machines.ask(site.here, "quorate doctor --json 2>/dev/null")[1])
    report = json.loads(output)
    answers = {entry["service"]: entry["answer"] for entry in report.get("failover", {}).get("services", ())}
    findings = [f"{finding['code']} {finding['where']}: {finding['what']}" for finding in report["findings"]]
    return {
        service.name: Diagnosis(
            answer=answers.get(service.name, ""), findings=tuple(text for text in findings if service.name in text)
        )
        for service in site.table.services
    }


def play_event(site: DiskSite, round_: Round, logs: Path) -> dict[str, Outcome]:
    """Return what the services show after the event, by their names."""
    cells, began, old_pids = site.table.cells_of(round_), now(), site.read_processes(site.here)
    site.prepare(cells)
    asks_doctor = round_.asks_doctor and site.stack == "quorate"
    diagnoses = ask_doctor(site, logs / f"doctor-{round_.event.name}.json") if asks_doctor else {}
    site.say(round_.event.name)
    ACTIONS[round_.event](site)
    nodes: dict[Place, str | None] = {"same": site.here, "other": site.there, "nowhere": None}
    site.wait_for_nodes({cell.service.name: [nodes[place] for place in cell.right_places] for cell in cells})
    has_settled = site.settle()
    site.wait_for_nodes({cell.service.name: CONTROLLERS for cell in cells}, _ANSWER_SECONDS)
    servers = {cell.service.name: site.find_server(cell.service.name) for cell in cells}
    status, new_pids = site.read_status(), site.read_processes(site.here)
    return {
        name: Outcome(
            place=next(place for place, node in nodes.items() if node == server),
            is_status_true=status[name] == ((server,) if server else ()),
            has_settled=has_settled,
            is_restarted=new_pids.get(name) != old_pids[name],
            has_fenced=site.has_fenced(),
            pause_s=round(site.writers[name].longest_pause(began), 1),
            diagnosis=diagnoses.get(name),
        )
        for name, server in servers.items()
    }


def play_round(site: DiskSite, round_: Round, logs: Path) -> list[tuple[Cell, Outcome]]:
    """Play a round, repair the site, and return the outcomes."""
    cells, began = site.table.cells_of(round_), now()
    outcomes = play_event(site, round_, logs)
    site.say(f"repair after {', '.join(format_outcome(cell, outcomes[cell.service.name], cells) for cell in cells)}")
    down_names = site.repair(cells)
    banned_names = () if down_names else site.wait_until_ready()
    assert site.owners is not None
    samples = site.owners.list_samples(began)
    if unseen := {cell.service.device for cell in cells}.difference(*(sample.devices for sample in samples)):
        raise Trouble(f"the observers have seen no file system on {', '.join(unseen)}")
    doubled_devices = find_doubled_devices(samples)
    for cell in cells:
        name = cell.service.name
        outcomes[name] = replace(
            outcomes[name],
            has_fenced=site.has_fenced(),
            had_two_owners=cell.service.device in doubled_devices,
            has_recovered=name not in down_names,
            lost_writes=0 if name in down_names else site.count_lost_writes(cell.service),
            is_ban_left=name in banned_names,
        )
    return [(cell, outcomes[cell.service.name]) for cell in cells]
