/* The parts of a record, decoded: for version.c and version_edit.c only. What they are and their
 * bytes: version.h. Records of siblings share the functions for dots. */
#pragma once

#include "replica/version.h"

struct parts_sum {
    struct dot dot; /* the last one that this actor added under */
    int64_t sum;
};

struct parts {
    struct version_base base;
    bool deleted;               /* the base is a DEL, or there is none */
    int64_t number;             /* the base's, when there are sums and it is a SET */
    struct version_base expiry; /* counter 0: there is none */
    struct parts_sum *sums;     /* actors ascend; there is room for one more */
    unsigned count;
};

#define PARTS_AUTO __attribute__((cleanup(parts_free)))
void parts_free(struct parts *p);

struct version_base parts_latest(const struct record *r); /* dot and stamp of its latest write */

/* ST_PROTOCOL: these are no parts that the record can have. */
int parts_check(const struct record *r);
/* Of a record that passed version_check(); a plain one is a base without parts. */
void parts_read(const struct record *r, struct parts *ret_parts);
/* Gives the record these parts. It has its latest write, its expiry, and a value if there are no
 * sums. That value may be in *scratch. */
void parts_write(const struct parts *p, struct record *r, struct buffer *scratch);

/* The dots of a record beside its own, as bytes for parts_take_dot(). */
struct slice parts_dots(const struct record *r);
bool parts_take_dot(struct slice *in, struct dot *ret_dot);
/* Takes what `versions` of each kind begin with: the kind, and those dots. */
bool parts_take_dots(struct slice *in, uint8_t *ret_kind, struct slice *ret_dots);

/* All dots of a record, its own among them, by ascending actors. */
struct parts_vector {
    struct slice others; /* parts_dots() */
    struct dot own;      /* counter 0: it was taken */
};
bool parts_vector_take(struct parts_vector *v, struct dot *ret_dot);

/* Base of a record that is not plain, read without the rest. */
struct version_base parts_base(const struct record *r, bool *ret_deleted);

/* base + sums, at most what 64 bits hold; *ret_beyond: how it left them: -1, 0, 1. */
int64_t parts_total(const struct parts *p, int *ret_beyond);
