"""Whether the Pods of a job get nodes."""
