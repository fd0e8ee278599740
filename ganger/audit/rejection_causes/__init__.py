"""The causes and the jobs of rejections: what `why` said when each wait began.

Start with `waits.py`.
"""
