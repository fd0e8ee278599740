"""The plugins about volumes and devices."""
