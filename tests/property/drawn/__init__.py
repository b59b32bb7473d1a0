"""Scheduler inputs that are drawn by seed, and the comparison of their plans with those of Pacemaker 3."""
