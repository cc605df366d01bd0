#include "base/double_text.h"

#include <float.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/number.h"

/* Redis writes no exponent for a number that meets one of these limits. */
#define PLAIN_ZEROS_MAX    7 /* trailing zeros of an integer */
#define PLAIN_DECIMALS_MAX 6
#define PLAIN_EXPONENT_MAX 3 /* of a fraction, in either direction */

/* Writes the significant digits that identify a positive value, and returns the first one's power
 * of ten. */
static int shortest_digits(char digits[DOUBLE_TEXT_BYTES], double value)
{
    int count = isnormal(value) ? DBL_DIG : 1; /* fewer digits show as trailing zeros */
    do
        snprintf(digits, DOUBLE_TEXT_BYTES, "%#.*e", count - 1, value);
    while (count++ < DBL_DECIMAL_DIG && strtod(digits, NULL) != value);
    char *end = strchr(digits, 'e');
    int exponent = (int)strtol(end + 1, NULL, 10);
    while (end[-1] == '0')
        end--;
    *end = '\0';
    memmove(digits + 1, digits + 2, (size_t)(end - digits - 1)); /* drops the point */
    return exponent;
}

static int format_positive(char *to, size_t size, double value)
{
    static const char zeros[PLAIN_ZEROS_MAX + 1] = "0000000";
    char digits[DOUBLE_TEXT_BYTES];
    int exponent = shortest_digits(digits, value);
    int whole = exponent + 1, decimals = (int)strlen(digits) - whole;
    if (decimals < -PLAIN_ZEROS_MAX ||
        (decimals > PLAIN_DECIMALS_MAX && abs(exponent) > PLAIN_EXPONENT_MAX))
        return snprintf(to, size, "%c%s%se%+d", digits[0], digits[1] != '\0' ? "." : "", digits + 1,
                        exponent);
    if (decimals <= 0)
        return snprintf(to, size, "%s%.*s", digits, -decimals, zeros);
    if (whole <= 0)
        return snprintf(to, size, "0.%.*s%s", -whole, zeros, digits);
    return snprintf(to, size, "%.*s.%s", whole, digits, digits + whole);
}

struct slice double_text(char to[DOUBLE_TEXT_BYTES], double value, bool shortest)
{
    /* Most scores are integers, which need no snprintf(). */
    bool fits = shortest ? fabs(value) <= 0x1p62 : fabs(value) < 1e17;
    if (fits && value == (double)(int64_t)value && (value != 0 || !signbit(value)))
        return slice_make(to, number_format_i64(to, (int64_t)value));
    if (shortest && isnan(value))
        value = NAN; /* without a sign */
    if (!shortest || !isfinite(value) || value == 0)
        return slice_make(to, (size_t)snprintf(to, DOUBLE_TEXT_BYTES, "%.17g", value));
    size_t sign = value < 0;
    to[0] = '-';
    return slice_make(
        to, sign + (size_t)format_positive(to + sign, DOUBLE_TEXT_BYTES - sign, fabs(value)));
}
