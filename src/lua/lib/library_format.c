/* library_format.c: a specification is checked and copied, and the C library's printf prints one
 * value by it. Widths and precisions have two digits at most, so what comes out is bounded. */
#include "src/lua/lib/library_format.h"

#include <lauxlib.h>
#include <stdio.h>

#include "base/bytes.h"
#include "src/lua/vm/library.h"
#include "src/lua/vm/library_arguments.h"
#include "src/lua/vm/library_text.h"

enum {
    FLAGS_MAX = 5,
    SPECIFICATION_MAX = 16, /* %, five flags, 99.99, l, the letter, a zero: 14 */
    PRINTED_MAX = 512,      /* the largest double has 309 digits, and 99 behind its point */
    WHOLE_FROM = 100,       /* longer strings are copied as they are, unless cut by a precision */
    UNITS_PER_VALUE = 50,
    UNITS_PER_DOUBLE = 200,
    DIGITS_PER_UNIT = 32, /* and digit: long ones take time by the square */
    LENT_BYTES = 512,
};

/* `text` is the format for printf: a %, flags, width and precision as they were, then the type. */
struct specification {
    char text[SPECIFICATION_MAX];
    bool has_precision;
};

/* Of one or two digits, as many as there are. */
static const char *skip_two_digits(const char *at) {
    for (int i = 0; i < 2 && *at >= '0' && *at <= '9'; i++)
        at++;
    return at;
}

/* `at` is behind the %. Returns the place of the letter that names the conversion. */
static const char *parse(lua_State *lua, const char *at, struct specification *specification) {
    const char *start = at;
    while (*at != 0 && strchr("-+ #0", *at) != NULL)
        at++;
    if (at - start > FLAGS_MAX) luaL_error(lua, "invalid format (repeated flags)");
    at = skip_two_digits(at);
    specification->has_precision = *at == '.';
    if (*at == '.') at = skip_two_digits(at + 1);
    if (*at >= '0' && *at <= '9') luaL_error(lua, "invalid format (width or precision too long)");
    char *to = specification->text;
    *to++ = '%';
    memcpy(to, start, (size_t)(at - start));
    to += at - start;
    if (*at != 0 && strchr("diouxX", *at) != NULL) *to++ = 'l';
    *to++ = *at;
    *to = 0;
    return at;
}

/* As Lua reads it again. */
static void add_quoted(struct library_text *text, struct bytes value) {
    library_charge(text->lua, value.size / 4);
    library_text_add_byte(text, '"');
    for (size_t i = 0; i < value.size; i++) {
        char c = value.data[i];
        if (c == 0) {
            library_text_add(text, "\\000", 4);
        } else if (c == '\r') {
            library_text_add(text, "\\r", 2);
        } else {
            if (c == '"' || c == '\\' || c == '\n') library_text_add_byte(text, '\\');
            library_text_add_byte(text, c);
        }
    }
    library_text_add_byte(text, '"');
}

static void add_value(struct library_text *text, const struct specification *specification,
                      char letter, int argument) {
    lua_State *lua = text->lua;
    const char *format = specification->text;
    char printed[PRINTED_MAX];
    struct bytes value;
    double number;
    switch (letter) {
    case 'c':
        number = luaL_checknumber(lua, argument);
        if (!(number > -0x1p31 && number < 0x1p31)) number = 0;
        snprintf(printed, sizeof(printed), format, (int)number);
        break;
    case 'd':
    case 'i':
        snprintf(printed, sizeof(printed), format, (long)library_check_integer(lua, argument));
        break;
    case 'o':
    case 'u':
    case 'x':
    case 'X':
        number = luaL_checknumber(lua, argument);
        snprintf(printed, sizeof(printed), format, (unsigned long)library_unsigned_of(number));
        break;
    case 'e':
    case 'E':
    case 'f':
    case 'g':
    case 'G':
        library_charge(lua, UNITS_PER_DOUBLE);
        snprintf(printed, sizeof(printed), format, luaL_checknumber(lua, argument));
        break;
    case 'q':
        value.data = luaL_checklstring(lua, argument, &value.size);
        add_quoted(text, value);
        return;
    case 's':
        value.data = luaL_checklstring(lua, argument, &value.size);
        if (!specification->has_precision && value.size >= WHOLE_FROM) {
            library_text_add(text, value.data, value.size);
            return;
        }
        snprintf(printed, sizeof(printed), format, value.data);
        break;
    default:
        luaL_error(lua, "invalid option '%%%c' to 'format'", letter);
        return;
    }
    size_t size = strlen(printed); /* as in Redis: a zero byte ends what was printed */
    library_charge(lua, size * (1 + size / DIGITS_PER_UNIT));
    library_text_add(text, printed, size);
}

int string_format(lua_State *lua) {
    struct bytes format;
    format.data = luaL_checklstring(lua, 1, &format.size);
    const char *at = format.data, *end = at + format.size;
    int argument = 1, last = lua_gettop(lua);
    char lent[LENT_BYTES];
    struct library_text text;
    library_text_begin(&text, lua, lent, sizeof(lent));
    while (at < end) {
        const char *percent = memchr(at, '%', (size_t)(end - at));
        if (percent == NULL) percent = end;
        library_text_add(&text, at, (size_t)(percent - at));
        if (percent == end) break;
        at = percent + 1; /* a zero at the least */
        if (*at == '%') {
            library_text_add_byte(&text, '%');
            at++;
            continue;
        }
        struct specification specification;
        if (++argument > last) luaL_argerror(lua, argument, "no value");
        library_charge(lua, UNITS_PER_VALUE);
        at = parse(lua, at, &specification);
        add_value(&text, &specification, *at, argument);
        at++;
    }
    library_text_push(&text);
    return 1;
}
