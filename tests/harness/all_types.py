"""A small data set with every type, and its contents as clients see them."""
from harness import dataset, module_values
from harness.checks import check, expect
from harness.connection import Connection
from harness.memory_limits import pipeline
from harness.sentinels import fields
from harness.waits import PATIENCE_SECONDS

CLASSIC = ("SET {}string ITEM", "APPEND {}text ITEM", "RPUSH {}list ITEM", "HSET {}hash ITEM 1", "SADD {}set mITEM",
           "SADD {}small-set a ITEM", "SPOP {}small-set", "SADD {}integers ITEM", "ZADD {}zset ITEM mITEM",
           "HSETEX {}expiring EXAT 33177117420 FIELDS 1 ITEM 1", "XADD {}stream * item ITEM", "PFADD {}log ITEM",
           "SETBIT {}bits ITEM 1", "GEOADD {}places 13.ITEM 52 ITEM")
VECTORS = ("VADD {}vectors VALUES 3 ITEM 1 2 eITEM SETATTR {\"n\":ITEM}", "VADD {}binary VALUES 2 -ITEM 1 eITEM BIN",
           "VADD {}reduced REDUCE 2 VALUES 4 1 ITEM 3 4 eITEM NOQUANT")
MODULE_KEYS = module_values.keys()[:len(module_values.KINDS)]


def writes(item, prefix=""):
    """Commands that add the number `item` to each value."""
    lines = CLASSIC + VECTORS
    return [*(line.replace("{}", prefix).replace("ITEM", str(item)).split() for line in lines),
            *(module_values.addition(prefix + key, item) for key in MODULE_KEYS)]


def write(client, items, **options):
    replies = pipeline(client, [words for item in items for words in writes(item, **options)])
    expect([reply for reply in replies if isinstance(reply, str) and reply.startswith("-")], [], "the errors")


def create(node, items, prefix=""):
    with Connection(node) as client:
        module_values.create(client, [prefix + key for key in MODULE_KEYS])
        write(client, items, prefix=prefix)


def read_vectors(client, key):
    """DUMP would include this node's links."""
    names = client.do("VRANGE", key, "-", "+", -1)
    check(client.do("VSIM", key, "ELE", names[0], "COUNT", 1), f"{key} can be searched")
    return names, pipeline(client, [[command, key, name] for name in names for command in ("VEMB", "VGETATTR")])


def contents(node):
    values = {key: dataset.normalize(entry) for key, entry in dataset.all_values(node.address).items()}
    with Connection(node) as client:
        for key, entry in values.items():
            if key != "libraries" and entry[0] not in dataset.READERS:
                values[key] = read_vectors(client, key[1]) if entry[0] == b"vectorset" else client.do("DUMP", key[1])
    return values


def check_agreement(members):
    verdict = members[0].do("RAFT", "VERIFY", PATIENCE_SECONDS * 1000)
    check(isinstance(verdict, list) and len(fields(verdict)["agree"]) == sum(not node.is_witness for node in members),
          f"all data nodes agree: {verdict}")
