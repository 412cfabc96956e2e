"""A node starts with the manual's placeholders as its passwords, but warns of each."""
import re

from harness import build, nodes
from harness.checks import expect
from harness.connection import Connection
from harness.waits import await_fact


def test_placeholders(directory):
    (directory / "raft-secret").write_text("SECRET\n")
    arguments = ["--raft-secret-file", str(directory / "raft-secret"), "--masterauth", "PASSWORD",
                 "--sentinel-requirepass", "PASSWORD2", "--user", "app", "on", ">APP_PASSWORD",
                 "--user", "safe", "on", ">APP_PASSWORD2"]
    with nodes.Cluster(build.SERVER, 1, arguments) as (node,), Connection(node) as client:
        wanted = []

        def expect_warnings(*subjects):
            def found():
                return re.findall(r"# Insecure: (?:.* these users: )?(.*?)(?: is a .*|\. Replace .*)", node.log())

            wanted.extend(subjects)
            await_fact(lambda: len(found()) >= len(wanted), f"warnings for {subjects}")
            expect(sorted(found()), sorted(wanted), "each warning is logged once")

        expect_warnings("raft-secret", "masterauth", "app")
        expect(client.do("CONFIG", "SET", "sentinel-requirepass", "PASSWORD"), "+OK", "CONFIG SET")
        expect_warnings("sentinel-requirepass")
        expect(client.do("ACL", "DELUSER", "app"), 1, "ACL DELUSER")
        expect(client.do("CONFIG", "SET", "requirepass", "NEW_PASSWORD"), "+OK", "CONFIG SET")
        expect_warnings("requirepass", "default")
