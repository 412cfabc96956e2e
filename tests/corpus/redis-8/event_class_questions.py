"""The keyspace event classes that Redis 7.0 lacks, and the events of the newer string commands."""
from event_questions import DUMP_OF_1, HEAR, SILENCE
from questions import section


def events(title, classes, commands):
    listen = f"CONFIG SET notify-keyspace-events {classes}\nb> PSUBSCRIBE __* ## settles"
    section("event-classes", title, listen, commands, HEAR, protocols=(2,))


section("event-classes", "letters", *(
    f"CONFIG SET notify-keyspace-events {classes}\nCONFIG GET notify-keyspace-events"
    for classes in ("Koc", "VITSacomnEKdtexzhsl$", "AVITSacomnEK")), SILENCE)

events("newer string commands", "EAn", """
SET a 1 IFEQ 0
SET a 1 IFNE 0 EX 100
MSETEX 2 a 1 b 2 EX 100
MSETEX 1 c 1 XX
INCREX a
INCREX a EX 100 ENX
INCREX a PERSIST
INCREX a PERSIST
INCREX a UBOUND 0
INCREX a BYFLOAT 1 EX 100
INCREX a EXAT 1
INCREX a EXAT 1
DELEX b IFEQ 1
DELEX b IFEQ 2
""")

events("overwritten and type_changed", "EAnoc", f"""
SET a 1
SET a 2
INCR a
APPEND a 1
GETSET a 1
MSET a 1 a 2
RPUSH list 1
SET list 1
SADD set 1
RENAME set list
COPY list a REPLACE
COPY list a REPLACE
COPY list new
SUNIONSTORE a list
ZUNIONSTORE a 1 list
SORT list STORE a
RESTORE a 0 {DUMP_OF_1} REPLACE
RESTORE a 0 {DUMP_OF_1} REPLACE
BITOP NOT list a
BITOP NOT list missing
""")

events("subkeys: the four channels", "KEhSTIV", r"""
HSET h a 1 bb 2 a 3
HSET "h|x" "a,b" 1 "" 2
HSET "line\nfeed" "c\nd" 1
SET string 1
""")

events("subkeys: without the hash class", "Eg$STIV", "HSET h a 1\nDEL h")

events("subkeys: each command", "EAT", """
HMSET h a 1 b 2 c 3 d 4 e 5
HSETNX h f 1
HSETNX h f 2
HINCRBY h a 1
HINCRBYFLOAT h a 1
HDEL h a missing a b
HDEL h missing
HEXPIRE h 100 FIELDS 3 c missing d
HEXPIRE h 100 NX FIELDS 2 c e
HPERSIST h FIELDS 3 c missing c
HEXPIRE h 0 FIELDS 2 c missing
HGETEX h EX 100 FIELDS 2 d missing
HGETEX h PERSIST FIELDS 2 d f
HGETEX h EXAT 1 FIELDS 2 d missing
HSETEX h EX 100 FIELDS 2 x 1 y 2
HSETEX h FIELDS 1 x 1
HSETEX h EXAT 1 FIELDS 2 x 1 z 1
HGETDEL h FIELDS 4 y missing e f
""")
