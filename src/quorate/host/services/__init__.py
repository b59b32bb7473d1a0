"""Tracks this node's services: which processes belong to each, when they exit, and what a stop leaves behind."""
