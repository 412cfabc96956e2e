"""More of what scripts/record-corpus asks: client-side caching. questions.py says how, and takes it
up. REDIRECT to somebody who is there wants his id: that is asked in tests/unit/replica/test_tracking.c."""

SECTIONS = []  # each as questions.section() takes it
READ = "@read ## settles; replies 0"


def section(title, text, **how):
    """Behind what b sends stands what a hears of it."""
    lines = []
    for line in text.strip().split("\n"):
        lines += [line, READ] if line.startswith("b> ") else [line]
    SECTIONS.append((("client-side-caching", title, lines), how))


section("errors and states", r"""
CLIENT TRACKING
CLIENT TRACKING maybe
CLIENT TRACKING on foo
CLIENT TRACKING on PREFIX
CLIENT TRACKING on PREFIX a
CLIENT TRACKING on REDIRECT
CLIENT TRACKING on REDIRECT 99999999
CLIENT TRACKING on REDIRECT abc
CLIENT TRACKING on REDIRECT 0
CLIENT TRACKING on REDIRECT 0 REDIRECT 0
CLIENT TRACKING on BCAST OPTIN
CLIENT TRACKING on BCAST OPTOUT
CLIENT TRACKING on OPTIN OPTOUT
CLIENT TRACKING on BCAST PREFIX a PREFIX ab
CLIENT TRACKING on BCAST PREFIX ab PREFIX a
CLIENT TRACKING on BCAST PREFIX b PREFIX a
CLIENT TRACKING on BCAST PREFIX ac
CLIENT TRACKING on BCAST PREFIX c
CLIENT TRACKING on BCAST PREFIX ""
CLIENT TRACKING on BCAST
CLIENT TRACKINGINFO
CLIENT TRACKING on
CLIENT TRACKING on OPTIN
CLIENT GETREDIR
CLIENT TRACKING off
CLIENT TRACKINGINFO
CLIENT GETREDIR
CLIENT CACHING yes
CLIENT TRACKING on
CLIENT CACHING yes
CLIENT CACHING no
CLIENT CACHING maybe
CLIENT CACHING
CLIENT TRACKING on OPTIN
CLIENT CACHING no
CLIENT CACHING yes
CLIENT TRACKINGINFO
CLIENT TRACKINGINFO
PING
CLIENT TRACKINGINFO
CLIENT TRACKING on OPTOUT
CLIENT TRACKING on
CLIENT TRACKING on OPTOUT NOLOOP
CLIENT CACHING no
CLIENT TRACKINGINFO
CLIENT TRACKING off REDIRECT abc
CLIENT TRACKING off BCAST OPTIN
CLIENT TRACKING ON BCAST PREFIX x
CLIENT TRACKINGINFO
RESET
CLIENT TRACKINGINFO
""")
section("what was read is told once", r"""
CLIENT TRACKING on
GET k
b> SET k 1
b> SET k 2
GET k
SET k 3 ## replies 2
MGET x y z
b> MSET x 1 y 2 z 3
b> DEL x
GET x
b> DEL x
TTL t
b> SET t 1
b> EXPIRE t 100
TTL t
b> PERSIST t
b> PERSIST t
HGET h f
b> HSET h f v
HGET h f
b> HSET h f v
EXISTS l
b> LPUSH l a
LRANGE l 0 -1
b> RENAME l m
LRANGE m 0 -1
b> RENAME m l
LRANGE m 0 -1
LRANGE l 0 -1
b> LPOP l
GET y
b> COPY z y REPLACE
GET z
b> SWAPDB 0 1
b> SET z 1
SUNION s u v
b> SADD v 1
b> SADD u 1
SMEMBERS u
b> SREM u nothing
b> SREM u 1
STRLEN y
b> APPEND y x
TYPE y
b> MOVE y 4
WATCH w
b> SET w 1
UNWATCH
GETSET w 1
b> SET w 1
OBJECT ENCODING w
b> APPEND w x
TOUCH w
b> GETDEL w
GET w
b> SET w 1 PXAT 1
CLIENT TRACKING off
GET w
b> SET w 1
""", protocols=(3,))
section("in RESP2 nobody hears", r"""
CLIENT TRACKING on
GET k
b> SET k 1
""", protocols=(2,))
section("a flush", r"""
CLIENT TRACKING on
b> FLUSHDB
GET k
b> SELECT 3
b> SET k 1
b> FLUSHALL
FLUSHALL ## replies 2
MULTI
FLUSHDB
SET k 1
EXEC ## replies 2
""", protocols=(3,))
section("groups", r"""
CLIENT TRACKING on
MULTI
SET k 1
GET k
EXEC
b> SET k 2
MULTI
GET k
SET k 1
EXEC ## replies 2
b> SET k 2
MULTI
GET k
SET k 1
GET k
EXEC ## replies 2
b> SET k 3
WATCH w
MULTI
GET k
EXEC
b> SET k 4
""", protocols=(3,))
section("OPTIN", r"""
CLIENT TRACKING on OPTIN
GET a
CLIENT CACHING YES
GET b
GET c
b> MSET a 1 b 2 c 3
CLIENT CACHING YES
CLIENT GETNAME
GET a
b> SET a 2
CLIENT CACHING YES
PING
GET a
b> SET a 3
CLIENT CACHING YES
MULTI
GET a
GET b
EXEC
GET c
b> MSET a 1 b 2 c 3
MULTI
CLIENT CACHING YES
GET a
EXEC
GET b
b> MSET a 1 b 2 c 3
CLIENT CACHING YES
MULTI
GET a
DISCARD
GET a
b> SET a 4
CLIENT CACHING YES
FOO
GET a
b> SET a 4
CLIENT CACHING YES
GET
GET a
b> SET a 4
CLIENT CACHING YES
SET x 1
GET a
b> SET a 5
WATCH a
MULTI
CLIENT CACHING YES
GET a
EXEC
GET b
b> MSET a 6 b 6
""", protocols=(3,))
section("OPTOUT", r"""
CLIENT TRACKING on OPTOUT
GET a
CLIENT CACHING NO
GET b
GET c
b> MSET a 1 b 2 c 3
CLIENT CACHING NO
MULTI
GET a
EXEC
GET c
b> MSET a 1 b 2 c 3
""", protocols=(3,))
section("NOLOOP", r"""
CLIENT TRACKING on NOLOOP
GET k
SET k 1
GET k
b> SET k 2
GET k
SET k 3
b> SET k 4
FLUSHALL ## replies 2
""", protocols=(3,))
section("broadcasts", r"""
CLIENT TRACKING on BCAST PREFIX x PREFIX yy
b> SET x1 1
b> SET a1 1
b> MSET x2 1 x10 1 y 2 yy 3 x1 4
b> DEL none x1 x1
SET x1 1 ## replies 2
GET x1
b> SET x1 2
b> FLUSHDB
c> CLIENT TRACKING on BCAST NOLOOP
c> SET mine 1
b> SET theirs 1
c> @read ## settles; replies 0
CLIENT TRACKING off
b> SET x1 5
""", protocols=(3,))
section("XREAD that has to wait", r"""
CLIENT TRACKING on
XREAD BLOCK 0 STREAMS s $ ## replies 0
b> XADD s 1-1 f v
b> XADD s 2-1 f v
XREAD BLOCK 0 STREAMS s 1-1
b> XADD s 3-1 f v
XREADGROUP GROUP g c BLOCK 1 STREAMS s >
b> XADD s 4-1 f v
""", protocols=(3,))
