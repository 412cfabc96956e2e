/* geo_search_commands.c: GEOSEARCH, GEORADIUS and their forms: the members within a circle, a
 * box or a polygon.
 *
 * What is found stands in the order of the cells that were looked through (geo_cover), and in each
 * by score: as Redis tells it where nobody asks for an order. */
#include "storages/sorted_set/geo_commands.h"

#include "base/memory.h"
#include "base/sort.h"
#include "storages/core/keyspace/allowance.h"
#include "storages/core/keyspace/costs.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/keyspace/work.h"
#include "storages/sorted_set/geo_arguments.h"
#include "storages/sorted_set/geo_polygon.h"
#include "storages/sorted_set/sorted_set.h"
#include "storages/sorted_set/sorted_set_commands.h"

enum form { BY_PLACE, BY_MEMBER, BY_OPTIONS, STORES }; /* GEORADIUS, …BYMEMBER, GEOSEARCH, …STORE */
enum order { AS_FOUND, ASCENDING, DESCENDING };

struct found {
    struct bytes member; /* no data: it is printed here */
    char printed[NUMBER_TEXT_MAX];
    struct place place;
    double distance, score;
    uint32_t position;
};

struct search {
    struct command_call *call;
    enum form form;
    bool may_store; /* words of GEORADIUS's */
    struct opened_sorted_set source;

    struct geo_shape shape;
    struct place reach;         /* the shape's */
    struct geo_polygon polygon; /* with vertices, it replaces the shape except for the centre */
    struct geo_bounds bounds;   /* the polygon's */
    double unit;                /* metres */
    bool has_centre_of_member, has_centre_of_place, has_radius, has_box;
    bool with_distance, with_score, with_place;
    enum order order;
    int64_t limit; /* 0: none */
    bool takes_any;
    uint32_t store_at; /* argument; 0: the client gets the result */
    bool stores_distances;

    struct found *found;
    uint32_t count, room;
    bool is_refused; /* for lack of memory; the error is in the reply */
};

static bool refuse(const struct search *search, const char *text) {
    reply_error(search->call->reply, text);
    return false;
}

/* --- arguments: each function is false after an error reply ---------------------------------- */

static bool read_length(struct search *search, uint32_t at, const char *not_a_number,
                        double *length) {
    if (number_parse_double(search->call->args[at], length)) return true;
    return refuse(search, not_a_number);
}

/* RADIUS UNIT */
static bool read_circle(struct search *search, uint32_t at) {
    double radius;
    if (!read_length(search, at, "ERR need numeric radius", &radius)) return false;
    if (radius < 0) return refuse(search, "ERR radius cannot be negative");
    if (!geo_read_unit(search->call, at + 1, &search->unit)) return false;
    search->shape.radius = radius * search->unit;
    search->has_radius = true;
    return true;
}

/* WIDTH HEIGHT UNIT */
static bool read_box(struct search *search, uint32_t at) {
    double width, height;
    if (!read_length(search, at, "ERR need numeric width", &width)) return false;
    if (!read_length(search, at + 1, "ERR need numeric height", &height)) return false;
    if (width < 0 || height < 0) return refuse(search, "ERR height or width cannot be negative");
    if (!geo_read_unit(search->call, at + 2, &search->unit)) return false;
    search->shape.is_box = search->has_box = true;
    search->shape.width = width * search->unit;
    search->shape.height = height * search->unit;
    return true;
}

static bool has_polygon(const struct search *search) {
    return search->polygon.count > 0;
}

/* COUNT LONGITUDE LATITUDE ... */
static bool read_polygon(struct search *search, uint32_t at) {
    struct command_call *call = search->call;
    struct geo_polygon *polygon = &search->polygon;
    int64_t count;
    if (!number_parse_i64(call->args[at], &count) || count < INT32_MIN || count > INT32_MAX)
        return refuse(search, "ERR invalid number of vertices");
    if (count < 3 || count > (call->count - at - 1) / 2)
        return refuse(search, "ERR GEOSEARCH BYPOLYGON must have at least 3 vertices");
    polygon->count = (uint32_t)count;
    polygon->vertices = memory_resize(polygon->vertices, polygon->count * sizeof(struct place));
    for (uint32_t i = 0; i < polygon->count; i++)
        if (!geo_read_place(call, at + 1 + 2 * i, &polygon->vertices[i])) return false;
    return true;
}

static bool begins_polygon(const struct search *search, uint32_t at) {
    const struct command_call *call = search->call;
    bool has_other_area = search->has_centre_of_member || search->has_centre_of_place ||
                          search->has_radius || search->has_box;
    return search->form >= BY_OPTIONS && !has_other_area && at + 2 < call->count &&
           command_option(call, at, "BYPOLYGON") && command_has_level(call, LEVEL_OF_REDIS_8);
}

/* Without a sorted set there is nothing to look for, but the other arguments count. */
static bool read_member(struct search *search, uint32_t at) {
    double score;
    search->has_centre_of_member = true;
    if (search->source.set == NULL) return true;
    if (!sorted_set_find(search->source.set, search->call->args[at], &score))
        return refuse(search, "ERR could not decode requested zset member");
    search->shape.centre = geo_place(score);
    return true;
}

static bool read_place(struct search *search, uint32_t at) {
    search->has_centre_of_place = true;
    return geo_read_place(search->call, at, &search->shape.centre);
}

static bool read_limit(struct search *search, uint32_t at) {
    if (!command_integer(search->call, at, &search->limit)) return false;
    return search->limit > 0 || refuse(search, "ERR COUNT must be > 0");
}

static bool read_target(struct search *search, uint32_t at) {
    search->store_at = at;
    search->stores_distances = command_option(search->call, at - 1, "STOREDIST");
    return true;
}

/* Words that stand alone; false if it is none. */
static bool take_flag(struct search *search, uint32_t at) {
    const struct {
        const char *word;
        bool *flag;
    } flags[] = {{"WITHDIST", &search->with_distance},
                 {"WITHHASH", &search->with_score},
                 {"WITHCOORD", &search->with_place},
                 {"ANY", &search->takes_any},
                 {search->form == STORES ? "STOREDIST" : "", &search->stores_distances}};
    for (size_t i = 0; i < COUNT_OF(flags); i++) {
        if (!command_option(search->call, at, flags[i].word) || flags[i].word[0] == 0) continue;
        *flags[i].flag = true;
        return true;
    }
    bool ascends = command_option(search->call, at, "ASC");
    if (!ascends && !command_option(search->call, at, "DESC")) return false;
    search->order = ascends ? ASCENDING : DESCENDING;
    return true;
}

/* Words with arguments behind them. */
static bool read_option(struct search *search, uint32_t *at) {
    if (begins_polygon(search, *at)) {
        if (!read_polygon(search, *at + 1)) return false;
        *at += 1 + 2 * search->polygon.count;
        return true;
    }
    bool is_free = search->form >= BY_OPTIONS && !has_polygon(search);
    const struct {
        const char *word;
        uint32_t arguments;
        bool is_open;
        bool (*read)(struct search *search, uint32_t at);
    } options[] = {
        {"COUNT", 1, true, read_limit},
        {"STORE", 1, search->may_store, read_target},
        {"STOREDIST", 1, search->may_store, read_target},
        {"FROMMEMBER", 1, is_free && !search->has_centre_of_place, read_member},
        {"FROMLONLAT", 2, is_free && !search->has_centre_of_member, read_place},
        {"BYRADIUS", 2, is_free && !search->has_box, read_circle},
        {"BYBOX", 3, is_free && !search->has_radius, read_box},
    };
    uint32_t left = search->call->count - *at - 1;
    for (size_t i = 0; i < COUNT_OF(options); i++) {
        if (!command_option(search->call, *at, options[i].word)) continue;
        if (!options[i].is_open || left < options[i].arguments) break;
        *at += options[i].arguments;
        return options[i].read(search, *at - options[i].arguments + 1);
    }
    return refuse(search, REPLY_SYNTAX_ERROR);
}

/* What stands before the options. */
static bool read_head(struct search *search, uint32_t *options_at) {
    switch (search->form) {
    case BY_PLACE:
        *options_at = 6;
        return read_place(search, 2) && read_circle(search, 4);
    case BY_MEMBER:
        *options_at = 5;
        if (search->source.set == NULL) return true; /* as in Redis, whatever the radius is */
        return read_member(search, 2) && read_circle(search, 3);
    case BY_OPTIONS:
        *options_at = 2;
        return true;
    case STORES:
        *options_at = 3;
        search->store_at = 1;
        return true;
    }
    return false;
}

static bool check_options(const struct search *search) {
    struct reply *reply = search->call->reply;
    struct bytes name = search->call->args[0];
    bool is_free = search->form >= BY_OPTIONS && !has_polygon(search);
    bool shows = search->with_distance || search->with_score || search->with_place;
    if (search->store_at > 0 && shows) {
        reply_error_format(reply,
                           "ERR %s is not compatible with WITHDIST, WITHHASH and WITHCOORD options",
                           search->form == STORES ? "GEOSEARCHSTORE" : "STORE option in GEORADIUS");
        return false;
    }
    const char *missing = NULL;
    if (is_free && !search->has_centre_of_member && !search->has_centre_of_place)
        missing = "FROMMEMBER or FROMLONLAT";
    else if (is_free && !search->has_radius && !search->has_box)
        missing = "BYRADIUS and BYBOX";
    if (missing != NULL) {
        reply_error_format(reply, "ERR exactly one of %s can be specified for %.*s", missing,
                           (int)name.size, name.data);
        return false;
    }
    if (search->takes_any && search->limit == 0)
        return refuse(search, "ERR the ANY argument requires COUNT argument");
    return true;
}

/* --- looking --------------------------------------------------------------------------------- */

static struct bytes member_of(const struct found *found) {
    if (found->member.data != NULL) return found->member;
    return bytes_of(found->printed, found->member.size);
}

/* These two also compute the distance of a place that is within the area. */
static bool is_in_shape(struct search *search, struct place place, double *distance) {
    if (geo_is_beyond(search->shape.centre, search->reach, place)) return false;
    work_add(search->call->storages, COST_GEO_DISTANCE);
    return geo_is_within(&search->shape, place, distance);
}

/* Members times vertices can far exceed the size of data and request, so the budget applies. */
static bool is_in_polygon(struct search *search, struct place place, double *distance) {
    struct place low = search->bounds.low, high = search->bounds.high;
    if (place.longitude < low.longitude || place.longitude > high.longitude ||
        place.latitude < low.latitude || place.latitude > high.latitude)
        return false;
    if (!work_try(search->call, (uint64_t)search->polygon.count * COST_STEP)) return false;
    if (!geo_polygon_contains(&search->polygon, place)) return false;
    work_add(search->call->storages, COST_GEO_DISTANCE);
    *distance = geo_distance(search->shape.centre, place);
    return true;
}

static void take(struct search *search, const struct sorted_set_entry *entry) {
    struct place place = geo_place(entry->score);
    double distance;
    work_add(search->call->storages, COST_GEO_PLACE);
    bool is_within = has_polygon(search) ? is_in_polygon(search, place, &distance)
                                         : is_in_shape(search, place, &distance);
    if (!is_within) return;
    struct found found = {.place = place,
                          .distance = distance,
                          .score = entry->score,
                          .member = entry->member,
                          .position = search->count};
    if (entry->member.data == entry->scratch) {
        memcpy(found.printed, entry->scratch, entry->member.size);
        found.member.data = NULL;
    }
    if (search->count == search->room) {
        search->room = search->room == 0 ? 16 : 2 * search->room;
        uint64_t bytes = (uint64_t)(search->count + search->room) * sizeof(found);
        search->is_refused = !allowance_require_temporary(search->call, bytes);
        if (search->is_refused) return;
        search->found = memory_resize(search->found, search->room * sizeof(*search->found));
    }
    search->found[search->count++] = found;
}

static void look_through(struct search *search, struct geo_range range) {
    const struct sorted_set *set = search->source.set;
    work_add(search->call->storages, cost_of_sorted_set_seek(set));
    struct score_bound bound = {.by = SCORE_BOUND_SCORE, .score = (double)range.first};
    struct sorted_set_walk walk = sorted_set_walk(set, sorted_set_count_before(set, &bound), false);
    struct sorted_set_entry entry;
    uint64_t enough = search->takes_any ? (uint64_t)search->limit : UINT64_MAX;
    while (!search->is_refused && search->count < enough && sorted_set_walk_next(&walk, &entry) &&
           entry.score < (double)range.behind)
        take(search, &entry);
}

static int compare_distances(const void *one, const void *other) {
    const struct found *a = one, *b = other;
    if (a->distance != b->distance) return a->distance < b->distance ? -1 : 1;
    return a->position < b->position ? -1 : a->position > b->position;
}

static int compare_distances_down(const void *one, const void *other) {
    const struct found *a = one, *b = other;
    if (a->distance != b->distance) return a->distance > b->distance ? -1 : 1;
    return a->position < b->position ? -1 : a->position > b->position;
}

/* Prepares the tests of take(), and returns the number of cells to look through. */
static uint32_t cover(struct search *search, struct geo_range ranges[static GEO_RANGES_MAX]) {
    work_add(search->call->storages, COST_GEO_COVER);
    if (!has_polygon(search)) {
        search->reach = geo_reach(&search->shape);
        return geo_cover(&search->shape, ranges);
    }
    if (!work_try(search->call, (uint64_t)search->polygon.count * COST_GEO_DISTANCE)) return 0;
    search->shape.centre = geo_polygon_centre(&search->polygon);
    search->bounds = geo_polygon_bounds(&search->polygon);
    return geo_cover_bounds(&search->bounds, ranges);
}

/* Finds and orders them; `count` is what the limit leaves then. */
static void look(struct search *search) {
    struct geo_range ranges[GEO_RANGES_MAX];
    uint32_t cells = cover(search, ranges);
    for (uint32_t i = 0; i < cells; i++)
        look_through(search, ranges[i]);
    if (search->is_refused) return;
    /* Of some that are wanted the nearest count. */
    if (search->limit > 0 && search->order == AS_FOUND && !search->takes_any)
        search->order = ASCENDING;
    uint32_t count = search->count;
    if (search->limit > 0 && count > search->limit) search->count = (uint32_t)search->limit;
    if (search->order != AS_FOUND && work_try(search->call, cost_of_sorting(count, search->count)))
        sort_least(search->found, count, sizeof(*search->found), search->count,
                   search->order == ASCENDING ? compare_distances : compare_distances_down);
}

/* --- results --------------------------------------------------------------------------------- */

static void reply_found(const struct search *search) {
    struct command_call *call = search->call;
    unsigned more = search->with_distance + search->with_score + search->with_place;
    reply_array(call->reply, search->count);
    for (uint32_t i = 0; i < search->count; i++) {
        const struct found *found = &search->found[i];
        if (more > 0) reply_array(call->reply, 1 + more);
        reply_bulk(call->reply, member_of(found));
        if (search->with_distance) geo_reply_distance(call, found->distance / search->unit);
        if (search->with_score) reply_integer(call->reply, (int64_t)found->score);
        if (search->with_place) geo_reply_place(call, found->place);
    }
}

static void store_found(const struct search *search) {
    struct command_call *call = search->call;
    struct sorted_set_result result = sorted_set_result_for(call);
    for (uint32_t i = 0; i < search->count; i++) {
        const struct found *found = &search->found[i];
        double score = search->stores_distances ? found->distance / search->unit : found->score;
        if (!sorted_set_build(call, &result, member_of(found), score)) break;
    }
    sorted_set_store(call, call->args[search->store_at], result,
                     search->form == STORES ? "geosearchstore" : "georadiusstore", true);
}

static bool read_arguments(struct search *search) {
    uint32_t at;
    if (!read_head(search, &at)) return false;
    for (; at < search->call->count; at++)
        if (!take_flag(search, at) && !read_option(search, &at)) return false;
    return check_options(search);
}

static void search(struct command_call *call, enum form form, bool may_store) {
    struct search search = {.call = call, .form = form, .may_store = may_store, .unit = 1};
    struct bytes source = call->args[form == STORES ? 2 : 1];
    keyspace_note_source(call, source);
    if (!sorted_set_open(call, source, &search.source)) return;
    if (read_arguments(&search)) {
        if (search.source.set != NULL) look(&search);
        if (!search.is_refused) (search.store_at > 0 ? store_found : reply_found)(&search);
    }
    memory_release(search.polygon.vertices);
    memory_release(search.found);
}

static void run_georadius(struct command_call *call) {
    search(call, BY_PLACE, true);
}

static void run_georadius_ro(struct command_call *call) {
    search(call, BY_PLACE, false);
}

static void run_georadiusbymember(struct command_call *call) {
    search(call, BY_MEMBER, true);
}

static void run_georadiusbymember_ro(struct command_call *call) {
    search(call, BY_MEMBER, false);
}

static void run_geosearch(struct command_call *call) {
    search(call, BY_OPTIONS, false);
}

static void run_geosearchstore(struct command_call *call) {
    search(call, STORES, false);
}

/* --- rows ------------------------------------------------------------------------------------ */

#define ORDER "o:order?(t:asc=ASC t:desc=DESC) "
#define UNIT GEO_UNIT_ARGUMENT GEO_UNITS " "
#define SHAPE                                                                                      \
    "o:from(s:member=FROMMEMBER b:longitude_latitude=FROMLONLAT(d:longitude d:latitude)) "         \
    "o:by(b:circle(d:radius=BYRADIUS " GEO_UNIT_ARGUMENT GEO_UNITS ") "                            \
    "b:box(d:width=BYBOX d:height " GEO_UNIT_ARGUMENT GEO_UNITS ") "                               \
    "b:polygon=BYPOLYGON@9.0.0(i:num-vertices b:vertex*(d:longitude d:latitude))) " ORDER          \
    "b:count?(i:count=COUNT t:any=ANY?) "
#define SHOWN "t:withcoord=WITHCOORD? t:withdist=WITHDIST? t:withhash=WITHHASH? "
#define TARGETS "k:key#1=STORE? k:key#2=STOREDIST?"
#define SEARCH_COMPLEXITY                                                                          \
    "O(log N + C) for N members, of which C are in the geohash cells that cover the area, and "    \
    "O(M log M) to sort or store M matches"

static const struct command commands[] = {
    {.id = 44,
     .name = "geosearch",
     .run = run_geosearch,
     .arity = -7,
     .place = COMMAND_READ,
     .flags = COMMAND_READONLY,
     .keys = {.first = 1, .last = 1, .step = 1},
     .key_flags = "RO ACCESS",
     .categories = "geo",
     .group = "geo",
     .since = "6.2.0",
     .complexity = SEARCH_COMPLEXITY,
     .summary = "Find the stored places within a circle, a box or a polygon",
     .arguments = "k:key#0 " SHAPE SHOWN},
    {.id = 45,
     .name = "geosearchstore",
     .run = run_geosearchstore,
     .growth = GROWTH_COPIES,
     .arity = -8,
     .place = COMMAND_LOG,
     .effect = EFFECT_OWN,
     .flags = COMMAND_WRITE | COMMAND_DENYOOM,
     .keys = {.first = 1, .last = 2, .step = 1},
     .key_flags = "OW UPDATE;RO ACCESS",
     .categories = "geo",
     .group = "geo",
     .since = "6.2.0",
     .complexity = SEARCH_COMPLEXITY,
     .summary = "Replace a key with a sorted set of the places that GEOSEARCH finds",
     .arguments = "k:destination#0 k:source#1 " SHAPE "t:storedist=STOREDIST?"},
    {.id = 46,
     .name = "georadius",
     .run = run_georadius,
     .growth = GROWTH_COPIES,
     .arity = -6,
     .place = COMMAND_LOG,
     .effect = EFFECT_OWN,
     .writes_with = "STORE STOREDIST",
     .flags = COMMAND_WRITE | COMMAND_DENYOOM | COMMAND_MOVABLEKEYS,
     .keys = {.first = 1, .last = 1, .step = 1, .behind = "STORE STOREDIST", .list_from = 6},
     .key_flags = "RO ACCESS;STORE@6 OW UPDATE;STOREDIST@6 OW UPDATE",
     .categories = "geo",
     .deprecated_since = "6.2.0",
     .replaced_by = "`GEOSEARCH` or `GEOSEARCHSTORE` ... `FROMLONLAT` ... `BYRADIUS`",
     .group = "geo",
     .since = "3.2.0",
     .complexity = SEARCH_COMPLEXITY,
     .summary = "Find the stored places in a circle around coordinates, and optionally store them",
     .arguments = "k:key#0 d:longitude d:latitude d:radius " UNIT SHOWN
                  "b:count?(i:count=COUNT t:any=ANY@6.2.0?) " ORDER TARGETS},
    {.id = 47,
     .name = "georadius_ro",
     .run = run_georadius_ro,
     .arity = -6,
     .place = COMMAND_READ,
     .flags = COMMAND_READONLY,
     .keys = {.first = 1, .last = 1, .step = 1},
     .key_flags = "RO ACCESS",
     .categories = "geo",
     .deprecated_since = "6.2.0",
     .replaced_by = "`GEOSEARCH key FROMLONLAT ... BYRADIUS ...`",
     .group = "geo",
     .since = "3.2.10",
     .complexity = SEARCH_COMPLEXITY,
     .summary = "GEORADIUS without STORE and STOREDIST",
     .arguments = "k:key#0 d:longitude d:latitude d:radius " UNIT SHOWN
                  "b:count?(i:count=COUNT t:any=ANY@6.2.0?) " ORDER},
    {.id = 48,
     .name = "georadiusbymember",
     .run = run_georadiusbymember,
     .growth = GROWTH_COPIES,
     .arity = -5,
     .place = COMMAND_LOG,
     .effect = EFFECT_OWN,
     .writes_with = "STORE STOREDIST",
     .flags = COMMAND_WRITE | COMMAND_DENYOOM | COMMAND_MOVABLEKEYS,
     .keys = {.first = 1, .last = 1, .step = 1, .behind = "STORE STOREDIST", .list_from = 5},
     .key_flags = "RO ACCESS;STORE@5 OW UPDATE;STOREDIST@5 OW UPDATE",
     .categories = "geo",
     .deprecated_since = "6.2.0",
     .replaced_by = "`GEOSEARCH` or `GEOSEARCHSTORE` ... `FROMMEMBER` ... `BYRADIUS`",
     .group = "geo",
     .since = "3.2.0",
     .complexity = SEARCH_COMPLEXITY,
     .summary = "Like GEORADIUS, with a stored place as the center",
     .arguments = "k:key#0 s:member d:radius " UNIT SHOWN
                  "b:count?(i:count=COUNT t:any=ANY?) " ORDER TARGETS},
    {.id = 49,
     .name = "georadiusbymember_ro",
     .run = run_georadiusbymember_ro,
     .arity = -5,
     .place = COMMAND_READ,
     .flags = COMMAND_READONLY,
     .keys = {.first = 1, .last = 1, .step = 1},
     .key_flags = "RO ACCESS",
     .categories = "geo",
     .deprecated_since = "6.2.0",
     .replaced_by = "`GEOSEARCH key FROMMEMBER ... BYRADIUS ...`",
     .group = "geo",
     .since = "3.2.10",
     .complexity = SEARCH_COMPLEXITY,
     .summary = "GEORADIUSBYMEMBER without STORE and STOREDIST",
     .arguments =
         "k:key#0 s:member d:radius " UNIT SHOWN "b:count?(i:count=COUNT t:any=ANY?) " ORDER},
};

const struct command_family geo_search_family = {commands, COUNT_OF(commands)};
