"""The reference servers, where the replies of each are stored, and how Hamok is configured to match.

Redis 8 answers most questions of the 7.0 corpus as Redis 7.0 does. Only the replies that differ are
stored again, in redis-8/changes. Those files have the corpus format, and each command is preceded
by its position in its section."""
import os
import re

from harness import build, corpus

DIRECTORY = str(build.TESTS / "corpus")
CHANGES = os.path.join(DIRECTORY, "redis-8", "changes")

# Replies that consist of documentation. They are never recorded from a newer server, because its
# license does not allow copying them.
DOCUMENTATION = re.compile(r"(@tidy )?(\w+ HELP|COMMAND (DOCS|INFO)( .*)?|COMMAND|\w+ DOCTOR)\Z", re.I)


class Reference:
    def __init__(self, name, directory, compatibility, modules="none"):
        self.name = name
        self.directory = directory
        self.hamok_arguments = ["--redis-compatibility", compatibility]
        self.hamok_arguments += ["--enabled-modules", modules] if modules else []

    def path(self, family):
        return os.path.join(self.directory, family + ".corpus")

    def families(self):
        return sorted(name.removesuffix(".corpus") for name in os.listdir(self.directory)
                      if name.endswith(".corpus"))


REDIS_7 = Reference("redis-7.0", DIRECTORY, "7.0")
REDIS_8 = Reference("redis-8", os.path.join(DIRECTORY, "redis-8"), "8")
VALKEY_9 = Reference("valkey-9", os.path.join(DIRECTORY, "valkey-9"), "8")
ALL = (REDIS_7, REDIS_8, VALKEY_9)
# Redis 8.8 with its modules, which Hamok has by default. It is not in ALL, because scripts/record-corpus
# has no questions for it.
MODULES = Reference("modules", os.path.join(DIRECTORY, "modules"), "8", modules=None)
MODULE_DUMPS = Reference("module dumps", os.path.join(MODULES.directory, "dumps"), "8", modules=None)


def identify(address):
    """The reference that the server at this address is, and its name with the exact version."""
    client = corpus.Client(address, 2)
    fields = dict(re.findall(r"(\w+_version):(\S+)", client.ask("INFO server").decode()))
    client.close()
    if "valkey_version" in fields:
        return VALKEY_9, "valkey-server " + fields["valkey_version"]
    version = fields["redis_version"]
    if not version.startswith(("7.0.", "8.")):
        raise ValueError(f"Redis {version} is not a reference server: use 7.0 or 8")
    return REDIS_7 if version.startswith("7.0.") else REDIS_8, "redis-server " + version


def is_documentation(line):
    return DOCUMENTATION.match(line.command) is not None


def has_changed(old, new):
    """Where the newer server waits for more input instead of replying, the old reply stays."""
    if old.is_tidy() or is_documentation(old) or None in new.replies.values():
        return False
    return not all(corpus.equal(old.comparison, reply, new.replies[protocol])
                   for protocol, reply in old.replies.items())


def changes_between(old_sections, new_sections):
    """The lines whose replies differ between two recordings of the same questions."""
    changes = []
    for number, (old, new) in enumerate(zip(old_sections, new_sections, strict=True), 1):
        section = corpus.Section(f"{number}: {old.title}")
        section.protocols = old.protocols
        for position, (old_line, new_line) in enumerate(zip(old.lines, new.lines, strict=True), 1):
            if has_changed(old_line, new_line):
                change = corpus.Line(f"{position}: {old_line.text}")
                change.replies = new_line.replies
                section.lines.append(change)
        if section.lines:
            changes.append(section)
    return changes


def changes_path(family):
    return os.path.join(CHANGES, family + ".corpus")


def numbered(items, label, describe):
    """The item that a label such as "3: GET k" refers to."""
    number, text = label.split(": ", 1)
    if int(number) > len(items) or describe(items[int(number) - 1]) != text:
        raise ValueError(f"redis-8/changes is out of date at '{label}': record this family from Redis 8 again")
    return items[int(number) - 1]


def read_as_redis_8(family):
    """A family of the 7.0 corpus with the replies of Redis 8."""
    sections = corpus.read(REDIS_7.path(family))
    if os.path.exists(changes_path(family)):
        for changed in corpus.read(changes_path(family)):
            section = numbered(sections, changed.title, lambda section: section.title)
            for change in changed.lines:
                numbered(section.lines, change.text, lambda line: line.text).replies = change.replies
    return sections
