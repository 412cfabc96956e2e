"""Valkey's additions to connection, server and ACL commands."""
from questions import section

WRONG_FILTERS = (
    "USER nobody", "NOT-USER nobody", "NOT-TYPE x", "NOT-ID 0", "MAXAGE 0", "IDLE 0", "IDLE x", "NOT-IDLE 1",
    "FLAGS Z", "NOT-FLAGS NZ", "CAPA redirect", "DB x", "DB 99", "NOT-DB -1", "SKIPME x", "NAME a DB", "OTHER x")
EMPTY_FILTERS = ('NAME ""', "LIB-NAME none", "TYPE primary", "IP 127.0.0", "ID 99998 99999 TYPE normal", "CAPA r")
section("valkey-server", "filters of CLIENT LIST and KILL", (
    f"CLIENT {name} {words}" for name in ("LIST", "KILL") for words in WRONG_FILTERS + EMPTY_FILTERS), """
CLIENT CAPA
CLIENT CAPA redirect unknown
""")

section("valkey-server", "wrong arguments of COMMANDLOG, BGSAVE and SHUTDOWN", """
COMMANDLOG GET 1
COMMANDLOG GET 1 other
COMMANDLOG GET x slow
COMMANDLOG GET -2 other
COMMANDLOG LEN other
COMMANDLOG RESET other
COMMANDLOG RESET Large-Request
COMMANDLOG LEN large-request
COMMANDLOG GET -1 large-request
CONFIG GET commandlog-reply-larger-than
CONFIG SET commandlog-reply-larger-than -2
BGSAVE CANCEL
BGSAVE CANCEL SCHEDULE
SHUTDOWN ABORT SAFE
SHUTDOWN ABORT FAILOVER
""")

section("valkey-server", "syntax of database rules", (
    f"ACL SETUSER tenant {rule}" for rule in (
        "db=", "db=1,", "db=,1", "db=1,,2", "db=a", "db=-1", "db=99999999999", "db+=1", "db=999999", "db=01,+2",
        "DB=1,1", "resetdbs", "AllDbs")), "ACL DELUSER tenant")

section("valkey-server", "database rules", """
ACL SETUSER tenant on nopass +@all ~* &* db=1,2
b> AUTH tenant x
""", (f"b> {command}" for command in (
    "GET a", "SET a 1", "DBSIZE", "KEYS *", "SCAN 0", "RANDOMKEY", "FLUSHDB", "FLUSHALL", "WATCH a", "PING",
    "PUBLISH c m", "SPUBLISH c m", 'EVAL "return 1" 0', "SWAPDB 1 2", "SWAPDB 1 0", "SWAPDB 0 1", "SELECT 0",
    "SELECT 99", "SELECT x", "MULTI", "SELECT 1", "SET a 1", "EXEC", "MOVE a 0", "MOVE a 99", "COPY a b DB 0",
    "COPY a b", "COPY a b DB 2", "MOVE a 2", "FLUSHALL", "FLUSHDB", "MULTI", "SELECT 0", "EXEC",
    "EVAL \"return redis.pcall('select', 0)\" 0", "EVAL \"return redis.acl_check_cmd('select', 0)\" 0",
    "EVAL \"redis.call('select', 2) return redis.call('get', 'a')\" 0", "MULTI", "GET a")), """
ACL SETUSER tenant db=2 (db=3 +get +select ~x)
b> EXEC
b> SELECT 3
b> GET x
b> GET a
b> SET x 1
ACL DRYRUN tenant select 1
ACL DRYRUN tenant flushall
ACL DRYRUN tenant select 2
ACL SETUSER tenant db=0,1,2,3,4,5,6,7,8,9,10,11,12,13,14,15
b> FLUSHALL
ACL DELUSER tenant
""")
