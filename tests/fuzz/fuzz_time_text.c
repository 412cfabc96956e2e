/* fuzz_time_text.c: durations and points in time. A time that is accepted survives being printed.
 */
#include "base/check.h"
#include "base/config/time_text.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    int64_t ms, again;
    if (time_text_parse_duration(bytes_of(data, size), &ms)) CHECK(ms >= 0 && ms % 1000 == 0);
    if (!time_text_parse_moment(bytes_of(data, size), &ms)) return 0;
    struct time_text printed = time_text_of(ms);
    CHECK(time_text_parse_moment(bytes_of_text(printed.text), &again));
    CHECK(again == ms);
    return 0;
}
