"""The simulated controllers of volumes and device claims."""
