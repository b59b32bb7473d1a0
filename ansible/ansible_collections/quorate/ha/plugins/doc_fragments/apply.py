"""Documentation fragments for the modules that run `quorate apply`."""


class ModuleDocFragment:
    DOCUMENTATION = r"""
options:
  force:
    description:
      - Go on in spite of names that look misspelt, running resources that are removed, changes to the state of resource agents,
        or an unreachable node.
    type: bool
    default: false
attributes:
  check_mode:
    description: Tells the difference and the predicted outage, and changes nothing.
    support: full
  diff_mode:
    description: Shows the lines that change. Values of passwords and keys are hidden.
    support: full
requirements:
  - quorate on the node, and the rights of root
"""

    CLUSTER = r"""
options:
  max_outage:
    description:
      - Fail and change nothing if a service is predicted to be away for more seconds than this or for an unknown time,
        or could run nowhere afterwards.
      - Without it there is no limit.
    type: float
  wait:
    description:
      - Seconds to wait until the cluster is ready, and again until it has started and stopped everything.
      - The task fails if a service does not start. C(0) waits for nothing.
    type: int
    default: 120
notes:
  - The change is for the whole cluster, so run the task on one node, with C(run_once).
  - Standby, maintenance, stopped resources and moves stay as they are, unless the task names them.
"""
