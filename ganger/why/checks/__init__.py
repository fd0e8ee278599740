"""The way of a job, from its controller to a running container. Each check is one module."""
