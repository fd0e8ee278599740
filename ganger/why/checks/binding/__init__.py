"""What Pods wait for between the choice of their nodes and their binding."""
