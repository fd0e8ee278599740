"""Whether a queue of Kueue, Volcano or KAI lets a job go on."""
