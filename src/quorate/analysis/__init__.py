"""What would happen: the simulator and the tools together, which know nothing of each other."""
