/* The function libraries of an import. They are loaded after the keys, all or none, and replace the
 * target's libraries of the same names. An import with --match leaves them out. */
#pragma once

#include "base/buffer.h"
#include "client/args.h"
#include "client/client.h"

struct import_libraries {
    struct buffer records; /* types/dump_libraries.h */
    uint64_t count;
    struct buffer summary; /* a line that says what became of them; empty if there are none */
    bool failed;           /* the target has refused their code */
    bool forbidden;        /* it takes no libraries, or none of this user */
};

void import_libraries_add(struct import_libraries *l, struct slice code);
/* Adds the libraries of a server. These two fail only if no reply comes. */
int import_libraries_fetch(struct import_libraries *l, struct client *source,
                           struct failure *failure);
int import_libraries_store(struct import_libraries *l, const struct args *args,
                           struct client *target, struct failure *failure);
void import_libraries_clear(struct import_libraries *l);
