"""Every relative link and anchor in the Markdown files resolves, and so does every docs/ path in any file."""
import functools
import os
import pathlib
import re

SOURCE_FOLDERS = (".ci", "base", "docs", "raft", "resp", "scripts", "src", "storages", "tests")
FENCED_CODE = re.compile(r"^ *```.*?^ *```", re.M | re.S)
CODE_SPAN = re.compile(r"`[^`\n]*`")
LINK = re.compile(r"\]\((?![a-z]+:)([^)\s]+)\)")
DOCS_PATH = re.compile(r"(?<![\w/.-])docs/[\w/-]*\w(?:\.\w+)?(?:#[\w-]+)?")
PAGE_IN_C = re.compile(r'"((?:start|operate|reference|internals)/[\w-]+\.md(?:#[\w-]+)?)"')  # the status page's advice


def blank(pattern, text):
    """Removes the matches but keeps the line numbers."""
    return pattern.sub(lambda match: "\n" * match[0].count("\n"), text)


@functools.cache
def anchors(page):
    """The anchors that GitHub generates for the headings. Repeated ones get the suffixes -1, -2 and so on."""
    found = set()
    for heading in re.findall(r"^#+ +(.*)", blank(FENCED_CODE, page.read_text(encoding="utf-8")), re.M):
        slug = re.sub(r"[^\w -]", "", LINK.sub("]", heading).strip().lower()).replace(" ", "-")
        anchor, count = slug, 0
        while anchor in found:
            count += 1
            anchor = f"{slug}-{count}"
        found.add(anchor)
    return found


def resolves(target, folder, own_file):
    name, _, anchor = target.partition("#")
    path = (folder / name).resolve() if name else own_file
    if anchor and path.suffix == ".md":
        return path.is_file() and anchor in anchors(path)
    return path.exists()


def broken_references(root, path):
    """Yields a line of output for each."""
    content = path.read_bytes()
    if b"\0" in content:
        return
    text = content.decode("utf-8", "replace")
    searches = [(DOCS_PATH, text, root)] if "docs/" in text else []
    if path.suffix == ".c":
        searches.append((PAGE_IN_C, text, root / "docs"))
    if path.suffix == ".md":
        searches.append((LINK, blank(CODE_SPAN, blank(FENCED_CODE, text)), path.parent))
    for pattern, searched, folder in searches:
        for match in pattern.finditer(searched):
            target = match[match.lastindex or 0]
            if not resolves(target, folder, path):
                line = searched.count("\n", 0, match.start()) + 1
                yield f"{path.relative_to(root)}:{line}: {target} does not exist"


def source_files(root):
    yield from root.glob("*.md")
    for name in SOURCE_FOLDERS:
        for folder, subfolders, files in os.walk(root / name):
            subfolders[:] = [each for each in subfolders if each not in ("node_modules", "__pycache__")]
            yield from (pathlib.Path(folder, file) for file in files)


def problems_in(root):
    files = (path for path in source_files(root) if path.is_file())
    return sorted({problem for path in files for problem in broken_references(root, path)})
