"""The transition simulator, as crm_simulate imports it."""

from quorate.core.scheduler.execution import TransitionSimulator as TransitionSimulator
