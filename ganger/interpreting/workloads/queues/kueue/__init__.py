"""From the objects of Kueue in a State to the input of its model. Start with `reading.py`."""
