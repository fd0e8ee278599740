"""The causes and the jobs of rejections: what `why` said where `periods/at_rejections.py` asks it.

Start with `waits.py`.
"""
