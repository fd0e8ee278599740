"""Whether the API server lets the Pods of a job be created."""
