"""The steps that lead from the present state to the wanted one. See docs/dev/scheduler/steps.md."""
