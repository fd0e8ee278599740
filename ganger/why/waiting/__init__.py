"""What waits in a cluster, since when, and behind what."""
