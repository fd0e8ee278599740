"""The commands about running clusters."""
