"""The declarations of all cluster, resource, operation and fence device options.

Each option is declared once. The typed values (`reading`), validation, the metadata that daemons and agents print, and
the reference page are all derived from these tables. The keys of quorate.toml are declared in `model.settings`.
"""

from __future__ import annotations

from .cluster import CLUSTER_OPTIONS, no_effect_reason
from .lookup import (
    CLUSTER_OPTIONS_BY_NAME,
    FENCING_OPTIONS_BY_NAME,
    OPERATION_OPTIONS_BY_NAME,
    RESOURCE_OPTIONS_BY_NAME,
    check_cluster_option,
    check_cluster_options,
    check_resource_option,
    invalid_value_messages,
    operation_option_value,
    option_value,
    resource_option_value,
)
from .option import Option, ValueKind
from .reading import DEFAULT_CLUSTER_OPTIONS, ClusterOptions, ParsedOptions, read_options
from .resource import FENCING_OPTIONS, OPERATION_OPTIONS, PRIMITIVE_OPTIONS, RESOURCE_OPTIONS

__all__ = [
    "CLUSTER_OPTIONS_BY_NAME",
    "CLUSTER_OPTIONS",
    "DEFAULT_CLUSTER_OPTIONS",
    "FENCING_OPTIONS_BY_NAME",
    "FENCING_OPTIONS",
    "OPERATION_OPTIONS_BY_NAME",
    "OPERATION_OPTIONS",
    "PRIMITIVE_OPTIONS",
    "RESOURCE_OPTIONS_BY_NAME",
    "RESOURCE_OPTIONS",
    "ClusterOptions",
    "Option",
    "ParsedOptions",
    "ValueKind",
    "check_cluster_option",
    "check_cluster_options",
    "check_resource_option",
    "invalid_value_messages",
    "no_effect_reason",
    "operation_option_value",
    "option_value",
    "read_options",
    "resource_option_value",
]
