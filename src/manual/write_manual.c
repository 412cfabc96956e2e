/* write_manual.c: the manual pages, written while Hamok is built: hamok-server(1) from what the
 * server says to --help, the tools' pages likewise, hamok.conf(5) from the table of directives
 * (src/server/config/config_rows.h) and from what each is for (sections.h). So no page can name a
 * directive, a default or a bound that the server does not have.
 *
 * usage: write_manual server HELP   HELP: a file with the server's answer to --help
 *        write_manual tool HELP     HELP: the same of a program in src/tools
 *        write_manual conf
 *        write_manual rows          the directives as a table, for tests/purity/directives.py
 *        write_manual descriptions  the contents of hamok.conf(5) as a table, for the same
 *        write_manual check         which directives lack a summary; status 1 if any */
#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "src/manual/sections.h"
#include "src/server/config/config_lines.h"

/* Either a title, or a directive with what it is for. */
struct line {
    const char *title;
    enum config_id id;
    const char *summary;
};

#define TITLE_LINE(text) {.title = (text)},
#define DIRECTIVE_LINE(symbol, text) {.id = CONFIG_##symbol##_ROW, .summary = (text)},
static const struct line lines[] = {MANUAL_SECTIONS(TITLE_LINE, DIRECTIVE_LINE)};

static bool works(enum config_id id) {
    return config_rows[id].note == NULL;
}

static bool is_summarized(enum config_id id) {
    for (size_t i = 0; i < COUNT_OF(lines); i++)
        if (lines[i].title == NULL && lines[i].id == id) return true;
    return false;
}

/* --- roff ------------------------------------------------------------------------------------ */

/* Text as it is: no hyphen becomes a dash, no character at the start of a line a request. */
static void put(const char *text) {
    bool line_starts = true;
    for (const char *at = text; *at != '\0'; at++) {
        if (line_starts && (*at == '.' || *at == '\'')) fputs("\\&", stdout);
        line_starts = *at == '\n';
        switch (*at) {
        case '\\':
            fputs("\\e", stdout);
            break;
        case '-':
            fputs("\\-", stdout);
            break;
        case '~':
            fputs("\\(ti", stdout);
            break;
        default:
            putchar(*at);
        }
    }
}

static void put_heading(const char *name, int section, const char *about) {
    printf(
        ".\\\" Written by src/manual/write_manual.c.\n.TH \"%s\" %d \"\" \"Hamok %s\"\n.SH NAME\n",
        name, section, HAMOK_VERSION);
    put(name);
    fputs(" \\- ", stdout);
    put(about);
    puts("\n.nh\n.ad l"); /* names with hyphens stay whole */
}

static void put_section(const char *title) {
    fputs(".SH \"", stdout);
    for (const char *at = title; *at != '\0'; at++)
        putchar(toupper((unsigned char)*at));
    puts("\"");
}

static void put_paragraph(const char *text) {
    puts(".PP");
    put(text);
    putchar('\n');
}

static void put_item(const char *name, const char *text) {
    fputs(".TP\n.B ", stdout);
    put(name);
    putchar('\n');
    if (text == NULL) return;
    put(text);
    putchar('\n');
}

/* --- hamok-server(1) ------------------------------------------------------------------------- */

/* Writes the heading from the first line, "NAME: summary", and returns the rest. NULL on failure.
 */
static FILE *open_help(const char *path) {
    char name[64], about[256];
    FILE *help = fopen(path, "re");
    if (help != NULL && fscanf(help, "%63[a-z-]: %255[^\n]", name, about) == 2) {
        if (about[strlen(about) - 1] == '.') about[strlen(about) - 1] = '\0';
        put_heading(name, 1, about);
        return help;
    }
    if (help != NULL) fclose(help);
    fprintf(stderr, "write_manual: %s does not begin with 'NAME: summary'\n", path);
    return NULL;
}

/* The server's --help has parts that begin with "Title:". Their lines keep their columns: only what
 * the first one is moved in by is taken away. */
static void put_help(FILE *help) {
    char *text = NULL;
    size_t capacity = 0, margin = 0;
    const char *between = "";
    while (getline(&text, &capacity, help) >= 0) {
        text[strcspn(text, "\n")] = '\0';
        if (strncmp(text, "See man ", strlen("See man ")) == 0) continue;
        char *rest = text;
        size_t title = strcspn(text, ":");
        if (text[0] != ' ' && text[title] == ':') {
            text[title] = '\0';
            fputs(between, stdout);
            put_section(strcmp(text, "Usage") == 0 ? "Synopsis" : text);
            puts(".nf");
            between = ".fi\n";
            rest = text + title + 1;
            margin = title + 1;
        }
        size_t spaces = strspn(rest, " ");
        if (rest[spaces] == '\0') {
            margin = 0;
            continue;
        }
        if (rest != text) margin += spaces;
        if (margin == 0) margin = spaces;
        put(rest + (spaces < margin ? spaces : margin));
        putchar('\n');
    }
    fputs(between, stdout);
    free(text);
}

static bool write_server_page(const char *path) {
    FILE *help = open_help(path);
    if (help == NULL) return false;
    put_help(help);
    fclose(help);
    put_section("Description");
    put("hamok-server works with any Redis client. A single process replaces a standalone Redis. "
        "Three or five processes form a Raft cluster, in which every node accepts every command "
        "and a write is acknowledged only after a majority has it on disk.\n");
    put_paragraph("Every configuration directive is also a command-line option: two dashes and its "
                  "name, followed by its values. Options override the configuration file. See "
                  "hamok.conf(5) for the directives.");
    put_paragraph("If it is started as redis-server or valkey-server, --version prints a line in "
                  "that program's format, with the Redis version that a new cluster reports.");
    put_section("Offline tools");
    put_item("--check-config",
             "Print the errors and warnings of a start with this configuration on this machine, "
             "and exit with status 0 or 1. It loads no data, leaves no file behind and listens on "
             "no port, so it is safe beside a running node.");
    put_item("--export FILE",
             "Load the snapshot and the Raft log of the node in --dir, and write its data "
             "to FILE in RDB format, or to standard output if FILE is -. The data directory is "
             "only read, and the node may be running. --until (Unix time or ISO 8601), "
             "--until-index and --before stop at an earlier time, log entry or command, for a "
             "point-in-time restore or to save the intact part of a corrupt log. The directive "
             "raft-history determines how far back they reach. --restore-point stops at a cut "
             "of CLUSTER BACKUP, which is one moment on all shards. --skip omits commands that "
             "crash the export.");
    put_item("--list",
             "Print the period that the node in --dir can restore, and each FLUSHALL, FLUSHDB and "
             "SWAPDB in it, with the --before option that makes an export stop before it. It also "
             "prints the restore points of CLUSTER BACKUP.");
    put_item("--recover",
             "Turn the stopped node in --dir, the survivor of a lost quorum, into a new cluster of "
             "one node. Acknowledged writes may be lost. It changes nothing unless --confirm names "
             "the last index, which it prints.");
    put_item("--supersede ID",
             "With --recover: nodes of the old cluster stop serving when they reach the recovered "
             "one. ID is the first 16 digits of the old cluster's ID. hamok recover uses it.");
    put_item("--print-secret FILE", "Print the secret in FILE, as requirepass-file would read it.");
    put_item("--print-config FILE [witness]",
             "Check the form of a configuration file, and print it with lower-case names, single "
             "spaces and line feeds. For a witness, leave out the directives that only data nodes "
             "need.");
    put_item("--print-directive NAME FILE...",
             "Print the last value of a directive in these files, or in the directives that follow "
             "them. It does not read included files. The exit status is 1 if there is no value.");
    put_item(
        "--check-dump FILE",
        "Verify the RDB file FILE without keeping its keys. Print their number, an estimate of "
        "their memory, and the users and feeds that a restore would leave out. Function libraries "
        "are run, within --lua-memory and --memory-limit.");
    put_item(
        "--convert-dump IN OUT",
        "Convert the RDB file IN for another server and write it to OUT. A dump needs this if "
        "it has vector sets, or hash fields with an expiry. --for redis-8 keeps both, and adds "
        "the links that Redis needs in vector sets. --for valkey keeps the expiry in the format of "
        "Valkey 9. --for redis-7.0 drops it, for Redis 7.0 and 7.2 and Valkey 7 and 8. "
        "--keep-modules json, bloom, search, timeseries or all names the modules that the "
        "server has, and "
        "--drop-modules leaves out the keys of all others. Without search, the indexes are "
        "left out, and the commands that create them are printed.");
    put_item("--merge-dumps OUT IN...",
             "Merge the RDB files of all shards of one backup into the new file OUT, which a "
             "single group or a Redis server loads. hamok-backup --merge runs this.");
    put_section("Signals");
    put_item("SIGTERM, SIGINT",
             "Shut down gracefully: a leader transfers leadership, and clients receive their "
             "pending replies. A second signal makes the process exit immediately.");
    put_item("SIGHUP", "Reload the TLS certificates and keys.");
    put_paragraph("As process 1 of a container, the server handles these signals, reaps orphaned "
                  "processes and ignores daemonize. It needs no init program.");
    put_section("Exit status");
    put_item("0", "The server was shut down on request.");
    put_item("1", "The server failed to start or had a fatal error. It reports the reason on "
                  "standard error or in the server log.");
    put_item("78", "Instead of 1, only if the environment variable HAMOK_EX_CONFIG is set: a "
                   "directive is wrong, so a restart would fail again.");
    put_section("See also");
    puts(".BR hamok (1),\n.BR hamok.conf (5),\n.BR hamok\\-init (1),\n.BR hamok\\-backup (1),\n"
         ".BR redis\\-cli (1)");
    return true;
}

/* --- The tools' pages ------------------------------------------------------------------------- */

/* A tool's --help has "usage: SYNOPSIS", further synopses aligned with that one, indented options
 * with two spaces before their text, and paragraphs, which may end with an indented example. The
 * synopsis of a command of `hamok` begins a subsection. `column` is where the current item's text
 * begins, so that a line that is indented as far continues it. It is 0 outside of an item. */
static void put_tool_line(char *text, size_t *column, bool *is_synopsis) {
    static const char usage[] = "usage: ";
    size_t indent = strspn(text, " ");
    bool is_usage = strncmp(text, usage, strlen(usage)) == 0;
    if (is_usage) put_section("Synopsis");
    if (is_usage || (*is_synopsis && indent == strlen(usage))) {
        *is_synopsis = true;
        put(text + strlen(usage));
        puts("\n.br");
        return;
    }
    if (*is_synopsis) put_section("Description");
    char *gap = indent > 0 ? strstr(text + indent, "  ") : NULL;
    if (gap != NULL) {
        *column = (size_t)(gap - text) + strspn(gap, " ");
        *gap = '\0';
        if (indent > 2) puts(".RS");
        put_item(text + indent, text + *column);
        if (indent > 2) puts(".RE");
    } else if (text[0] == '\0') {
        *column = SIZE_MAX; /* The next line begins a paragraph. */
    } else if (*column == SIZE_MAX && strncmp(text, "hamok ", strlen("hamok ")) == 0) {
        fputs(".SS ", stdout);
        put(text);
        putchar('\n');
    } else if (*column == 0 && indent > 0) {
        puts(".PP\n.nf");
        put(text + indent);
        puts("\n.fi");
    } else {
        if (indent < *column) {
            puts(".PP");
            *column = 0;
        }
        put(text + indent);
        putchar('\n');
    }
    *is_synopsis = false;
}

static bool write_tool_page(const char *path) {
    FILE *help = open_help(path);
    if (help == NULL) return false;
    char *text = NULL;
    size_t capacity = 0, column = 0;
    bool is_synopsis = false;
    while (getline(&text, &capacity, help) >= 0) {
        text[strcspn(text, "\n")] = '\0';
        put_tool_line(text, &column, &is_synopsis);
    }
    free(text);
    fclose(help);
    put_section("See also");
    puts(".BR hamok\\-server (1)");
    return true;
}

/* --- hamok.conf(5) --------------------------------------------------------------------------- */

static void append_range(struct buffer *text, const struct config_row *row) {
    bool has_top =
        row->maximum != INT64_MAX && row->maximum != INT32_MAX && row->maximum != UINT32_MAX;
    buffer_append_format(text, "a %s", row->kind == CONFIG_INTEGER ? "number" : "size");
    if (has_top)
        buffer_append_format(text, " from %lld to %lld", (long long)row->minimum,
                             (long long)row->maximum);
    else if (row->minimum != INT32_MIN)
        buffer_append_format(text, " of at least %lld", (long long)row->minimum);
}

static void append_choices(struct buffer *text, const struct config_choice *choice) {
    for (const char *before = ""; choice->name != NULL; choice++) {
        buffer_append_format(text, "%s%s", before, choice->name);
        before = choice[1].name != NULL && choice[2].name == NULL ? " or " : ", ";
    }
}

/* A C string such as "a number from 0 to 65535". It is empty for free text. */
static struct buffer accepted_values(const struct config_row *row) {
    struct buffer text = {0};
    switch (row->kind) {
    case CONFIG_INTEGER:
    case CONFIG_MEMORY:
        if (row != &config_rows[CONFIG_RENAME_COMMAND_ROW]) append_range(&text, row);
        break;
    case CONFIG_MEMORY_OR_PERCENT:
        buffer_append_format(&text, "a size or a percentage");
        break;
    case CONFIG_REAL:
        buffer_append_format(&text, "a number from 0 on");
        break;
    case CONFIG_FRACTION:
        buffer_append_format(&text, "a number above 0 and below 1");
        break;
    case CONFIG_OCTAL:
        buffer_append_format(&text, "an octal number");
        break;
    case CONFIG_BOOLEAN:
        buffer_append_format(&text, "yes or no");
        break;
    case CONFIG_CHOICE:
        append_choices(&text, row->choices);
        break;
    case CONFIG_EVENTS:
    case CONFIG_MODULES:
    case CONFIG_TEXT:
    case CONFIG_LIST:
        break;
    }
    buffer_append_byte(&text, '\0');
    return text;
}

/* A C string. */
static struct buffer default_value(enum config_id id) {
    struct buffer text = {0};
    if (id != CONFIG_RENAME_COMMAND_ROW) config_print_default(id, &text);
    buffer_append_byte(&text, '\0');
    return text;
}

/* "Takes a number from 0 to 65535 (default: 6379)." Of a free text the default alone, if any. */
static void put_values(enum config_id id) {
    struct buffer values = accepted_values(&config_rows[id]), standard = default_value(id);
    if (values.data[0] != '\0') {
        fputs("Takes ", stdout);
        put(values.data);
        fputs(" (default: ", stdout);
        put(standard.data);
        puts(").");
    } else if (standard.data[0] != '\0') {
        fputs("Default: \"", stdout);
        put(standard.data);
        puts("\".");
    }
    buffer_clear(&values);
    buffer_clear(&standard);
}

static void put_directive(enum config_id id, const char *summary) {
    const struct config_row *row = &config_rows[id];
    put_item(row->name, summary);
    put_values(id);
    if ((row->flags & CONFIG_CLUSTER) != 0)
        puts("Cluster setting: after an edit of the file, a restart changes it on all nodes.");
    if ((row->flags & CONFIG_PROTECTED) != 0)
        puts("Protected: see enable\\-protected\\-configs.");
    else if ((row->flags & CONFIG_MUTABLE) != 0 && (row->flags & CONFIG_AT_START) == 0)
        puts("Can be changed with CONFIG SET.");
    if (row->alias != NULL) {
        fputs("Alias: ", stdout);
        put(row->alias);
        puts(".");
    }
}

static bool is_refused(enum config_id id) {
    return (config_rows[id].flags & CONFIG_REFUSED) != 0;
}

static bool share_a_reason(enum config_id a, enum config_id b) {
    return !works(a) && !works(b) && is_refused(a) == is_refused(b) &&
           strcmp(config_rows[a].note, config_rows[b].note) == 0;
}

/* Those that do not work, by reason: each reason once, where its first directive stands. */
static void put_reasons(bool refused) {
    for (enum config_id id = 0; id < CONFIG_ROW_COUNT; id++) {
        enum config_id first = 0;
        while (first < id && !share_a_reason(first, id))
            first++;
        if (works(id) || is_refused(id) != refused || first < id) continue;
        struct buffer names = {0};
        for (enum config_id same = id; same < CONFIG_ROW_COUNT; same++)
            if (share_a_reason(id, same))
                buffer_append_format(&names, "%s%s", same == id ? "" : ", ",
                                     config_rows[same].name);
        buffer_append_byte(&names, '\0');
        put_item(names.data, config_rows[id].note);
        buffer_clear(&names);
    }
}

/* Directives that are no rows: the reader of files knows why it refuses them. */
static void put_unknown(void (*put_one)(const char *name, const char *reason)) {
    static const char *const names[] = {"loadmodule", "sentinel"};
    struct config config;
    config_init(&config);
    for (size_t i = 0; i < COUNT_OF(names); i++) {
        struct config_words words = {0};
        struct buffer error = {0};
        if (config_read_line(&config, bytes_of_text(names[i]), &words, &error) ==
            CONFIG_LINE_WRONG) {
            buffer_append_byte(&error, '\0');
            put_one(names[i], error.data);
        }
        config_words_clear(&words);
        buffer_clear(&error);
    }
    config_clear(&config);
}

static void write_conf_page(void) {
    put_heading("hamok.conf", 5, "configuration file of hamok-server");
    put_section("Description");
    put("The file has the format of redis.conf: each line contains a directive and its values, and "
        "lines that begin with # are comments. Quote values that contain spaces. Sizes may have "
        "the suffix kb, mb or gb.\n");
    put_paragraph("include FILE reads another file, or all files that match a pattern.");
    put_paragraph(
        "CONFIG GET shows the current values, and CONFIG REWRITE writes them to the file.");
    for (size_t i = 0; i < COUNT_OF(lines); i++) {
        if (lines[i].title != NULL)
            put_section(lines[i].title);
        else if (lines[i].summary != NULL && works(lines[i].id))
            put_directive(lines[i].id, lines[i].summary);
    }
    for (enum config_id id = 0; id < CONFIG_ROW_COUNT; id++)
        if (works(id) && !is_summarized(id)) put_directive(id, NULL);
    put_section("Directives without effect");
    put_reasons(false);
    put_section("Rejected directives");
    put("The server fails at start-up if one of these has a value other than its default, because "
        "ignoring it would be misleading.\n");
    put_reasons(true);
    put_unknown(put_item);
    put_section("See also");
    puts(".BR hamok\\-server (1)");
}

/* --- The tables for tests/purity/directives.py ----------------------------------------------- */

/* The part of docs/reference/configuration.md that applies to a directive. */
static const char *list_of(enum config_id id) {
    uint32_t flags = config_rows[id].flags;
    if (!works(id)) return is_refused(id) ? "REJECTED" : "WITHOUT EFFECT";
    if ((flags & CONFIG_CLUSTER) != 0) return "CLUSTER";
    return (flags & CONFIG_MUTABLE) != 0 && (flags & CONFIG_AT_START) == 0 ? "NODE" : "START-UP";
}

static void put_rejected_row(const char *name, const char *reason) {
    printf("REJECTED\t%s\t%s\n", name, reason);
}

/* One line per directive: list, name and reason, separated by tabs. */
static void write_rows(void) {
    for (enum config_id id = 0; id < CONFIG_ROW_COUNT; id++)
        printf("%s\t%s\t%s\n", list_of(id), config_rows[id].name,
               works(id) ? "" : config_rows[id].note);
    put_unknown(put_rejected_row);
}

/* One line per directive that has an effect, in the order of hamok.conf(5): section, name, alias,
 * list, accepted values, default and summary, separated by tabs. */
static void write_descriptions(void) {
    const char *section = "";
    for (size_t i = 0; i < COUNT_OF(lines); i++) {
        if (lines[i].title != NULL) section = lines[i].title;
        if (lines[i].summary == NULL || !works(lines[i].id)) continue;
        const struct config_row *row = &config_rows[lines[i].id];
        struct buffer values = accepted_values(row), standard = default_value(lines[i].id);
        printf("%s\t%s\t%s\t%s\t%s\t%s\t%s\n", section, row->name,
               row->alias == NULL ? "" : row->alias, list_of(lines[i].id), values.data,
               standard.data, lines[i].summary);
        buffer_clear(&standard);
        buffer_clear(&values);
    }
}

static int check(void) {
    int missing = 0;
    for (enum config_id id = 0; id < CONFIG_ROW_COUNT; id++) {
        if (!works(id) || is_summarized(id)) continue;
        printf("%s: no description in src/manual/sections.h\n", config_rows[id].name);
        missing++;
    }
    printf("%d of %d directives lack a summary\n", missing, (int)CONFIG_ROW_COUNT);
    return missing == 0 ? 0 : 1;
}

int main(int count, char **arguments) {
    const char *page = count > 1 ? arguments[1] : "";
    if (count == 2 && strcmp(page, "check") == 0) return check();
    if (count == 2 && strcmp(page, "conf") == 0) {
        write_conf_page();
        return 0;
    }
    if (count == 2 && strcmp(page, "rows") == 0) {
        write_rows();
        return 0;
    }
    if (count == 2 && strcmp(page, "descriptions") == 0) {
        write_descriptions();
        return 0;
    }
    if (count == 3 && strcmp(page, "server") == 0) return write_server_page(arguments[2]) ? 0 : 1;
    if (count == 3 && strcmp(page, "tool") == 0) return write_tool_page(arguments[2]) ? 0 : 1;
    fprintf(stderr,
            "usage: write_manual server HELP | tool HELP | conf | rows | descriptions | check\n");
    return 2;
}
