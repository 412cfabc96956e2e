"""The options of field-expiry commands that only Valkey accepts."""
from questions import section

section("valkey-field-expiry", "HSETEX NX and XX", """
HSETEX h XX FIELDS 1 a 1
HSETEX h NX FXX FIELDS 1 a 1
EXISTS h
HSETEX h NX NX FIELDS 1 a 1
HSETEX h NX FIELDS 1 b 2
HSETEX h XX FNX PXAT 4000000000000 FIELDS 1 b 2
HSETEX h NX XX FIELDS 1 c 3
HPEXPIRETIME h FIELDS 3 a b c
""")

section("valkey-field-expiry", "HEXPIRE XX with GT or LT", """
HSET h a 1 b 2
HEXPIREAT h 4000000000 FIELDS 1 a
HEXPIREAT h 4000000001 XX GT FIELDS 2 a b
HEXPIREAT h 4000000001 GT XX FIELDS 2 a b
HEXPIREAT h 3000000000 XX LT FIELDS 2 a b
HEXPIRETIME h FIELDS 2 a b
""")
