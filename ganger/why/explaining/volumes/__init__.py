"""Which claim and which volume keep a Pod off nodes."""
