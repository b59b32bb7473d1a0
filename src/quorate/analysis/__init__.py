"""Commands that predict or test what the cluster would do. They combine the simulator and the tools, which do not
import each other.
"""
