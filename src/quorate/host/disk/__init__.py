"""The quorum disk: its process, and access to the device."""
