"""The periods of all jobs, as one list in the order of the log. It is a view of `periods/`.

Start with `pages.py`. `roster.py` knows which jobs there are, `entries.py` turns their lives into the entries
of the list, and `shared_list.py` keeps those for all readers.
`kept_waits.py` says when a wait needs a new look.

`rows.py` has a period as a flat row. `upkeep.py` writes those into the table `job_periods`, `keeper.py` has
that done beside a writer, and `stored_rows.py` reads them.
"""
