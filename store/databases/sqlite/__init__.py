"""SQLite: one file in WAL mode, every commit on disk, one writer at a time.

Start with `backend.py`, which opens the file. A write waits in `write_queue.py`, and runs `appending.py`.
"""
