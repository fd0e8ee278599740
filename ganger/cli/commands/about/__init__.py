"""Commands about ganger itself."""
