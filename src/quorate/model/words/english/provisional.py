"""What the cluster says about changes while nodes are absent."""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "accepted": (
        "This change is provisional, because it was made without {nodes:listed}. It is in effect now, and stays "
        "unless the configuration is also changed there"
    ),
    "banner": (
        "PROVISIONAL CONFIGURATION: it was changed while nodes were absent. If they have changes of their own when "
        "they return, one version is kept as a fork (`quorate history`)"
    ),
    # This is inserted into "harmless.consequences" as {frozen}.
    "possible": ". Changes to the services are provisional for now",
    "was-confirmed": (
        "{node} was confirmed off before the cluster restarted, and has not been seen since. The services run without "
        "it, and you can change them provisionally without a new confirmation. \nStart {node}, or replace it"
    ),
    "out-of-scope": (
        "this change cannot be provisional, because it concerns more than services with overlap=harmless; nothing "
        "was changed"
    ),
    # These add a remedy to a refusal.
    "confirm": (
        "{problem}. Bring {nodes:listed} back. Only if {node} is definitely powered off: stonith_admin --confirm {node}"
    ),
    "regain-votes": (
        "{problem}. Bring {nodes:listed} back. If they are gone for good, confirm each "
        "(`stonith_admin --confirm {node}`), and then remove each (`quorate node remove {node} --force`)"
    ),
    "upgrade-in-place": (
        "{problem}. A rolling update takes each node out of service, so bring {nodes:listed} back first. Or install "
        "the packages directly: quorate's own package reloads the node without stopping a service"
    ),
}
