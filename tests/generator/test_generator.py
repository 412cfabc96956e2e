"""Every command, generated from its row, in every context. See README.md."""
import pytest

from harness import build, seeds, tools


@pytest.mark.starts_first
def test_generated_commands():
    tools.require_success(tools.run("generator/generate", "--units", 200 if build.is_sanitized() else 1000))


@pytest.mark.long
def test_fresh_seeds():
    tools.require_success(tools.run("generator/generate", "--seed", seeds.fresh(), "--units", 1000, "--seconds", 60))


def test_frozen_keys():
    tools.require_success(tools.run("generator/frozen_keys"))
