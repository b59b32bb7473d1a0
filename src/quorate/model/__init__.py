"""The data model: values, documents, codecs and tables. This package makes no decisions and does no I/O."""
