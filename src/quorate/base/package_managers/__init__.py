"""Run package managers unattended for the updater (the per-node service behind `quorate update`): apt, dnf, zypper, or
a program that the user supplies.

Each one lists the available updates as a `PackageSurvey`, downloads exactly those versions, and installs them. A
configuration file that was changed locally is kept where the package allows it, and is named in a note in either case.
dnf and zypper also swap conflicting packages for `quorate import switch`.
Every method raises `TaskFailed`. What must survive from one task to the next is kept in the directory of the log.
"""
