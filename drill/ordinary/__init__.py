"""Programs that use the plain clock and random ids lose nothing."""
