/* The decoded parts of a record, for version.c and version_edit.c only. version.h describes parts
 * and their encoding. Sibling records use the dot functions, too. */
#pragma once

#include "replica/version.h"

struct parts_sum {
    struct dot dot; /* the dot of this actor's latest addition */
    int64_t sum;
};

struct parts {
    struct version_base base;
    bool deleted;               /* the base is a DEL, or there is none */
    int64_t number;             /* the base's value, if it is a SET and there are sums */
    struct version_base expiry; /* the write that set the expiry; counter 0: none */
    struct parts_sum *sums;     /* sorted by actor, with capacity for one more */
    unsigned count;
};

#define PARTS_AUTO __attribute__((cleanup(parts_free)))
void parts_free(struct parts *p);

struct version_base parts_latest(const struct record *r); /* dot and stamp of its latest write */

/* Returns ST_PROTOCOL if the parts are malformed or inconsistent with the record. */
int parts_check(const struct record *r);
/* Decodes a record that passed version_check(). A plain record is a base without parts. */
void parts_read(const struct record *r, struct parts *ret_parts);
/* Encodes the parts into `r`. It must already have its latest write's dot and stamp, its expiry,
 * and a value if there are no sums. That value may be in *scratch. */
void parts_write(const struct parts *p, struct record *r, struct buffer *scratch);

/* Returns the record's dots other than its own, as bytes for parts_take_dot(). */
struct slice parts_dots(const struct record *r);
bool parts_take_dot(struct slice *in, struct dot *ret_dot);
/* Consumes the header that all kinds of `versions` share: the kind and the additional dots. */
bool parts_take_dots(struct slice *in, uint8_t *ret_kind, struct slice *ret_dots);

/* Iterates over all dots of a record, including its own, in actor order. */
struct parts_vector {
    struct slice others; /* the remaining bytes of parts_dots() */
    struct dot own;      /* counter 0: already returned */
};
bool parts_vector_take(struct parts_vector *v, struct dot *ret_dot);

/* Decodes only the base of a record that is not plain. */
struct version_base parts_base(const struct record *r, bool *ret_deleted);

/* Returns base + sums, clamped to 64 bits. *ret_beyond is -1 on underflow, 1 on overflow, else
 * 0. */
int64_t parts_total(const struct parts *p, int *ret_beyond);
