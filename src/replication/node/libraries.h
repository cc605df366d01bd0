/* A set of function libraries (FUNCTION LOAD), as bytes. A standalone node keeps one beside its
 * keyspace map (node_libraries.h), and a cluster in its state (cluster/state/cluster_libraries.h).
 *
 *   set:       n x library, ascending by name; the empty set has no bytes
 *   library:   bytes name | SHA-1 of the code in hex | bytes code | bytes (n x function)
 *   function:  bytes name | u8 flags | u8 has a description | bytes description
 *   change:    u8 enum libraries_verb | a set, or for LIBRARIES_DELETE a library's name
 *   bytes:     u32 length | bytes
 *
 * A library lists the functions that its code registers. So applying a change runs no Lua, and has
 * the same result on every node. As in Redis, names of functions ignore case and are unique in a
 * set, while names of libraries are case-sensitive. */
#pragma once

#include <stdbool.h>

#include "base/buffer.h"

#define LIBRARIES_BYTES_MAX (4u << 20) /* of a set: the cluster's state is sent whole */
#define LIBRARIES_FULL_TEXT \
    "all libraries together may have 4 MiB: load less code, or FUNCTION DELETE some"
#define LIBRARIES_ERROR_BYTES 192
#define LIBRARY_SHA1_BYTES    40

enum libraries_verb {
    LIBRARIES_APPEND = 1,  /* adds libraries that don't exist yet */
    LIBRARIES_REPLACE = 2, /* adds or replaces libraries */
    LIBRARIES_FLUSH = 3,   /* replaces the whole set */
    LIBRARIES_DELETE = 4,
};

struct library {
    struct slice name, sha1, code;
    struct slice functions; /* for library_next_function() */
};

struct library_function {
    struct slice name;
    struct slice description; /* `data` is NULL if it has none */
    uint8_t flags;            /* enum script_flag */
};

/* These consume the first item of *rest. They return false at its end, or if it is malformed. */
bool libraries_next(struct slice *rest, struct library *ret_library);
bool library_next_function(struct slice *rest, struct library_function *ret_function);

void libraries_append(struct buffer *set, const struct library *library);
void library_append_function(struct buffer *functions, const struct library_function *function);

/* Checks the layout, order and size of untrusted bytes. */
bool libraries_valid(struct slice set);
uint64_t libraries_count(struct slice set, uint64_t *ret_functions);
uint64_t library_count_functions(const struct library *library);
/* Returns a function's name in lower case, which is stored in *scratch. */
struct slice libraries_fold(struct slice name, struct buffer *scratch);

/* Applies an untrusted change to a valid set. On failure the set is unchanged, and `error` says why
 * in Redis' words: ST_EXISTS, ST_NOTFOUND, ST_LIMIT, or ST_CORRUPT for a malformed change. */
int libraries_apply(struct buffer *set, struct slice change, char error[LIBRARIES_ERROR_BYTES]);
