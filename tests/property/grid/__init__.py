"""`make scheduler-grid`: every small meeting of resources, beside Pacemaker 3 and the last release."""
