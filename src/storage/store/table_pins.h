/* Frees memory while pins (table_pin()) overlap, so that their count never reaches 0. */
#pragma once

#include <stdint.h>

struct table;

/* Names the present moment. */
uint64_t table_pins_mark(const struct table *t);
/* No pin from before `mark` is left: releases the memory that was freed until then. */
void table_pins_advance(struct table *t, uint64_t mark);
