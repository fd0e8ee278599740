"""What the controller of a job does with it."""
