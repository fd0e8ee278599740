"""What `why` would have said in the past: the stories of `ganger history`, and `ganger rejections`.

Start with `story/story.py` or `rejections.py`. Both get their causes from `periods/`.
"""
