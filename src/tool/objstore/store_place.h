/* The backend interface of a store (objstore/store.h). A place, which is a directory or a bucket,
 * stores names and bytes unchanged. All else that backups need is in store.c. */
#pragma once

#include <stdbool.h>

#include "base/buffer.h"
#include "client/failure.h"
#include "objstore/store_list.h"

struct store_place;

struct store_place_ops {
    /* Atomically creates or replaces the object. only_new: see store_put_new(). */
    int (*put)(struct store_place *p, const char *name, struct slice bytes, bool only_new,
               struct failure *failure);
    /* Appends the object's bytes to *out. Returns ST_NOTFOUND if it does not exist. */
    int (*get)(struct store_place *p, const char *name, struct failure *failure,
               struct buffer *out);
    /* Succeeds even if the object does not exist. */
    int (*remove)(struct store_place *p, const char *name, struct failure *failure);
    /* Adds the objects whose names begin with `folder`, in any order. It may leave out those
     * that do not sort after `after`, which is a whole name or "". */
    int (*list)(struct store_place *p, const char *folder, const char *after,
                struct failure *failure, struct store_list *list);
    /* Whether the place holds nothing, not even files of other programs. */
    int (*is_empty)(struct store_place *p, struct failure *failure, bool *ret_empty);
    /* Removes the leftovers of interrupted puts; see store_clear(). NULL if puts leave none. */
    void (*clear)(struct store_place *p, const char *folder, uint64_t before_ms);
    /* Makes all earlier puts and removals durable. */
    int (*sync)(struct store_place *p, struct failure *failure);
    void (*close)(struct store_place *p);
};

struct store_place { /* the first field of each backend's struct */
    const struct store_place_ops *ops;
};

/* `create`: makes the directory, but not its parents. */
int store_dir_open(const char *path, bool create, struct failure *failure,
                   struct store_place **ret_place);
/* `where` is s3://bucket/prefix; the bucket must exist. See s3_open() for the other arguments. */
int store_s3_open(const char *where, const char *endpoint, uint64_t still_ms_max,
                  void (*warn)(const struct failure *warning), struct failure *failure,
                  struct store_place **ret_place);
