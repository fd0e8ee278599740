"""Device selectors in the Common Expression Language (decision 0040).

`selector` and `view` are the interface. A text goes through `lexer`, `parser`, `checker` and `compiler`.
"""
