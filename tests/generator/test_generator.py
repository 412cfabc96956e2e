"""Every command, generated from its row, in every context. See README.md."""
import pytest

from harness import build, process, seeds, tools


def generate(seed, units):
    tools.require_success(tools.run("generator/generate", "--seed", seed, "--units", units))


@pytest.mark.starts_first
def test_generated_commands():
    generate(1, units=200)


@pytest.mark.long
def test_fresh_seeds():
    for seed in seeds.for_seconds(60, clock=process.cpu_seconds):
        generate(seed, units=200 if build.is_sanitized() else 1000)


def test_frozen_keys():
    tools.require_success(tools.run("generator/frozen_keys"))
