"""The part of a State that only the policy `gpu` needs: its record (`part`) and its `fold`.

The rules that read it are in `scheduling/gpu`.
"""
