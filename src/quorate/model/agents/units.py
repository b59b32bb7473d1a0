"""Names and places of systemd's unit files, for units that are resources."""

from __future__ import annotations

DIRECTORIES = (  # systemd.unit(5), "Unit File Load Path": the first file of a name counts
    "/etc/systemd/system.control", "/run/systemd/system.control", "/run/systemd/transient", "/run/systemd/generator.early",
    "/etc/systemd/system", "/run/systemd/system", "/run/systemd/generator", "/usr/local/lib/systemd/system", "/usr/lib/systemd/system",
    "/lib/systemd/system", "/run/systemd/generator.late",
)  # fmt: skip
SERVICE = ".service"
SUFFIXES = (SERVICE, ".socket", ".mount", ".timer", ".path", ".target", ".device", ".swap", ".slice", ".automount")
LISTED = (SERVICE, ".socket", ".mount", ".timer", ".path")  # those that people run as resources


def unit_name(agent: str) -> str:
    """The name of the systemd unit that an agent's name stands for. `nginx` is nginx.service."""
    return agent if agent.endswith(SUFFIXES) else f"{agent}{SERVICE}"


def file_names(agent: str) -> tuple[str, ...]:
    """The names of the files that describe a unit: a template's counts for its instances."""
    name = unit_name(agent)
    stem, at, rest = name.partition("@")
    return (name, f"{stem}@.{rest.rpartition('.')[2]}") if at else (name,)
