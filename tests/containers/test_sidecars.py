"""The agent's command and probe from each sidecar example, with local addresses and without a container."""
import json
import os
import re
import subprocess

import pytest

from harness import admin, nodes
from harness.agent import url_of
from harness.build import ROOT
from harness.checks import expect
from harness.connection import Connection
from harness.process import Process
from harness.waits import wait_until

pytestmark = pytest.mark.no_sanitizers


@pytest.mark.cluster(nodes=1)
@pytest.mark.parametrize("name", ["compose", "kubernetes"])
def test_sidecar(cluster, directory, name):
    port = nodes.free_port([])
    text = (ROOT / f"scripts/container/{name}.agent.yaml").read_text(encoding="utf-8")
    text = re.sub(r'redis://[^"\s]+"', f'{url_of(cluster)}"', text)
    text = text.replace("/data/", f"{directory}/").replace("/6379", f"/{port}")
    command, probe = (json.loads(re.search(pattern, text)[1])
                      for pattern in (r'command: (\["hamok", [^]]*\])', r"(?:test:|exec: \{command:) (\[.*\])"))
    listen = [] if "--listen" in command else ["--listen", str(port)]
    path = f"PATH={os.path.dirname(admin.PROGRAM)}:/usr/bin:/bin"
    agent = Process(["env", "-i", path, *command, *listen], directory / "log")

    def is_healthy():
        return subprocess.call([word for word in probe if word != "CMD"], stderr=subprocess.DEVNULL) == 0

    expect(is_healthy(), False, "the probe before the start")
    agent.start()
    wait_until(lambda: "Ready to accept" in agent.log(), "the agent listens", [agent])
    expect(is_healthy(), True, "the probe")
    with Connection(("127.0.0.1", port) if listen else f"{directory}/agent.sock") as client:
        expect(client.ask("INCR n"), 1, "a write through the agent")
