"""What would help where volumes or devices decide."""
