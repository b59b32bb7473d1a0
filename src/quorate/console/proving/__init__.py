"""Proofs (simulations of every single fault) for the console.

A proof is computed in a separate process (`worker`), which `live/workers` starts, monitors and kills.
"""
