"""How long objects wait, and which Pods have what they wait for."""
