"""Builds the environment variables with which agents run, including all that OCF requires.

Source: OCF resource agent API 1.1; the environments that Pacemaker 2.1.5 gave to real agents.
"""

from __future__ import annotations

from collections.abc import Mapping

from quorate.core.effects import RunAgent
from quorate.model import python
from quorate.model.cib.status import FEATURE_SET

from .agents_log import DEBUG_LOG_VARIABLE as LOG_VARIABLE
from .commands import search_path
from .settings import AgentSettings

_SHARED_VARIABLES = {
    "LC_ALL": "C",
    "HA_debug": "0",
    "HA_logfacility": "daemon",
    "HA_LOGFACILITY": "daemon",
    "HA_mcp": "true",
    "HA_cluster_type": "corosync",
    "HA_quorum_type": "corosync",
    "PCMK_debug": "0",
    "PCMK_logfacility": "daemon",
    "PCMK_mcp": "true",
    "PCMK_cluster_type": "corosync",
    "PCMK_quorum_type": "corosync",
    "PCMK_watchdog": "false",
}
_NOT_INHERITED = frozenset({"VIRTUAL_ENV", "NOTIFY_SOCKET"})
PATH_DEFAULT = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
EMPTY_LIST = " "  # An empty notification list is a single space, so that agents see that the variable is set.


def shared_environment(settings: AgentSettings, inherited: Mapping[str, str]) -> dict[str, str]:
    """Return the variables that agents of every class get."""
    environment = {
        name: value for name, value in python.without_python_variables(inherited).items() if name not in _NOT_INHERITED
    }
    environment |= _SHARED_VARIABLES
    environment["PATH"] = search_path(settings.command_directory, environment.get("PATH", PATH_DEFAULT))
    environment["HA_SBIN_DIR"] = str(settings.command_directory)
    environment["PWD"] = str(settings.working_directory)
    return environment | settings.variables


def executor_environment(shared_variables: Mapping[str, str]) -> dict[str, str]:
    return {**shared_variables, "OCF_OUTPUT_FORMAT": "text", "PCMK_service": "pacemaker-execd"}


def fence_environment(shared_variables: Mapping[str, str]) -> dict[str, str]:
    return {**shared_variables, "OCF_OUTPUT_FORMAT": "log", "PCMK_service": "pacemaker-fenced"}


def ocf_environment(shared_variables: Mapping[str, str], settings: AgentSettings, effect: RunAgent) -> dict[str, str]:
    """Return the complete environment for one action of an OCF agent."""
    environment = executor_environment(shared_variables)
    environment |= basic_ocf_variables(settings, effect.provider or "", effect.agent)
    environment["OCF_RESOURCE_INSTANCE"] = effect.resource
    environment[LOG_VARIABLE] = str(settings.agents_log)
    environment["OCF_RESKEY_crm_feature_set"] = FEATURE_SET
    for name, value in effect.parameters.items():
        if name == "OCF_CHECK_LEVEL":
            environment[name] = value
        else:
            environment[f"OCF_RESKEY_{name}"] = value
    for name, value in effect.meta.items():
        variable_name = name.replace("-", "_")
        if not value and variable_name.startswith("notify_"):
            value = EMPTY_LIST
        environment[f"OCF_RESKEY_CRM_meta_{variable_name}"] = value
    if "timeout" not in effect.meta:
        environment["OCF_RESKEY_CRM_meta_timeout"] = str(effect.timeout_ms)
    if effect.interval_ms and "interval" not in effect.meta:
        environment["OCF_RESKEY_CRM_meta_interval"] = str(effect.interval_ms)
    if _is_valid_name("".join(environment)) and "\0" not in "".join(environment.values()):
        return environment
    return {name: value.replace("\0", "") for name, value in environment.items() if _is_valid_name(name)}


def basic_ocf_variables(settings: AgentSettings, provider: str, agent: str) -> dict[str, str]:
    """Return the OCF variables that do not depend on a resource or an action."""
    return {
        "OCF_RA_VERSION_MAJOR": "1",
        "OCF_RA_VERSION_MINOR": "1",
        "OCF_ROOT": str(settings.ocf_root),
        "OCF_EXIT_REASON_PREFIX": "ocf-exit-reason:",
        "OCF_RESOURCE_TYPE": agent,
        "OCF_RESOURCE_PROVIDER": provider,
    }


def _is_valid_name(name: str) -> bool:
    """Return whether this can be a variable name. A parameter whose name contains "=" or NUL cannot be passed to an
    agent.
    """
    return "=" not in name and "\0" not in name
