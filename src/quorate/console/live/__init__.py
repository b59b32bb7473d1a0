"""The console's access to this node's manager. All users share one connection and the results of a few queries."""
