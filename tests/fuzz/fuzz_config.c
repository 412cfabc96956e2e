/* fuzz_config: redis.conf from foreign hands. Whatever is taken over can be written back by
 * CONFIG REWRITE, and what was written back reads as the same directives. */
#include <stdlib.h>

#include "base/config/config_edit.h"
#include "base/config/hidden_text.h"
#include "base/config/secret_text.h"
#include "src/server/config/config_lines.h"

static void check_hidden_text(struct bytes text) {
    struct hidden_text_file file = hidden_text_begin(text, text.size % 2 == 0);
    for (struct bytes line; config_next_line(&text, &line);) {
        struct buffer error = {0};
        size_t at = hidden_text_find(file, line, &error);
        CHECK(at <= line.size && (at < line.size) == (error.size > 0));
        buffer_clear(&error);
    }
}

static void check_secret(struct bytes text) {
    if (secret_text_parse(&text) != NULL) return;
    CHECK(text.size > 0 && memchr(text.data, '\0', text.size) == NULL);
    if (secret_text_warning(text) == NULL) CHECK(!byte_is_space(text.data[text.size - 1]));
}

/* An edit is found again, and a normalized text says the same. */
static void check_edits(struct bytes text) {
    struct buffer normal = {0}, edited = {0}, value = {0}, again = {0};
    CHECK(config_check_text(text, &value) == (value.size == 0));
    value.size = 0;
    config_normalize(text, &normal);
    bool has_user = config_lookup(text, "user default", &value);
    CHECK(has_user == config_lookup(buffer_bytes(&normal), "user default", &again));
    CHECK(bytes_equal(buffer_bytes(&value), buffer_bytes(&again)));
    normal.size = value.size = 0;
    CHECK(has_user == config_replace_password(text, "default", "0", &normal));
    config_replace(buffer_bytes(&normal), "port", "a b", &edited);
    CHECK(config_lookup(buffer_bytes(&edited), "port", &value));
    CHECK(bytes_equal(buffer_bytes(&value), BYTES("a b")));
    buffer_clear(&normal);
    buffer_clear(&edited);
    buffer_clear(&value);
    buffer_clear(&again);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* False at the first wrong line: a server would not start. */
static bool read_lines(struct config *config, struct bytes text) {
    struct config_words words = {0};
    struct buffer error = {0};
    struct bytes line;
    bool right = true;
    while (right && config_next_line(&text, &line)) {
        enum config_line kind = config_read_line(config, line, &words, &error);
        CHECK((kind == CONFIG_LINE_WRONG) == (error.size > 0));
        right = kind != CONFIG_LINE_WRONG;
    }
    config_words_clear(&words);
    buffer_clear(&error);
    return right;
}

/* The words of any line survive being quoted. */
static void check_quoting(struct bytes text) {
    struct config_words words = {0}, again = {0};
    struct buffer line = {0};
    if (config_split(text, &words)) {
        for (uint32_t i = 0; i < words.count; i++) {
            if (i > 0) buffer_append_byte(&line, ' ');
            config_quote(&line, words.at[i]);
        }
        CHECK(config_split(buffer_bytes(&line), &again));
        CHECK(again.count == words.count);
        for (uint32_t i = 0; i < words.count; i++)
            CHECK(bytes_equal(words.at[i], again.at[i]));
    }
    buffer_clear(&line);
    config_words_clear(&words);
    config_words_clear(&again);
}

/* The printed value of each row that CONFIG SET knows is taken back as it is. */
static void check_values(const struct config *config) {
    struct config copy;
    struct buffer value = {0}, error = {0};
    config_init(&copy);
    config_copy(&copy, config);
    for (enum config_id id = 0; id < CONFIG_ROW_COUNT; id++) {
        if ((config_rows[id].flags & CONFIG_FILE_ONLY) != 0) continue;
        value.size = 0;
        config_print(config, id, &value);
        struct bytes argument = buffer_bytes(&value);
        CHECK(config_assign(&copy, id, CONFIG_FROM_CLIENT, &argument, 1, &error));
        CHECK(config_is_equal(&copy, config, id));
    }
    config_clear(&copy);
    buffer_clear(&value);
    buffer_clear(&error);
}

/* A start can read what CONFIG STORE and CONFIG EXPORT write. */
static void check_items(const struct config *config) {
    struct config_items items = {0};
    struct config copy;
    struct buffer text = {0};
    config_init(&copy);
    memset(items.has_row, true, sizeof(items.has_row));
    config_rewrite_items(config, &items, &copy, BYTES(""), &text);
    CHECK(read_lines(&copy, buffer_bytes(&text)));
    text.size = 0;
    config_export(config, &text);
    CHECK(read_lines(&copy, buffer_bytes(&text)));
    config_clear(&copy);
    buffer_clear(&text);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct bytes text;
    struct config config, again;
    struct buffer file = {0}, written = {0};
    if (size > 1 << 16) return 0;
    buffer_append(&file, data, size);
    bool is_text = config_begin_text(&file, &text);
    check_quoting(text);
    check_hidden_text(text);
    check_edits(text);
    check_secret(buffer_bytes(&file));
    config_init(&config);
    if (is_text && read_lines(&config, text)) {
        check_values(&config);
        check_items(&config);
        config_rewrite(&config, NULL, text, &written);
        config_init(&again);
        CHECK(read_lines(&again, buffer_bytes(&written)));
        for (enum config_id id = 0; id < CONFIG_ROW_COUNT; id++)
            CHECK(config_is_equal(&config, &again, id));
        config_clear(&again);
    }
    config_clear(&config);
    buffer_clear(&file);
    buffer_clear(&written);
    return 0;
}
