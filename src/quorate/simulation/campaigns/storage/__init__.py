"""Two controllers with shared disks, and a client with a path to each: fronts (`core/volume_export`) in virtual time, with faults."""
