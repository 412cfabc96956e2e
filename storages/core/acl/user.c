/* user.c: see user.h. */
#include "storages/core/acl/user.h"

#include "base/glob.h"
#include "base/memory.h"
#include "storages/core/command/levels.h"

/* --- patterns -----------------------------------------------------------------------------------
 */

enum pattern_kind { PATTERN_WORD, PATTERN_PREFIX, PATTERN_GLOB };

/* Before each text: what its first 8 bytes have to be, as far as this mask reaches. So most
 * patterns are passed over without a look at the text. */
enum { HEAD_START = 0, HEAD_MASK = 8, HEAD_SIZE = 16, HEAD_ACCESS = 20, HEAD_KIND, PATTERN_HEAD };

bool pattern_next(struct bytes *rest, struct pattern *pattern) {
    if (rest->size == 0) return false;
    size_t size = load_u32(rest->data + HEAD_SIZE);
    pattern->access = (uint8_t)rest->data[HEAD_ACCESS];
    pattern->text = bytes_slice(*rest, PATTERN_HEAD, size);
    *rest = bytes_slice(*rest, PATTERN_HEAD + size, SIZE_MAX);
    return true;
}

/* How many bytes stand for themselves. */
static size_t plain_size(struct bytes text) {
    size_t plain = 0;
    while (plain < text.size && strchr("*?[\\", text.data[plain]) == NULL)
        plain++;
    return plain;
}

static enum pattern_kind kind_of(struct bytes text, size_t plain) {
    if (plain == text.size) return PATTERN_WORD;
    return plain + 1 == text.size && text.data[plain] == '*' ? PATTERN_PREFIX : PATTERN_GLOB;
}

static uint64_t start_of(struct bytes text) {
    char start[sizeof(uint64_t)] = {0};
    if (LIKELY(text.size >= sizeof(start))) return load_u64(text.data);
    for (size_t i = 0; i < text.size; i++)
        start[i] = text.data[i];
    return load_u64(start);
}

static bool matches(enum pattern_kind kind, struct bytes pattern, struct bytes text) {
    switch (kind) {
    case PATTERN_WORD:
        return bytes_equal(pattern, text);
    case PATTERN_PREFIX:
        return text.size >= pattern.size - 1 &&
               memcmp(pattern.data, text.data, pattern.size - 1) == 0;
    case PATTERN_GLOB:
        return glob_match(pattern, text, false);
    }
    return false;
}

bool patterns_match(const struct buffer *patterns, uint8_t access, struct bytes text) {
    uint64_t start = start_of(text);
    size_t size;
    for (size_t at = 0; at < patterns->size; at += PATTERN_HEAD + size) {
        const char *head = patterns->data + at;
        size = load_u32(head + HEAD_SIZE);
        if (((start ^ load_u64(head + HEAD_START)) & load_u64(head + HEAD_MASK)) != 0) continue;
        if (((uint8_t)head[HEAD_ACCESS] & access) == access &&
            matches((enum pattern_kind)head[HEAD_KIND], bytes_of(head + PATTERN_HEAD, size), text))
            return true;
    }
    return false;
}

static struct bytes take_pattern_text(struct bytes *rest) {
    struct pattern pattern;
    CHECK(pattern_next(rest, &pattern));
    return pattern.text;
}

/* One that is there already gets more access. */
static void add_pattern(struct buffer *patterns, struct offset_index *index, uint8_t access,
                        struct bytes text) {
    size_t at = offset_index_find(index, buffer_bytes(patterns), take_pattern_text, text);
    if (at < patterns->size) {
        patterns->data[at + HEAD_ACCESS] |= (char)access;
        return;
    }
    size_t plain = plain_size(text);
    char head[PATTERN_HEAD];
    char mask[sizeof(uint64_t)];
    for (size_t i = 0; i < sizeof(mask); i++)
        mask[i] = (char)(i < plain ? 0xff : 0);
    store_u64(head + HEAD_START, start_of(text));
    store_u64(head + HEAD_MASK, load_u64(mask));
    store_u32(head + HEAD_SIZE, (uint32_t)text.size);
    head[HEAD_ACCESS] = (char)access;
    head[HEAD_KIND] = (char)kind_of(text, plain);
    buffer_append(patterns, head, sizeof(head));
    buffer_append_bytes(patterns, text);
}

/* --- life ---------------------------------------------------------------------------------------
 */

static void selector_clear(struct selector *selector) {
    buffer_clear(&selector->keys);
    offset_index_clear(&selector->key_index);
    buffer_clear(&selector->channels);
    offset_index_clear(&selector->channel_index);
    command_rules_clear(&selector->commands);
}

static void selector_copy(struct selector *selector, const struct selector *from) {
    *selector = (struct selector){.all_keys = from->all_keys,
                                  .all_channels = from->all_channels,
                                  .databases = from->databases};
    buffer_append_bytes(&selector->keys, buffer_bytes(&from->keys));
    buffer_append_bytes(&selector->channels, buffer_bytes(&from->channels));
    command_rules_copy(&selector->commands, &from->commands);
}

/* Takes over what the selector has. */
static struct selector *add_selector(struct user *user, const struct selector *selector) {
    uint32_t count = user->selector_count++;
    user->selectors = memory_resize(user->selectors, (count + 1) * sizeof(*user->selectors));
    user->selectors[count] = *selector;
    return &user->selectors[count];
}

static void clear_selectors(struct user *user) {
    while (user->selector_count > 1)
        selector_clear(&user->selectors[--user->selector_count]);
}

void user_init(struct user *user, const struct user_rules *by) {
    *user = (struct user){.flags = USER_OFF};
    add_selector(user, &(struct selector){.all_channels = by->all_channels});
}

void user_init_default(struct user *user, const struct user_rules *by) {
    user_init(user, by);
    user->flags = USER_ON | USER_NEEDS_NO_PASSWORD | USER_KEEPS_OWN;
    struct selector *own = &user->selectors[0];
    own->all_keys = own->all_channels = own->commands.allows_all = true;
    command_rules_compile(&own->commands, by->rights);
}

static void clear_passwords(struct user *user) {
    buffer_clear(&user->passwords);
    offset_index_clear(&user->password_index);
}

void user_clear(struct user *user) {
    clear_passwords(user);
    for (uint32_t i = 0; i < user->selector_count; i++)
        selector_clear(&user->selectors[i]);
    memory_release(user->selectors);
    *user = (struct user){0};
}

void user_copy(struct user *user, const struct user *from) {
    *user = (struct user){.flags = from->flags};
    buffer_append_bytes(&user->passwords, buffer_bytes(&from->passwords));
    for (uint32_t i = 0; i < from->selector_count; i++) {
        struct selector copy;
        selector_copy(&copy, &from->selectors[i]);
        add_selector(user, &copy);
    }
}

static void user_compile(struct user *user, const struct rights *rights) {
    for (uint32_t i = 0; i < user->selector_count; i++)
        command_rules_compile(&user->selectors[i].commands, rights);
}

/* --- rules of a selector ------------------------------------------------------------------------
 */

enum complaint {
    NO_COMPLAINT,
    SYNTAX,
    UNKNOWN_COMMAND,
    KEYS_AFTER_ALL,
    CHANNELS_AFTER_ALL,
    NO_SUCH_PASSWORD,
    NO_DIGEST,
    SECOND_ARGUMENT,
    TOO_MANY,
    NO_SUCH_DATABASE,
};

static const char *const complaints[] = {
    [SYNTAX] = "Syntax error",
    [UNKNOWN_COMMAND] = "Unknown command or category name in ACL",
    [KEYS_AFTER_ALL] = "Adding a pattern after the * pattern (or the 'allkeys' flag) is not valid "
                       "and does not have any effect. Try 'resetkeys' to start with an empty list "
                       "of patterns",
    [CHANNELS_AFTER_ALL] = "Adding a pattern after the * pattern (or the 'allchannels' flag) is "
                           "not valid and does not have any effect. Try 'resetchannels' to start "
                           "with an empty list of channels",
    [NO_SUCH_PASSWORD] = "The password you are trying to remove from the user does not exist",
    [NO_DIGEST] = "The password hash must be exactly 64 characters and contain only lowercase "
                  "hexadecimal characters",
    [SECOND_ARGUMENT] = "Allowing first-arg of a subcommand is not supported",
    [TOO_MANY] = "Too many rules on commands",
    [NO_SUCH_DATABASE] = "The provided database ID is out of range",
};

static enum complaint of_rule(enum rule_error error) {
    static const enum complaint of[] = {
        [RULE_IS_GOOD] = NO_COMPLAINT,          [RULE_IS_MALFORMED] = SYNTAX,
        [RULE_NAMES_NOTHING] = UNKNOWN_COMMAND, [RULE_HAS_SECOND_ARGUMENT] = SECOND_ARGUMENT,
        [RULE_IS_ONE_TOO_MANY] = TOO_MANY,
    };
    return of[error];
}

static bool is_word(struct bytes rule, const char *word) {
    return bytes_equal_ignoring_case(rule, bytes_of_text(word));
}

/* "~pattern", "%R~pattern", "%RW~pattern". */
static enum complaint add_keys(struct selector *selector, struct bytes rule) {
    uint8_t access = 0;
    size_t at = 1;
    if (selector->all_keys) return KEYS_AFTER_ALL;
    if (rule.data[0] == '~') {
        access = KEY_ALL;
    } else {
        for (; at < rule.size && rule.data[at] != '~'; at++) {
            char letter = byte_lower(rule.data[at]);
            uint8_t more = letter == 'r' ? KEY_READ : letter == 'w' ? KEY_WRITE : 0;
            if (more == 0 || (access & more) != 0) return SYNTAX;
            access |= more;
        }
        if (access == 0) return SYNTAX;
        if (at < rule.size) at++;
    }
    struct bytes text = bytes_slice(rule, at, SIZE_MAX);
    if (bytes_have_space(text)) return SYNTAX;
    add_pattern(&selector->keys, &selector->key_index, access, text);
    return NO_COMPLAINT;
}

static enum complaint add_channels(struct selector *selector, struct bytes rule) {
    struct bytes text = bytes_slice(rule, 1, SIZE_MAX);
    if (selector->all_channels) return CHANNELS_AFTER_ALL;
    if (bytes_have_space(text)) return SYNTAX;
    add_pattern(&selector->channels, &selector->channel_index, KEY_ALL, text);
    return NO_COMPLAINT;
}

static void set_keys(struct selector *selector, bool all) {
    selector->all_keys = all;
    buffer_clear(&selector->keys);
    offset_index_clear(&selector->key_index);
}

static void set_channels(struct selector *selector, bool all) {
    selector->all_channels = all;
    buffer_clear(&selector->channels);
    offset_index_clear(&selector->channel_index);
}

static enum complaint set_databases(struct selector *selector, struct bytes rule) {
    static const enum complaint of[] = {[DATABASE_RULE_IS_GOOD] = NO_COMPLAINT,
                                        [DATABASE_RULE_IS_MALFORMED] = SYNTAX,
                                        [DATABASE_RULE_IS_OUT_OF_RANGE] = NO_SUCH_DATABASE};
    return of[database_rules_set(&selector->databases, rule)];
}

static enum complaint selector_change(struct selector *selector, const struct user_rules *by,
                                      struct bytes rule) {
    if (is_word(rule, "allkeys") || is_word(rule, "~*")) {
        set_keys(selector, true);
    } else if (is_word(rule, "resetkeys")) {
        set_keys(selector, false);
    } else if (is_word(rule, "allchannels") || is_word(rule, "&*")) {
        set_channels(selector, true);
    } else if (is_word(rule, "resetchannels")) {
        set_channels(selector, false);
    } else if (is_word(rule, "allcommands")) {
        return of_rule(command_rules_add(&selector->commands, by->rights, BYTES("+@all")));
    } else if (is_word(rule, "nocommands")) {
        return of_rule(command_rules_add(&selector->commands, by->rights, BYTES("-@all")));
    } else if (rule.data[0] == '~' || rule.data[0] == '%') {
        return add_keys(selector, rule);
    } else if (rule.data[0] == '&') {
        return add_channels(selector, rule);
    } else if (rule.data[0] == '+' || rule.data[0] == '-') {
        return of_rule(command_rules_add(&selector->commands, by->rights, rule));
    } else if (by->rights->level >= LEVEL_OF_REDIS_8 && database_rules_is_rule(rule)) {
        return set_databases(selector, rule);
    } else {
        return SYNTAX;
    }
    return NO_COMPLAINT;
}

/* --- rules of a user ----------------------------------------------------------------------------
 */

static bool next_word(struct bytes *rest, struct bytes *word) {
    size_t size = 0;
    while (rest->size > 0 && byte_is_space(rest->data[0]))
        *rest = bytes_slice(*rest, 1, SIZE_MAX);
    while (size < rest->size && !byte_is_space(rest->data[size]))
        size++;
    *word = bytes_slice(*rest, 0, size);
    *rest = bytes_slice(*rest, size, SIZE_MAX);
    return size > 0;
}

/* "(+get ~a)" */
static enum complaint add_in_parentheses(struct user *user, const struct user_rules *by,
                                         struct bytes rule) {
    struct selector selector = {.all_channels = by->all_channels};
    struct bytes rest = bytes_slice(rule, 1, rule.size - 2);
    enum complaint complaint = NO_COMPLAINT;
    for (struct bytes word; complaint == NO_COMPLAINT && next_word(&rest, &word);)
        complaint = selector_change(&selector, by, word);
    if (complaint == NO_COMPLAINT)
        add_selector(user, &selector);
    else
        selector_clear(&selector);
    return complaint;
}

static bool is_digest(struct bytes text) {
    for (size_t i = 0; i < text.size; i++) {
        char c = text.data[i];
        if (!((c >= '0' && c <= '9') || (c >= 'a' && c <= 'f'))) return false;
    }
    return text.size == PASSWORD_SIZE;
}

/* Where the password stands; its end: nowhere. */
static size_t find_password(const struct user *user, struct bytes password) {
    size_t at = 0;
    while (at < user->passwords.size &&
           memcmp(user->passwords.data + at, password.data, PASSWORD_SIZE) != 0)
        at += PASSWORD_SIZE;
    return at;
}

static struct bytes take_password(struct bytes *rest) {
    struct bytes password = bytes_slice(*rest, 0, PASSWORD_SIZE);
    *rest = bytes_slice(*rest, PASSWORD_SIZE, SIZE_MAX);
    return password;
}

static enum complaint add_password(struct user *user, struct bytes password) {
    if (!is_digest(password)) return NO_DIGEST;
    struct bytes known = buffer_bytes(&user->passwords);
    if (offset_index_find(&user->password_index, known, take_password, password) == known.size)
        buffer_append_bytes(&user->passwords, password);
    user->flags &= ~(uint32_t)USER_NEEDS_NO_PASSWORD;
    return NO_COMPLAINT;
}

void user_settle_own(struct user *user, struct bytes digest) {
    bool counts = (user->flags & USER_KEEPS_OWN) != 0 && digest.size > 0;
    user->flags &= ~(uint32_t)USER_KEEPS_OWN;
    if (counts) CHECK(add_password(user, digest) == NO_COMPLAINT);
}

static enum complaint remove_password(struct user *user, struct bytes password) {
    if (!is_digest(password)) return NO_DIGEST;
    size_t at = find_password(user, password), end = at + PASSWORD_SIZE;
    if (at == user->passwords.size) return NO_SUCH_PASSWORD;
    memmove(user->passwords.data + at, user->passwords.data + end, user->passwords.size - end);
    user->passwords.size -= PASSWORD_SIZE;
    offset_index_clear(&user->password_index);
    return NO_COMPLAINT;
}

/* Before a node's own password is removed: from now on the log has it. */
static enum complaint tell_own(struct user *user, struct bytes password) {
    if (!is_digest(password)) return SYNTAX;
    user_settle_own(user, password);
    return NO_COMPLAINT;
}

/* Rules that put some flags in the place of others. */
static const struct flag_rule {
    const char *word;
    uint32_t clears, sets;
    bool drops_passwords;
} flag_rules[] = {
    {"on", USER_OFF, USER_ON, false},
    {"off", USER_ON, USER_OFF, false},
    {"skip-sanitize-payload", USER_SANITIZES, USER_SKIPS_SANITIZING, false},
    {"sanitize-payload", USER_SKIPS_SANITIZING, USER_SANITIZES, false},
    {"nopass", USER_KEEPS_OWN, USER_NEEDS_NO_PASSWORD, true},
    {"resetpass", USER_KEEPS_OWN | USER_NEEDS_NO_PASSWORD, 0, true},
};

static bool set_flags(struct user *user, struct bytes word) {
    for (size_t i = 0; i < COUNT_OF(flag_rules); i++) {
        const struct flag_rule *rule = &flag_rules[i];
        if (!is_word(word, rule->word)) continue;
        user->flags = (user->flags & ~rule->clears) | rule->sets;
        if (rule->drops_passwords) clear_passwords(user);
        return true;
    }
    return false;
}

static void reset(struct user *user, const struct user_rules *by) {
    user_clear(user);
    user_init(user, by);
    user->flags |= USER_SANITIZES;
}

static enum complaint change(struct user *user, const struct user_rules *by, struct bytes rule) {
    if (rule.size == 0 || set_flags(user, rule)) return NO_COMPLAINT;
    char first = rule.data[0];
    if (first == '#') return add_password(user, bytes_slice(rule, 1, SIZE_MAX));
    if (first == '!') return remove_password(user, bytes_slice(rule, 1, SIZE_MAX));
    if (first == '<') return tell_own(user, bytes_slice(rule, 1, SIZE_MAX));
    if (first == '(' && rule.size > 1 && rule.data[rule.size - 1] == ')')
        return add_in_parentheses(user, by, rule);
    if (is_word(rule, "clearselectors"))
        clear_selectors(user);
    else if (is_word(rule, "reset"))
        reset(user, by);
    else
        return selector_change(&user->selectors[0], by, rule);
    return NO_COMPLAINT;
}

/* --- all of them --------------------------------------------------------------------------------
 */

/* As C's "%s" would print it. */
static struct bytes as_printed(struct bytes text) {
    const char *zero = text.size == 0 ? NULL : memchr(text.data, '\0', text.size);
    return zero == NULL ? text : bytes_slice(text, 0, (size_t)(zero - text.data));
}

/* The next rule; one in parentheses may be spread over several arguments, and is put together in
 * `joined`. False: the parenthesis does not close. */
static bool take_rule(const struct bytes *rules, uint32_t count, uint32_t *at,
                      struct buffer *joined, struct bytes *rule) {
    *rule = rules[(*at)++];
    if (rule->size == 0 || rule->data[0] != '(' || rule->data[rule->size - 1] == ')') return true;
    joined->size = 0;
    buffer_append_bytes(joined, *rule);
    while (*at < count) {
        struct bytes next = rules[(*at)++];
        buffer_append_byte(joined, ' ');
        buffer_append_bytes(joined, next);
        *rule = buffer_bytes(joined);
        if (next.size > 0 && next.data[next.size - 1] == ')') return true;
    }
    return false;
}

/* Before anything else: where a parenthesis does not close that is all that is said. */
static bool are_closed(const struct bytes *rules, uint32_t count, struct buffer *complaint) {
    struct buffer joined = {0};
    struct bytes rule;
    uint32_t at = 0, began = 0;
    bool closes = true;
    while (closes && at < count) {
        began = at;
        closes = take_rule(rules, count, &at, &joined, &rule);
    }
    buffer_clear(&joined);
    if (closes) return true;
    buffer_append_bytes(complaint, BYTES("Unmatched parenthesis in acl selector starting at '"));
    buffer_append_bytes(complaint, as_printed(rules[began]));
    buffer_append_bytes(complaint, BYTES("'."));
    return false;
}

static bool change_by_all(struct user *user, const struct user_rules *by, const struct bytes *rules,
                          uint32_t count, struct buffer *complaint) {
    struct buffer joined = {0};
    enum complaint wrong = NO_COMPLAINT;
    struct bytes rule = {0};
    for (uint32_t at = 0; wrong == NO_COMPLAINT && at < count;) {
        (void)take_rule(rules, count, &at, &joined, &rule);
        wrong = change(user, by, rule);
    }
    if (wrong != NO_COMPLAINT) {
        buffer_append_bytes(complaint, BYTES("Error in ACL SETUSER modifier '"));
        buffer_append_bytes(complaint, as_printed(rule));
        buffer_append_format(complaint, "': %s", complaints[wrong]);
    }
    buffer_clear(&joined);
    return wrong == NO_COMPLAINT;
}

bool user_change(struct user *user, const struct user_rules *by, const struct bytes *rules,
                 uint32_t count, struct buffer *complaint) {
    if (!are_closed(rules, count, complaint)) return false;
    struct user changed;
    user_copy(&changed, user);
    bool is_good = change_by_all(&changed, by, rules, count, complaint);
    if (is_good) {
        user_clear(user);
        *user = changed;
    } else {
        user_clear(&changed);
    }
    return is_good;
}

const char *user_add_rule(struct user *user, const struct user_rules *by, struct bytes rule,
                          bool *is_unknown) {
    enum complaint wrong = change(user, by, rule);
    *is_unknown = wrong == UNKNOWN_COMMAND;
    return complaints[wrong];
}

bool user_accepts(const struct user *user, struct bytes password) {
    CHECK(password.size == PASSWORD_SIZE);
    if ((user->flags & USER_OFF) != 0) return false;
    bool accepts = (user->flags & USER_NEEDS_NO_PASSWORD) != 0;
    for (size_t at = 0; at < user->passwords.size; at += PASSWORD_SIZE) {
        unsigned differs = 0;
        for (size_t i = 0; i < PASSWORD_SIZE; i++)
            differs |= (unsigned)(user->passwords.data[at + i] ^ password.data[i]);
        accepts |= differs == 0;
    }
    return accepts;
}

/* --- texts --------------------------------------------------------------------------------------
 */

static void print_patterns(const struct buffer *patterns, bool are_keys, struct buffer *out) {
    struct bytes rest = buffer_bytes(patterns);
    const char *space = "";
    for (struct pattern pattern; pattern_next(&rest, &pattern); space = " ") {
        const char *mark = !are_keys                    ? "&"
                           : pattern.access == KEY_ALL  ? "~"
                           : pattern.access == KEY_READ ? "%R~"
                                                        : "%W~";
        buffer_append_bytes(out, bytes_of_text(space));
        buffer_append_bytes(out, bytes_of_text(mark));
        buffer_append_bytes(out, pattern.text);
    }
}

void selector_print_keys(const struct selector *selector, struct buffer *out) {
    if (selector->all_keys)
        buffer_append_bytes(out, BYTES("~*"));
    else
        print_patterns(&selector->keys, true, out);
}

void selector_print_channels(const struct selector *selector, struct buffer *out) {
    if (selector->all_channels)
        buffer_append_bytes(out, BYTES("&*"));
    else
        print_patterns(&selector->channels, false, out);
}

/* Nothing for `alldbs`: Redis can read such a user, and its saved text and digest are those of
 * earlier releases. */
static void print_databases(const struct selector *selector, struct buffer *out) {
    if (!selector->databases.is_restricted) return;
    database_rules_print(&selector->databases, out);
    buffer_append_byte(out, ' ');
}

static void print_selector(const struct selector *selector, struct buffer *out) {
    size_t before = out->size;
    selector_print_keys(selector, out);
    if (out->size > before) buffer_append_byte(out, ' ');
    if (!selector->all_channels) buffer_append_bytes(out, BYTES("resetchannels "));
    before = out->size;
    selector_print_channels(selector, out);
    if (out->size > before) buffer_append_byte(out, ' ');
    print_databases(selector, out);
    command_rules_print(&selector->commands, out);
}

const char *user_flag_name(uint32_t flag) {
    static const char *const names[] = {"on", "off", "nopass", "skip-sanitize-payload",
                                        "sanitize-payload"};
    _Static_assert(COUNT_OF(names) == USER_FLAGS, "each has one");
    return names[flag];
}

static void print_login(const struct user *user, struct buffer *out) {
    for (uint32_t i = 0; i < USER_FLAGS; i++) {
        if ((user->flags >> i & 1) == 0) continue;
        buffer_append_bytes(out, bytes_of_text(user_flag_name(i)));
        buffer_append_byte(out, ' ');
    }
    for (size_t at = 0; at < user->passwords.size; at += PASSWORD_SIZE) {
        buffer_append_byte(out, '#');
        buffer_append(out, user->passwords.data + at, PASSWORD_SIZE);
        buffer_append_byte(out, ' ');
    }
}

typedef void selector_printer(const struct selector *selector, bool is_nested, struct buffer *out);

static void print_user(const struct user *user, selector_printer *print, struct buffer *out) {
    print_login(user, out);
    print(&user->selectors[0], false, out);
    for (uint32_t i = 1; i < user->selector_count; i++) {
        buffer_append_bytes(out, BYTES(" ("));
        print(&user->selectors[i], true, out);
        buffer_append_byte(out, ')');
    }
}

static void print_for_client(const struct selector *selector, bool is_nested, struct buffer *out) {
    (void)is_nested;
    print_selector(selector, out);
}

void user_print(const struct user *user, struct buffer *out) {
    print_user(user, print_for_client, out);
}

static bool patterns_have(const struct buffer *patterns, struct bytes text) {
    struct bytes rest = buffer_bytes(patterns);
    for (struct pattern pattern; pattern_next(&rest, &pattern);)
        if (bytes_equal(pattern.text, text)) return true;
    return false;
}

/* No pattern may follow "~*", so the pattern "*" is written as "%RW~*". A closing parenthesis and a
 * space end a selector, so a word that ends with one is followed by a tab. */
static void print_for_file(const struct selector *selector, bool is_nested, struct buffer *out) {
    if (!is_nested && (selector->all_keys || !patterns_have(&selector->keys, BYTES("*")))) {
        print_selector(selector, out);
        return;
    }
    struct buffer shown = {0};
    print_selector(selector, &shown);
    struct bytes rest = buffer_bytes(&shown);
    for (struct bytes word; next_word(&rest, &word);) {
        if (!selector->all_keys && bytes_equal(word, BYTES("~*"))) word = BYTES("%RW~*");
        buffer_append_bytes(out, word);
        bool would_close = is_nested && word.data[word.size - 1] == ')';
        if (rest.size > 0) buffer_append_byte(out, would_close ? '\t' : ' ');
    }
    buffer_clear(&shown);
}

void user_print_for_file(const struct user *user, struct buffer *out) {
    print_user(user, print_for_file, out);
}

/* --- files --------------------------------------------------------------------------------------
 *
 * Words as they are shown, each with a space behind it. But "~*" means all keys, and "%RW~*" a
 * pattern that is "*"; and a parenthesis is a word of its own, since patterns may have some. */

static void save_patterns(const struct buffer *patterns, const char *mark, struct buffer *out) {
    static const char *const marks[] = {
        [KEY_READ] = "%R~", [KEY_WRITE] = "%W~", [KEY_READ | KEY_WRITE] = "%RW~"};
    struct bytes rest = buffer_bytes(patterns);
    for (struct pattern pattern; pattern_next(&rest, &pattern);) {
        buffer_append_bytes(out, bytes_of_text(mark != NULL ? mark : marks[pattern.access]));
        buffer_append_bytes(out, pattern.text);
        buffer_append_byte(out, ' ');
    }
}

static void save_selector(const struct selector *selector, struct buffer *out) {
    if (selector->all_keys) buffer_append_bytes(out, BYTES("~* "));
    if (selector->all_channels) buffer_append_bytes(out, BYTES("&* "));
    save_patterns(&selector->keys, NULL, out);
    save_patterns(&selector->channels, "&", out);
    print_databases(selector, out);
    command_rules_print(&selector->commands, out);
    buffer_append_byte(out, ' ');
    command_rules_save_given(&selector->commands, out);
}

void user_save(const struct user *user, struct buffer *out) {
    print_login(user, out);
    if ((user->flags & USER_KEEPS_OWN) != 0) buffer_append_bytes(out, BYTES("own "));
    save_selector(&user->selectors[0], out);
    for (uint32_t i = 1; i < user->selector_count; i++) {
        buffer_append_bytes(out, BYTES("( "));
        save_selector(&user->selectors[i], out);
        buffer_append_bytes(out, BYTES(") "));
    }
}

/* Empty at the end. */
static struct bytes next_effective_word(struct bytes *saved) {
    struct bytes word;
    while (next_word(saved, &word) && word.data[0] == GIVEN_RULE_MARK)
        continue;
    return word;
}

bool user_saved_is_equivalent(struct bytes one, struct bytes other) {
    while (one.size > 0 || other.size > 0)
        if (!bytes_equal(next_effective_word(&one), next_effective_word(&other))) return false;
    return true;
}

/* Rules on commands are taken as they are: what may be left out of them was known when they came.
 */
static bool load_word(struct user *user, const struct user_rules *by, struct bytes word) {
    struct selector *selector = &user->selectors[user->selector_count - 1];
    char first = word.data[0];
    if (bytes_equal(word, BYTES("("))) {
        add_selector(user, &(struct selector){0});
        return true;
    }
    if (bytes_equal(word, BYTES(")"))) return user->selector_count > 1;
    if (bytes_equal(word, BYTES("own"))) {
        user->flags |= USER_KEEPS_OWN;
        return true;
    }
    if (first == GIVEN_RULE_MARK) return command_rules_load_given(&selector->commands, word);
    if (first == '+' || first == '-')
        return command_rules_load(&selector->commands, by->rights, word) == RULE_IS_GOOD;
    if (first == '~' || first == '%' || first == '&')
        return selector_change(selector, by, word) == NO_COMPLAINT;
    if (database_rules_is_rule(word)) return set_databases(selector, word) == NO_COMPLAINT;
    return set_flags(user, word) ||
           (first == '#' && add_password(user, bytes_slice(word, 1, SIZE_MAX)) == NO_COMPLAINT);
}

bool user_load(struct user *user, const struct rights *rights, struct bytes text) {
    struct user_rules by = {.rights = rights};
    user_init(user, &by);
    user->flags = 0;
    bool is_good = true;
    for (struct bytes word; is_good && next_word(&text, &word);)
        is_good = load_word(user, &by, word);
    user_compile(user, rights);
    if (!is_good) user_clear(user);
    return is_good;
}
