/* Where the objects of a store (objstore/store.h) are: what each kind of place has to do. It takes
 * names and bytes as they are; whatever backups need beyond that stands above, in store.c. */
#pragma once

#include <stdbool.h>

#include "base/buffer.h"
#include "client/failure.h"
#include "objstore/store_list.h"

struct store_place;

struct store_place_ops {
    /* It is there whole or not at all, in place of an older one. */
    int (*put)(struct store_place *p, const char *name, struct slice bytes,
               struct failure *failure);
    /* Appends it. ST_NOTFOUND: there is none. */
    int (*get)(struct store_place *p, const char *name, struct failure *failure,
               struct buffer *out);
    /* It may be gone already. */
    int (*remove)(struct store_place *p, const char *name, struct failure *failure);
    /* Adds all whose names begin with `folder`, in any order. */
    int (*list)(struct store_place *p, const char *folder, struct failure *failure,
                struct store_list *list);
    /* Whether nothing is there, whoever made it. */
    int (*is_empty)(struct store_place *p, struct failure *failure, bool *ret_empty);
    /* Removes what is left of objects whose put began before a time and was cut off: below a
     * folder, or, "", of the mark. NULL: nothing ever is. */
    void (*clear)(struct store_place *p, const char *folder, uint64_t before_ms);
    /* What was put and removed so far outlasts a power cut. */
    int (*sync)(struct store_place *p, struct failure *failure);
    void (*close)(struct store_place *p);
};

struct store_place { /* the first field of each kind */
    const struct store_place_ops *ops;
};

/* `create`: makes the directory, but not those above it. */
int store_dir_open(const char *path, bool create, struct failure *failure,
                   struct store_place **ret_place);
/* s3://bucket/prefix, which has to exist; objstore/s3.h has the other arguments. */
int store_s3_open(const char *where, const char *endpoint, uint64_t still_ms_max,
                  void (*warn)(const struct failure *warning), struct failure *failure,
                  struct store_place **ret_place);
