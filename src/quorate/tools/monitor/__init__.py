"""The cluster status as `crm_mon` shows it: one model (`status`), and its output as text, XML, JSON and HTML."""
