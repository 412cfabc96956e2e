/* test_backup.c: the decisions of `hamok backup`, and its reader of RDB files. */
#include <criterion/criterion.h>

#include "src/admin/core/backup_catalog.h"
#include "src/admin/core/text.h"

static bool read_byte(void *context, struct bytes *piece) {
    struct bytes *rest = context;
    *piece = bytes_slice(*rest, 0, 1);
    *rest = bytes_slice(*rest, piece->size, SIZE_MAX);
    return piece->size > 0;
}

static struct dump_scan scan_of(struct bytes file) {
    struct dump_scan scan = {.read = read_byte, .context = &file};
    if (dump_scan_head(&scan)) dump_scan_rest(&scan);
    scan.context = NULL;
    return scan;
}

static struct buffer file_of(struct bytes body) {
    struct buffer file = {};
    struct crc64 crc;
    buffer_append_bytes(&file, body);
    crc64_init(&crc);
    crc64_add(&crc, body);
    buffer_append_u64(&file, crc.sum);
    return file;
}

Test(backup, finds_every_truncation_and_changed_byte) {
    struct buffer file = file_of(BYTES("REDIS0010\372\5ctime\302\0\361Se\372\14raft-cluster\2c1"
                                       "\376\0\373\2\0\0\1k\300\7\4\1h\2\1f\1v\1g\1w\377"));
    struct dump_scan scan = scan_of(buffer_bytes(&file));
    cr_expect(scan.problem == NULL && scan.keys == 2 && scan.head.time_ms == 1700000000000);
    cr_expect_str_eq(scan.head.id, "c1");
    for (size_t i = 0; i < file.size; i++) {
        cr_expect_not_null(scan_of(bytes_of(file.data, i)).problem, "%zu bytes", i);
        file.data[i] ^= 0x41;
        cr_expect_not_null(scan_of(buffer_bytes(&file)).problem, "byte %zu", i);
        file.data[i] ^= 0x41;
    }
    buffer_clear(&file);
}

Test(backup, checks_a_file_with_an_unknown_type) {
    struct buffer file = file_of(BYTES("REDIS0014\34\1k???\377"));
    struct dump_scan scan = scan_of(buffer_bytes(&file));
    cr_expect(scan.problem == NULL && scan.keys == -1);
    cr_expect_not_null(scan_of(bytes_of(file.data, file.size - 4)).problem);
    store_u64(file.data + file.size - 8, 0);
    cr_expect_not_null(strstr(scan_of(buffer_bytes(&file)).problem, "rdbchecksum no"));
    buffer_clear(&file);
}

/* "ID MACHINE ROUTE MEMBER...". The route "-" is a backup without a description. */
static struct backup_contents contents_of(const char *text) {
    struct bytes rest = bytes_of_text(text), id, machine, way, member;
    text_split(&rest, ' ', &id);
    text_split(&rest, ' ', &machine);
    text_split(&rest, ' ', &way);
    char name[] = {machine.data[0], '\0'};
    struct dump_scan scan = {.head.id = {id.data[0]}};
    struct backup_route route = {.machine = name, .socket = text_is(way, "/s") ? "/s" : NULL};
    bool has_route = route.socket != NULL || backup_parse_node(&route.address, way);
    while (text_split(&rest, ' ', &member))
        cr_assert(backup_parse_node(&scan.head.members[scan.head.member_count++], member));
    struct backup_contents contents = {};
    cr_assert_null(backup_contents_add(&contents, &scan, has_route ? &route : NULL));
    return contents;
}

Test(backup, tells_clusters_apart) {
    static const struct {
        const char *name, *old, *own;
        bool is_foreign;
    } cases[] = {
        {"moved", "1 m a:1 a:1", "1 n b:1 b:1", false},
        {"restored", "1 m a:1 a:1 b:1", "2 n c:1 c:1 b:1", false},
        {"another", "1 m a:1 a:1 b:1", "2 m c:1 c:1 d:1", true},
        {"one proxy for two", "1 m p:1 a:1", "2 m p:1 b:1", true},
        {"local, restored", "1 m localhost:1 127.0.0.1:1", "2 m 127.0.0.1:1 127.0.0.1:1", false},
        {"local members", "1 m ::1:1 ::1:1 ::1:2", "2 m [::1]:2 ::1:1 ::1:2", false},
        {"two machines", "1 m localhost:1 127.0.0.1:1", "2 n localhost:1 127.0.0.1:1", true},
        {"two containers", "1 m localhost:2 127.0.0.1:1", "2 m localhost:3 127.0.0.1:1", true},
        {"two single nodes", "1 m a:1 127.0.0.1:1", "2 m b:1 127.0.0.1:1", true},
        {"a single node, restored", "1 m a:1 127.0.0.1:1", "2 n a:1 127.0.0.1:1", false},
        {"sockets on two machines", "1 m /s 127.0.0.1:1", "2 n /s 127.0.0.1:1", true},
        {"one socket", "1 m /s 127.0.0.1:1", "2 m /s 127.0.0.1:1", false},
        {"two stacks, two machines", "1 m localhost:9 a:1 b:1", "2 n localhost:9 a:1 b:1", true},
        {"two stacks, one machine", "1 m localhost:8 a:1 b:1", "2 m localhost:9 a:1 b:1", true},
        {"two stacks, sockets", "1 m /s a:1 b:1", "2 n /s a:1 b:1", true},
        {"two stacks, remote", "1 m p:1 a:1 b:1", "2 m q:1 a:1 b:1", true},
        {"a stack, restored", "1 m p:1 a:1 b:1", "2 n p:1 a:1 b:1", false},
        {"restored, another route", "1 m /s a:1 b:1", "2 n b:1 a:1 b:1", false},
        {"0.24, restored, socket", "1 m - a:1 b:1", "2 m /s a:1 b:1", false},
        {"0.24, single", "1 m - 127.0.0.1:1", "2 m a:1 a:1", false},
        {"0.24, restored", "1 m - a:1 b:1", "2 m a:1 a:1", false},
        {"0.24, evidently another", "1 m - c:1 d:1", "2 m a:1 a:1", true},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct backup_contents old = contents_of(cases[i].old), own = contents_of(cases[i].own);
        struct backup_description stored = backup_contents_describe(&old),
                                  current = backup_contents_describe(&own);
        struct buffer text = {};
        backup_description_write(&stored, &text);
        stored = backup_description_parse(buffer_bytes(&text));
        cr_expect_eq(backup_is_foreign(&stored, &current), cases[i].is_foreign, "%s",
                     cases[i].name);
        buffer_clear(&text);
        backup_contents_clear(&old);
        backup_contents_clear(&own);
    }
}

Test(backup, sends_no_password_to_another_machines_loopback_address) {
    static const struct {
        struct backup_route route;
        size_t count;
    } cases[] = {{{{"localhost", 1}}, 2},
                 {{{"localhost", 9}}, 1},
                 {{{"a", 1}}, 1},
                 {{{"a", 9}, .has_tls = true}, 2},
                 {{.socket = "/s"}, 0}};
    const struct dump_head head = {.members = {{"127.0.0.1", 1}, {"b", 2}}, .member_count = 2};
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct buffer list = {};
        backup_list_members(&head, &cases[i].route, &list);
        cr_expect_eq(list.size / sizeof(struct address), cases[i].count, "case %zu", i);
        buffer_clear(&list);
    }
}

Test(backup, orders_names) {
    static const char *const names[] = {
        "backup-20231114T221320Z-9-ffffffff", "backup-20231114T221320Z-010-00000000",
        "backup-20231114T221320Z-100-00000000", "backup-20231114T221321Z-1-00000000"};
    for (size_t i = 1; i < COUNT_OF(names); i++)
        cr_expect(backup_compare_names(names[i - 1], names[i]) < 0 &&
                      backup_compare_names(names[i], names[i - 1]) > 0,
                  "%s", names[i]);
}

Test(backup, checks_the_manifest) {
    static const struct {
        const char *text;
        size_t count; /* 0 if it is invalid */
    } cases[] = {
        {"shard-0.rdb a 0-9 20-16383\nshard-1.rdb b 10-19\nshard-2.rdb c \n", 3},
        {"\xef\xbb\xbf  shard-0.rdb\ta 0-16383 \r\n\r\n", 1},
        {"", 0},
        {"shard-0.rdb a 0-16382\n", 0},
        {"shard-0.rdb a 0-16384\n", 0},
        {"shard-0.rdb a 0-9\nshard-1.rdb b 9-16382\n", 0},
        {"shard-0.rdb a 0-9\nshard-2.rdb b 10-16383\n", 0},
        {"../shard-0.rdb a 0-16383\n", 0},
    };
    for (size_t i = 0, count; i < COUNT_OF(cases); i++) {
        const char *problem = backup_check_manifest(bytes_of_text(cases[i].text), &count);
        cr_expect_eq(problem == NULL ? count : 0, cases[i].count, "case %zu", i);
    }
}

Test(backup, yields_each_key_for_restore) {
    struct dump_scan scan = {.unread = BYTES("REDIS0010\376\3\374\5\0\0\0\0\0\0\0\0\300\377\1v"
                                             "\372\13hamok-extra\1x\372\1a\1b"
                                             "\0\303\4\4\0k\40\0\1w\377")};
    struct dump_key key = {};
    cr_assert(dump_scan_head(&scan) && dump_scan_key(&scan, &key));
    cr_expect(key.db == 3 && key.expiry_ms == 5 && text_is(buffer_bytes(&key.name), "-1"));
    cr_expect(bytes_equal(bytes_of(key.payload.data, key.payload.size - 10),
                          BYTES("\0\1v\372\13hamok-extra\1x")));
    cr_assert(dump_scan_key(&scan, &key));
    cr_expect(key.db == 3 && key.expiry_ms == 0 && text_is(buffer_bytes(&key.name), "kkkk"));
    cr_expect(!dump_scan_key(&scan, &key) && scan.problem == NULL);
    buffer_clear(&key.name);
    buffer_clear(&key.payload);
}
