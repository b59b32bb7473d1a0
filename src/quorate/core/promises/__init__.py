"""Self-fencing promises: which one a node makes, what all nodes store about them, and how the watchdog feeder enforces
one.

A promise is a node's guarantee that its services are off within a set time after its last contact with a majority.
"""
