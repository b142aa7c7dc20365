"""The application. Each release contains this whole package."""
