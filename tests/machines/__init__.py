"""Infrastructure that only tests and benchmarks need: virtual machines, installations, Pacemaker, and setup scripts.

The lab whose nodes are namespaces is part of the product (`quorate.lab`).
"""

import os

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))

# The environment of nodes whose emulated BMCs stand for those of physical servers, whatever machine runs the test.
PHYSICAL_MACHINES = {"QUORATE_MACHINE": "physical"}
