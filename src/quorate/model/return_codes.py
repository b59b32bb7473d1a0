"""The return codes of agents, operations and a node's processes. Those of commands are `reports.ExitCode`.

They are plain integers, because they are written into messages, checkpoints and the CIB.

Source: OCF resource agent API 1.1; Pacemaker Explained.
"""

from __future__ import annotations

# The exit codes of a resource agent (`rc-code`). `agents/results.py` has their texts.
OCF_OK = 0
OCF_ERROR = 1
OCF_INVALID_PARAMETER = 2
OCF_UNIMPLEMENTED = 3
OCF_PERMISSION = 4
OCF_NOT_INSTALLED = 5
OCF_NOT_CONFIGURED = 6
OCF_NOT_RUNNING = 7
OCF_PROMOTED = 8
OCF_FAILED_PROMOTED = 9
OCF_REFUSED = 99  # Pacemaker's "direct nack": the operation was not executed, and nothing is known to have changed.
OCF_DEGRADED = 190
OCF_DEGRADED_PROMOTED = 191
OCF_UNKNOWN = 193  # The operation is pending.

# The execution statuses of an operation (`op-status`).
OP_STATUS_UNKNOWN = -2
OP_STATUS_PENDING = -1
OP_STATUS_COMPLETE = 0
OP_STATUS_CANCELLED = 1
OP_STATUS_TIMEOUT = 2
OP_STATUS_NOT_SUPPORTED = 3
OP_STATUS_ERROR = 4
OP_STATUS_ERROR_HARD = 5
OP_STATUS_ERROR_FATAL = 6
OP_STATUS_NOT_INSTALLED = 7
OP_STATUS_NOT_CONNECTED = 8
OP_STATUS_INVALID = 9
OP_STATUS_NO_FENCE_DEVICE = 10
OP_STATUS_NO_SECRETS = 11
OP_STATUS_TEXT = {
    OP_STATUS_PENDING: "pending",
    OP_STATUS_COMPLETE: "complete",
    OP_STATUS_CANCELLED: "Cancelled",
    OP_STATUS_TIMEOUT: "Timed Out",
    OP_STATUS_NOT_SUPPORTED: "NOT SUPPORTED",
    OP_STATUS_ERROR: "Error",
    OP_STATUS_ERROR_HARD: "Hard error",
    OP_STATUS_ERROR_FATAL: "Fatal error",
    OP_STATUS_NOT_INSTALLED: "Not installed",
    OP_STATUS_NOT_CONNECTED: "Internal communication failure",
    OP_STATUS_INVALID: "Cannot execute now",
    OP_STATUS_NO_FENCE_DEVICE: "No fence device",
    OP_STATUS_NO_SECRETS: "CIB secrets unavailable",
}

# The exit codes of a node's processes, on which the supervisor acts.
EXIT_LEFT_CLUSTER = 0
EXIT_RESTART = 1
EXIT_NOT_DRAINED = 3  # The manager has left the cluster, but services may still be running.
EXIT_INTERNAL = 70
EXIT_SELF_FENCE = 75  # The node must go down.
EXIT_CONFIGURATION = 78
