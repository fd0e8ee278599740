"""Small, pure helpers for text that both `store/` and `interpreting/` need.

`encodings.py` and `json_structure.py` look at a text before it is parsed. `counts.py` reads a number.
`url_masking.py` and `ages.py` make a text that is printed.
"""
