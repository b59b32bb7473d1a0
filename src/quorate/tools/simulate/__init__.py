"""The parts of crm_simulate that others use too: pretended events, a transition that is played through, and how it is shown."""
