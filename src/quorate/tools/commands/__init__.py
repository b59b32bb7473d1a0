"""One function per administrative action, working on a `Backend`. The crm shell, the command-line tools and the web
console share them.

Nothing here prints or parses options: arguments and results are plain values, and errors are raised as `CommandFailed`.
"""
