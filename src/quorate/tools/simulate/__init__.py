"""The parts of `crm_simulate` that other tools also use: injecting events, simulating a transition, and showing the
result.
"""
