"""Compare-and-set, MSETEX and INCREX, and the newer options of bitmap and sorted-set commands."""
import itertools

from questions import section

DIGEST_OF_C = "8c40219a46b9f81b"
KEYS = ["DEL k", "SET k c", "SET k other EX 100", "SET k 12", "DEL k\nRPUSH k c"]
CONDITIONS = [f"{word} {value}" for word in ("IFEQ", "ifne") for value in ("c", "12", "012", '""')] + [
    f"{word} {digest}" for word in ("IFDEQ", "ifdne") for digest in (DIGEST_OF_C, DIGEST_OF_C.upper(), "z" * 16)]
BAD_DIGESTS = [f"{word} {digest}" for word in ("IFDEQ", "IFDNE") for digest in ('""', DIGEST_OF_C + "0")]

# With GET and a digest of the wrong length, Redis sends two replies. test_conditions.c covers that case.
section("compare-and-set", "SET with a condition", *(
    f"{key}\nSET k new {condition}\nMGET k\nPERSIST k"
    for key in KEYS for condition in CONDITIONS + BAD_DIGESTS + [f"{each} GET" for each in CONDITIONS[::4]]))

section("compare-and-set", "SET: conditions and other options", *(
    f"SET k c\nSET k new {options}\nGET k" for options in (
        "IFEQ", "IFEQ x IFEQ c", "IFEQ c IFEQ x", "IFEQ c IFNE x", "IFDEQ x IFDNE x", "IFEQ c IFDEQ x", "IFEQ c XX",
        "XX IFEQ c", "NX IFEQ c", "IFNE x NX", "IFNE x XX", "IFEQ c EX 0", "IFDEQ x EX 0", "IFEQ GET",
        "GET IFEQ c")), """
SET k a EX 100
SET k b IFEQ a KEEPTTL
PERSIST k
SET k c IFEQ b EX 100
PERSIST k
GETEX k IFEQ c
""")

section("compare-and-set", "DELEX", *(
    f"{key}\nDELEX k {condition}\nEXISTS k"
    for key in KEYS for condition in CONDITIONS + BAD_DIGESTS + ["", "IFEQ", "OTHER c", "IFEQ c IFEQ c"]))

section("compare-and-set", "DIGEST", *(f"{key}\nDIGEST k" for key in KEYS), *(
    f"DEL k\nSETRANGE k {size - 1} x\nDIGEST k" for size in (3, 8, 16, 128, 240, 241, 5000)), """
SET k ""
DIGEST k
DIGEST k k
""")

section("compare-and-set", "MSETEX", *(
    f"DEL b c\nSET a old EX 100\nMSETEX {arguments}\nMGET a b c\nPERSIST a\nPERSIST b" for arguments in (
        "1 a 1", "2 a 1 b 2", "2 a 1 b 2 NX", "2 b 1 c 2 NX", "2 b 1 b 2 NX", "2 a 1 b 2 XX", "1 a 1 XX XX",
        "2 a 1 b 2 KEEPTTL", "2 a 1 b 2 EX 50", "2 a 1 b 2 PX 50000 PX 60000", "2 a 1 b 2 EXAT 1",
        "2 a 1 b 2 PXAT 33177117420000", "2 b NX c EX", "0 a 1", "-1 a 1", "x a 1", "2147483647 a 1",
        "2147483648 a 1", "2 a 1", "2 a 1 b", "1 a", "1 a 1 NX XX", "1 a 1 EX", "1 a 1 EX x", "1 a 1 NX EX 0",
        "1 a 1 EX 1 PX 1", "1 a 1 EX 1 KEEPTTL", "1 a 1 GET", "1 a 1 PERSIST", "1 a 1 IFEQ old")), """
RPUSH list a
MSETEX 1 list b XX
GET list
""")

section("compare-and-set", "key flags", (f"COMMAND GETKEYSANDFLAGS {call}" for call in (
    "SET k v IFEQ a", "SET k v IFDNE a GET", "SET k IFEQ", "DELEX k", "DELEX IFEQ", "DELEX k IFNE a", "DIGEST k",
    "MSETEX 2 a b c d NX", "MSETEX 2 a b", "INCREX k")))

MAX, MIN = 2 ** 63 - 1, -2 ** 63
BOUNDS = ["", "UBOUND 5", "LBOUND -5", "LBOUND 5 UBOUND 5", f"UBOUND {MIN}"]
section("increx", "integers", *(
    f"{key}\nINCREX k {by} {bounds} {saturate}\nGET k" for key, by, bounds, saturate in itertools.product(
        ["DEL k", "SET k 100", f"SET k {MAX}", f"SET k {MIN}"], ["", "BYINT -98"], BOUNDS, ["", "SATURATE"])),
        protocols=(2,))

section("increx", "floats", *(
    f"{key}\nINCREX k BYFLOAT {by} {options}\nGET k" for key, by, options in itertools.product(
        ["DEL k", "SET k 1.50", "SET k 1e20"], ["0.1", "-3"],
        ["", "UBOUND 1", "UBOUND 1 SATURATE", "LBOUND 0.25 SATURATE", "LBOUND -inf UBOUND inf"])), """
SET k -1e4932
INCREX k BYFLOAT 1 LBOUND 1e4932 SATURATE
INCREX k BYFLOAT -1e4932 LBOUND -inf SATURATE
INCREX k BYFLOAT -1e4932 LBOUND -inf
""")

section("increx", "expiry", *(
    f"{key}\nINCREX k {options}\nGET k\nEXPIRETIME k" for key, options in itertools.product(
        ["DEL k", "SET k 7", "SET k 7 EXAT 33177117420"],
        ["", "PERSIST", "EXAT 33177117000", "PXAT 33177117000000 ENX", "EXAT 1", "EXAT 1 ENX", "EXAT 1 UBOUND 0",
         "PERSIST UBOUND 0", "EXAT 33177117000 UBOUND 0 SATURATE", "BYFLOAT 0.5 EXAT 1"])), """
INCREX ttl EX 100
TTL ttl ## near 5 (time passes)
""", protocols=(2,))

section("increx", "errors", "RPUSH list a\nSET text a\nSET infinite inf", (
    f"INCREX {key} {options}" for key in ("list", "text", "infinite") for options in ("", "BYFLOAT 1", "EX 0")), (
    f"INCREX k {options}" for options in (
        "BYINT", "BYINT x", "BYINT 1.5", "BYINT 1 BYINT 1", "BYINT 1 BYFLOAT 1", "BYINT 1 BYINT x", "BYFLOAT x",
        "BYFLOAT inf", "BYFLOAT nan", "OTHER", "KEEPTTL", "LBOUND", "LBOUND x", "UBOUND 1.5", "UBOUND x LBOUND x",
        "LBOUND 1 LBOUND 1", "LBOUND 2 UBOUND 1", "BYFLOAT 1 UBOUND x", "BYFLOAT 1 LBOUND inf", "SATURATE SATURATE",
        "EX", "EX x", "EX 0", f"EX {MAX}", "EX 1 EX 1", "EX 1 PERSIST", "PERSIST PERSIST", "ENX", "ENX PERSIST",
        "PERSIST ENX", "EX 1 ENX ENX", "BYINT x OTHER", "LBOUND x OTHER", "LBOUND x EX 0", "ENX LBOUND 2 UBOUND 1")),
        "EXISTS k", protocols=(2,))

section("newer-options", "BITOP", r"""
SET a "\xf0\xcc\xaa"
SET b "\x3c"
SET c "\x55\x0f\xff\x81"
RPUSH list a
""", *(f"BITOP {operation} result {sources}\nGET result" for operation in ("DIFF", "diff1", "ANDOR", "ONE")
       for sources in ("a", "a b", "b a", "a b c", "c a b", "a a", "a a a", "no a", "a no", "no no", "a list", "list")),
        protocols=(2,))

SOURCES = "ZADD z 1.5 a 2 b inf d\nSADD s a c\nSET text a"
section("newer-options", "WITHSCORE", SOURCES, (
    f"{command} {arguments}" for command in ("ZRANK", "ZREVRANK") for arguments in (
        "z a WITHSCORE", "z d withscore", "z no WITHSCORE", "no a WITHSCORE", "text a WITHSCORE", "text a OTHER",
        "z a WITHSCORE WITHSCORE")))

section("newer-options", "AGGREGATE COUNT", SOURCES, *(
    f"Z{name} {sources} AGGREGATE COUNT WITHSCORES\nZ{name}STORE result {sources} AGGREGATE count\n"
    "ZRANGE result 0 -1 WITHSCORES" for name in ("UNION", "INTER")
    for sources in ("1 z", "2 z s", "3 z s z", "2 z no", "2 z s WEIGHTS 2 0.5", "2 z s WEIGHTS inf -inf")),
        "ZDIFF 1 z AGGREGATE COUNT")
