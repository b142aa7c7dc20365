"""Generated from application.proto by tools/generate. Do not edit."""
