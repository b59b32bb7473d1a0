"""The scheduler worker process."""
