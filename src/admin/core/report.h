/* report.h: the output of `hamok status`. Control characters from servers are escaped. */
#pragma once

#include "src/admin/core/verdict.h"

void report_text(const struct view *view, const struct verdict *verdict, struct buffer *out);
void report_json(const struct view *view, const struct verdict *verdict, struct buffer *out);
