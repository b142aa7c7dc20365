from . import bookings, office, seats  # noqa: F401 - they declare the commands

office.run()
