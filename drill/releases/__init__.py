"""Times the calls of clients during releases."""
