/* Formats timestamps: "2026-01-31 12:34:56.789 UTC". */
#pragma once

#include <stdint.h>

#define UTC_BYTES         48
#define UTC_MINUTES_CHARS 16 /* length of the text up to and including the minutes */

struct utc_date {
    uint64_t year;
    unsigned month, day; /* from 1 */
};

struct utc_date utc_date(uint64_t wall_ms); /* async-signal-safe */
void utc_text(uint64_t wall_ms, char text[UTC_BYTES]);
