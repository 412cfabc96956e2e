"""Unit tests that run again with other settings, at their full size, or with other seeds."""
import pytest

from harness import build, criterion, process, seeds

SECONDS = 30
SEEDS_PER_RUN_MAX = 100
# The file, the start of the test's name, and the variable for its first seed.
RANDOM_TESTS = {
    "json_model": ("storages/test_json_model.c", "json_model/", "JSON_FIRST_SEED"),
    "search_model": ("search/test_search_documents.c", "search_model/", "SEARCH_FIRST_SEED"),
    "source_simulation": ("replica/test_source_simulation.c", "source_simulation/follows", "SOURCE_FIRST_SEED"),
    "vector_graph": ("search/test_vector_graph.c", "vector_graph/keeps_its_invariants", "GRAPH_FIRST_SEED"),
}
SIZED = sorted(str(path.relative_to(build.TESTS)) for path in build.TESTS.glob("unit/*/test_*.c")
               if '#include "tests/unit/fixtures/sized.h"' in path.read_text(encoding="utf-8"))


@pytest.mark.full
@pytest.mark.heavy
def test_journal_of_cells():
    criterion.run_file("unit/raft/test_journal.c", HAMOK_TEST_CELLS="yes")


@pytest.mark.long
@pytest.mark.no_sanitizers
@pytest.mark.parametrize("source", SIZED)
def test_full_size(source):
    criterion.run_file(source, HAMOK_TEST_FULL_SIZE="yes")


@pytest.mark.long
def test_journal_of_cells_at_full_size():
    criterion.run_file("unit/raft/test_journal.c", HAMOK_TEST_CELLS="yes", HAMOK_TEST_FULL_SIZE="yes")


@pytest.mark.long
@pytest.mark.parametrize("name", RANDOM_TESTS)
def test_fresh_seeds(name):
    source, prefix, variable = RANDOM_TESTS[name]
    for first in seeds.for_seconds(SECONDS, step=SEEDS_PER_RUN_MAX, clock=process.cpu_seconds):
        print(f"{variable}={first}")
        criterion.run_file(f"unit/{source}", prefix, **{variable: str(first)})
