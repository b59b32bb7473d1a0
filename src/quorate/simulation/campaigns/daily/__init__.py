"""An administrator's daily work in the simulated cluster: configurations, commands, small troubles, and what must hold all the while."""
