"""What a check finds about a job, as data. Every view of `why` is made from it. Start with `finding.py`."""
