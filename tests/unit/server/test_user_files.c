/* Users in files. What is refused is said as redis-server 7.0.15 says it; where that one crashes,
 * about a parenthesis that does not close, in the words that it has for it. */
#include "src/server/acl/user_files.h"

#include <criterion/criterion.h>

#include "src/server/commands/registry.h"
#include "src/server/commands/user_validator.h"
#include "src/server/config/user_lines.h"
#include "storages/core/keyspace/storages.h"

#define END                                                                                        \
    "WARNING: ACL errors detected, no change to the previously active ACL rules was performed"
#define SECRET "#2bb80d537b1da3e38bd30361aa855686bde0eacd7162fef6a25fe97bf527a25b"
#define HASH_SECRET "#be657c0527e122bf93bc735999cd7e0d66bd79b63c0db52be26981c7bbb91e92"
#define NBSP "\xc2\xa0"
#define COMMENT "u.acl:1: A comment must be on a line of its own: move the text from '#' on. " END
#define INVISIBLE(byte)                                                                            \
    "u.acl:1: byte " #byte " is a no-break space or another invisible character: retype the "      \
    "line, or use ACL SETUSER and ACL SAVE for a rule that needs it. " END

static const struct {
    const char *text, *lines, *errors;
} cases[] = {
    {"", "", ""},
    {"user b on >secret\nuser c off &a  \t \r\n\n",
     "b on #2bb80d537b1da3e38bd30361aa855686bde0eacd7162fef6a25fe97bf527a25b\nc off &a\n", ""},
    {"user b on (+get ~a) ~c\nuser default off", "b on (+get ~a) ~c\ndefault off\n", ""},
    {"user b on \"unbalanced\n", NULL, "u.acl:1: Syntax error. " END},
    {"usr b on\nuser\nuser b on +foo +bar ~* ~a #12\n", NULL,
     "u.acl:1 should start with user keyword followed by the username. u.acl:2 should start with "
     "user keyword followed by the username. u.acl:3: Error in applying operation '+foo': Unknown "
     "command or category name in ACL. u.acl:3: Error in applying operation '+bar': Unknown "
     "command or category name in ACL. u.acl:3: Adding a pattern after the * pattern (or the "
     "'allkeys' flag) is not valid and does not have any effect. Try 'resetkeys' to start with an "
     "empty list of patterns. " END},
    {"user b on\nuser b off\n  \n#comment\nuser c on \"~a b\" '(+get ~a)' &x\n", NULL,
     "WARNING: Duplicate user 'b' found on line 2. u.acl:5: Syntax error. " END},
    {"# user a on\n  #\nuser b on\n", "b on\n", ""},
    {"user b on (+get ~a) &x\t+@al\n", NULL,
     "u.acl:1: Error in applying operation '+@al': Unknown command or category name in ACL. " END},
    {"user  b  on\n", "b on\n", ""},
    {"user\tdefault\t\ton\t>secret\t~*\r\n", "default on " SECRET " ~*\n", ""},
    {"user b (+get\t~a)\t(+set ~b)\t+del\n", "b (+get\t~a) (+set ~b) +del\n", ""},
    {"user b (~a)\t+get) +del\n", "b (~a)\t+get) +del\n", ""}, /* as ACL SAVE writes "~a)" */
    {"user  on -@all\n", " on -@all\n", ""},                   /* the empty name */
    {"user default off # no logins (yet)\n", NULL, COMMENT},
    {"user b (+get)\t#comment (x)\n", NULL, COMMENT},
    {"user b >#secret ~#a\n", "b " HASH_SECRET " ~#a\n", ""},
    {"user default" NBSP "off\n", NULL, INVISIBLE(13)},
    {"user default\xa0off\n", NULL, INVISIBLE(13)},
    {"user default\xe2\x80\x8b off\n", NULL, INVISIBLE(13)},
    {"user " NBSP "default off resetchannels -@all\n", NULL, INVISIBLE(6)},
    {"user default on >secret" NBSP "~* &* +@all\n", NULL, INVISIBLE(24)},
    {"user default on nopass ~a" NBSP "&* +@all\n", NULL, INVISIBLE(26)},
    {"user default on nopass ~* &* +@all" NBSP "\n", NULL, INVISIBLE(35)},
    {"# a" NBSP "b\nuser l\xc3\xa0 ~\xd9\x87\xe2\x80\x8c\xd9\x87\n",
     "l\xc3\xa0 ~\xd9\x87\xe2\x80\x8c\xd9\x87\n", ""},
    {"user a" NBSP "b on ~c" NBSP " &* -@all\nuser default off\n",
     "a" NBSP "b on ~c" NBSP " &* -@all\ndefault off\n", ""}, /* as ACL SAVE writes it */
    {"# locked\ruser default off\n", NULL,
     "u.acl:1: a carriage return without a line feed is not a line end: save the file with one "
     "kind of line ends. " END},
    {"user b on (+foo ~a) +goo (xx ~a)\n", NULL,
     "u.acl:1: Error in applying operation '(+foo ~a)': Unknown command or category name in ACL. "
     "u.acl:1: Error in applying operation '+goo': Unknown command or category name in ACL. "
     "u.acl:1: Syntax error. " END},
    {"user b on (+get ~a\n", NULL, "u.acl:1: Unmatched parenthesis in selector definition. " END},
    {"USER b on", NULL, "u.acl:1 should start with user keyword followed by the username. " END},
};

Test(user_files, are_read_as_redis_reads_them) {
    struct command_registry *registry = command_registry_create();
    registry_fill(registry);
    struct rights *rights = rights_create(registry);
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct log_arguments users = {0};
        struct buffer errors = {0}, lines = {0};
        bool is_good = user_files_read_text("u.acl", bytes_of_text(cases[i].text),
                                            &(struct user_rules){rights, false}, &users, &errors);
        log_arguments_end(&users);
        for (uint32_t j = 0; j < users.count; j++)
            buffer_append_format(&lines, "%.*s\n", (int)users.args[j].size, users.args[j].data);
        buffer_append_byte(&lines, '\0');
        buffer_append_byte(&errors, '\0');
        cr_expect_eq(is_good, cases[i].lines != NULL, "%s", cases[i].text);
        if (is_good) cr_expect_str_eq(lines.data, cases[i].lines);
        cr_expect_str_eq(errors.data, cases[i].errors);
        log_arguments_clear(&users);
        buffer_clear(&errors);
        buffer_clear(&lines);
    }
    rights_destroy(rights);
    command_registry_destroy(registry);
}

Test(user_files, have_lines_in_redis_conf) {
    static const struct {
        const char *line, *error;
    } lines[] = {
        {"user default on nopass ~* &* +@all", ""},
        {"user b on \">a b\" \"(+get ~a)\" (+set ~b)", ""},
        {"user b", ""},
        {"user b on ~* ~a",
         "Error in user declaration 'b': Adding a pattern after the * pattern (or the 'allkeys' "
         "flag) is not valid and does not have any effect. Try 'resetkeys' to start with an empty "
         "list of patterns"},
        {"user b on >p xx", "Error in user declaration 'b': Syntax error"},
        {"user b #12", "Error in user declaration 'b': The password hash must be exactly 64 "
                       "characters and contain only lowercase hexadecimal characters"},
        {"user b +foo", "Error in user declaration 'b': Error in applying operation '+foo': "
                        "Unknown command or category name in ACL: correct the name, or remove the "
                        "rule if it names a module's command that Hamok does not know"},
        {"user \"b c\" on", "Spaces not allowed in ACL usernames"},
    };
    struct config_words words = {0};
    struct config_validator validator = user_validator_create();
    for (size_t i = 0; i < COUNT_OF(lines); i++) {
        struct buffer error = {0};
        cr_assert(config_split(bytes_of_text(lines[i].line), &words));
        cr_expect_eq(validator.check_user(validator.context, &words, &error),
                     lines[i].error[0] == '\0');
        buffer_append_byte(&error, '\0');
        cr_expect_str_eq(error.data, lines[i].error);
        buffer_clear(&error);
    }
    config_words_clear(&words);
    user_validator_destroy(&validator);
}

Test(user_files, a_saved_text_has_the_same_lines_without_parsing) {
    const struct bytes text = BYTES("user  off resetchannels -@all\n"
                                    "user a" NBSP " on " SECRET " ~a) &* -@all (~b)\t&* -@all)\n"
                                    "user default on nopass ~* &* +@all\n");
    struct log_arguments parsed = {0}, saved = {0};
    user_files_list_named(text, &parsed);
    user_files_list_saved(text, &saved);
    cr_assert(parsed.count == 3 && saved.count == 3);
    for (uint32_t i = 0; i < saved.count; i++)
        cr_expect(bytes_equal(parsed.args[i], saved.args[i]), "line %u", i + 1);
    log_arguments_clear(&parsed);
    log_arguments_clear(&saved);
}
