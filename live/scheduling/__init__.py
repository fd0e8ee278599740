"""`ganger schedule`: decides for a real cluster, and carries out what the log has."""
