"""Defaults and validation of volumes, devices, and the claims for them."""
