"""Which claim, request, selector and device keep a Pod off nodes."""
