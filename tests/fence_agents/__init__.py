"""Compares the calls that each installed fence agent gets from quorate and from Pacemaker (`make soak ONLY=fence-agents`)."""
