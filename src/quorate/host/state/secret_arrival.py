"""How long an action waits for a secret.

Secrets travel beside the replicated log, so on a node that has just joined, an action can be there before its secret.
These values are not in `secrets`, because a supervisor of 0.1.0 imports `remote.calls` late, beside its old `secrets`.
"""

ARRIVAL_WAIT_SECONDS = 10.0
ARRIVAL_POLL_SECONDS = 0.1
