/* fuzz_bootstrap_plan.c: a plan from a peer can be merged, printed, encoded and decoded again. */
#include "src/server/config/bootstrap_plan.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct bootstrap_plan plans[2] = {0}, merged, decoded;
    struct buffer text = {0}, again = {0};
    if (!bootstrap_plan_decode(bytes_of(data, size), &plans[1])) return 0;
    (void)bootstrap_plan_merge(plans, COUNT_OF(plans), &merged);
    bootstrap_plan_encode(&merged, &text);
    CHECK(bootstrap_plan_decode(buffer_bytes(&text), &decoded));
    bootstrap_plan_encode(&decoded, &again);
    CHECK(bytes_equal(buffer_bytes(&text), buffer_bytes(&again)));
    for (enum config_id id = 0; id < CONFIG_ROW_COUNT; id++)
        if (merged.settings[id].source != SETTING_DEFAULT)
            config_print_number(id, merged.settings[id].value, &text);
    buffer_clear(&text);
    buffer_clear(&again);
    return 0;
}
