"""Objects as kubectl prints them: columns, their words, JSON and YAML. Start with `printer_columns.py`."""
