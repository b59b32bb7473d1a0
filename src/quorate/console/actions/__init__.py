"""Acts: first tried on a copy, by the very commands that people type, then done as they were shown, or refused."""
