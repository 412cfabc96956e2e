"""The stream commands and options of Redis 7.4 to 8.8.

Replies that contain a time or a generated ID are compared by their shape only."""
import itertools

from questions import section

FAMILY = "stream-features"
TIMES = " ## shape (time passes)"
POLICIES = ("", "KEEPREF", "DELREF", "ACKED")

# Group g has read 1 to 5 and group h 1 to 4. Only 2 and 4 are acknowledged by both.
TWO_GROUPS = "\n".join(f"XADD s {n} a {n}" for n in range(1, 7)) + """
XGROUP CREATE s g 0
XGROUP CREATE s h 0
XREADGROUP GROUP g c COUNT 5 STREAMS s >
XREADGROUP GROUP h c COUNT 4 STREAMS s >
XACK s g 2 4
XACK s h 2 3 4
SET text x
"""


def on_copy(command):
    return f"COPY s t REPLACE\n{command}\nXRANGE t - +\nXPENDING t g\nXPENDING t h\nXINFO GROUPS t"


section(FAMILY, "XDELEX and XACKDEL", TWO_GROUPS, *(
    on_copy(f"XDEL t 3\n{command} {policy} IDS 8 0-1 1 2 3 5 6 9 2")
    for command in ("XDELEX t", "XACKDEL t g", "XACKDEL t h") for policy in POLICIES))

section(FAMILY, "trimming with references", "CONFIG SET stream-node-max-entries 2", TWO_GROUPS, *(
    on_copy(f"XTRIM t {threshold} {policy}") for threshold, policy in itertools.product(
        ("MAXLEN 0", "MAXLEN 3", "MAXLEN ~ 3", "MAXLEN ~ 0 LIMIT 3", "MINID 4", "MINID ~ 6"), POLICIES)),
    *(on_copy(f"XADD t {policy} MAXLEN 2 7 a 7") for policy in POLICIES),
    "CONFIG SET stream-node-max-entries 100", protocols=(2,))

section(FAMILY, "errors of XDELEX and XACKDEL", TWO_GROUPS, *(
    f"{command} {rest}" for command in ("XDELEX s", "XDELEX none", "XDELEX text", "XACKDEL s g", "XACKDEL s none")
    for rest in ("IDS 1", "IDS 0 1", "IDS x 1", "IDS 2 1", "IDS 1 9 9", "IDS 1 x", "IDS 1 +", "IDS 1 9 ACKED",
                 "ACKED DELREF IDS 1 9", "ACKED KEEPREF IDS", "IDS 1 9 IDS 2 8 8", "other 1 9")), """
XADD s KEEPREF ACKED * a b
XTRIM s KEEPREF ACKED MAXLEN 9
XTRIM s ACKED LIMIT 0
XTRIM s MAXLEN 9 IDMP p i
""", protocols=(2,))

section(FAMILY, "XNACK", TWO_GROUPS, f"""
XNACK s g FAIL IDS 3 3 2 9
XNACK s g SILENT IDS 2 5 5
XNACK s g FATAL IDS 1 1
XNACK s g FAIL IDS 2 6 9 FORCE
XNACK s g FATAL RETRYCOUNT 7 FORCE IDS 1 2
XPENDING s g
XPENDING s g IDLE 99999999 - + 10
XPENDING s g - + 10 c
XPENDING s g - + 10 ""
XINFO GROUPS s
XINFO STREAM s FULL{TIMES}
XCLAIM s g d 99999999 1 JUSTID
XAUTOCLAIM s g d 99999999 0 COUNT 1
XREADGROUP GROUP g e CLAIM 99999999 COUNT 2 STREAMS s >{TIMES}
XREADGROUP GROUP g e STREAMS s 0
XPENDING s g
XACK s g 6
XPENDING s g
""", *(f"XNACK {rest}" for rest in (
    "none g FAIL IDS 1 1", "s none other IDS 1 1", "text g FAIL IDS 1 1", "s g other IDS 1 1", "s g FAIL IDS 1",
    "s g FAIL other 1 1", "s g FAIL IDS 0 1", "s g FAIL IDS 2 1", "s g FAIL IDS 1 1 2", "s g FAIL IDS 1 x",
    "s g FAIL IDS 1 1 RETRYCOUNT", "s g FAIL IDS 1 1 RETRYCOUNT x", "s g FAIL IDS 1 1 RETRYCOUNT -1",
    "s g FAIL RETRYCOUNT 1 FORCE")))

section(FAMILY, "CLAIM and the last entry", TWO_GROUPS, f"""
XREADGROUP GROUP g d CLAIM 99999999 STREAMS s >
XREADGROUP GROUP g d CLAIM 99999999 STREAMS s >
XDEL s 3
XREADGROUP GROUP g d CLAIM 0 NOACK STREAMS s >{TIMES}
XREADGROUP GROUP g d CLAIM 0 STREAMS s 0
XPENDING s g
XREADGROUP GROUP g d CLAIM x STREAMS s >
XREADGROUP GROUP g d CLAIM -1 STREAMS s >
XREAD CLAIM 1 STREAMS s 0
XREAD COUNT 3 STREAMS s none + +
XDEL s 6
XREAD STREAMS s +
XTRIM s MAXLEN 0
XREAD STREAMS s +
XREADGROUP GROUP g d STREAMS s +
""")

section(FAMILY, "idempotent producers", """
XADD s 9999999999999-0 a b
XADD s IDMP p i * a b
XADD s IDMP p i MAXLEN 0 * c d
XADD s IDMP q i * a b
XADD s IDMPAUTO p * a b c d
XADD s IDMPAUTO p * c d a b
XADD s IDMPAUTO p * a b c d a b
XIDMPRECORD s r i 9999999999999-0
XIDMPRECORD s r i 9999999999999-0
XIDMPRECORD s r i 9999999999999-1
XADD s IDMP r i * a b
XINFO STREAM s
XCFGSET s IDMP-MAXSIZE 100 IDMP-DURATION 100
COPY s t
XINFO STREAM t
XCFGSET s IDMP-MAXSIZE 1
XADD s IDMP p i * a b
XADD s IDMP p k * a b
XADD s IDMP p i * a b
XINFO STREAM s FULL
XADD none NOMKSTREAM IDMP p i * a b
CONFIG SET stream-idmp-duration 7 stream-idmp-maxsize 8
XADD u 1 a b
CONFIG SET stream-idmp-duration 100 stream-idmp-maxsize 100
XINFO STREAM u
CONFIG SET stream-idmp-duration 0
CONFIG SET stream-idmp-maxsize 10001
SET text x
""", *(f"XADD s {rest}" for rest in (
    "IDMP p i 5 a b", "IDMPAUTO p 5-* a b", 'IDMP "" i * a b', 'IDMP p "" * a b', 'IDMPAUTO "" * a b',
    "IDMP p i IDMPAUTO p * a b", "IDMP p i * a", "NOMKSTREAM IDMP p")), *(f"XCFGSET {rest}" for rest in (
        "s", "none", "text other", "s other 1", "s IDMP-DURATION", "s IDMP-DURATION x", "s IDMP-DURATION 86401",
        "s IDMP-MAXSIZE 0", "s IDMP-MAXSIZE 1 IDMP-MAXSIZE 1")), *(f"XIDMPRECORD {rest}" for rest in (
            "none p i 1", "text p i 1", "s p i x", 'none "" i 1', 'text p "" 1', "s p i 1")))
