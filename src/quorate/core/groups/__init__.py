"""Named process groups for applications, built on the engine's totally ordered messages. See `machine.GroupLayer`."""
