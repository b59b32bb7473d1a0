"""`quorate simulate`: runs one of the simulator's campaigns, selected by an option.

A campaign runs many simulated clusters, each with its own seed, against one kind of random workload or faults.
"""

from __future__ import annotations

import gc

import click

ADDRESSES_OPTION = "--addresses"
CROSSED_OPTION = "--crossed"  # every workload under every protection
DAILY_OPTION = "--daily"  # everyday administration commands
DISKS_OPTION = "--disks"  # slow, stalled and failing state disks
LIFE_OPTION = "--life"  # changes over the lifetime of a cluster
SERVICES_OPTION = "--services"
STORAGE_OPTION = "--storage"
STORE_OPTION = "--store"


@click.command(
    context_settings={"ignore_unknown_options": True, "allow_extra_args": True, "help_option_names": []},
    add_help_option=False,
)
@click.argument("arguments", nargs=-1, type=click.UNPROCESSED)
def simulate(arguments: tuple[str, ...]) -> None:
    """Run simulated clusters with random faults, in virtual time. The same seed gives the same run."""
    # This saves a tenth of the run time: a simulated cluster has many objects, and few of them are in reference cycles.
    gc.set_threshold(50_000, 20, 50)
    if DAILY_OPTION in arguments:
        from quorate.analysis.shell import run_crm
        from quorate.campaigns.daily import campaign as daily
        from quorate.campaigns.daily.mutants import BUGS

        raise SystemExit(daily.main([argument for argument in arguments if argument != DAILY_OPTION], run_crm, BUGS))
    if CROSSED_OPTION in arguments:
        from quorate.analysis.shell import run_crm
        from quorate.campaigns.crossed import campaign as crossed

        raise SystemExit(crossed.main([argument for argument in arguments if argument != CROSSED_OPTION], run_crm))
    if DISKS_OPTION in arguments:
        from quorate.analysis.shell import run_crm
        from quorate.campaigns.disks import campaign as disks

        raise SystemExit(disks.main([argument for argument in arguments if argument != DISKS_OPTION], run_crm))
    if LIFE_OPTION in arguments:
        from quorate.campaigns.life import campaign as life

        raise SystemExit(life.main([argument for argument in arguments if argument != LIFE_OPTION]))
    if SERVICES_OPTION in arguments:
        from quorate.campaigns.watching import campaign as services

        raise SystemExit(services.main([argument for argument in arguments if argument != SERVICES_OPTION]))
    if ADDRESSES_OPTION in arguments:
        from quorate.campaigns.addresses import campaign as addresses

        raise SystemExit(addresses.main([argument for argument in arguments if argument != ADDRESSES_OPTION]))
    if STORAGE_OPTION in arguments:
        from quorate.campaigns.storage import campaign as storage

        raise SystemExit(storage.main([argument for argument in arguments if argument != STORAGE_OPTION]))
    if STORE_OPTION in arguments:
        from quorate.campaigns.store import campaign as store

        raise SystemExit(store.main([argument for argument in arguments if argument != STORE_OPTION]))
    from quorate.campaigns.random_faults import command

    raise SystemExit(command.main(list(arguments)))
