/* hidden_text.c: see hidden_text.h. */
#include "base/config/hidden_text.h"

#include "base/printable.h"

static bool contains(struct bytes text, const char *part) {
    return text.size > 0 && memmem(text.data, text.size, part, strlen(part)) != NULL;
}

static bool begins_with(struct bytes text, const char *part) {
    return bytes_equal(bytes_slice(text, 0, strlen(part)), bytes_of_text(part));
}

struct hidden_text_file hidden_text_begin(struct bytes text, bool has_quotes) {
    return (struct hidden_text_file){has_quotes, begins_with(text, "user default ") ||
                                                     contains(text, "\nuser default ")};
}

/* ACL SETUSER accepts any character in names and patterns, and Redis saves them without quotes.
 * Such a line has a state after the name, only hashed passwords, and all kinds of permissions. */
static bool is_saved_user(struct bytes line) {
    if (!begins_with(line, "user ")) return false;
    struct bytes rules = bytes_slice(line, strlen("user "), SIZE_MAX);
    while (rules.size > 0 && rules.data[0] != ' ')
        rules = bytes_slice(rules, 1, SIZE_MAX);
    return (begins_with(rules, " on ") || begins_with(rules, " off ")) && !contains(rules, " >") &&
           (contains(rules, " resetchannels ") || contains(rules, " &* ")) &&
           (contains(rules, " +@all") || contains(rules, " -@all"));
}

static size_t find(struct hidden_text_file file, struct bytes line) {
    bool is_comment = begins_with(line, "#");
    bool is_saved = file.may_be_saved && is_saved_user(line), is_literal = is_comment;
    char quote = '\0';
    for (size_t at = 0; at < line.size; at++) {
        char byte = line.data[at];
        if (is_saved && at > 0 && line.data[at - 1] == ' ') /* the name, or a pattern */
            is_literal = at == strlen("user ") || strchr("~%&(", byte) != NULL;
        if (quote != '\0') {
            if (byte == '\\' && at + 1 < line.size && (quote == '"' || line.data[at + 1] == quote))
                at++;
            else if (byte == quote)
                quote = '\0';
        } else if (byte == '\r' || (!is_literal && printable_invisible_size(line, at) > 0)) {
            return at;
        } else if (file.has_quotes && !is_comment && (byte == '"' || byte == '\'')) {
            quote = byte;
        }
    }
    return line.size;
}

size_t hidden_text_find(struct hidden_text_file file, struct bytes line, struct buffer *error) {
    size_t at = find(file, line);
    if (at == line.size) return at;
    if (line.data[at] == '\r')
        buffer_append_format(error, "a carriage return without a line feed is not a line end: save "
                                    "the file with one kind of line ends");
    else
        buffer_append_format(
            error,
            "byte %zu is a no-break space or another invisible character: retype the line, or %s",
            at + 1,
            file.has_quotes ? "put a value that needs it in quotes"
                            : "use ACL SETUSER and ACL SAVE for a rule that needs it");
    return at;
}
