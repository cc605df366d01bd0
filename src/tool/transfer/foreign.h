/* Recognizes data files that are not importable text: Redis snapshots and AOFs, archives, and
 * native spreadsheet formats. They are identified by their first bytes, not by their names. */
#pragma once

#include <stdbool.h>

#include "base/slice.h"
#include "client/failure.h"

/* Returns 0, or ST_UNSUPPORTED with the file's type and advice on importing its data. `beginning`
 * holds the first line, or 20 bytes. `path` is "-" for stdin. */
int foreign_check(struct slice beginning, const char *path, struct failure *failure);

/* Whether the file is a self-contained RDB snapshot, not part of an AOF. */
bool foreign_is_snapshot(struct slice beginning, const char *path);

/* Like foreign_check(), for a folder. */
int foreign_check_folder(const char *path, struct failure *failure);

/* Whether a text starts like JSON records, which no CSV header or command does. */
bool foreign_is_json(struct slice beginning);
