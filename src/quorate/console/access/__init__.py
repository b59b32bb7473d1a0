"""The door: its pages, and what it asks the courier about visitors."""
