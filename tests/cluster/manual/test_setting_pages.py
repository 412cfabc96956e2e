"""Runs the manual's examples for settings and TLS that need no package."""
import pytest

from harness import nodes
from harness.examples import Section


@pytest.mark.heavy
def test_client_tls(shell):
    port = nodes.free_port([])
    for step in Section("docs/reference/access.md", "Encrypt client connections").steps():
        shell.run(step, {6380: port})


@pytest.mark.heavy
def test_check_config(shell):
    for step in Section("docs/reference/configuration.md", "Check a configuration").steps():
        shell.run(step, {})
