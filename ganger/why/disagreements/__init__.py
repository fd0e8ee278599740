"""Where ganger and the scheduler of an observed cluster differ."""
