"""The configuration language of the crm shell: pure functions that convert text to CIB elements (lxml) and back."""
