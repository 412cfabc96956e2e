/* info.c: see info.h. Renders the tables of info_fields.h as INFO's text. */
#include "src/server/monitor/info.h"

#include "base/number.h"
#include "src/server/client/client.h"
#include "src/server/monitor/info_fields.h"
#include "src/server/monitor/observer.h"

static void print_fields(struct info_fields fields, const struct info_facts *facts,
                         struct buffer *out) {
    for (size_t i = 0; i < fields.count; i++) {
        const struct info_field *field = &fields.at[i];
        if (field->choose != NULL) print_fields(field->choose(facts), facts, out);
        if (field->name != NULL) {
            buffer_append_bytes(out, bytes_of_text(field->name));
            buffer_append_byte(out, ':');
        }
        if (field->constant != NULL) buffer_append_bytes(out, bytes_of_text(field->constant));
        if (field->number != NULL) {
            char *at = buffer_reserve(out, NUMBER_TEXT_MAX);
            out->size += number_print_u64(at, field->number(facts));
        }
        if (field->text != NULL) field->text(facts, out);
        if (field->name != NULL) buffer_append_bytes(out, BYTES("\r\n"));
    }
}

static void print_section(const struct info_section *section, struct info_facts *facts,
                          struct buffer *out) {
    if (section->gather != NULL) section->gather(facts);
    buffer_append_format(out, "%s# %s\r\n", out->size > 0 ? "\r\n" : "", section->name);
    print_fields(section->fields, facts, out);
}

static bool is_wanted(const struct info_section *section, const struct bytes *names,
                      uint32_t count) {
    if (count == 0) return section->is_default;
    for (uint32_t i = 0; i < count; i++) {
        if (bytes_equal_ignoring_case(names[i], bytes_of_text(section->name))) return true;
        if (bytes_equal_ignoring_case(names[i], BYTES("all")) ||
            bytes_equal_ignoring_case(names[i], BYTES("everything")))
            return true;
        if (section->is_default && bytes_equal_ignoring_case(names[i], BYTES("default")))
            return true;
    }
    return false;
}

void info_print(struct server *server, const struct client *client, const struct bytes *names,
                uint32_t count, struct buffer *out) {
    struct info_facts facts;
    info_gather(server, &facts);
    facts.client = client;
    for (size_t i = 0; i < info_section_count; i++) {
        if (info_sections[i].needs_io_threads && server->io_threads == NULL) continue;
        if (info_sections[i].needs_hotkeys && observer_hotkeys(server->observer) == NULL) continue;
        if (info_sections[i].needs_agent && (client == NULL || client->session->agent == NULL))
            continue;
        if (is_wanted(&info_sections[i], names, count))
            print_section(&info_sections[i], &facts, out);
    }
}
