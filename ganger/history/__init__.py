"""What has happened in a cluster: histories, differences, Events, timelines."""
