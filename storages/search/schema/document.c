/* document.c: see document.h.
 *
 * Paths and filters can need far more work and memory than the key's size suggests. So a reading
 * has limits of its own, within those of the caller's budget. They depend on the key alone: a key
 * that exceeds them is invalid on every node, whatever budget the node reads it with. Any number of
 * fields may use the same part of a key, so each field gets the amounts per byte again. */
#include "storages/search/schema/document.h"

#include <float.h>

#include "storages/core/keyspace/storages.h"
#include "storages/json/json_document.h"
#include "storages/json/json_number.h"
#include "storages/json/json_select.h"
#include "storages/json/json_text.h"
#include "storages/map/map.h"
#include "storages/search/schema/expression.h"
#include "storages/search/schema/schema_set.h"
#include "storages/sorted_set/geo.h"

enum {
    WORK_LIMIT_BASE = 40 * 1000 * 1000, /* about 0.1 s */
    WORK_LIMIT_PER_BYTE = 64,
    MEMORY_LIMIT_BASE = 64 << 20,
    MEMORY_LIMIT_PER_BYTE = 16, /* enough for a value for each element of [0,0,…] */
    MEMORY_STEP = 4 << 10,      /* the caller's budget is asked for multiples of this */
    KEPT_SPACE_MAX = 1 << 20,
};
enum { COST_OF_KEY = 10, COST_OF_FIELD = 4, COST_OF_VALUE = 4, COST_OF_LANGUAGE = 60 };

const char document_too_costly[] =
    "The paths or the FILTER need too much work or memory for this key";

struct reading {
    struct json_budget budget; /* first, for permits() */
    struct json_budget *callers_budget;
    uint64_t granted;                       /* of the caller's work */
    uint64_t held, permitted, memory_limit; /* bytes, as if every JSON string were copied */
    uint64_t field_work, field_memory;      /* the least that is left when a field begins */

    struct document *document;
    const struct schema *schema;
    const struct storages *storages;
    int64_t now_ms;
    struct bytes key;
    const struct map *map; /* NULL for JSON */
    uint64_t lookup_cost;  /* of a field in that hash */
    bool has_deadlines;    /* likewise */
    struct json_value root;

    uint32_t field;      /* the one that is being read */
    const char *problem; /* of that field */
};

/* --- limits and expiry ------------------------------------------------------------------------ */

static bool permits(struct json_budget *budget, uint64_t bytes) {
    struct reading *reading = (struct reading *)budget;
    if (LIKELY(bytes <= reading->permitted - reading->held)) return true;
    if (bytes <= reading->memory_limit - reading->held) {
        uint64_t wanted = (reading->held + bytes + MEMORY_STEP - 1) / MEMORY_STEP * MEMORY_STEP;
        if (wanted > reading->memory_limit) wanted = reading->memory_limit;
        if (reading->callers_budget->permits(reading->callers_budget, wanted)) {
            reading->permitted = wanted;
            return true;
        }
    }
    reading->granted -= budget->work;
    budget->work = 0;
    return false;
}

/* Call it before keeping so many more bytes. */
static inline bool hold(struct reading *reading, uint64_t bytes) {
    if (!json_spend(&reading->budget, cost_of_new_bytes(bytes)) ||
        !permits(&reading->budget, bytes))
        return false;
    reading->held += bytes;
    return true;
}

static void renew_limits(struct reading *reading) {
    if (reading->budget.work < reading->field_work) {
        uint64_t more = reading->field_work - reading->budget.work;
        uint64_t left = reading->callers_budget->work - reading->granted;
        if (more > left) more = left;
        reading->granted += more;
        reading->budget.work += more;
    }
    if (reading->memory_limit < reading->held + reading->field_memory)
        reading->memory_limit = reading->held + reading->field_memory;
}

/* A binary search among a schema's prefixes or field names. */
static uint64_t cost_of_search(uint32_t count, struct bytes wanted) {
    return cost_bits_of(count) * (COST_VISIT + cost_of_bytes(wanted.size));
}

static bool is_live(struct reading *reading, struct deadline deadline) {
    if (deadline.at_ms < 0) return true;
    if (storages_log_ms(reading->storages, deadline) <= reading->now_ms) return false;
    int64_t *earliest =
        deadline.is_date ? &reading->document->date_ms : &reading->document->span_ms;
    if (deadline.at_ms < *earliest) *earliest = deadline.at_ms;
    return true;
}

/* --- finding values --------------------------------------------------------------------------- */

static bool find_in_hash(struct reading *reading, struct bytes name, struct bytes *value) {
    const struct map *map = reading->map;
    if (!json_spend(&reading->budget, reading->lookup_cost + cost_of_bytes(name.size)))
        return false;
    if (reading->has_deadlines) {
        uint32_t position = map_position(map, name);
        if (position == MAP_NO_POSITION || !is_live(reading, map_deadline_at(map, position)))
            return false;
    }
    char digits[NUMBER_TEXT_MAX];
    struct bytes found;
    if (!map_get(map, name, &found, digits)) return false;
    *value = found.data == digits ? text_space_copy(&reading->document->text_space, found) : found;
    return true;
}

struct first_match {
    struct json_visitor visitor;
    struct json_value value; /* zeroed if there is none */
};

static bool keep_first(struct json_visitor *visitor, const struct json_match *match) {
    ((struct first_match *)visitor)->value = match->value;
    return false;
}

static void select_path(struct reading *reading, const struct json_path *path,
                        struct json_visitor *visitor) {
    json_select(&(struct json_query){path, reading->root, &reading->budget}, visitor);
}

/* The contents of a string, or the text of a container. Empty if the budget is exhausted. */
static struct bytes text_of(struct reading *reading, struct json_value value) {
    if (!json_spend(&reading->budget, value.size / 8) || !hold(reading, value.size))
        return BYTES("");
    bool is_string = json_kind_of(value) == JSON_STRING;
    if (json_node_of(value) == NULL) {
        if (!is_string) return json_plain_text(value);
        if (memchr(value.data, '\\', value.size) == NULL)
            return bytes_of(value.data + 1, value.size - 2);
    }
    struct buffer *scratch = &reading->document->scratch;
    return text_space_copy(&reading->document->text_space,
                           is_string ? json_string_contents(value, scratch)
                                     : json_whole_text(value, scratch));
}

static double number_of(struct reading *reading, struct json_value value) {
    struct bytes text = json_plain_text(value);
    (void)json_spend(&reading->budget, 8 + text.size);
    return json_number_as_double(json_number_of(text));
}

/* --- properties: FILTER, LANGUAGE_FIELD and SCORE_FIELD --------------------------------------- */

static struct expression_value absent(void) {
    return expression_undefined("The property has no value");
}

static struct expression_value property_of_json(struct reading *reading, struct json_value value) {
    if (value.data == NULL) return absent();
    switch (json_kind_of(value)) {
    case JSON_NULL:
        return (struct expression_value){EXPRESSION_NULL};
    case JSON_BOOLEAN:
        return expression_number(value.data[0] == 't');
    case JSON_NUMBER:
        return expression_number(number_of(reading, value));
    default:
        return expression_string(text_of(reading, value));
    }
}

/* A hash's field, or the first match of a JSON path. */
static struct expression_value property_at(struct reading *reading, struct bytes name,
                                           const struct json_path *path) {
    if (reading->map != NULL) {
        struct bytes text;
        return find_in_hash(reading, name, &text) ? expression_string(text) : absent();
    }
    struct first_match match = {{keep_first}};
    select_path(reading, path, &match.visitor);
    return property_of_json(reading, match.value);
}

static struct expression_value member_of_root(struct reading *reading, struct bytes name) {
    if (!json_spend(&reading->budget, json_cost_of_lookup(reading->root.size) + name.size) ||
        json_kind_of(reading->root) != JSON_OBJECT || !json_is_utf8(name))
        return absent();
    struct buffer *quoted = &reading->document->scratch;
    quoted->size = 0;
    json_quote(name, quoted);
    struct json_item member;
    if (!json_find_member(reading->root, buffer_bytes(quoted), &member)) return absent();
    return property_of_json(reading, member.value);
}

struct filter_context {
    struct expression_context context;
    struct reading *reading;
};

/* A name that the schema lacks is a field of the hash, or a member of the document's root. */
static struct expression_value property_named(struct expression_context *context,
                                              struct bytes name) {
    struct reading *reading = ((struct filter_context *)context)->reading;
    const struct schema *schema = reading->schema;
    if (bytes_equal(name, BYTES("__key"))) return expression_string(reading->key);
    if (!json_spend(&reading->budget, cost_of_search(schema->field_count, name))) return absent();
    uint32_t position = schema_find_field(schema, name);
    if (position == SCHEMA_NO_FIELD)
        return schema->is_json ? member_of_root(reading, name) : property_at(reading, name, NULL);
    const struct schema_field *field = &schema->fields[position];
    struct expression_value value = property_at(reading, field->path, &field->json_path);
    double number;
    bool is_number = field->type == SCHEMA_NUMERIC && value.kind == EXPRESSION_STRING &&
                     expression_parse_number(&reading->budget, value.text, &number);
    return is_number ? expression_number(number) : value;
}

static bool reserve_string(struct expression_context *context, size_t size) {
    return hold(((struct filter_context *)context)->reading, size);
}

static bool passes_filter(struct reading *reading) {
    if (reading->schema->filter == NULL) return true;
    struct filter_context filter = {
        {property_named, &reading->budget, &reading->document->text_space}, reading};
    if (!reading->budget.has_fixed_limits) {
        filter.context.reserve = reserve_string;
        filter.context.builds_any_size = true;
    }
    return expression_is_true(expression_evaluate(reading->schema->filter, &filter.context));
}

/* This and the score keep the schema's default if the key's value is unsuitable. */
static void read_language(struct reading *reading) {
    const struct schema *schema = reading->schema;
    reading->document->language = schema->language;
    if (schema->language_field.data == NULL) return;
    struct expression_value name =
        property_at(reading, schema->language_field, &schema->language_path);
    enum language language;
    if (name.kind == EXPRESSION_STRING && json_spend(&reading->budget, COST_OF_LANGUAGE) &&
        language_parse(name.text, &language))
        reading->document->language = language;
}

static void read_score(struct reading *reading) {
    const struct schema *schema = reading->schema;
    reading->document->score = (float)schema->score;
    if (schema->score_field.data == NULL) return;
    struct expression_value value = property_at(reading, schema->score_field, &schema->score_path);
    double score = value.kind == EXPRESSION_NUMBER ? value.number : -1;
    if (value.kind == EXPRESSION_STRING &&
        !expression_parse_number(&reading->budget, value.text, &score))
        return;
    if (score >= 0 && score <= FLT_MAX) reading->document->score = score == 0 ? 0 : (float)score;
}

/* --- the values of fields --------------------------------------------------------------------- */

/* These return false if the value is invalid or the budget is exhausted. */

static bool refuse(struct reading *reading, const char *problem) {
    reading->problem = problem;
    return false;
}

static inline bool add_value(struct reading *reading, struct document_value value) {
    if (!json_spend(&reading->budget, COST_OF_VALUE) || !hold(reading, sizeof(value))) return false;
    struct buffer *space = &reading->document->value_space;
    value.field = reading->field;
    *(struct document_value *)(void *)buffer_reserve(space, sizeof(value)) = value;
    space->size += sizeof(value);
    return true;
}

static struct bytes trimmed(struct bytes text) {
    while (text.size > 0 && text.data[0] == ' ')
        text = bytes_slice(text, 1, SIZE_MAX);
    while (text.size > 0 && text.data[text.size - 1] == ' ')
        text.size--;
    return text;
}

bool document_parse_position(struct json_budget *budget, struct bytes text,
                             struct geo_position *position) {
    enum { POSITION_TEXT_MAX = 256 };
    if (text.size > POSITION_TEXT_MAX) return false;
    text = trimmed(text);
    const char *separator = memchr(text.data, ',', text.size);
    if (separator == NULL) separator = memchr(text.data, ' ', text.size);
    if (separator == NULL) return false;
    size_t at = (size_t)(separator - text.data);
    struct bytes first = bytes_slice(text, 0, at), second = bytes_slice(text, at + 1, SIZE_MAX);
    return expression_parse_number(budget, trimmed(first), &position->longitude) &&
           expression_parse_number(budget, trimmed(second), &position->latitude) &&
           position->longitude >= -GEO_LONGITUDE_MAX && position->longitude <= GEO_LONGITUDE_MAX &&
           position->latitude >= -GEO_LATITUDE_MAX && position->latitude <= GEO_LATITUDE_MAX;
}

/* The value of a hash's field, or a JSON string. */
static bool add_text(struct reading *reading, const struct schema_field *field, struct bytes text) {
    struct document_value value = {.text = text};
    if (field->type == SCHEMA_NUMERIC &&
        !expression_parse_number(&reading->budget, text, &value.number))
        return refuse(reading, "Invalid numeric value");
    if (field->type == SCHEMA_GEO &&
        !document_parse_position(&reading->budget, text, &value.position))
        return refuse(reading, "Invalid geo coordinates");
    if (field->type == SCHEMA_VECTOR && text.size != vector_size(field->vector.shape))
        return refuse(reading, "Invalid vector size");
    return add_value(reading, value);
}

static bool add_json_scalar(struct reading *reading, const struct schema_field *field,
                            struct json_value value) {
    enum json_kind kind = json_kind_of(value);
    if (kind == JSON_NULL) return true;
    if (kind == JSON_NUMBER && field->type == SCHEMA_NUMERIC)
        return add_value(reading, (struct document_value){.number = number_of(reading, value)});
    if (kind == JSON_BOOLEAN && field->type == SCHEMA_TAG)
        return add_text(reading, field, json_plain_text(value));
    if (kind == JSON_STRING && (field->type & (SCHEMA_TEXT | SCHEMA_TAG | SCHEMA_GEO)))
        return add_text(reading, field, text_of(reading, value));
    return refuse(reading, "Invalid JSON type for the field");
}

static bool add_json_vector(struct reading *reading, struct vector_shape shape,
                            struct json_value array) {
    size_t size = vector_size(shape);
    if (!hold(reading, size)) return false;
    struct buffer vector = text_space_borrow(&reading->document->text_space, size);
    struct json_cursor cursor = json_items_from(array, 0);
    for (struct json_item item; json_next_within(&reading->budget, &cursor, &item);) {
        if (vector.size == size) return refuse(reading, "Invalid vector size");
        if (json_kind_of(item.value) != JSON_NUMBER ||
            !vector_append_element(shape.type, number_of(reading, item.value), &vector))
            return refuse(reading, "Invalid vector element");
    }
    if (vector.size != size) return refuse(reading, "Invalid vector size");
    return add_value(reading, (struct document_value){.vector = text_space_keep(
                                                          &reading->document->text_space, vector)});
}

struct field_visitor {
    struct json_visitor visitor;
    struct reading *reading;
    bool has_match;
};

static bool add_match(struct json_visitor *visitor, const struct json_match *match) {
    struct reading *reading = ((struct field_visitor *)visitor)->reading;
    const struct schema_field *field = &reading->schema->fields[reading->field];
    ((struct field_visitor *)visitor)->has_match = true;
    if (json_kind_of(match->value) != JSON_ARRAY)
        return add_json_scalar(reading, field, match->value);
    if (field->type == SCHEMA_VECTOR)
        return add_json_vector(reading, field->vector.shape, match->value);
    struct json_cursor cursor = json_items_from(match->value, 0);
    for (struct json_item item; json_next_within(&reading->budget, &cursor, &item);)
        if (!add_json_scalar(reading, field, item.value)) return false;
    return reading->budget.work > 0;
}

/* Returns whether the key has the field. */
static bool read_field(struct reading *reading, const struct schema_field *field) {
    if (reading->map == NULL) {
        struct field_visitor matches = {{add_match}, reading};
        select_path(reading, &field->json_path, &matches.visitor);
        return matches.has_match;
    }
    struct bytes text;
    if (!find_in_hash(reading, field->path, &text)) return false;
    (void)add_text(reading, field, text);
    return true;
}

static enum document_status read_fields(struct reading *reading, uint32_t count) {
    struct document *document = reading->document;
    for (uint32_t i = 0; i < reading->schema->field_count && i < count; i++) {
        if (!json_spend(&reading->budget, COST_OF_FIELD)) break;
        renew_limits(reading);
        const struct schema_field *field = &reading->schema->fields[i];
        size_t size_before = document->value_space.size;
        reading->field = i;
        if (!read_field(reading, field) && (field->options & SCHEMA_INDEXMISSING))
            document->missing[i / 64] |= 1ull << i % 64;
        if (LIKELY(reading->problem == NULL)) continue;
        if ((field->options & (SCHEMA_NOINDEX | SCHEMA_SORTABLE)) != SCHEMA_NOINDEX)
            return DOCUMENT_INVALID;
        /* A field that is neither indexed nor sortable excludes no document. */
        document->value_space.size = size_before;
        reading->problem = NULL;
    }
    return DOCUMENT_VALID;
}

/* --- the key ---------------------------------------------------------------------------------- */

static void reset(struct document *document) {
    if (UNLIKELY(document->value_space.capacity > KEPT_SPACE_MAX))
        buffer_clear(&document->value_space);
    document->value_space.size = 0;
    text_space_reset(&document->text_space);
    memset(document->missing, 0, sizeof(document->missing));
    document->values = NULL;
    document->value_count = 0;
    document->problem = NULL;
    document->span_ms = document->date_ms = INT64_MAX;
}

static void begin_reading(struct reading *reading, const struct item *item) {
    uint64_t size;
    if (reading->schema->is_json) {
        reading->root = json_document_root(item_value(item));
        size = reading->root.size;
    } else {
        reading->map = item_value(item);
        reading->lookup_cost = cost_of_map_lookup(reading->map);
        reading->has_deadlines = map_has_deadlines(reading->map);
        size = map_class.logical_size(reading->map);
    }
    uint64_t limit = WORK_LIMIT_BASE + WORK_LIMIT_PER_BYTE * (size + reading->key.size);
    uint64_t left = reading->callers_budget->work;
    reading->granted = left < limit ? left : limit;
    bool is_fixed = reading->callers_budget->has_fixed_limits;
    reading->budget = (struct json_budget){reading->granted, permits, .has_fixed_limits = is_fixed};
    reading->field_work = is_fixed ? 0 : limit - WORK_LIMIT_BASE;
    reading->field_memory = is_fixed ? 0 : MEMORY_LIMIT_PER_BYTE * size;
    reading->memory_limit = MEMORY_LIMIT_BASE + MEMORY_LIMIT_PER_BYTE * size;
    reading->permitted = MEMORY_STEP;
}

static enum document_status end_reading(struct reading *reading, enum document_status status) {
    struct document *document = reading->document;
    if (UNLIKELY(document->scratch.capacity > KEPT_SPACE_MAX)) buffer_clear(&document->scratch);
    if (!json_spend(reading->callers_budget, reading->granted - reading->budget.work))
        return DOCUMENT_EXHAUSTED;
    if (reading->budget.work == 0) {
        reading->problem = document_too_costly;
        status = DOCUMENT_INVALID;
    }
    if (status == DOCUMENT_INVALID) {
        document->problem = reading->problem;
        document->problem_field = reading->field;
    } else if (status == DOCUMENT_VALID) {
        document->values = (const struct document_value *)(void *)document->value_space.data;
        document->value_count = (uint32_t)(document->value_space.size / sizeof(*document->values));
    }
    return status;
}

enum document_status document_read(struct document *document, const struct schema *schema,
                                   const struct storages *storages, const struct item *item,
                                   int64_t now_ms, struct json_budget *budget) {
    reset(document);
    if (!json_spend(budget, COST_OF_KEY)) return DOCUMENT_EXHAUSTED;
    if (item_type(item) != (schema->is_json ? ITEM_JSON : ITEM_MAP)) return DOCUMENT_FOREIGN;
    struct reading reading = {.callers_budget = budget,
                              .document = document,
                              .schema = schema,
                              .storages = storages,
                              .now_ms = now_ms,
                              .key = item_key(item)};
    if (!json_spend(budget, cost_of_search(schema->prefix_count, reading.key)))
        return DOCUMENT_EXHAUSTED;
    if (!schema_has_prefix_of(schema, reading.key) || !is_live(&reading, item_deadline(item)))
        return DOCUMENT_FOREIGN;
    uint32_t field_count = schemas_extent_of(storages, schema, reading.key).fields;
    if (field_count == 0) return DOCUMENT_FOREIGN;
    begin_reading(&reading, item);
    if (!passes_filter(&reading)) return end_reading(&reading, DOCUMENT_FOREIGN);
    read_language(&reading);
    read_score(&reading);
    return end_reading(&reading, read_fields(&reading, field_count));
}

void document_clear(struct document *document) {
    buffer_clear(&document->value_space);
    text_space_clear(&document->text_space);
    buffer_clear(&document->scratch);
    *document = (struct document){0};
}
