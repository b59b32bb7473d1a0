"""Thin bindings to interfaces of the operating system that Python lacks."""
