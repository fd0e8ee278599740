"""The tree of queues of Kueue, Volcano and KAI: quota, use, and who holds it."""
