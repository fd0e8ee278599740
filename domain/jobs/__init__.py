"""The life of a job: its stages, when it has started, and how long it has waited."""
