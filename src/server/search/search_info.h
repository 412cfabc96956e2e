/* search_info.h: the section Search of INFO (docs/reference/info.md). */
#pragma once

#include "src/server/state/server_state.h"

void search_info_print(struct server *server, struct buffer *out);
