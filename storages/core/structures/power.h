/* power.h: powers and logarithms, equal on every processor. */
#pragma once

double power(double x, double y);
double power_exp(double x); /* of any number */
/* Of a number from 0 on, infinity and what is no number. */
double power_log(double x);
double power_log10(double x);
/* fmod(), with a NaN whose sign does not depend on the C library. */
double power_remainder(double x, double y);
