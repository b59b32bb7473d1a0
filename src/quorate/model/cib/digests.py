"""Digests of operation parameters. They are stored in `lrm_rsc_op`, and show whether a resource's definition has
changed.

`op-digest` covers all parameters, and the timeout of a recurring operation. `op-restart-digest` covers those whose
change needs a restart (listed in `op-force-restart`). `op-secure-digest` covers those that are not secret (the secret
ones are listed in `op-secure-params`).

Source: the status sections of Pacemaker's scheduler corpus and `crm_resource --digests`.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping

from quorate.model.encoding.hashes import md5_hex

META_PREFIX = "CRM_meta_"
META_TIMEOUT = "CRM_meta_timeout"
_NOT_PARAMETERS = frozenset({"id", "crm_feature_set", "op-digest", "on_node", "on_node_uuid", "pcmk_external_ip"})
_ESCAPES = str.maketrans(
    {
        "&": "&amp;",
        "<": "&lt;",
        ">": "&gt;",
        '"': "&quot;",
        "'": "&apos;",
        "\n": "\\n",
        "\r": "\\r",
        "\t": "    ",
        "\x7f": "\\177",
    }
)


def parameters_digest(parameters: Mapping[str, str]) -> str:
    """Return the MD5 of ` <parameters name="value" .../>` and a newline, with all parameters, sorted by the bytes of
    their names.
    """
    pairs = "".join(
        f' {name}="{value.translate(_ESCAPES)}"' for name, value in sorted(parameters.items(), key=_name_as_bytes)
    )
    return md5_hex(f" <parameters{pairs}/>\n".encode())


def _name_as_bytes(pair: tuple[str, str]) -> bytes:
    return pair[0].encode()


def operation_digest(parameters: Mapping[str, str], *, interval_ms: int = 0) -> str:
    """Return the `op-digest`.

    `parameters` holds the parameters of the resource and the operation by plain name, and CRM_meta_timeout (in
    milliseconds) for a recurring operation. Other CRM_meta_ values are ignored.
    """
    return parameters_digest(_digested_parameters(parameters, keep_timeout=interval_ms > 0))


def restart_digest(parameters: Mapping[str, str], restart_names: Collection[str], *, interval_ms: int = 0) -> str:
    """Return the `op-restart-digest`, which covers only the parameters in `restart_names` (those that the agent cannot
    reload).
    """
    selected = {name: value for name, value in parameters.items() if name in restart_names}
    return parameters_digest(_digested_parameters(selected, keep_timeout=interval_ms > 0))


def secure_digest(
    parameters: Mapping[str, str], private_names: Collection[str], *, declared_names: Collection[str] | None = None
) -> str:
    """Return the `op-secure-digest`, which omits the private parameters and the timeout.

    If `declared_names` is given, it covers only those parameters, which are the ones in the agent's metadata.
    """
    selected = {
        name: value
        for name, value in parameters.items()
        if name not in private_names and (declared_names is None or name in declared_names)
    }
    return parameters_digest(_digested_parameters(selected, keep_timeout=False))


def _digested_parameters(parameters: Mapping[str, str], *, keep_timeout: bool) -> dict[str, str]:
    return {
        name: value
        for name, value in parameters.items()
        if name not in _NOT_PARAMETERS and (not name.startswith(META_PREFIX) or (keep_timeout and name == META_TIMEOUT))
    }
