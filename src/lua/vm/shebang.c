/* shebang.c: see shebang.h. */
#include "src/lua/vm/shebang.h"

static const char *const flag_names[] = {"no-writes", "allow-oom", "allow-stale", "no-cluster",
                                         "allow-cross-slot-keys"};

const char *shebang_flag_name(uint32_t index) {
    return index < COUNT_OF(flag_names) ? flag_names[index] : NULL;
}

uint32_t shebang_flag(struct bytes name) {
    for (uint32_t i = 0; i < COUNT_OF(flag_names); i++)
        if (bytes_equal(name, bytes_of_text(flag_names[i]))) return 1u << i;
    return 0;
}

/* Up to the first `end`, which is taken off with it; or all of it. */
static struct bytes take_until(struct bytes *rest, char end) {
    const char *at = rest->size == 0 ? NULL : memchr(rest->data, end, rest->size);
    size_t size = at == NULL ? rest->size : (size_t)(at - rest->data);
    struct bytes taken = bytes_slice(*rest, 0, size);
    *rest = bytes_slice(*rest, size + (at != NULL), SIZE_MAX);
    return taken;
}

static void refuse(struct reply *reply, const char *what, struct bytes word) {
    reply_error_format(reply, "ERR %s: %.*s", what, (int)word.size, word.data);
}

static bool read_flags(struct bytes names, struct shebang *shebang, struct reply *reply) {
    while (names.size > 0) {
        struct bytes name = take_until(&names, ',');
        uint32_t flag = shebang_flag(name);
        if (flag == 0) {
            refuse(reply, "Unexpected flag in script shebang", name);
            return false;
        }
        shebang->flags |= flag;
    }
    return true;
}

bool shebang_read(struct bytes text, struct shebang *shebang, struct reply *reply) {
    *shebang = (struct shebang){0};
    if (text.size < 2 || memcmp(text.data, "#!", 2) != 0) return true;
    struct bytes line = text;
    line = take_until(&line, '\n');
    if (line.size == text.size) {
        reply_error(reply, "ERR Invalid script shebang");
        return false;
    }
    shebang->is_there = true;
    shebang->size = line.size;
    struct bytes word = take_until(&line, ' ');
    if (!bytes_equal(word, BYTES("#!lua"))) {
        refuse(reply, "Unexpected engine in script shebang", word);
        return false;
    }
    while (line.size > 0) {
        word = take_until(&line, ' ');
        struct bytes flags = BYTES("flags=");
        if (word.size == 0) continue;
        if (word.size < flags.size || !bytes_equal(bytes_slice(word, 0, flags.size), flags)) {
            refuse(reply, "Unknown lua shebang option", word);
            return false;
        }
        if (!read_flags(bytes_slice(word, flags.size, SIZE_MAX), shebang, reply)) return false;
    }
    return true;
}
