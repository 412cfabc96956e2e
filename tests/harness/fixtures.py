"""The fixtures that every case can use."""
import pathlib

import pytest

from harness import build, nodes, programs, scope


@pytest.fixture(scope="module", autouse=True)
def file_scope():
    with scope.opened():
        yield


@pytest.fixture(autouse=True)
def case_scope():
    with scope.opened():
        yield


@pytest.fixture
def directory():
    """An empty directory in memory. pytest's `tmp_path` is on disk."""
    return pathlib.Path(scope.directory())


@pytest.fixture
def cluster(request):
    """Three nodes that serve, or what `@pytest.mark.cluster(nodes=1, arguments=[...])` asks for."""
    marker = request.node.get_closest_marker("cluster")
    options = dict(marker.kwargs if marker else {})
    with nodes.Cluster(build.SERVER, options.pop("nodes", 3), **options) as members:
        yield members


@pytest.fixture(scope="module")
def reference(request):
    """The path of a reference server: Debian's, or each of those in programs.with_reference()."""
    return programs.reference_server(getattr(request, "param", "debian"))
