/* Spans of time and moments, as spreadsheets and databases write them.
 *
 *   span     60000   60000.0   7,200,000   7 200 000   7.200000E+06   1.5 (seconds)   10s   5m
 *   moment   1797772978   1797772978507   2027-01-31T10:00:00Z   2027-01-31 10:00:00.5+01:00
 *
 * 60.000 and 60,000 mean sixty in one country and sixty thousand in another: ENTRY_UNCLEAR, as is
 * a date without a time zone. ST_INVALID: none of it. Both name the cause in *failure. */
#pragma once

#include "client/entry.h"
#include "client/failure.h"

struct slice moment_trim(struct slice text);

int moment_parse_span(struct slice text, enum entry_unit unit, int64_t *ret_ms,
                      struct failure *failure);

/* Since 1970. `ms`: a number is milliseconds; else its size tells seconds from milliseconds. */
int moment_parse(struct slice text, bool ms, bool utc, int64_t *ret_ms, struct failure *failure);
