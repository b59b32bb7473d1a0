"""What access lists leave of the cluster for a user, and what they let him change. The manager decides by it, and the console tells it
beforehand; so it loads nothing of the manager."""
