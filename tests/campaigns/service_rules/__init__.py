"""Applies the rules of `plan_checker` to what really runs in a simulated cluster (docs/dev/simulation.md).

A plan can be right in itself and still do harm together with the actions of an earlier one, or because the status on
which it rests is wrong. So each agent call is judged by the true state of the machines at that moment.
"""

from .checker import ServiceChecker
from .tally import Tally

__all__ = ["ServiceChecker", "Tally"]
