"""Simulated days whose clusters are up and run one service."""

import random

from tests.campaigns.daily import configuration
from tests.campaigns.daily.configuration import ConfigurationPiece, format_cib, format_primitive
from tests.campaigns.daily.run import SimulatedDay
from tests.campaigns.shell import run_crm


def start_database() -> SimulatedDay:
    """Start three nodes with the promotable `db`, and `app` ordered after its promotion."""
    cib = configuration.format_cib(["n1", "n2", "n3"], [configuration.database((), random.Random(2))], {}, 100)
    day = SimulatedDay(1, run_crm, fixed_cib=cib)
    day._start_cluster()
    return day


def start_web(nodes=("n1", "n2"), **options):
    home = '<rsc_location id="home" rsc="web" node="n1" score="10"/>'
    web = ConfigurationPiece(id="web", xml=format_primitive("web", "Service", monitor_interval_s=2), constraints=home)
    day = SimulatedDay(1, run_crm, fixed_cib=format_cib(list(nodes), [web], options, 0))
    day._start_cluster()
    return day
