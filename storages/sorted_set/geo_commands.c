/* geo_commands.c: adding places, and asking for those of members. geo_search_commands.c has the
 * searches. */
#include "storages/sorted_set/geo_commands.h"

#include "base/memory.h"
#include "base/number.h"
#include "storages/core/keyspace/changes.h"
#include "storages/core/keyspace/costs.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/keyspace/work.h"
#include "storages/core/structures/settings.h"
#include "storages/sorted_set/geo_arguments.h"
#include "storages/sorted_set/sorted_set.h"
#include "storages/sorted_set/sorted_set_commands.h"

/* --- arguments that several commands have ---------------------------------------------------- */

bool geo_read_place(struct command_call *call, uint32_t at, struct place *place) {
    work_add(call->storages, 2 * COST_PARSE_FLOAT);
    if (!command_double(call, at, &place->longitude)) return false;
    if (!command_double(call, at + 1, &place->latitude)) return false;
    if (place->longitude >= -GEO_LONGITUDE_MAX && place->longitude <= GEO_LONGITUDE_MAX &&
        place->latitude >= -GEO_LATITUDE_MAX && place->latitude <= GEO_LATITUDE_MAX)
        return true;
    reply_error_format(call->reply, "ERR invalid longitude,latitude pair %f,%f", place->longitude,
                       place->latitude);
    return false;
}

bool geo_read_unit(struct command_call *call, uint32_t at, double *metres) {
    double unit = geo_metres_per_unit(call->args[at]);
    if (unit != 0) {
        *metres = unit;
        return true;
    }
    reply_error(call->reply, "ERR unsupported unit provided. please use M, KM, FT, MI");
    return false;
}

void geo_reply_distance(struct command_call *call, double distance) {
    struct buffer text = {0};
    work_add(call->storages, COST_PRINT_FLOAT);
    buffer_append_format(&text, "%.4f", distance);
    reply_bulk(call->reply, buffer_bytes(&text));
    buffer_clear(&text);
}

void geo_reply_place(struct command_call *call, struct place place) {
    reply_array(call->reply, 2);
    work_add(call->storages, 3 * COST_PRINT_FLOAT);
    if (storages_replies_as_redis_8(call->storages)) {
        reply_shortest_double(call->reply, place.longitude);
        reply_shortest_double(call->reply, place.latitude);
    } else {
        reply_long_double(call->reply, place.longitude);
        reply_long_double(call->reply, place.latitude);
    }
}

/* --- GEOADD ---------------------------------------------------------------------------------- */

/* ZADD's arguments for GEOADD's: `first` is where the places begin. */
static void add_places(struct command_call *call, uint32_t first) {
    typedef char room[NUMBER_TEXT_MAX];
    uint32_t places = (call->count - first) / 3, count = first + 2 * places;
    struct bytes *args = memory_allocate(count * sizeof(*args));
    room *scores = memory_allocate((places + 1) * sizeof(room));
    memcpy(args, call->args, first * sizeof(*args));
    bool is_sound = true;
    for (uint32_t i = 0; i < places && is_sound; i++) {
        struct place place;
        is_sound = geo_read_place(call, first + 3 * i, &place);
        if (!is_sound) break;
        size_t size = number_print_i64(scores[i], (int64_t)geo_score(place));
        args[first + 2 * i] = bytes_of(scores[i], size);
        args[first + 2 * i + 1] = call->args[first + 3 * i + 2];
    }
    if (is_sound) {
        const struct bytes *own_args = call->args;
        uint32_t own_count = call->count;
        call->args = args;
        call->count = count;
        uint64_t changes = call->storages->change_count;
        sorted_set_run_zadd(call);
        if (effects_are_on(call->storages) && call->storages->change_count != changes) {
            struct effects *effects = effect_open(call, count);
            effect_add(effects, BYTES("zadd"));
            effect_add_all(effects, args + 1, count - 1);
        }
        call->args = own_args;
        call->count = own_count;
    }
    memory_release(scores);
    memory_release(args);
}

static void run_geoadd(struct command_call *call) {
    bool only_new = false, only_old = false;
    uint32_t at = 2;
    for (; at < call->count; at++) {
        if (command_option(call, at, "NX"))
            only_new = true;
        else if (command_option(call, at, "XX"))
            only_old = true;
        else if (!command_option(call, at, "CH"))
            break;
    }
    if ((call->count - at) % 3 != 0 || (only_new && only_old))
        reply_error(call->reply, REPLY_SYNTAX_ERROR);
    else
        add_places(call, at);
}

/* --- members' places ------------------------------------------------------------------------- */

static bool find_place(struct command_call *call, const struct sorted_set *set, struct bytes member,
                       struct place *place) {
    work_add(call->storages, COST_GEO_PLACE + cost_of_sorted_set_lookup(set));
    double score;
    if (set == NULL || !sorted_set_find(set, member, &score)) return false;
    *place = geo_place(score);
    return true;
}

static void run_geodist(struct command_call *call) {
    double unit = 1;
    if (call->count > 5) {
        reply_error(call->reply, REPLY_SYNTAX_ERROR);
        return;
    }
    if (call->count == 5 && !geo_read_unit(call, 4, &unit)) return;
    struct opened_sorted_set opened;
    struct place a, b;
    if (!sorted_set_open(call, call->args[1], &opened)) return;
    if (find_place(call, opened.set, call->args[2], &a) &&
        find_place(call, opened.set, call->args[3], &b))
        geo_reply_distance(call, geo_distance(a, b) / unit);
    else
        reply_null(call->reply);
}

static void run_geohash(struct command_call *call) {
    struct opened_sorted_set opened;
    if (!sorted_set_open(call, call->args[1], &opened)) return;
    reply_array(call->reply, call->count - 2);
    for (uint32_t i = 2; i < call->count; i++) {
        struct place place;
        char hash[GEO_HASH_SIZE];
        if (!find_place(call, opened.set, call->args[i], &place)) {
            reply_null(call->reply);
            continue;
        }
        work_add(call->storages, 2 * COST_GEO_PLACE);
        geo_hash(place, hash);
        reply_bulk(call->reply, bytes_of(hash, sizeof(hash)));
    }
}

static void run_geopos(struct command_call *call) {
    struct opened_sorted_set opened;
    if (!sorted_set_open(call, call->args[1], &opened)) return;
    reply_array(call->reply, call->count - 2);
    for (uint32_t i = 2; i < call->count; i++) {
        struct place place;
        if (find_place(call, opened.set, call->args[i], &place))
            geo_reply_place(call, place);
        else
            reply_null_array(call->reply);
    }
}

/* --- rows ------------------------------------------------------------------------------------ */

static const struct command commands[] = {
    {.id = 40,
     .name = "geoadd",
     .run = run_geoadd,
     .arity = -5,
     .place = COMMAND_LOG,
     .effect = EFFECT_OWN,
     .flags = COMMAND_WRITE | COMMAND_DENYOOM,
     .keys = {.first = 1, .last = 1, .step = 1},
     .key_flags = "RW UPDATE",
     .categories = "geo",
     .group = "geo",
     .since = "3.2.0",
     .complexity = "O(log N) per member, in a B+tree of N members",
     .summary = "Store named coordinates in a sorted set, with geohashes as scores",
     .arguments = "k:key#0 o:condition@6.2.0?(t:nx=NX t:xx=XX) t:change=CH@6.2.0? "
                  "b:longitude_latitude_member*(d:longitude d:latitude s:member)"},
    {.id = 41,
     .name = "geodist",
     .run = run_geodist,
     .arity = -4,
     .place = COMMAND_READ,
     .flags = COMMAND_READONLY,
     .keys = {.first = 1, .last = 1, .step = 1},
     .key_flags = "RO ACCESS",
     .categories = "geo",
     .group = "geo",
     .since = "3.2.0",
     .complexity = "O(1)",
     .summary = "Measure how far apart two stored places are on the globe",
     .arguments = "k:key#0 s:member1 s:member2 " GEO_UNIT_ARGUMENT "?" GEO_UNITS},
    {.id = 42,
     .name = "geohash",
     .run = run_geohash,
     .arity = -2,
     .place = COMMAND_READ,
     .flags = COMMAND_READONLY,
     .keys = {.first = 1, .last = 1, .step = 1},
     .key_flags = "RO ACCESS",
     .categories = "geo",
     .group = "geo",
     .since = "3.2.0",
     .complexity = "O(1) per member",
     .summary = "Encode stored places as geohashes of 11 characters",
     .arguments = "k:key#0 s:member*"},
    {.id = 43,
     .name = "geopos",
     .run = run_geopos,
     .arity = -2,
     .place = COMMAND_READ,
     .flags = COMMAND_READONLY,
     .keys = {.first = 1, .last = 1, .step = 1},
     .key_flags = "RO ACCESS",
     .categories = "geo",
     .group = "geo",
     .since = "3.2.0",
     .complexity = "O(1) per member",
     .summary = "Decode the coordinates of stored places",
     .arguments = "k:key#0 s:member*"},
};

const struct command_family geo_family = {commands, COUNT_OF(commands)};
