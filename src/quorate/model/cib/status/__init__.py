"""Read and write the status section in Pacemaker's format: node states, operation history, transient attributes and
fail counts.

The nodes replicate the CIB through a log of changes. Each node (a *replica*) calls these functions when it applies a
log entry, so their outcome must depend only on the document and the arguments. They return whether something changed,
and the caller increments the CIB's version.

Elements are reached by ID from the status section downwards, never by searching the document, because IDs repeat from
node to node.

Source: status sections of Pacemaker 2.1.5 clusters; Pacemaker Explained, "Status"; Pacemaker Administration.
"""

from .actions import (
    drop_monitors,
    drop_pending_monitors,
    drop_pending_records,
    is_known_failure,
    pending_transition_keys,
    record_cancel,
    record_pending,
    record_result,
)
from .attributes import SET_TYPES, delete_attributes, get_attribute, set_attribute, transient_attributes
from .elements import xml_text
from .fail_counts import INFINITY, failure_suffix, increment_fail_count
from .histories import ensure_history, find_history, put_history
from .nodes import (
    PRIVATE_SET_TAG,
    ensure_node_state,
    erase_node_history_and_attributes,
    find_node_state,
    node_names,
    node_state_bytes,
    replace_node_state,
    set_node_state,
)
from .records import (
    FEATURE_SET,
    effective_rc,
    expected_rc_of,
    is_failed_result,
    migration_attributes,
    operation_values,
    request_digest,
    success_record_id,
    write_operation,
)

__all__ = [
    "FEATURE_SET",
    "INFINITY",
    "PRIVATE_SET_TAG",
    "SET_TYPES",
    "delete_attributes",
    "drop_monitors",
    "drop_pending_monitors",
    "drop_pending_records",
    "effective_rc",
    "ensure_history",
    "ensure_node_state",
    "erase_node_history_and_attributes",
    "expected_rc_of",
    "failure_suffix",
    "find_history",
    "find_node_state",
    "get_attribute",
    "increment_fail_count",
    "is_failed_result",
    "is_known_failure",
    "migration_attributes",
    "node_names",
    "node_state_bytes",
    "operation_values",
    "pending_transition_keys",
    "put_history",
    "record_cancel",
    "record_pending",
    "record_result",
    "replace_node_state",
    "request_digest",
    "set_attribute",
    "set_node_state",
    "success_record_id",
    "transient_attributes",
    "write_operation",
    "xml_text",
]
