"""The scheduler worker: the process that computes transition graphs from the CIB, like pacemaker-schedulerd."""
