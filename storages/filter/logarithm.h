/* logarithm.h: the natural logarithm in integer arithmetic. It decides the size of a Bloom filter,
 * so it must be equal on all nodes, which the C library does not promise. */
#pragma once

/* -ln(x) for 0 < x <= 0.5, rounded to the nearest double from about 113 correct bits. */
double negative_logarithm(double x);
