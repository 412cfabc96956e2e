"""Connection and server commands since Redis 7.2."""
from questions import section

section("server-options", "WAITAOF refuses wrong arguments", """
WAITAOF 0 0
WAITAOF x 0 0
WAITAOF 2 0 0
WAITAOF -1 x x
WAITAOF 0 -1 0
WAITAOF 0 x x
WAITAOF 0 0 -1
WAITAOF 0 0 x
EVAL "return redis.call('waitaof', 0, 1, 0)" 0
""")

section("server-options", "CLIENT NO-TOUCH and KILL MAXAGE", """
CLIENT NO-TOUCH on
CLIENT NO-TOUCH OFF
CLIENT NO-TOUCH maybe
CLIENT NO-TOUCH
CLIENT KILL MAXAGE 100000
CLIENT KILL MAXAGE 0
CLIENT KILL MAXAGE -1
CLIENT KILL MAXAGE x
CLIENT KILL TYPE normal MAXAGE
""")

section("server-options", "CLIENT KILL USER kills only that user's clients", """
ACL SETUSER killed on nopass +@all
b> AUTH killed x
CLIENT KILL USER nobody
CLIENT KILL ADDR "" SKIPME no
CLIENT KILL USER killed SKIPME no
ACL DELUSER killed
""")
