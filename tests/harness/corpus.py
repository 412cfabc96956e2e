"""The corpus: commands with the replies that Debian's redis-server gave, and how replies compare.

A corpus file is text. A section begins with fresh connections and an empty keyspace:

    @ sets: members                      the section's title
    @ protocols 2 3                      it is replayed in each of them
    SADD s a b<TAB>:2\\r\\n
    GET missing<TAB>$-1\\r\\n
    <TAB>_\\r\\n
    b> SUBSCRIBE news<TAB>*3\\r\\n$9\\r\\nsubscribe\\r\\n$4\\r\\nnews\\r\\n:1\\r\\n
    SMEMBERS s<TAB>*2\\r\\n$1\\r\\na\\r\\n$1\\r\\nb\\r\\n<TAB>sorted (hash table order)

A line is a command, the bytes that came back, and, seldom, how they compare and why. The line
below it, if it begins with a tab, is the reply in RESP3 where that differs. "b> " sends on the
section's connection b; without it, on a. "@read" sends nothing: pushed messages are read. "@raw
text" sends these bytes as they are, "\\(65537 a)" being so many of a letter; "@tidy command" restores a
setting, whatever comes back. "@blocked 2" waits until so many clients are blocked. A reply that ends with "<closed>" was followed by the end of the
connection.
"""
import functools
import re
import socket
import time

NAMED_ESCAPES = {"\\": 92, '"': 34, "r": 13, "n": 10, "t": 9}
ESCAPE_OF = {byte: "\\" + name for name, byte in NAMED_ESCAPES.items()}
ESCAPE = re.compile(r"\\(\([^)]*\)|x..|.?)", re.S)
PLAIN_WORD = re.compile(r"[!-~]+\Z")
CLOSED = b"<closed>"
NUMBER = re.compile(rb"-?\d+(\.\d+)?(e[-+]?\d+)?")
FLOAT_TOLERANCE = 1e-5
DEFINITION_NAMES = (b"index_name", b"index_options", b"index_definition", b"attributes", b"stopwords_list",
                    b"num_docs", b"hash_indexing_failures", b"indexing", b"percent_indexed")
JSON_TOKEN = re.compile(rb'"(?:[^"\\]|\\.)*"|[][{},]|\w+')


# --- text ------------------------------------------------------------------------------------

@functools.cache
def texts_of_bytes(plain):
    return [chr(byte) if byte in plain or (32 <= byte < 127 and byte not in ESCAPE_OF)
            else ESCAPE_OF.get(byte) or f"\\x{byte:02x}" for byte in range(256)]


def escape(data, plain=b'"'):
    """Bytes as text of one line; those in `plain` need no backslash."""
    return data.decode("latin-1").translate(texts_of_bytes(plain))


@functools.cache
def escaped(name):
    """The text that a backslash and `name` stand for."""
    if name.startswith("("):
        count, letter = name[1:-1].split(" ")
        return letter * int(count)
    return chr(int(name[1:], 16) if name.startswith("x") else NAMED_ESCAPES[name])


def unescape(text):
    parts = ESCAPE.split(text)
    parts[1::2] = map(escaped, parts[1::2])
    return "".join(parts).encode("latin-1")


def split_words(text):
    """The words of a command as redis-cli takes them: blanks separate, double quotes group."""
    words = []
    for match in re.finditer(r'"((?:[^"\\]|\\.)*)"(?=\s|$)|(\S+)', text):
        quoted, bare = match.groups()
        if bare is not None and (bare.startswith('"') or "\\" in bare):
            raise ValueError("quotes: " + text)
        words.append(unescape(quoted) if quoted is not None else bare.encode("latin-1"))
    return words


def join_words(words):
    def one(word):
        text = word.decode("latin-1")
        if PLAIN_WORD.match(text) and '"' not in text and "\\" not in text:
            return text
        return '"' + escape(word, b"") + '"'
    return " ".join(map(one, words))


# --- sections --------------------------------------------------------------------------------

class Line:
    """One exchange: what is sent on which connection, what came back, how it compares."""

    def __init__(self, text, comparison="", number=0):
        self.text = text
        self.comparison = comparison
        self.number = number  # in its file
        self.replies = {}  # by protocol
        match = re.match(r"([a-z])> (.*)", text, re.S)
        self.client, self.command = match.groups() if match else ("a", text)

    def is_tidy(self):
        return self.command.startswith("@tidy ")

    def blocked(self):
        """How many blocked clients are waited for; None: it is a command."""
        return int(self.command.split()[1]) if self.command.startswith("@blocked ") else None

    def request(self):
        """The bytes to send."""
        if self.command == "@read" or self.blocked():
            return b""
        if self.command.startswith("@raw "):
            return unescape(self.command[len("@raw "):])
        words = split_words(self.command.removeprefix("@tidy "))
        return (b"*%d\r\n" % len(words)
                + b"".join(b"$%d\r\n%s\r\n" % (len(word), word) for word in words))


class Section:
    def __init__(self, title):
        self.title = title
        self.protocols = []
        self.lines = []


def write(path, sections, preface):
    with open(path, "w", encoding="ascii") as file:
        file.write("".join(f"# {line}\n" for line in preface))
        for section in sections:
            file.write(f"\n@ {section.title}\n")
            file.write(f"@ protocols {' '.join(map(str, section.protocols))}\n")
            for line in section.lines:
                first, *others = (escape(line.replies[protocol]) for protocol in section.protocols)
                fields = [line.text, first] + [line.comparison] * bool(line.comparison)
                file.write("\t".join(fields) + "\n")
                for other in others:
                    if other != first:
                        file.write(f"\t{other}\n")


def read(path):
    """The sections of a file."""
    sections = []
    with open(path, encoding="ascii") as file:
        for number, text in enumerate(file, 1):
            text = text.rstrip("\n")
            if text.startswith("#") or not text:
                continue
            if text.startswith("@ protocols "):
                sections[-1].protocols = [int(word) for word in text.split()[2:]]
            elif text.startswith("@ "):
                sections.append(Section(text[2:]))
            elif text.startswith("\t"):
                sections[-1].lines[-1].replies[3] = unescape(text[1:])
            else:
                command, reply, *comparison = text.split("\t")
                line = Line(command, comparison[0] if comparison else "", number)
                line.replies = dict.fromkeys(sections[-1].protocols, unescape(reply))
                sections[-1].lines.append(line)
    return sections


# --- replies ---------------------------------------------------------------------------------

class Incomplete(Exception):
    pass


def parse(data, at=0):
    """(value, end) of the reply at `at`; a value is (type byte, contents)."""
    end = data.find(b"\r\n", at)
    if end < 0:
        raise Incomplete
    kind, line = data[at:at + 1], data[at + 1:end]
    at = end + 2
    if kind in b"$=!" and line != b"-1":
        size = int(line)
        if len(data) < at + size + 2:
            raise Incomplete
        return (kind, data[at:at + size]), at + size + 2
    if kind in b"*%~>|" and line != b"-1":
        elements = []
        for _ in range(int(line) * (2 if kind in b"%|" else 1)):
            element, at = parse(data, at)
            elements.append(element)
        return (kind, elements), at
    if kind not in b"+-:_,#($*":
        raise ValueError(f"no reply: {data[at:at + 40]!r}")
    return (kind, line), at


def parse_all(data):
    """All complete replies in `data`, and the offset behind them."""
    values, at = [], 0
    while at < len(data):
        try:
            value, at = parse(data, at)
        except Incomplete:
            break
        values.append(value)
    return values, at


class Client:
    """A connection that reads whole replies."""

    def __init__(self, address, protocol, timeout=10.0):
        self.socket = socket.create_connection(address, timeout=timeout)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.timeout = timeout
        self.closed = False
        self.pending = b""  # received, not yet given out
        if protocol == 3:
            self.ask("HELLO 3")

    def ask(self, command):
        """The bytes of the one reply to a command."""
        self.send(Line(command).request())
        return self.receive(1)

    def send(self, data):
        try:
            self.socket.sendall(data)
        except OSError:
            self.closed = True

    def fetch(self, timeout):
        """Adds what arrives within the time to `pending`; False if nothing did."""
        if self.socket.gettimeout() != timeout:
            self.socket.settimeout(timeout)
        try:
            more = self.socket.recv(1 << 16)
        except (TimeoutError, BlockingIOError):
            return False
        except OSError:
            more = b""
        if not more:
            self.closed = True
            return False
        self.pending += more
        return True

    def receive(self, count, settle=None, expect_end=False):
        """The bytes of `count` replies, or fewer when the time is over; with `settle`, also what
        arrives until so many silent seconds; with `expect_end`, all until the other side closes."""
        values, end = parse_all(self.pending)
        while (expect_end or len(values) < count) and not self.closed and self.fetch(self.timeout):
            values, end = parse_all(self.pending)
        while settle and not self.closed and self.fetch(settle):
            values, end = parse_all(self.pending)
        if not settle and not expect_end and len(values) > count:
            end = len(self.pending)  # more than expected: a difference that has to be seen
        if self.closed:
            end = len(self.pending)
        data, self.pending = self.pending[:end], self.pending[end:]
        return data + CLOSED * self.closed

    def wait_for_blocked(self, count):
        """How many clients are blocked, as a reply: `count`, or what there is when time is over."""
        end = time.monotonic() + self.timeout
        while True:
            blocked = int(re.search(rb"blocked_clients:(\d+)", self.ask("INFO clients"))[1])
            if blocked == count or time.monotonic() > end:
                return b":%d\r\n" % blocked
            time.sleep(0.0005)

    def close(self):
        self.socket.close()


# --- comparing -------------------------------------------------------------------------------
#
# How a reply compares, in the third field: a word, perhaps a number, and the reason.
#
#     sorted          the elements of each array or set, in any order
#     sorted pairs    the same of a flat array or map of pairs
#     scan            [cursor, elements]: the elements in any order
#     scan pairs      [cursor, elements]: the pairs in any order
#     without KEY...  maps (flat arrays in RESP2) without these keys and their values
#     messages        pushed messages in any order
#     near N          integers may differ by N
#     integers        integers (also within texts) are not compared
#     shape           types and counts only
#     members         a string with a JSON object: its members in any order
#     floats          doubles, and strings that are numbers, may differ by 1e-5 of the larger of 1 and the number
#     error           any error
#     syntax-error    an error that begins with "Syntax error"
#     definition      FT.INFO: all names in their order, but only the values that are not statistics
#     vinfo           VINFO without the level of the graph and the internal ids

def sort_key(value):
    return repr(value)


def sort_elements(value, pairs):
    kind, contents = value
    if not isinstance(contents, list):
        return value
    if not pairs:
        return kind, sorted((sort_elements(element, False) for element in contents), key=sort_key)
    if contents and all(element[0] == b"*" for element in contents):  # RESP3: pairs are arrays
        return kind, sorted(contents, key=sort_key)
    if len(contents) % 2 != 0:
        return value
    couples = list(zip(contents[::2], contents[1::2], strict=True))
    return kind, sorted(couples, key=sort_key)


def sort_scan(value, pairs):
    kind, contents = value
    if kind != b"*" or len(contents) != 2:
        return value
    return kind, [contents[0], sort_elements(contents[1], pairs)]


def blur_integers(value):
    kind, contents = value
    if isinstance(contents, list):
        return kind, [blur_integers(element) for element in contents]
    if kind in b":$=+":
        return kind, re.sub(rb"-?\d+", b"N", contents)
    return value


def without(value, *keys):
    kind, contents = value
    if not isinstance(contents, list):
        return value
    contents = [without(element, *keys) for element in contents]
    for key in keys:
        at = next((at for at in range(0, len(contents) - 1, 2) if contents[at] in ((b"$", key), (b"+", key))), None)
        if at is not None:
            del contents[at:at + 2]
    return kind, contents


def shape(value):
    kind, contents = value
    return (kind, [shape(element) for element in contents]) if isinstance(contents, list) else kind


def sort_members(value):
    """Keeps the text of each member, so that numbers, escapes and indentation still compare."""
    kind, text = value
    if kind != b"$" or not text.startswith(b"{") or not text.endswith(b"}"):
        return value
    members, start, depth, last_end = [], 1, 0, 1
    for token in JSON_TOKEN.finditer(text, 1, len(text) - 1):
        depth += (token[0] in b"[{") - (token[0] in b"]}")
        last_end = token.end()
        if depth == 0 and token[0] == b",":
            members.append(text[start:token.start()])
            start = token.end()
    return kind, (sorted([*members, text[start:last_end]]), text[last_end:])


def is_near(expected, got, distance):
    if expected[0] != got[0]:
        return False
    if isinstance(expected[1], list):
        return (len(expected[1]) == len(got[1])
                and all(is_near(*pair, distance) for pair in zip(expected[1], got[1])))
    if expected[0] == b":":
        return abs(int(expected[1]) - int(got[1])) <= distance
    return expected == got


def has_near_floats(expected, got):
    if expected[0] != got[0] or isinstance(expected[1], list) != isinstance(got[1], list):
        return False
    if isinstance(expected[1], list):
        return len(expected[1]) == len(got[1]) and all(map(has_near_floats, expected[1], got[1]))
    if expected[0] in b"$," and NUMBER.fullmatch(expected[1]) and NUMBER.fullmatch(got[1]):
        number = float(expected[1])
        return abs(number - float(got[1])) <= FLOAT_TOLERANCE * max(1, abs(number))
    return expected == got


def error_start(value, size):
    kind, contents = value
    return (kind, contents[:size]) if kind == b"-" else value


def without_statistics(value):
    kind, contents = value
    if not isinstance(contents, list):
        return value
    return kind, [element if at % 2 == 0 or contents[at - 1][1] in DEFINITION_NAMES else None
                  for at, element in enumerate(contents)]


NORMAL_FORMS = {
    "sorted": lambda value: sort_elements(value, False),
    "sorted pairs": lambda value: sort_elements(value, True),
    "scan": lambda value: sort_scan(value, False),
    "scan pairs": lambda value: sort_scan(value, True),
    "integers": blur_integers,
    "shape": shape,
    "members": sort_members,
    "error": lambda value: error_start(value, 0),
    "syntax-error": lambda value: error_start(value, len("Syntax error")),
    "definition": without_statistics,
    "vinfo": lambda value: without(value, b"max-level", b"vset-uid", b"hnsw-max-node-uid"),
}


def equal(comparison, expected, got):
    """Whether two replies compare as equal in the way the corpus line says."""
    if expected == got or not comparison:
        return expected == got
    how, reason = re.fullmatch(r"(.*?) \((.+)\)", comparison).groups()
    assert reason, comparison
    if expected.endswith(CLOSED) != got.endswith(CLOSED):
        return False
    try:
        one, end_one = parse_all(expected.removesuffix(CLOSED))
        other, end_other = parse_all(got.removesuffix(CLOSED))
    except ValueError:
        return False
    if len(one) != len(other):
        return False
    if how == "messages":
        return sorted(one, key=sort_key) == sorted(other, key=sort_key)
    if how.startswith("without "):
        keys = how.encode().split()[1:]
        return [without(value, *keys) for value in one] == [without(value, *keys) for value in other]
    if how == "floats":
        return all(map(has_near_floats, one, other))
    if how.startswith("near "):
        return all(is_near(*pair, int(how.split()[1])) for pair in zip(one, other))
    return [NORMAL_FORMS[how](value) for value in one] == [NORMAL_FORMS[how](value)
                                                           for value in other]
