"""Compares what crm_mon and crm_ticket print with what Pacemaker 3 prints."""
