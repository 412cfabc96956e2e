"""Hash-field expiry, HGETEX, HSETEX, HGETDEL and HSCAN NOVALUES. Times are dates far ahead or long past."""
from questions import section

SOON, LATE = 4000000000001, 5000000000000
SETUP = f"DEL h\nHSET h a 1 b 2 c 3\nHPEXPIREAT h {SOON} FIELDS 1 a\nHPEXPIREAT h {LATE} FIELDS 1 b"
SHOW = "HPEXPIRETIME h FIELDS 4 a b c x\nHMGET h a b c x"
ENCODINGS = ("", "HSET h long " + "x" * 65)

section("field-expiry", "HPEXPIREAT with conditions", *(
    f"{SETUP}\n{encoding}\nHPEXPIREAT h {time} {condition} FIELDS 5 a b c x c\n{SHOW}"
    for encoding in ENCODINGS for time in (0, SOON, SOON + 1) for condition in ("", "NX", "xx", "GT", "LT")))

section("field-expiry", "units, rounding and limits", SETUP, """
HEXPIRETIME h FIELDS 4 a b c x
HEXPIRE h 1000 FIELDS 1 a
HPEXPIRE h 1000000 FIELDS 1 b GT
HTTL h FIELDS 2 c x
HPTTL h FIELDS 2 c x
HTTL missing FIELDS 2 a b
HEXPIRE missing 10 FIELDS 2 a b
HPERSIST missing FIELDS 1 a
OBJECT ENCODING h
HPERSIST h FIELDS 4 a a c x
HEXPIREAT h 70368744177 FIELDS 1 a
HEXPIREAT h 70368744178 FIELDS 1 a
HPEXPIREAT h 70368744177663 FIELDS 1 a
HPEXPIREAT h 70368744177664 FIELDS 1 a
HEXPIRE h 70368744177 FIELDS 1 a
HEXPIRE h 9223372036854775807 FIELDS 1 a
HPEXPIRE h 9223372036854775807 FIELDS 1 a
HEXPIRE h 0 FIELDS 3 a b c
EXISTS h
""")

section("field-expiry", "what keeps and what clears an expiry", *(
    f"{SETUP}\n{encoding}\n{command}\n{SHOW}" for encoding in ENCODINGS for command in (
        "HSET h a 5", "HMSET h a 5 x 6", "HSETNX h a 5", "HINCRBY h a 100000", "HINCRBYFLOAT h a 0.5",
        "HDEL h a\nHSET h a 1", "COPY h g REPLACE\nRENAME g h", "EXPIRE h 1000\nPERSIST h", "HGETDEL h FIELDS 3 a a x",
        "HGETEX h FIELDS 2 a x", "HGETEX h PERSIST FIELDS 3 a c x", f"HGETEX h PXAT {LATE} FIELDS 3 a c x",
        "HGETEX h EXAT 1 FIELDS 3 a a c", "HGETEX h FIELDS 1 c EXAT 4000000000", "HSETEX h FIELDS 2 a 5 x 6",
        "HSETEX h KEEPTTL FIELDS 2 a 5 x 6", f"HSETEX h PXAT {LATE} FIELDS 3 a 5 x 6 x 7",
        "HSETEX h EX 0 FIELDS 2 a 5 x 6", "HSETEX h FNX FIELDS 2 x 5 a 6", "HSETEX h FNX FIELDS 2 x 5 x 6",
        "HSETEX h FXX FIELDS 2 a 5 x 6", "HSETEX h FIELDS 2 a 5 c 6 FXX KEEPTTL")), """
HSETEX missing FXX FIELDS 1 a 1
HSETEX missing PXAT 1 FIELDS 1 a 1
HGETEX missing EX 10 FIELDS 1 a
HGETDEL missing FIELDS 1 a
EXISTS missing
""")

BAD_FIELDS = ("x 1 a", "FIELDS 0 a", "FIELDS -1 a", "FIELDS x a", "FIELDS 2 a", "FIELDS 1 a b c",
              "FIELDS 99999999999 a", "FIELDS 1 a FIELDS 1 b", "FIELDS 1")
section("field-expiry", "wrong arguments", SETUP, "SET string x", *(
    f"{command.format(key)} {fields}" for key in ("h", "string", "missing") for fields in BAD_FIELDS
    for command in ("HEXPIRE {} 10", "HTTL {}", "HPERSIST {}", "HGETDEL {}", "HGETEX {}", "HSETEX {} FNX")), *(
    f"HEXPIRE h {arguments}" for arguments in (
        "x FIELDS 1 a", "-1 FIELDS 1 a", "FIELDS 1 a 10", "10 NX XX FIELDS 1 a", "10 GT LT FIELDS 1 a",
        "10 NX NX FIELDS 1 a", "10 NX GT FIELDS 1 a", "10 NX NX NX", "10 NX FIELDS 1", "10 FIELDS 1 a FIELDS")), *(
    f"{command} h {options} FIELDS 1 x{value}" for command, value in (("HGETEX", ""), ("HSETEX", " 1"))
    for options in ("EX x", "PX -1", "EX 70368744177", "EX 10 PX 10", "EX 10 EX x", "KEEPTTL KEEPTTL", "EX",
                    "PERSIST PERSIST", "PERSIST EX 10", "EX 10 KEEPTTL", "FNX FXX", "FXX FXX")), """
HGETEX h FIELDS 1 a EX
HGETEX h EX 10 FIELDS
HSETEX h EX 10 FNX FIELDS
HSETEX string FIELDS 1 a 1
""", SHOW)

section("field-expiry", "HSCAN NOVALUES", """
HSET h a 1 b 2 novalues 3
HSCAN h 0 NOVALUES
HSCAN h 0 novalues MATCH novalues NOVALUES COUNT 5
HSCAN h 0 MATCH novalues
HSCAN missing 0 NOVALUES
""")
