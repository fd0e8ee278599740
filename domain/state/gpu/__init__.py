"""What a State remembers for the policy `gpu`: `part` has the fields, and `fold` changes them.

Holds are in `holds`, lost members in `vacancies` and `services`, and what has gone wrong in `stuck`,
`refusals` and `pauses`. The rules that read all this are in `scheduling/gpu`.
"""
