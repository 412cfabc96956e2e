/* The directives: their table, redis.conf's text, CONFIG SET's errors, CONFIG REWRITE. */
#include <criterion/criterion.h>

#include "src/server/config/config_lines.h"
#include "src/server/config/config_loss.h"
#include "storages/core/structures/setting_rows.h"

static struct config config;

static void begin(void) {
    config_init(&config);
}
static void end(void) {
    config_clear(&config);
}

static const char *text_of(struct buffer *buffer) {
    buffer_append_byte(buffer, '\0');
    buffer->size--;
    return buffer->data;
}

/* Reads a whole text; the error of the first wrong line, or "". */
static const char *read_text(const char *text, struct buffer *error) {
    struct bytes rest = bytes_of_text(text), line;
    struct config_words words = {0};
    error->size = 0;
    while (config_next_line(&rest, &line))
        if (config_read_line(&config, line, &words, error) == CONFIG_LINE_WRONG) break;
    config_words_clear(&words);
    return text_of(error);
}

static const char *value_of(const char *name, struct buffer *out) {
    out->size = 0;
    config_print(&config, config_find(bytes_of_text(name)), out);
    return text_of(out);
}

Test(config, has_rows_that_can_be_found_by_name_and_alias) {
    for (enum config_id id = 0; id < CONFIG_ROW_COUNT; id++) {
        const struct config_row *row = &config_rows[id];
        cr_expect_eq(config_find(bytes_of_text(row->name)), id, "%s", row->name);
        if (row->alias != NULL) cr_expect_eq(config_find(bytes_of_text(row->alias)), id);
        bool silent = (row->flags & (CONFIG_RESTRICTS | CONFIG_REFUSED)) != 0;
        cr_expect(!silent || row->note != NULL, "%s says why", row->name);
    }
    cr_expect_eq(config_find(BYTES("no-such-directive")), CONFIG_ROW_COUNT);
}

Test(config, starts_at_its_defaults, .init = begin, .fini = end) {
    for (enum config_id id = 0; id < CONFIG_ROW_COUNT; id++) {
        cr_expect(config_is_standard(&config, id), "%s", config_rows[id].name);
        cr_expect_not(config.values[id].given);
    }
    cr_expect_eq(CONFIG_NUMBER(&config, PORT), 6379);
    cr_expect_str_eq(CONFIG_STRING(&config, BIND), "* -::*");
}

Test(config_text, splits_lines_as_redis_does) {
    static const struct {
        const char *line;
        int count; /* -1: unbalanced */
        const char *last;
    } cases[] = {
        {"", 0, NULL},
        {"  a  b ", 2, "b"},
        {"a \"b c\"", 2, "b c"},
        {"a \"\\x41\\n\\\"\\q\"", 2, "A\n\"q"},
        {"a 'b \\' \\n'", 2, "b ' \\n"},
        {"a \"\"", 2, ""},
        {"a ''", 2, ""},
        {"a \"b", -1, NULL},
        {"a 'b", -1, NULL},
        {"a \"b\"c", -1, NULL},
        {"a 'b'c", -1, NULL},
        {"a b\"c\"", 2, "bc"},
        {"a \"\\x4\"", 2, "x4"},
    };
    struct config_words words = {0};
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        bool split = config_split(bytes_of_text(cases[i].line), &words);
        cr_expect_eq(split, cases[i].count >= 0, "%s", cases[i].line);
        if (!split) continue;
        cr_expect_eq(words.count, (uint32_t)cases[i].count, "%s", cases[i].line);
        if (cases[i].last != NULL)
            cr_expect(bytes_equal(words.at[words.count - 1], bytes_of_text(cases[i].last)), "%s",
                      cases[i].line);
    }
    config_words_clear(&words);
}

Test(config_text, reads_back_what_it_quotes) {
    static const struct bytes cases[] = {
        {"plain", 5}, {"", 0},   {"two words", 9}, {"a\0b", 3},
        {"\"\\'", 3}, {"#x", 2}, {"\xff\n", 2},
    };
    struct config_words words = {0};
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct buffer line = {0};
        config_quote(&line, cases[i]);
        cr_expect(config_split(buffer_bytes(&line), &words), "case %zu", i);
        cr_expect_eq(words.count, 1, "case %zu", i);
        cr_expect(bytes_equal(words.at[0], cases[i]), "case %zu", i);
        buffer_clear(&line);
    }
    config_words_clear(&words);
}

Test(config, reads_the_values_of_a_file, .init = begin, .fini = end) {
    static const struct {
        const char *text, *name, *value;
    } cases[] = {
        {"# nothing\n\n  port   7001 \n", "port", "7001"},
        {"PORT 7002", "port", "7002"},
        {"bind 127.0.0.1 -::1", "bind", "127.0.0.1 -::1"},
        {"bind \"\"", "bind", ""},
        {"maxmemory 1gb", "maxmemory", "1073741824"},
        {"maxmemory 1G", "maxmemory", "1000000000"},
        {"maxmemory 0012Kb", "maxmemory", "12288"},
        {"maxmemory \"\"", "maxmemory", "0"},
        {"maxmemory gb", "maxmemory", "0"},
        {"maxmemory 18446744073709551615", "maxmemory", "9223372036854775807"},
        {"maxmemory 9999999999gb", "maxmemory", "9223372036854775807"},
        {"maxmemory-clients 20%", "maxmemory-clients", "20%"},
        {"save 900 1\nsave 60 5", "save", "900 1 60 5"},
        {"save \"\"", "save", ""},
        {"save 900 1\nsave", "save", ""},
        {"shutdown-on-sigint nosave force now", "shutdown-on-sigint", "nosave now force"},
        {"unixsocketperm 700", "unixsocketperm", "700"},
        {"unixsocketperm \"\"", "unixsocketperm", "0"},
        {"oom-score-adj-values 900 1 5", "oom-score-adj-values", "900 1 5"},
        {"databases 32", "databases", "32"},
        {"databases 257", "databases", "256"},
        {"client-output-buffer-limit pubsub 1mb 2kb 3", "client-output-buffer-limit",
         "normal 0 0 0 slave 268435456 67108864 60 pubsub 1048576 2048 3"},
        {"client-output-buffer-limit normal 1 2 3\nclient-output-buffer-limit replica 4 5 6",
         "client-output-buffer-limit", "normal 1 2 3 slave 4 5 6 pubsub 1048576 2048 3"},
        {"slave-read-only yes", "replica-read-only", "yes"},
        {"hash-max-ziplist-entries 7", "hash-max-listpack-entries", "7"},
        {"maxmemory-policy allkeys-lru", "maxmemory-policy", "allkeys-lru"},
        {"activedefrag yes", "activedefrag", "yes"},
        {"requirepass \"a b\"", "requirepass", "a b"},
        {"hz 9999", "hz", "500"},
        {"loglevel WARNING", "loglevel", "warning"},
        {"cluster h1:1,h2:2", "cluster", "h1:1,h2:2"},
        {"cluster h1:1 [::1]:2", "cluster", "h1:1,[::1]:2"},
        {"replicaof no one", "replicaof", ""},
    };
    struct buffer error = {0}, out = {0};
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        cr_expect_str_eq(read_text(cases[i].text, &error), "", "%s", cases[i].text);
        cr_expect_str_eq(value_of(cases[i].name, &out), cases[i].value, "%s", cases[i].text);
    }
    buffer_clear(&error);
    buffer_clear(&out);
}

/* What the files that Redis shipped say by themselves, with the values that they have there; each
 * version's has the lines of those before it but for their older names. */
Test(config, starts_with_the_lines_that_each_version_of_redis_ships) {
    static const struct {
        const char *version, *lines;
    } cases[] = {
        {"2.6",
         "daemonize no\npidfile /var/run/redis.pid\nport 6379\ntimeout 0\ntcp-keepalive 0\n"
         "loglevel notice\nlogfile stdout\ndatabases 16\nsave 900 1\nsave 300 10\nsave 60 10000\n"
         "stop-writes-on-bgsave-error yes\nrdbcompression yes\nrdbchecksum yes\n"
         "dbfilename dump.rdb\ndir ./\nslave-serve-stale-data yes\nslave-read-only yes\n"
         "repl-disable-tcp-nodelay no\nslave-priority 100\nappendonly no\nappendfsync everysec\n"
         "no-appendfsync-on-rewrite no\nauto-aof-rewrite-percentage 100\n"
         "auto-aof-rewrite-min-size 64mb\nlua-time-limit 5000\nslowlog-log-slower-than 10000\n"
         "slowlog-max-len 128\nhash-max-ziplist-entries 512\nhash-max-ziplist-value 64\n"
         "list-max-ziplist-entries 512\nlist-max-ziplist-value 64\nset-max-intset-entries 512\n"
         "zset-max-ziplist-entries 128\nzset-max-ziplist-value 64\nactiverehashing yes\n"
         "client-output-buffer-limit normal 0 0 0\n"
         "client-output-buffer-limit slave 256mb 64mb 60\n"
         "client-output-buffer-limit pubsub 32mb 8mb 60\nhz 10\n"
         "aof-rewrite-incremental-fsync yes\n"},
        {"2.8",
         "tcp-backlog 511\nlogfile \"\"\nrepl-diskless-sync no\nrepl-diskless-sync-delay 5\n"
         "appendfilename \"appendonly.aof\"\naof-load-truncated yes\n"
         "latency-monitor-threshold 0\nnotify-keyspace-events \"\"\nhll-sparse-max-bytes 3000\n"},
        {"3.2", "bind 127.0.0.1\nprotected-mode yes\ntcp-keepalive 300\nsupervised no\n"
                "list-max-ziplist-size -2\nlist-compress-depth 0\n"},
        {"4.0", "always-show-logo yes\nlazyfree-lazy-eviction no\nlazyfree-lazy-expire no\n"
                "lazyfree-lazy-server-del no\nslave-lazy-flush no\naof-use-rdb-preamble no\n"},
        {"5.0", "replica-serve-stale-data yes\nreplica-read-only yes\nreplica-priority 100\n"
                "replica-lazy-flush no\nstream-node-max-bytes 4096\nstream-node-max-entries 100\n"
                "client-output-buffer-limit replica 256mb 64mb 60\ndynamic-hz yes\n"
                "rdb-save-incremental-fsync yes\naof-use-rdb-preamble yes\n"},
        {"6.0", "gopher-enabled no\nrdb-del-sync-files no\nrepl-diskless-load "
                "disabled\nacllog-max-len 128\n"
                "lazyfree-lazy-user-del no\njemalloc-bg-thread yes\n"},
        {"6.2", "bind 127.0.0.1 -::1\noom-score-adj no\noom-score-adj-values 0 200 800\n"
                "disable-thp yes\nlazyfree-lazy-user-flush no\n"},
        {"7.0", "set-proc-title yes\nproc-title-template \"{title} {listen-addr} {server-mode}\"\n"
                "repl-diskless-sync yes\nrepl-diskless-sync-max-replicas 0\n"
                "appenddirname \"appendonlydir\"\naof-timestamp-enabled no\n"
                "hash-max-listpack-entries 512\nhash-max-listpack-value 64\n"
                "list-max-listpack-size -2\nzset-max-listpack-entries 128\n"
                "zset-max-listpack-value 64\n"},
    };
    struct buffer error = {0};
    begin();
    for (size_t i = 0; i < COUNT_OF(cases); i++)
        cr_expect_str_eq(read_text(cases[i].lines, &error), "", "%s", cases[i].version);
    end();
    buffer_clear(&error);
}

/* What their rules mean is for test_user_files.c. */
Test(config, takes_lines_about_users, .init = begin, .fini = end) {
    struct buffer error = {0}, out = {0};
    cr_expect_str_eq(read_text("user default on nopass ~* &* +@all\nuser bob \">a b\" (+get ~a)\n"
                               "user bo\n",
                               &error),
                     "");
    cr_expect_str_eq(CONFIG_STRING(&config, USER),
                     "default on nopass ~* &* +@all\nbob \">a b\" (+get ~a)\nbo");
    config_rewrite(&config, NULL, BYTES("user bo off\nport 6379\nuser x\n"), &out);
    cr_expect_str_eq(text_of(&out), "user default on nopass ~* &* +@all\n"
                                    "user bob \">a b\" (+get ~a)\nuser bo\nport 6379\n");
    cr_expect_str_eq(read_text("user bob on\n", &error),
                     "Duplicate user found. A user can only be defined once in config files");
    buffer_clear(&error);
    buffer_clear(&out);
}

Test(config_text, begins_behind_a_mark_and_knows_text_that_is_no_utf8) {
    static const struct {
        struct bytes file;
        const char *line; /* the second one; NULL: refused */
    } cases[] = {
        {BYTES("port 1\nhz 5\n"), "hz 5"},
        {BYTES("\xef\xbb\xbfport 1\r\nhz 5\r\n"), "hz 5"},
        {BYTES("port 1\rhz 5\r"), "hz 5"},
        {BYTES("\xef\xbb\xbfport 1\rhz 5"), "hz 5"},
        {BYTES("# \rport 1\nhz 5"), "hz 5"},
        {BYTES("\0\0\nhz 5"), "hz 5"}, /* zeros are blanks */
        {BYTES("\xff\xfe#\0\n\0"), NULL},
        {BYTES("\xfe\xff\0#\0\n"), NULL},
        {BYTES("\xff\xfe\0\0#\0\0\0"), NULL},
        {BYTES("#\0\n\0"), NULL},
        {BYTES("\0#\0\n"), NULL},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct buffer file = {0};
        struct bytes text, line;
        buffer_append_bytes(&file, cases[i].file);
        bool is_text = config_begin_text(&file, &text);
        cr_expect_eq(is_text, cases[i].line != NULL, "case %zu", i);
        if (is_text) {
            cr_expect(config_next_line(&text, &line) && config_next_line(&text, &line));
            cr_expect(bytes_equal(line, bytes_of_text(cases[i].line)), "case %zu", i);
        }
        buffer_clear(&file);
    }
    struct buffer nothing = {0};
    struct bytes text;
    cr_expect(config_begin_text(&nothing, &text) && text.size == 0);
}

static const char not_a_list_word[] =
    "arguments of a list must not be empty nor hold spaces, quotes or zero bytes";

Test(config, refuses_wrong_lines_and_says_how_to_mend_them, .init = begin, .fini = end) {
    static const struct {
        const char *line, *error;
    } cases[] = {
        {"prot 1", "Bad directive or wrong number of arguments: did you mean 'port'?"},
        {"qqqqqqqqqq 1",
         "Bad directive or wrong number of arguments: no such directive, remove it"},
        {"port", "wrong number of arguments"},
        {"port 1 2", "wrong number of arguments"},
        {"port abc", "argument couldn't be parsed into an integer"},
        {"port 70000", "argument must be between 0 and 65535 inclusive"},
        {"port \"1", "Unbalanced quotes in configuration line"},
        {"appendonly maybe", "argument must be 'yes' or 'no'"},
        {"maxmemory 1xb", "argument must be a memory value"},
        {"maxmemory-clients 200%", "percentage argument must be less or equal to 100"},
        {"loglevel foo",
         "argument(s) must be one of the following: debug, verbose, notice, warning, nothing"},
        {"save 1", "Invalid save parameters"},
        {"client-output-buffer-limit normal 0 0",
         "Wrong number of arguments in buffer limit configuration."},
        {"client-output-buffer-limit foo 0 0 0",
         "Invalid client class specified in buffer limit configuration."},
        {"notify-keyspace-events XYZ", "Invalid event class character. Use 'Ag$lshzxeKEtmdn'."},
        {"rename-command GET", "wrong number of arguments"},
        {"raft-peer-protocol 23", "versions below 24 are not supported: remove this line"},
        {"raft-peer-protocol 26", "argument must be between 24 and 25 inclusive"},
        {"databases 0", "argument must be between 1 and 256 inclusive"},
        {"databases 2147483648", "argument must be between 1 and 256 inclusive"},
        {"p\xc3\xb6rt 1", "Bad directive or wrong number of arguments: the name contains a space, "
                          "a quote or a non-ASCII look-alike character, retype it"},
        {"port\xc2\xa0"
         "7001",
         "Bad directive or wrong number of arguments: the name contains a space, a quote or a "
         "non-ASCII look-alike character, retype it"},
        {"list-max-ziplist-value", "wrong number of arguments"},
        {"user", "wrong number of arguments"},
        {"replicaof h 65536", "give the source's host and port"},
        {"cluster h1", "give the same list on every node, as in --cluster "
                       "10.0.0.1:6379,10.0.0.2:6379,10.0.0.3:6379"},
        {"include", "wrong number of arguments"},
        {"bind 127.0.0.1 \"::1 \"", not_a_list_word},
        {"bind 127.0.0.1 ''", not_a_list_word},
        {"bind 127.0.0.1 'a\"b'", not_a_list_word},
        {"bind \"'a b'\"", not_a_list_word},
        {"bind 127.0.0.1 \"a\\x00\"", not_a_list_word},
        {"cluster \"h1:1, h2:2\" h3:3", not_a_list_word},
        {"dir \"a\\x00b\"", "argument must not hold a zero byte"},
    };
    struct buffer error = {0};
    for (size_t i = 0; i < COUNT_OF(cases); i++)
        cr_expect_str_eq(read_text(cases[i].line, &error), cases[i].error, "%s", cases[i].line);
    buffer_clear(&error);
}

Test(config, takes_passwords_of_any_bytes, .init = begin, .fini = end) {
    struct buffer error = {0}, shown = {0};
    struct config copy;
    cr_expect_str_eq(read_text("requirepass \"a\\x00b\"", &error), "");
    config_init(&copy);
    config_copy(&copy, &config);
    cr_expect(bytes_equal(CONFIG_BYTES(&copy, REQUIREPASS), BYTES("a\0b")));
    config_print(&copy, CONFIG_REQUIREPASS_ROW, &shown);
    cr_expect(bytes_equal(buffer_bytes(&shown), BYTES("a\0b")));
    cr_expect_str_eq(read_text("requirepass \"a\\x00c\"", &error), "");
    cr_expect(!config_is_equal(&copy, &config, CONFIG_REQUIREPASS_ROW));
    config_clear(&copy);
    buffer_clear(&shown);
    buffer_clear(&error);
}

Test(config, refuses_by_client_what_a_file_may_say_without_effect, .init = begin, .fini = end) {
    struct buffer error = {0};
    struct bytes value = BYTES("/etc/cron.d/x");
    cr_expect_not(
        config_assign(&config, CONFIG_DBFILENAME_ROW, CONFIG_FROM_CLIENT, &value, 1, &error));
    cr_expect(
        bytes_equal(buffer_bytes(&error), BYTES("dbfilename can't be a path, just a filename")));
    error.size = 0;
    value = BYTES("10 1 20 2");
    cr_expect(config_assign(&config, CONFIG_SAVE_ROW, CONFIG_FROM_CLIENT, &value, 1, &error));
    cr_expect_str_eq(CONFIG_STRING(&config, SAVE), "10 1 20 2");
    value = BYTES("5 1");
    cr_expect(config_assign(&config, CONFIG_SAVE_ROW, CONFIG_FROM_CLIENT, &value, 1, &error));
    cr_expect_str_eq(CONFIG_STRING(&config, SAVE), "5 1", "a client's list replaces the old one");
    buffer_clear(&error);
}

/* A text that was broken in its middle carries the blanks of its second line. */
Test(config, says_each_reason_in_one_line_without_gaps) {
    for (enum config_id id = 0; id < CONFIG_ROW_COUNT; id++) {
        const char *note = config_rows[id].note;
        if (note == NULL) continue;
        cr_expect(strstr(note, "  ") == NULL && strpbrk(note, "\n\t") == NULL, "%s: '%s'",
                  config_rows[id].name, note);
    }
}

Test(config, rewrites_no_value_that_a_cluster_has_chosen, .init = begin, .fini = end) {
    static const char old[] = "loadmodule redisbloom.so INITIAL_SIZE 400\n";
    struct buffer error = {0}, out = {0};
    cr_assert_str_eq(read_text(old, &error), "");
    cr_assert_eq(CONFIG_NUMBER(&config, BF_INITIAL_SIZE), 400);
    for (enum config_id id = 0; id < CONFIG_ROW_COUNT; id++) { /* as after an upgrade */
        bool is_timing =
            id == CONFIG_RAFT_HEARTBEAT_INTERVAL_ROW || id == CONFIG_RAFT_ELECTION_TIMEOUT_ROW;
        if ((config_rows[id].flags & CONFIG_CLUSTER) != 0 && !config.values[id].given && !is_timing)
            config.values[id].number = config_rows[id].setting_default;
    }
    CONFIG_NUMBER(&config, STANDALONE_STRICT_SCRIPTS) = STRICT_SCRIPTS_YES; /* by a second shard */
    config_rewrite(&config, NULL, bytes_of_text(old), &out);
    cr_expect_str_eq(text_of(&out), old);
    buffer_clear(&error);
    buffer_clear(&out);
}

Test(config, rewrites_its_file_and_keeps_what_people_wrote, .init = begin, .fini = end) {
    static const char old[] = "# mine\nport 7001\ninclude other.conf\ntimeout 5\nport 7002\n"
                              "maxmemory 64mb\nTCP-Keepalive \"300\"\npidfile \"a.pid\"\n"
                              "maxmemory-policy allkeys-lru\nsave 1 1\nsave 2 2\n";
    static const char new[] = "# mine\nport 7005\ninclude other.conf\ntimeout 5\n"
                              "maxmemory 64mb\nTCP-Keepalive \"300\"\npidfile \"a.pid\"\n"
                              "maxmemory-policy allkeys-lru\nsave 1 1\nsave 2 2\n"
                              "# Generated by CONFIG REWRITE\nrequirepass \"a b\"\n";
    struct buffer error = {0}, out = {0}, again = {0};
    struct config_words words = {0};
    struct bytes rest = bytes_of_text(old), line;
    while (config_next_line(&rest, &line))
        cr_expect_neq(config_read_line(&config, line, &words, &error), CONFIG_LINE_WRONG);
    struct bytes port = BYTES("7005"), password = BYTES("a b");
    cr_expect(config_assign(&config, CONFIG_PORT_ROW, CONFIG_FROM_CLIENT, &port, 1, &error));
    cr_expect(
        config_assign(&config, CONFIG_REQUIREPASS_ROW, CONFIG_FROM_CLIENT, &password, 1, &error));
    config_rewrite(&config, NULL, bytes_of_text(old), &out);
    cr_expect_str_eq(text_of(&out), new);
    config_rewrite(&config, NULL, buffer_bytes(&out), &again);
    cr_expect_str_eq(text_of(&again), new, "a second rewrite changes nothing");
    config_words_clear(&words);
    buffer_clear(&error);
    buffer_clear(&out);
    buffer_clear(&again);
}

/* Leaves `config` at its defaults. */
static struct config take_config(const char *text) {
    struct buffer error = {0};
    config.system_memory = 1000 << 20;
    cr_assert_str_eq(read_text(text, &error), "", "%s", text);
    struct config taken = config;
    config_init(&config);
    buffer_clear(&error);
    return taken;
}

static const struct {
    const char *old, *running, *name, *user, *new;
} stored_items[] = {
    {"# a\nhz 5\nTIMEOUT 1\nhz 6\ntimeout 2\n", "timeout 3", "timeout", "",
     "# a\nhz 5\ntimeout 3\nhz 6\n"},
    {"maxmemory 1gb\n", "maxmemory 1024mb", "maxmemory", "", "maxmemory 1gb\n"},
    {"timeout 1\ninclude a\nhz 5\n", "timeout 0", "timeout", "", "include a\nhz 5\ntimeout 0\n"},
    {"hz 5\n", "timeout 0", "timeout", "", "hz 5\n"},
    {"slave-priority 1\n", "replica-priority 2", "replica-priority", "", "replica-priority 2\n"},
    {"save 1 1\nhz 5\nsave 2 2\n", "save 3 3 4 4", "save", "",
     "save \"\"\nsave 3 3\nsave 4 4\nhz 5\n"},
    {"hz 5\n", "save 3 3", "save", "", "hz 5\nsave 3 3\n"},
    {"", "save \"\"", "save", "", "save \"\"\n"},
    {"appendonly no\n", "appendonly yes", "appendonly", "", ""},
    {"raft-secret-file a\n", "raft-secret-file a", "raft-secret", "", "raft-secret-file a\n"},
    {"cluster b:1,a:1\n", "cluster a:1,b:1", "cluster", "", "cluster b:1,a:1\n"},
    {"user a off\nuser ab off\n", "user a on\nuser ab on\nuser c on", "hz", "a",
     "user a on\nuser ab off\n"},
    {"user a off\nuser b off\n", "user c on", "hz", "a", "user b off\n"},
    {"user a off\ninclude b\n", "user a on", "hz", "a", "include b\nuser a on\n"},
    {"user a off\nhz 5\nuser b off\n", "user a on\nuser c on", "user", "",
     "user a on\nhz 5\nuser c on\n"},
};

Test(config, stores_only_the_named_items, .init = begin, .fini = end) {
    for (size_t i = 0; i < COUNT_OF(stored_items); i++) {
        struct config files = take_config(stored_items[i].old);
        struct config running = take_config(stored_items[i].running);
        struct config_items items = {0};
        struct buffer out = {0};
        items.has_row[config_find(bytes_of_text(stored_items[i].name))] = true;
        if (stored_items[i].user[0] != '\0')
            config_items_add_user(&items, bytes_of_text(stored_items[i].user));
        config_rewrite_items(&running, &items, &files, bytes_of_text(stored_items[i].old), &out);
        cr_expect_str_eq(text_of(&out), stored_items[i].new, "row %zu: %s", i, out.data);
        buffer_clear(&out);
        buffer_clear(&items.users);
        config_clear(&files);
        config_clear(&running);
    }
}

Test(config, exports_no_users_and_no_secrets_of_files, .init = begin, .fini = end) {
    struct config running = take_config(
        "rename-command keys \"\"\nrequirepass a\nuser b on\naclfile c\nmaxmemory-policy "
        "allkeys-lru\nannounce d:1\nraft-priority 0\nmasterauth-file e\nraft-secret \"f g\"\nhz "
        "10\n"
        "timeout 5\nmaxmemory 70%\ncluster-enabled yes\ncluster-meet h:1\nactivedefrag yes\n");
    struct buffer out = {0};
    cr_assert(config_assign(&running, CONFIG_MASTERAUTH_ROW, CONFIG_FROM_CLIENT, &BYTES("read"), 1,
                            &out));
    config_export(&running, &out);
    cr_expect_str_eq(text_of(&out),
                     "timeout 5\nmaxmemory 70%\nmasterauth-file e\ncluster-enabled yes\n"
                     "raft-secret \"f g\"\nrename-command keys \"\"\n",
                     "%s", out.data);
    buffer_clear(&out);
    config_clear(&running);
}

/* The node has 100 MB of data, 50 MB of history from two hours, and two replicas. */
static const struct {
    const char *now, *name, *value, *loss;
} losses[] = {
    {"", "maxmemory", "80", "add a unit, as in 80% or 80mb"},
    {"", "maxmemory", "4096", "as in 4096mb"},
    {"", "maxmemory-clients", "5", "5% or 5mb"},
    {"", "maxmemory-clients", "5%", ""},
    {"", "raft-history-max-size", "10", "as in 10mb"},
    {"", "maxmemory", "80%", ""},
    {"", "maxmemory", "101mb", ""},
    {"maxmemory 50mb", "maxmemory", "0", ""},
    {"maxmemory 50mb", "maxmemory", "60mb", ""},
    {"", "maxmemory", "8%", "refuse writes"},
    {"maxmemory 1gb\nmaxmemory-policy allkeys-lru", "maxmemory", "99mb", "would evict keys,"},
    {"maxmemory-policy volatile-ttl", "maxmemory", "99mb", "have an expiry"},
    {"maxmemory 50%", "memory-limit", "150mb", "refuse writes"},
    {"maxmemory 50%", "memory-limit", "500mb", ""},
    {"", "maxmemory-policy", "allkeys-lru", ""},
    {"maxmemory 200mb", "maxmemory-policy", "allkeys-lru", ""},
    {"maxmemory 90mb", "maxmemory-policy", "allkeys-lru", "evict keys"},
    {"maxmemory 90mb\nmaxmemory-policy volatile-lru", "maxmemory-policy", "allkeys-lru", "evict"},
    {"maxmemory 101mb\nmaxmemory-policy allkeys-lru", "maxmemory-policy", "allkeys-lfu", ""},
    {"maxmemory 101mb\nmaxmemory-policy allkeys-lru", "maxmemory-policy", "noeviction", "refuse"},
    {"raft-history 24h", "raft-history", "3h", ""},
    {"raft-history 1h", "raft-history", "90m", ""},
    {"raft-history 24h", "raft-history", "48", "older than 48"},
    {"raft-history 24h", "raft-history", "0", "whole history"},
    {"", "raft-history", "1h", "older than 1h"},
    {"", "raft-history-max-size", "60mb", ""},
    {"", "raft-history-max-size", "40mb", "oldest part"},
    {"", "min-replicas-to-write", "2", ""},
    {"min-replicas-to-write 4", "min-replicas-to-write", "3", ""},
    {"", "min-replicas-to-write", "3", "refuse writes"},
    {"", "timeout", "1", ""},
};

Test(config, describes_what_a_value_would_lose, .init = begin, .fini = end) {
    const struct config_usage usage = {100 << 20, false, true, 50 << 20, 7200 * 1000, 2};
    for (size_t i = 0; i < COUNT_OF(losses); i++) {
        struct config now = take_config(losses[i].now), wanted = take_config(losses[i].now);
        enum config_id id = config_find(bytes_of_text(losses[i].name));
        struct bytes value = bytes_of_text(losses[i].value);
        struct buffer out = {0};
        cr_assert(config_assign(&wanted, id, CONFIG_FROM_CLIENT, &value, 1, &out));
        config_describe_absurdity(&wanted, id, &out);
        if (out.size == 0) config_describe_loss(&now, &wanted, id, &usage, &out);
        cr_expect(strstr(text_of(&out), losses[i].loss) != NULL &&
                      (out.size == 0) == (losses[i].loss[0] == '\0'),
                  "row %zu: %s", i, out.data);
        buffer_clear(&out);
        config_clear(&now);
        config_clear(&wanted);
    }
}
