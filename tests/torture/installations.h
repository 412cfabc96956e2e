/* installations.h: runs the Python program in installations/, and lends it the lab, the wire and
 * the command generator. installations/lab.py is the other end. */
#pragma once

#include "tests/torture/lab.h"

/* Runs `count` installations, or with 0 as many as fit the time and combine all pairs of features.
 * True if they all pass. */
bool installations_run(struct lab *lab, uint64_t seed, uint64_t length_us, int count, bool verbose);
