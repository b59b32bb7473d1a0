"""Machines that only tests and measurements need: virtual machines, installations, Pacemaker to compare with, and set-up scripts.

Nodes as namespaces are part of the product (`quorate.lab`).
"""

import os

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
