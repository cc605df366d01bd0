/* The settings table as data, for config*.c only. */
#pragma once

#include <stddef.h>

#include "node/config.h"

enum config_kind {
    KIND_BOOL,
    KIND_INT,
    KIND_BYTES,
    KIND_SECONDS,
    KIND_MILLIS,
    KIND_ENUM,
    KIND_TEXT,
    KIND_SECRET,
    KIND_OUTPUT_LIMITS,
    KIND_EVENTS,
};

enum config_when { WHEN_LIVE, WHEN_START, WHEN_BIRTH };

struct config_row {
    const char *name, *alias, *initial, *choices, *help;
    int64_t min, max;
    size_t offset; /* of the field in struct settings */
    enum config_kind kind;
    enum config_when when;
};

extern const struct config_row config_rows[CONFIG_COUNT];

void config_error(char error[CONFIG_ERROR_BYTES], const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* What values are allowed, as a phrase: "from 1 to 65536", "one of always, everysec, never". */
void config_allowed(unsigned index, char *out, size_t bytes);

/* The known name that is closest to a mistyped one; NULL when none is close. */
const char *config_closest(struct slice name);
/* `name` is in lower case; `given` may be in any, with _ for -. */
bool config_name_equal(struct slice name, struct slice given);

/* --- config_load.c. `where` begins the text: "FILE:LINE", "flag --port". --- */

int config_set_at(struct settings *s, const char *where, unsigned index, struct slice value,
                  enum config_source source, char error[CONFIG_ERROR_BYTES]);
void config_error_unknown(char error[CONFIG_ERROR_BYTES], const char *where, struct slice name);
bool config_is_name(struct slice word); /* it has the form of a setting's name */
bool config_looks_quoted(struct slice value);

/* --- config_file.c --- */

/* Reads `path`, unless it is "", and then `includes`, up to a NULL, as if they ended that file. */
int config_file_read(struct settings *s, const char *path, const char *const *includes,
                     config_read_fn *read, char error[CONFIG_ERROR_BYTES]);
void config_append_quoted(struct buffer *out, struct slice value);

/* --- config_flags.c --- */

/* Splits each argument that holds a flag and its values, "--save 60 1", as a line of redis.conf.
 * Appends a char * for each resulting argument to `list`, pointing into `room`. Both start empty.
 */
int config_flags_split(int argc, char **argv, struct buffer *room, struct buffer *list,
                       char error[CONFIG_ERROR_BYTES]);
/* The setting that other stores call so, or -1. */
int config_find_spelled(struct slice name);
/* Whether `word` is `server`, which other stores take among their flags. It has no effect. */
bool config_is_subcommand(const char *word);
/* The file that the arguments name, if they name one. It is read before the other flags. */
int config_flags_path(int argc, char **argv, const char **inout_path,
                      char error[CONFIG_ERROR_BYTES]);
/* Fills `paths`, which has room for argc, with the files of --include. */
int config_flags_includes(int argc, char **argv, const char **paths,
                          char error[CONFIG_ERROR_BYTES]);
int config_flags_parse(struct settings *s, int argc, char **argv, struct config_request *request,
                       char error[CONFIG_ERROR_BYTES]);
