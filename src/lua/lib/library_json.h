/* library_json.h: JSON to Lua values and back, as `cjson` does it in Redis. */
#pragma once

#include <lua.h>
#include <stdbool.h>
#include <stdint.h>

/* What is done with numbers that JSON does not have. */
enum json_invalid { JSON_REFUSE, JSON_ALLOW, JSON_AS_NULL };

/* Of one instance of the library. Integers, since scripts name them as such. */
struct json_settings {
    int32_t encode_invalid_numbers; /* one of json_invalid */
    int32_t decode_invalid_numbers; /* JSON_REFUSE or JSON_ALLOW */
    int32_t encode_depth_max, decode_depth_max;
    int32_t number_digits;
    int32_t keep_buffer; /* without effect: there is none to be kept */
    /* An array is sparse if its last index is above `sparse_safe` and above `sparse_ratio` times
     * the number of its values. It is refused then, or written as an object. */
    int32_t sparse_as_object, sparse_ratio, sparse_safe;
    /* Decoded arrays get a metatable that marks them as arrays, so an empty one is encoded as [].
     * Allocated only under `redis-compatibility 8`, because a script's memory is digested. */
    int32_t marks_arrays;
};

#define JSON_ARRAY_MARK "__is_cjson_array"

enum {
    JSON_NUMBER_DIGITS_MAX = 14,
    JSON_DEPTH_BOUND = 3000, /* whatever the settings say: the C stack has to hold it */
};

/* Pushes the text of the value at index 1, the only one on the stack. */
void json_encode(lua_State *lua, const struct json_settings *settings);
/* Pushes the value of the text at index 1, the only one on the stack. */
void json_decode(lua_State *lua, const struct json_settings *settings);
