"""The services for firewalld and ufw name the ports that quorate uses by default."""

from __future__ import annotations

import configparser

import pytest
from lxml import etree

from quorate.arbiter_servers.lock_service import config as arbiter
from quorate.arbiter_servers.witness import config as witness
from quorate.lab.relay import CONSOLE_PORT
from quorate.model.messages import enrolment, remote
from quorate.model.settings.options import SETTINGS_KEYS
from tests import REPO_ROOT

FILES = REPO_ROOT / "packages/firewall"
PORTS = {
    "quorate": {
        f"{next(key.default for key in SETTINGS_KEYS if (key.table, key.name) == ('links', 'port'))}/udp",
        f"{enrolment.PORT}/tcp",
    },
    "quorate-remote": {f"{remote.PORT}/tcp"},
    "quorate-console": {f"{CONSOLE_PORT}/tcp"},
    "quorate-arbiter": {f"{arbiter.PORT_DEFAULT}/tcp"},
    "quorate-witness": {f"{witness.PORT_DEFAULT}/tcp"},
}


@pytest.mark.parametrize("name", PORTS)
def test_the_services_for_firewalld_list_the_right_ports(name: str) -> None:
    (file,) = FILES.glob(f"*/firewalld/{name}.xml")
    assert {f"{port.get('port')}/{port.get('protocol')}" for port in etree.parse(file).iter("port")} == PORTS[name]


def test_the_profiles_for_ufw_list_the_right_ports() -> None:
    profiles = configparser.ConfigParser()
    profiles.read(FILES.glob("*/ufw/*"))
    assert {name: set(profiles[name]["ports"].split("|")) for name in profiles.sections()} == PORTS
