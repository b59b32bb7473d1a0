"""Pure functions that convert a snapshot of the manager's status into the console's values (`console/values`)."""
