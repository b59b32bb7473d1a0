"""`make grid ONLY=scheduler`: every small meeting of resources, beside Pacemaker 3 and the last release."""
