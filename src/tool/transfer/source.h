/* Reads the entries of an import file: CSV or JSON in their common variants, or a Redis snapshot.
 *
 * Opening the file detects its encoding, line ends, separator and columns from its beginning. An
 * ambiguous file is refused at that point, before anything is stored. */
#pragma once

#include "client/args.h"
#include "client/entry.h"
#include "transfer/snapshot.h"

/* Torc's default limits. */
#define SOURCE_KEY_BYTES_MAX   (64u << 10)
#define SOURCE_VALUE_BYTES_MAX (64u << 20)

struct source;

int source_open(const struct args *args, const char *path, struct failure *failure,
                struct source **ret_source);
void source_close(struct source *source); /* NULL is allowed */

/* Returns the underlying file, for its position and size, and for seeking. */
struct input *source_input(struct source *source);
/* Returns NULL for a text file. Otherwise read the snapshot instead of calling source_next(). */
struct snapshot *source_snapshot(struct source *source);
/* The longest value and key that the server takes: longer records are not read into memory. */
void source_limit(struct source *source, uint64_t value_bytes_max, uint64_t key_bytes_max);

/* Gets the next entry, valid until the next call. *ret_entry is NULL if the record at *ret_line is
 * invalid, and *failure says why. Returns ST_CLOSED at the end. */
int source_next(struct source *source, struct failure *failure, const struct entry **ret_entry,
                uint64_t *ret_line);

/* Returns the format from --format or the file's name, ignoring case; FILE_BY_NAME if unknown. */
enum args_file_format source_format(const struct args *args, const char *path);
