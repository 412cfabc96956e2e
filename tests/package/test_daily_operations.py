"""Runs the manual's procedures for users, settings, disks and monitoring as they are printed, on one cluster of
hamok-init. Machine a is also the workstation."""
import pytest

from harness.checks import check, expect
from harness.examples import Section
from harness.waits import await_fact
from package.machines import CONF
from package.sites import Site
from package.test_examples import add

pytestmark = [pytest.mark.full, pytest.mark.no_sanitizers, pytest.mark.isolated("installed"), pytest.mark.starts_first]

ACCESS = "docs/operate/acl-and-tls.md"
CONFIGURATION = "docs/operate/configuration.md"
DISKS = "docs/operate/disks.md"
MONITORING = "docs/operate/monitoring.md"
SIZING = "docs/operate/sizing.md"
TUNING = "docs/operate/tuning.md"


def shell(site, command):
    return site.execute(site.machines["a"], command)[1].strip()


def await_health(site):
    await_fact(lambda: shell(site, "hamok status").startswith("Healthy: 3 nodes"), "the cluster is healthy")


def setting(site, name):
    return shell(site, f"hamok cli -h b.example --raw CONFIG GET {name}").split()[-1]


def accepts(site, user, password):
    return shell(site, f"hamok cli AUTH {user} {password}") == "OK"


def inspect(site):
    for page, heading in ((MONITORING, "Health check"), (MONITORING, "Verify the replicas"), (DISKS, "Log compaction"),
                          ("docs/operate/search-indexes.md", "Search indexes on a node"),
                          (SIZING, "Measure your data"), (SIZING, "A full node")):
        site.follow(page, heading)


def skip_outdated_edit(site):
    """The example of "An edit has no effect"."""
    site.expect("b", f"echo 'user reports on >REPORTS_PASSWORD ~* +@read' >>/{CONF}", "")
    site.expect("a", "hamok cli ACL SETUSER reports resetpass '>newer'", "OK")
    site.expect("b", "systemctl restart hamok-server", "")
    check("Configuration edit skipped" in site.machines["b"].log(), "the node reports the edit")
    expect([accepts(site, "reports", each) for each in ("REPORTS_PASSWORD", "newer")], [False, True], "the logins")
    await_fact(lambda: "has skipped an edit" in shell(site, "hamok status"), "hamok status reports the edit")
    site.expect("a", "hamok cli -h b.example CONFIG STORE user:reports", "OK")
    await_health(site)


def change_password(site):
    add, finish = Section(ACCESS, "Change a password").sessions()
    old = shell(site, "cat hamok-setup/app-password")
    site.run(add)
    new = shell(site, "cat hamok-setup/app-password")
    expect([accepts(site, "app", each) for each in (old, new)], [True, True], "the logins between the steps")
    site.run(finish)
    expect([accepts(site, "app", each) for each in (old, new)], [False, True], "the logins afterwards")


def copy_to_nodes(site, steps):
    """Returns when each node has loaded the files."""
    def reloads():
        return [site.machines[name].log().count("use the reloaded certificate") for name in "abc"]

    before = reloads()
    site.run(steps)
    await_fact(lambda: all(now > then for now, then in zip(reloads(), before)), "the nodes reload their certificates")


def rotate_ca(site):
    """This includes the renewal of the certificates."""
    old = shell(site, "cat hamok-setup/ca.crt")
    trust_both, copy, remove_old = Section(ACCESS, "Rotate the CA").sessions()
    copy_to_nodes(site, trust_both + copy)
    copy_to_nodes(site, Section(ACCESS, "Renew certificates").steps())
    copy_to_nodes(site, remove_old + copy)
    check(old not in shell(site, "cat /etc/hamok/ca.crt hamok-setup/ca.crt hamok-setup/*/ca.crt"), "the old CA is gone")


def rotate_secret(site):
    old = shell(site, "grep ^raft-secret /etc/hamok/hamok.conf")
    site.follow(ACCESS, "Change `raft-secret`")
    check(all(old not in machine.system.read(CONF) for machine in site.machines.values()), "the old secret is gone")


def recover_lost_password(site):
    old = shell(site, "cat hamok-setup/admin-password; rm hamok-setup/admin-password")
    site.follow(ACCESS, "Recover from a lost password")
    check(not accepts(site, "admin", old), "the lost password is refused")
    check("admin-socket" not in site.machines["b"].system.read(CONF), "the socket is off again")


@pytest.mark.long
def test_lost_setup(prepared):
    site = Site(prepared, "abcd")
    site.follow("docs/start/cluster.md", "Set up a cluster with one command")
    admin, app = shell(site, "cat hamok-setup/{admin,app}-password; rm -r hamok-setup").split()
    site.follow("docs/operate/admin.md", "If the set-up is lost")
    site.follow(ACCESS, "Recover from a lost password")
    await_health(site)
    rotate_ca(site)
    expect([accepts(site, "admin", admin), accepts(site, "app", app)], [False, True], "the old passwords")
    site.follow(ACCESS, "Change `raft-secret`")
    site.follow(ACCESS, "Change a password")
    check(not accepts(site, "app", app), "the application's old password is gone")
    add(site, "d")
    site.expect("a", "hamok cli -h d.example GET greeting", '"hello"')


def change_settings(site):
    for page, heading in ((CONFIGURATION, "Change a setting"), (CONFIGURATION, "Add databases"), (SIZING, "Memory"),
                          (TUNING, "I/O threads"), (CONFIGURATION, "Edit and restart"), (MONITORING, "HTTP endpoints")):
        site.follow(page, heading)
    wanted = {"slowlog-max-len": "1000", "databases": "256", "maxmemory-policy": "allkeys-lru", "io-threads": "3",
              "raft-unsealed-timeout": "10000"}
    expect({name: setting(site, name) for name in wanted}, wanted, "the settings of b")
    request = r"exec 3<>/dev/tcp/b.example/8379; printf 'GET /readyz HTTP/1.0\r\n\r\n' >&3; head -n 1 <&3"
    check("200 OK" in shell(site, request), "another machine reaches the HTTP port")


def save_after_deletion(site):
    site.expect("a", "rm /var/lib/hamok/node", "")
    await_fact(lambda: "were deleted or moved" in site.machines["a"].log(), "the node notices the deletion")
    site.follow(DISKS, "Files deleted under a running node")
    check("keys: 1" in shell(site, "hamok-server --check-dump dump.rdb").splitlines(), "the dump has the key")


def test_daily_operations(prepared):
    site = Site(prepared, "abc")
    site.follow("docs/start/cluster.md", "Set up a cluster with one command")
    site.exports.clear()  # The pages need only hamok-setup.
    await_health(site)
    inspect(site)
    rotate_secret(site)
    rotate_ca(site)
    change_settings(site)  # Its restarts need the new secret and certificates.
    site.follow(ACCESS, "Add a user")
    skip_outdated_edit(site)
    site.follow(ACCESS, "Revoke a login")
    check(not accepts(site, "reports", "newer"), "the login is revoked")
    await_health(site)
    change_password(site)
    recover_lost_password(site)
    await_health(site)
    site.follow(TUNING, "Election timeout")
    expect(setting(site, "raft-election-timeout"), "2000", "the election timeout")
    save_after_deletion(site)
