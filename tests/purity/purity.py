"""The design's direction and purity, checked on sources and on compiled objects.

    base <- resp <- storages <- src/lua <- src        base <- raft <- src

Sources: an include must follow an arrow; modules (foo.h, foo.c, foo_internal.h) must not include
each other in a circle; the pure folders include only headers from a short list of the C library's.
Objects: what a pure folder's compiled code refers to must be defined in a folder it may include, or
stand in the list of C functions below, whose result depends on their arguments alone; and it has
no writable variable. The objects see what macros and inline functions hide from a text search.
"""
import os
import re
import subprocess

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.realpath(__file__))))

# Folder: what it may include besides itself. Longer names first: src/replica is pure, src is not.
DIRECTIONS = {
    "src/replica": ["src/lua", "storages", "resp", "raft", "base"],
    "src/lua": ["storages", "resp", "base"],
    "src/sentinel": ["resp", "base"],
    "src/health": ["base"],
    "src/agent/core": ["resp", "base"],
    "src/agent": ["src/agent/core", "src", "base"],
    "src/admin/core": ["src/health", "base"],
    "src/admin": ["src/admin/core", "src/agent", "src/health", "base"],
    "src/library": [],
    "src": ["src/replica", "src/sentinel", "src/health", "src/lua", "storages", "resp", "raft", "base"],
    "storages": ["resp", "base"],
    "resp": ["base"],
    "raft": ["base"],
    "base": [],
}
PURE = ["base", "resp", "raft", "storages", "src/lua", "src/replica", "src/sentinel", "src/health", "src/admin/core",
        "src/agent/core"]

PURE_HEADERS = set(
    """errno.h float.h inttypes.h limits.h math.h stdarg.h stdbool.h stddef.h stdint.h stdio.h
    stdlib.h string.h emmintrin.h immintrin.h nmmintrin.h smmintrin.h tmmintrin.h xxhash.h""".split()
)
# Headers that one file may have because the rest of the pure code goes through it.
PURE_HEADERS_OF = {
    "base/crc64.c": {"arm_neon.h", "sys/auxv.h"},
    "base/memory.c": {"malloc.h", "jemalloc/jemalloc.h"},
    "base/allocation/mapping.c": {"sys/mman.h"},
    "base/allocation/region.c": {"sys/mman.h"},
    "storages/search/index/text.c": {"libstemmer.h", "utf8proc.h"},
}
# What a whole folder may have besides.
PURE_HEADERS_IN = {"src/lua": {"lua.h", "lauxlib.h", "setjmp.h"}}

# Not here, on purpose: qsort (its algorithm, so the order of equals, depends on the machine's
# memory), tolower and strcasecmp (the locale), libm's functions that are not exactly rounded.
PURE_FUNCTIONS = set(
    """memchr memcmp memcpy memmem memmove memrchr memset strchr strcmp strcpy strcspn strlen
    strncmp strnlen strrchr strspn strstr
    snprintf vsnprintf strtod strtol strtold strtoll strtoul strtoull bsearch
    ceil ceill copysign fabs floor floorl fma fmod fmodl frexp frexpl ldexp ldexpl llrint llround
    lrint lround modf modfl nearbyint rint rintl round roundl sqrt sqrtl trunc truncl
    __errno_location __popcountdi2 __stack_chk_fail _GLOBAL_OFFSET_TABLE_
    XXH3_64bits XXH3_64bits_withSeed XXH3_128bits XXH3_128bits_withSeed XXH64
    XXH3_createState XXH3_freeState XXH3_64bits_reset XXH3_64bits_reset_withSeed
    XXH3_64bits_update XXH3_64bits_digest""".split()
)
# Functions that one object may call, mostly because the rest of the pure code goes through it.
PURE_FUNCTIONS_OF = {
    "base/check.c": {"abort", "fprintf", "fwrite", "fputs", "fflush", "stderr"},
    "base/memory.c": set(
        """abort fprintf fwrite fputs fflush stderr malloc calloc realloc free malloc_usable_size
        mallocx rallocx sdallocx dallocx nallocx aligned_alloc""".split()
    ),
    # What the processor can do: the sum is the same either way.
    "base/crc64.c": {"__cpu_model", "getauxval"},
    "base/allocation/mapping.c": set("mmap mmap64 mremap munmap".split()),
    "base/allocation/region.c": set("mmap mmap64 munmap mprotect madvise".split()),
    "src/replica/memory/control.c": {"__udivti3"},  # the compiler's division of 128-bit integers
    # Their order is total: no two sources compare as equal, nor two keys. sort.h asks for that.
    "base/sort.c": {"qsort"},
    "storages/sorted_set/sorted_set_algebra.c": {"qsort"},
    "src/replica/state/broadcasts.c": {"qsort"},
    # Only to find duplicates among numbers: equal ones cannot be told apart.
    "storages/core/keyspace/allowance.c": {"qsort"},
    # The sorted sources are combined by commutative operations, so their order cannot show.
    "storages/record/bit_operation.c": {"qsort"},
    # Their results may differ between versions, but stay in the node-local search indexes.
    "storages/search/index/text.c": set(
        """sb_stemmer_new sb_stemmer_delete sb_stemmer_stem sb_stemmer_length
        utf8proc_iterate utf8proc_tolower utf8proc_toupper utf8proc_encode_char""".split()
    ),
}

# What a whole folder may call besides: Lua has no state but what lies in its lua_State, and results
# of 128 bits are exact enough to be rounded to the same double everywhere.
PURE_NAMES_IN = {
    "src/lua": re.compile(r"lua[HLKMOS]?_\w+|__real_lua\w+|_setjmp|longjmp|\w+f128|__\w+tf\w*"),
}

# What the compiler turns into instructions, so that no object shows a name.
IMPURE_WORDS = re.compile(
    r"\b(asm|__asm__|__asm|_Thread_local|__thread|_Atomic|__DATE__|__TIME__|__TIMESTAMP__"
    r"|_?_?rdtscp?|__builtin_ia32_rd\w+|_rd(?:rand|seed)\w+|__(?:sync|atomic)_\w+)\b"
)
# It has no instruction and no operand (base/prefetch.h).
EMPTY_ASSEMBLY = '__asm__ volatile("");'
COMMENT_OR_TEXT = re.compile(r"//[^\n]*|/\*.*?\*/|\"(?:\\.|[^\"\\\n])*\"|'(?:\\.|[^'\\\n])*'", re.S)
INCLUDE = re.compile(r"^[ \t]*#[ \t]*include[ \t]*([\"<])([^\">]+)[\">]", re.M)


def folder_of(path):
    """The folder of DIRECTIONS that this path is in, or None."""
    for folder in DIRECTIONS:
        if path.startswith(folder + "/"):
            return folder
    return None


def module_of(path):
    """foo for foo.h and foo.c, and for foo_internal.h, which the files of a large module share."""
    return os.path.splitext(path)[0].removesuffix("_internal")


def source_paths(root):
    """Every .c and .h below the folders of the design, relative to root."""
    for top in ("base", "resp", "raft", "storages", "src"):
        for directory, _, names in os.walk(os.path.join(root, top)):
            for name in sorted(names):
                if name.endswith((".c", ".h")):
                    yield os.path.relpath(os.path.join(directory, name), root)


def read(root, path):
    with open(os.path.join(root, path), encoding="utf-8") as file:
        return file.read()


def resolve(root, path, included):
    """Where a quoted include leads, relative to root; None when there is no such file."""
    for base in (os.path.dirname(path), ""):
        candidate = os.path.normpath(os.path.join(base, included))
        if os.path.isfile(os.path.join(root, candidate)):
            return candidate
    return None


def check_direction(path, target):
    """A complaint, or None: may `path` include `target`?"""
    own, other = folder_of(path), folder_of(target)
    if other is None:
        return f"{path} includes {target}, which is outside the design's folders"
    if other != own and other not in DIRECTIONS[own]:
        return f"{path} includes {target}: {other}/ is not below {own}/"
    return None


def circles(edges):
    """Each circle of the module graph once, as a list of its modules (Tarjan's components)."""
    order, low, stack, found = {}, {}, [], []

    def visit(module):
        order[module] = low[module] = len(order)
        stack.append(module)
        for target in sorted(edges.get(module, ())):
            if target not in order:
                visit(target)
                low[module] = min(low[module], low[target])
            elif target in stack:
                low[module] = min(low[module], order[target])
        if low[module] == order[module]:
            component = stack[stack.index(module):]
            del stack[stack.index(module):]
            if len(component) > 1:
                found.append(component)

    for module in sorted(edges):
        if module not in order:
            visit(module)
    return found


def check_sources(root):
    complaints, edges = [], {}
    for path in source_paths(root):
        text = read(root, path)
        pure = folder_of(path) in PURE
        for mark, included in INCLUDE.findall(text):
            target = resolve(root, path, included)
            if mark == '"' and target is None:
                # Made by the build, or a library's: only the impure part may have such.
                if pure:
                    complaints.append(f"{path} includes {included}, which is not in the tree")
            elif mark == '"':
                complaint = check_direction(path, target)
                if complaint:
                    complaints.append(complaint)
                if module_of(target) != module_of(path):
                    edges.setdefault(module_of(path), set()).add(module_of(target))
            elif pure and included not in (PURE_HEADERS | PURE_HEADERS_OF.get(path, set())
                                           | PURE_HEADERS_IN.get(folder_of(path), set())):
                complaints.append(f"{path} includes <{included}>, which is not for pure code")
        if pure:
            code = COMMENT_OR_TEXT.sub(" ", text.replace(EMPTY_ASSEMBLY, ""))
            for word in sorted(set(IMPURE_WORDS.findall(code))):
                complaints.append(f"{path} uses {word}, which is not for pure code")
    for circle in circles(edges):
        complaints.append("modules include each other in a circle: " + ", ".join(sorted(circle)))
    return complaints


def run(*command):
    return subprocess.run(command, check=True, capture_output=True, text=True).stdout


def symbols(archive):
    """(object, symbol, section or None when undefined) of everything in an archive."""
    member = ""
    for line in run("objdump", "-t", archive).splitlines():
        if line.endswith(("file format elf64-x86-64", "file format elf64-littleaarch64")):
            member = line.split(":")[0]
        match = re.match(r"^[0-9a-f]+ (.{7}) (\S+)\t[0-9a-f]+ +(?:\.\w+ )?(\S+)$", line)
        if match:
            flags, section, name = match.groups()
            # The 6th flag column: d is a section's or file's own symbol, not one of the program's.
            if "d" not in flags and "f" not in flags[6:]:
                yield member, name, None if section == "*UND*" else section


def is_writable(section):
    if section.startswith(".data.rel.ro"):
        return False  # Constant after relocation: tables of names and functions.
    return section == "*COM*" or section.startswith((".data", ".bss", ".tdata", ".tbss"))


def plain(name):
    """memcpy for __memcpy_chk: the fortified form of the same function."""
    match = re.match(r"^__(\w+)_chk$", name)
    return match.group(1) if match else name


def source_at(member, section, offset):
    """The innermost C file at this place in an object. Inline functions of headers count for their callers."""
    frames = run("addr2line", "--functions", "--inlines", "--exe", member, "--section", section, offset)
    for function, path in re.findall(r"^(\w+).*\n(.+\.c):\d", frames, re.M):
        if os.path.basename(os.path.dirname(path)) != "units":
            return os.path.relpath(os.path.realpath(path), ROOT)
        # binutils 2.40 names the unit in place of the first file that has code.
        for _, source in INCLUDE.findall(read(ROOT, path)):
            if re.search(rf"^\w[^;{{}}\n]*\b{function}\([^;]*?\) {{", read(ROOT, source), re.M):
                return source
    return None


def users_in(member, name):
    """The sources whose code in this object refers to the symbol, or None if its line numbers do not tell. An object
    may be compiled from several sources (scripts/write-units)."""
    if not os.path.isabs(member):  # It is stored inside the archive.
        return None
    users, section = set(), None
    for line in run("objdump", "--reloc", member).splitlines():
        if heading := re.fullmatch(r"RELOCATION RECORDS FOR \[(.+)\]:", line):
            section = heading[1]
        elif row := re.fullmatch(rf"([0-9a-f]+) \w+ +{re.escape(name)}(?:[-+]0x\w+)?", line):
            source = source_at(member, section, row[1])
            if source is None:
                return None
            users.add(source)
    return users


def check_objects(archives):
    """archives: {folder: path}. Complaints about what the pure ones refer to and hold."""
    complaints, defined = [], {}
    table = {folder: list(symbols(path)) for folder, path in archives.items()}
    for folder, rows in table.items():
        defined[folder] = {name for _, name, section in rows if section is not None}
    for folder, rows in table.items():
        reachable = set().union(*(defined.get(f, set()) for f in [folder, *DIRECTIONS[folder]]))
        # Meson names the object of sub/file.c sub_file.c.o.
        paths = {path.removeprefix(folder + "/").replace("/", "_"): path
                 for path in PURE_FUNCTIONS_OF if folder_of(path) == folder}
        for member, name, section in rows:
            source = os.path.basename(member).removesuffix(".o")
            path = paths.get(source, f"{folder}/{source}")
            if section is None:
                extra, forms = PURE_NAMES_IN.get(folder), {name, plain(name)}
                if name in reachable or forms & PURE_FUNCTIONS or (extra and extra.fullmatch(name)):
                    continue
                complaints += [f"{user} refers to {name}, which is not for {folder}/"
                               for user in users_in(member, name) or [path]
                               if not forms & PURE_FUNCTIONS_OF.get(user, set())]
            elif is_writable(section):
                complaints.append(f"{path} has a variable that outlives its calls: {name}")
    return sorted(set(complaints))
