#include "base/utc.h"

#include <inttypes.h>
#include <stdio.h>

/* Howard Hinnant's algorithm civil_from_days. It starts years in March, so that leap days come
 * last. */
struct utc_date utc_date(uint64_t ms)
{
    uint64_t days = ms / 86400000 + 719468, era = days / 146097;
    unsigned day = (unsigned)(days - era * 146097);
    unsigned year = (day - day / 1460 + day / 36524 - day / 146096) / 365;
    unsigned of_year = day - (365 * year + year / 4 - year / 100), month = (5 * of_year + 2) / 153;
    return (struct utc_date){.year = year + era * 400 + (month >= 10),
                             .month = month < 10 ? month + 3 : month - 9,
                             .day = of_year - (153 * month + 2) / 5 + 1};
}

void utc_text(uint64_t ms, char text[UTC_BYTES])
{
    unsigned of_day = (unsigned)(ms % 86400000);
    struct utc_date date = utc_date(ms);
    snprintf(text, UTC_BYTES, "%04" PRIu64 "-%02u-%02u %02u:%02u:%02u.%03u UTC", date.year,
             date.month, date.day, of_day / 3600000, of_day / 60000 % 60, of_day / 1000 % 60,
             of_day % 1000);
}
