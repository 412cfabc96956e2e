"""Differential testing against Redis. See README.md."""
