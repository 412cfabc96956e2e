"""Valkey's additions to string, bitmap, sorted-set and geo commands."""
from questions import section

section("valkey-options", "DELIFEQ and SET IFEQ", """
DELIFEQ k 12
SET k 12
SET k 13 IFEQ 12 NX
DELIFEQ k 012
DELIFEQ k 12
EXISTS k
DELIFEQ k
RPUSH list a
DELIFEQ list a
""")

section("valkey-options", "BITCOUNT without an end", 'SET k foobar\nSET empty ""\nRPUSH list a', (
    f"BITCOUNT {key} {start}" for key in ("k", "empty", "missing", "list") for start in (0, 1, 5, 6, -1, -100)))

section("valkey-options", "ZSCAN NOSCORES", """
ZADD z 1 a 2 b 3 noscores
ZSCAN z 0 NOSCORES
ZSCAN z 0 noscores MATCH a COUNT 10
ZSCAN z 0 MATCH noscores
ZSCAN z 0 MATCH b NOSCORES NOSCORES
ZSCAN missing 0 NOSCORES
""")

# Without ASC or DESC, the order of the members is unspecified.
GRID = [f"GEOADD g {x}.1 {y}.2 m{x}/{y}" for x in range(-9, 10, 3) for y in range(-9, 10, 3)]
TRIANGLE = "BYPOLYGON 3 0 0 8 0 2 7"
section("valkey-options", "BYPOLYGON", GRID, "GEOADD g 13.4 52.5 Berlin -122.4 37.8 west 151.2 -33.9 south", (
    f"GEOSEARCH g BYPOLYGON {polygon} ASC WITHDIST" for polygon in (
        "3 0 0 8 0 2 7", "4 0 0 8 0 2 7 0 0", "6 -8 -8 8 -7 8 8 5 8 1 -4 -8 7", "4 -7 -7 7 8 8 -7 -7 7",
        "3 0 0 0 0 0 0", "4 13.39 52.49 13.42 52.49 13.42 52.52 13.39 52.51", "3 -123 37 -121 37 -122.5 39",
        "3 150 -35 153 -35 151 -32")), f"""
GEOSEARCH g {TRIANGLE} COUNT 2
GEOSEARCH g DESC WITHHASH {TRIANGLE}
GEOSEARCH g BYPOLYGON 3 13 52 14 52 13 54 {TRIANGLE} ASC
GEOSEARCH missing {TRIANGLE}
GEOSEARCHSTORE result g {TRIANGLE} STOREDIST
ZRANGE result 0 -1
""", (f"GEOSEARCH g {arguments}" for arguments in (
    "BYPOLYGON 2 0 0 5 0", "BYPOLYGON x 0 0 5 0 2 5", "BYPOLYGON -1 0 0 5 0 2 5", "BYPOLYGON 4 0 0 5 0 2 5 ASC",
    "BYPOLYGON 99999999999 0 0 5 0 2 5", "BYPOLYGON 3 0 0 5 0 2 x", "BYPOLYGON 3 0 0 5 0 2 90",
    "ASC ASC ASC BYPOLYGON 3", f"FROMMEMBER Berlin {TRIANGLE}", f"{TRIANGLE} FROMLONLAT 1 1",
    f"{TRIANGLE} BYRADIUS 1 m", f"BYBOX 1 1 m {TRIANGLE}")), f"GEORADIUS g 1 1 1 m {TRIANGLE}", protocols=(2,))
