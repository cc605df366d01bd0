#include "node/libraries.h"

#include <stdio.h>

#include "base/map.h"
#include "base/reader.h"
#include "base/status.h"

#define NAME_SHOWN_BYTES 128

/* --- the layout --- */

bool libraries_next(struct slice *rest, struct library *ret_library)
{
    struct reader r = {.left = *rest};
    struct library library = {.name = reader_bytes(&r)};
    library.sha1 = reader_take(&r, LIBRARY_SHA1_BYTES);
    library.code = reader_bytes(&r);
    library.functions = reader_bytes(&r);
    if (r.failed || library.name.len == 0)
        return false;
    *rest = r.left;
    *ret_library = library;
    return true;
}

bool library_next_function(struct slice *rest, struct library_function *ret_function)
{
    struct reader r = {.left = *rest};
    struct library_function function = {.name = reader_bytes(&r)};
    function.flags = reader_u8(&r);
    bool described = reader_u8(&r) != 0;
    struct slice description = reader_bytes(&r);
    if (r.failed || function.name.len == 0)
        return false;
    if (described)
        function.description = description.len > 0 ? description : slice_str("");
    *rest = r.left;
    *ret_function = function;
    return true;
}

static void append_bytes(struct buffer *out, struct slice bytes)
{
    buffer_append_u32(out, (uint32_t)bytes.len);
    buffer_append_slice(out, bytes);
}

void libraries_append(struct buffer *set, const struct library *library)
{
    append_bytes(set, library->name);
    buffer_append_slice(set, library->sha1);
    append_bytes(set, library->code);
    append_bytes(set, library->functions);
}

void library_append_function(struct buffer *functions, const struct library_function *function)
{
    append_bytes(functions, function->name);
    buffer_append_u8(functions, function->flags);
    buffer_append_u8(functions, function->description.data != NULL);
    append_bytes(functions, function->description);
}

bool libraries_valid(struct slice set)
{
    struct library library;
    struct library_function function;
    if (set.len > LIBRARIES_BYTES_MAX)
        return false;
    for (struct slice last = slice_str(""); libraries_next(&set, &library); last = library.name) {
        while (library_next_function(&library.functions, &function))
            continue;
        if (library.functions.len > 0 || slice_compare(last, library.name) >= 0)
            return false;
    }
    return set.len == 0;
}

uint64_t library_count_functions(const struct library *library)
{
    struct library_function function;
    uint64_t count = 0;
    for (struct slice rest = library->functions; library_next_function(&rest, &function);)
        count++;
    return count;
}

uint64_t libraries_count(struct slice set, uint64_t *ret_functions)
{
    uint64_t count = 0, functions = 0;
    for (struct library library; libraries_next(&set, &library); count++)
        functions += library_count_functions(&library);
    *ret_functions = functions;
    return count;
}

struct slice libraries_fold(struct slice name, struct buffer *scratch)
{
    buffer_clear(scratch);
    buffer_append_slice(scratch, name);
    for (size_t i = 0; i < name.len; i++)
        if (name.data[i] >= 'A' && name.data[i] <= 'Z')
            scratch->data[i] += 'a' - 'A';
    return buffer_slice(scratch);
}

/* --- changes --- */

struct merge {
    struct buffer set, scratch;
    struct map *added;  /* an added function's folded name -> the bytes of its name */
    struct slice taken; /* the name of a function that would exist twice */
};

static int refuse_existing(char *error, const char *kind, struct slice name)
{
    snprintf(error, LIBRARIES_ERROR_BYTES, "%s %.*s already exists", kind,
             (int)(name.len < NAME_SHOWN_BYTES ? name.len : NAME_SHOWN_BYTES),
             (const char *)name.data);
    return ST_EXISTS;
}

static int refuse_size(char *error)
{
    snprintf(error, LIBRARIES_ERROR_BYTES, LIBRARIES_FULL_TEXT);
    return ST_LIMIT;
}

static void check_names(struct merge *m, struct slice functions, bool added)
{
    for (struct library_function function; library_next_function(&functions, &function);) {
        struct slice name = libraries_fold(function.name, &m->scratch);
        const void *twin =
            added ? map_put(m->added, name, (void *)function.name.data) : map_get(m->added, name);
        if (twin != NULL)
            m->taken = slice_make(twin, name.len);
    }
}

static int merge(struct merge *m, struct slice set, struct slice added, bool replaces, char *error)
{
    struct library old = {0}, new = {0};
    for (struct slice rest = added; libraries_next(&rest, &new);)
        check_names(m, new.functions, true);
    buffer_reserve(&m->set, set.len + added.len);
    bool has_old = libraries_next(&set, &old), has_new = libraries_next(&added, &new);
    while (has_old || has_new) {
        int order = !has_new ? -1 : !has_old ? 1 : slice_compare(old.name, new.name);
        if (order == 0 && !replaces)
            return refuse_existing(error, "Library", new.name);
        libraries_append(&m->set, order < 0 ? &old : &new);
        if (order < 0)
            check_names(m, old.functions, false);
        if (order <= 0)
            has_old = libraries_next(&set, &old);
        if (order >= 0)
            has_new = libraries_next(&added, &new);
    }
    if (m->taken.len > 0)
        return refuse_existing(error, "Function", m->taken);
    return m->set.len > LIBRARIES_BYTES_MAX ? refuse_size(error) : 0;
}

static int remove_library(struct buffer *set, struct slice name, char *error)
{
    struct slice rest = buffer_slice(set);
    struct library library;
    for (size_t at = 0; libraries_next(&rest, &library); at = set->len - rest.len) {
        if (!slice_equal(library.name, name))
            continue;
        memmove(set->data + at, rest.data, rest.len);
        set->len = at + rest.len;
        return 0;
    }
    snprintf(error, LIBRARIES_ERROR_BYTES, "Library not found");
    return ST_NOTFOUND;
}

int libraries_apply(struct buffer *set, struct slice change, char error[LIBRARIES_ERROR_BYTES])
{
    struct reader r = {.left = change};
    uint8_t verb = reader_u8(&r);
    if (verb == LIBRARIES_DELETE)
        return remove_library(set, r.left, error);
    if (r.left.len > LIBRARIES_BYTES_MAX)
        return refuse_size(error);
    if (verb < LIBRARIES_APPEND || verb > LIBRARIES_FLUSH || !libraries_valid(r.left)) {
        snprintf(error, LIBRARIES_ERROR_BYTES, "the change of libraries is malformed");
        return ST_CORRUPT;
    }
    struct merge m = {.added = map_create(change.len)};
    struct slice kept = verb == LIBRARIES_FLUSH ? slice_str("") : buffer_slice(set);
    int st = merge(&m, kept, r.left, verb == LIBRARIES_REPLACE, error);
    map_free(m.added);
    buffer_free(&m.scratch);
    buffer_free(st == 0 ? set : &m.set);
    if (st == 0)
        *set = m.set;
    return st;
}
