"""The descriptions in the replies of COMMAND, COMMAND INFO, COMMAND DOCS and HELP. Each server has its own, so they are
neither recorded nor compared. The structure of the replies, their facts and the usage lines of HELP are."""
import re

COMMAND = re.compile(r"COMMAND( (DOCS|INFO)( .*)?)?", re.I)
HELP = re.compile(r"[\w-]+ HELP", re.I)
# What precedes the text: its field's name, or the version of an item of `history`.
FIELD = re.compile(rb"(\r\n(?:summary|complexity|notes|replaced_by)\r\n|\*2\r\n\$\d+\r\n\d+\.\d+\.\d+\r\n)"
                   rb"\$\d+\r\n([^\r]+)\r\n")
INDENTED = re.compile(rb"^\+ +([^\r]*)\r\n", re.M)


def blank_field(match):
    """Of `replaced_by`, the first command stays."""
    command = re.match(rb"`\w+`?", match[2]) if b"replaced_by" in match[1] else None
    text = command[0].rstrip(b"`") + b"`" if command else b"-"
    return b"%s$%d\r\n%s\r\n" % (match[1], len(text), text)


def removed(command, reply):
    """The reply with "-" in each descriptive field, or without the indented lines of HELP."""
    if COMMAND.fullmatch(command):
        return FIELD.sub(blank_field, reply)
    if HELP.fullmatch(command) and (header := re.match(rb"\*(\d+)\r\n", reply)):
        lines, count = INDENTED.subn(b"", reply[header.end():])
        return b"*%d\r\n%s" % (int(header[1]) - count, lines)
    return reply


def texts(command, reply):
    """The descriptions that removed() takes out."""
    found = [text for _, text in FIELD.findall(reply)] if COMMAND.fullmatch(command) else INDENTED.findall(reply)
    return [text.decode() for text in found]
