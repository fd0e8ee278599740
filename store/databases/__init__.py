"""The differences between SQLite and PostgreSQL, behind one interface. Start with `backend.py`.

`postgres.py` and `sqlite/` implement it.
"""
