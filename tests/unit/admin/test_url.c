/* test_url.c: URLs, and the quoting of printed commands. */
#include <criterion/criterion.h>

#include "src/admin/client/options.h"
#include "src/admin/terminal.h"

static const char *describe(const char *text, const char *user, const char *password) {
    struct url url;
    const char *error = url_parse(&url, bytes_of_text(text));
    if (error != NULL) return error;
    url_settle(&url, user, password);
    return formatted("%s%s:%s@%s/%lld %s%s", url.has_tls ? "tls " : "", url.user, url.password,
                     address_text(&url.hosts[url.host_count - 1]).text, (long long)url.database,
                     url.parameters[URL_CA], url.weakens_tls ? "weak" : "");
}

static const struct {
    const char *text, *expected, *user, *password;
} cases[] = {
    {"redis://a", ":@a:6379/-1 "},
    {"VALKEYS://a,[::1]:7/3", "tls :@[::1]:7/3 "},
    {"valkey://u:p%40@a/", "u:p@@a:6379/-1 "},
    {"redis://u:p?/@x@a", "u:p?/@x@a:6379/-1 "},
    {"redis://u:@a", "u:@a:6379/-1 "},
    {"rediss://u:p@a/0?ssl_cert_reqs=required&ssl_ca_certs=/x%20y@b", "tls u:p@a:6379/0 /x y@b"},
    {"rediss://a?ssl_cert_reqs=CERT_NONE", "tls :@a:6379/-1 weak"},
    {"rediss://a?ssl_check_hostname=False&", "tls :@a:6379/-1 weak"},
    {"redis://word@a", ":word@a:6379/-1 "},
    {"redis://word@a", "word:@a:6379/-1 ", .password = "other"},
    {"redis://word@a", ":word@a:6379/-1 ", .password = "word"},
    {"redis://word@a", "word:@a:6379/-1 ", .user = "word"},
    {"redis://word@a", ":word@a:6379/-1 ", .user = "app", .password = "other"},
    {"redis://default@a", "default:@a:6379/-1 "},
    {"redis://0123456789abcdef01234567@a", ":0123456789abcdef01234567@a", .password = "other"},
    {"http://a", "it must begin with"},
    {"", "it must begin with"},
    {"redis://", "it has no host"},
    {"redis://a:0", "it has an invalid host"},
    {"redis://a/x", "its database"},
    {"redis://:%4@a", "its user or password"},
    {"rediss://a?ssl_ca_certs=", "a parameter is empty"},
    {"rediss://a?password=word", "its only parameters"},
};

Test(admin_url, parses) {
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        const char *found = describe(cases[i].text, cases[i].user, cases[i].password);
        cr_expect(strstr(found, cases[i].expected) == found, "%s: %s", cases[i].text, found);
    }
}

Test(admin_url, repeats_no_secret) {
    struct options options = {
        .values = {[OPTION_URL] = "rediss://word@a/0", [OPTION_PASSWORD] = "secret"},
        .is_argument = {[OPTION_URL] = true, [OPTION_PASSWORD] = true}};
    cr_expect_str_eq(options_text(&options, false), " --url rediss://USER@a/0 --askpass");
    cr_expect_str_eq(options_text(&options, true), " --url rediss://word@a/0 --askpass");
    options.values[OPTION_URL] = "redis://:word@a";
    cr_expect_str_eq(options_text(&options, true), " --url redis://USER@a --askpass");
}

Test(admin_url, quotes_commands) {
    terminal_set_options(" -x");
    cr_expect_str_eq(HAMOK("restore", "a. b, c", "", "~"), "hamok restore 'a. b, c' '' '~' -x");
    cr_expect_str_eq(HAMOK("cli", "ECHO", "it's"), "hamok cli -x ECHO 'it'\"'\"'s'");
    cr_expect_str_eq(shell_word("a\n'\\\xff"), "$'a\\n\\'\\\\\\xff'");
}
