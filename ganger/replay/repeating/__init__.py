"""Makes the decisions and the advice of a log again."""
