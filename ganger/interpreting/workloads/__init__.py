"""The kinds of jobs, gangs and queues of other systems, as pure readers.

Start with `jobs/reader.py`. `needed_kinds.py` lists all that is read of a cluster.
"""
