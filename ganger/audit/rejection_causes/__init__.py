"""The causes and the jobs of rejections. A rejection within a wait has the cause of its period.

Start with `waits.py`. `examination.py` is for the rejections outside any wait.
"""
