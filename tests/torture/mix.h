/* mix.h: generated commands (tests/generator) on three real nodes, which are restarted and catch up
 * from snapshots meanwhile. No node may crash, and RAFT VERIFY must find equal states. */
#pragma once

#include "tests/torture/lab.h"

/* Runs for at least this long, and at least until each kind of restart has happened once. Prints a
 * report and returns whether the run passed. */
bool mix_run(struct lab *lab, uint64_t seed, uint64_t length_us);
