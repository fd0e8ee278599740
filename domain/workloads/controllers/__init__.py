"""The objects that other systems would make for a job which is submitted."""
