/* Parses durations (spans) and timestamps (moments), as spreadsheets and databases write them.
 *
 *   span     60000   60000.0   7,200,000   7 200 000   7.200000E+06   1.5 (seconds)   10s   5m
 *   moment   1797772978   1797772978507   2027-01-31T10:00:00Z   2027-01-31 10:00:00.5+01:00
 *
 * 60.000 and 60,000 mean sixty or sixty thousand, depending on the country. They return
 * ENTRY_UNCLEAR, as does a date without a time zone. Other bad input returns ST_INVALID. *failure
 * gives the cause. */
#pragma once

#include "client/entry.h"
#include "client/failure.h"

struct slice moment_trim(struct slice text);

int moment_parse_span(struct slice text, enum entry_unit unit, int64_t *ret_ms,
                      struct failure *failure);

/* Parses to Unix time. With `ms` a number is in milliseconds; otherwise its magnitude decides
 * between seconds and milliseconds. */
int moment_parse(struct slice text, bool ms, bool utc, int64_t *ret_ms, struct failure *failure);
