"""The scheduler stage that unpacks the CIB's configuration and status into the working set."""
