"""Who may ask what: tokens, rights, and the check before every request."""
