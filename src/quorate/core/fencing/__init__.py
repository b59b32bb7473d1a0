"""Fencing: reads the devices from the configuration, puts requests into the replicated log, and has another node
execute them.

This file imports nothing, because the commands use single rules of the package and must not load its machine.
"""
