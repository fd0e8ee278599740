"""A State as bytes, and back."""
