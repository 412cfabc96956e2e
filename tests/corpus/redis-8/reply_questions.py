"""Replies that changed after Redis 7.0, beyond those that the 7.0 questions already show."""
import random
import struct

from questions import quote, section


def script(text, *arguments):
    return " ".join(["EVAL", quote(text), "0", *arguments])


def scores():
    """Each layout of the digits with its limits, and random bit patterns."""
    yield from (f"{digits}e{exponent}" for digits in ("1", "-1.5", "1.2345678901234567")
                for exponent in (-308, -8, -7, -6, -5, -4, -3, -1, 0, 3, 4, 9, 10, 15, 18, 19, 22, 23, 24, 308))
    yield from ("5e-324", "1.7976931348623157e308", "4611686018427387904", "4611686018427388928", "inf", "-inf")
    chance = random.Random(1)
    for _ in range(100):
        yield repr(struct.unpack("d", struct.pack("Q", chance.randrange(0x7ff << 52)))[0])


SCORES = list(scores())
section("replies", "shortest scores", (f"ZINCRBY z {score} m{number}" for number, score in enumerate(SCORES)),
        protocols=(2,))

section("replies", "scores in scans and scripts", f"""
ZADD small 0.1 a 1e18 b 5e18 c
ZSCAN small 0
ZADD large 0.1 {"x" * 65}
ZSCAN large 0
ZPOPMIN small
""", (script(text) for text in (
    "return {double=0.1}", "return redis.call('echo', 1/0)", "return redis.call('echo', 2^62 + 1024)",
    "redis.setresp(3) return redis.call('zscore', 'small', 'c')",
    "redis.setresp(3) return redis.call('increx', 'n', 'byfloat', '1e400')[1].double > 1e308")))

section("replies", "encodings follow the limits", f"""
SADD s a b c
OBJECT ENCODING s
SADD s {"x" * 64}
OBJECT ENCODING s
SADD s {"x" * 65}
OBJECT ENCODING s
CONFIG SET set-max-listpack-entries 2 list-max-listpack-size 3
SADD t a b
OBJECT ENCODING t
SADD t c
OBJECT ENCODING t
RPUSH l a b c
OBJECT ENCODING l
RPUSH l d
OBJECT ENCODING l
LPOP l 3
OBJECT ENCODING l
@tidy CONFIG SET set-max-listpack-entries 128 list-max-listpack-size -2
RPUSH long "\\(8000 x)"
OBJECT ENCODING long
RPUSH long "\\(200 x)"
OBJECT ENCODING long
SET key {"x" * 38}
OBJECT ENCODING key
SET key {"x" * 39}
OBJECT ENCODING key
""", protocols=(2,))

section("replies", "arguments are checked before the key", "RPUSH list a", (
    call.format(key) for key in ("missing", "list") for call in (
        "BITCOUNT {} x 1", "BITCOUNT {} 0 x FOO", "BITCOUNT {} 0 1 FOO", "BITCOUNT {} 0 1 BIT 1", "BITCOUNT {} 0 1 BIT",
        "BITPOS {} 1 x", "BITPOS {} 1 0 x FOO", "BITPOS {} 1 0 x BIT", "BITPOS {} 1 0 1 BIT 1", "BITPOS {} 0 0 1",
        "SSCAN {} -1", 'ZSCAN {} ""', "HSCAN {} -0")), protocols=(2,))

section("replies", "commands that block return at once in scripts", "RPUSH l a b c d e", "ZADD z 1 a 2 b 3 c", (
    script("return redis.pcall(unpack(ARGV))", call.format(list=names[0], zset=names[1]))
    for names in (("l", "z"), ("none", "none"), ("z", "l")) for call in (
        "BLPOP {list} 0", "BRPOP {list} 0", "BLMOVE {list} to LEFT RIGHT 0", "BRPOPLPUSH {list} to 0",
        "BLMPOP 0 1 {list} LEFT", "BZPOPMIN {zset} 0", "BZPOPMAX {zset} 0", "BZMPOP 0 1 {zset} MIN")),
    (script("return redis.pcall(unpack(ARGV))", call) for call in (
        "BLPOP l x", "WAIT 1 0", "WAIT x 0", "WAIT 0 x", "WAIT 0 -1", "XGROUP CREATE s g $ MKSTREAM",
        "XREAD BLOCK 0 STREAMS s $", "XREADGROUP GROUP g c BLOCK 0 STREAMS s >")),
    "EVAL_RO \"return redis.pcall('blpop', 'l', 0)\" 0")

section("replies", "cjson keeps empty arrays", (script(text) for text in (
    "return tostring(cjson.decode_array_with_array_mt())",
    "return cjson.encode(cjson.decode('[[],{}]'))",
    "local json = cjson.new() json.decode_array_with_array_mt(true) return json.encode(json.decode('[[],{},[1]]'))",
    "return cjson.encode(setmetatable({a=1}, {__is_cjson_array=true}))",
    "return cjson.encode(setmetatable({}, {__is_cjson_array=false}))")), protocols=(2,))

section("replies", "optional keys", "COMMAND GETKEYS PFMERGE only\nMULTI\nCOMMAND GETKEYS PFMERGE only\nEXEC")

section("replies", "ACL LOG", """
ACL LOG RESET
AUTH nosuch x
ACL LOG ## shape (times and the client's address)
""")
