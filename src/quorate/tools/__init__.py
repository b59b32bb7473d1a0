"""The user-facing tools: the client library, the commands, the monitor and the command-line interfaces."""
