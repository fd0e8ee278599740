"""`why`, in layers: a question goes down to a Case, and its answer comes up (docs/architecture.md)."""
