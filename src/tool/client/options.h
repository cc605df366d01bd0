/* The table of torc's options (client/options.def): their names, their help, and which verbs take
 * them. client/args.h gives them their meaning. */
#pragma once

#include <stdint.h>
#include <stdio.h>

#include "base/buffer.h"
#include "client/failure.h"

/* The two uses of torc that have no row in cli/verbs.def. */
#define OPTIONS_COMMAND "COMMAND"
#define OPTIONS_PROMPT  "PROMPT"

/* Only general options may precede the verb. */
enum options_section {
    OPTIONS_GENERAL,
    OPTIONS_FILES,
    OPTIONS_WATCH,
    OPTIONS_CLUSTER,
    OPTIONS_BENCH,
    OPTIONS_BACKUP,
};

enum option_id {
#define X(id, ...) OPTION_##id,
#include "client/options.def"
#undef X
    OPTION_COUNT
};

typedef unsigned __int128 option_set;
#define OPTION_BIT(id) ((option_set)1 << (id))
_Static_assert(OPTION_COUNT <= 128, "a set of options is one integer");

struct option_row {
    const char *name;
    char letter;
    const char *argument; /* NULL: the option takes no argument */
    enum options_section section;
    const char *verbs;
    const char *help;
};

extern const struct option_row options[OPTION_COUNT];

/* The option that `text` (--name, --name=value, -x or -xvalue) names, and the value it holds. */
int options_find(const char *text, struct failure *failure, enum option_id *ret_id,
                 const char **ret_value);

/* Fails for the first option of the set `given` that `verb`, such as "backup create", does not
 * take. */
int options_check(option_set given, const char *verb, struct failure *failure);

/* Warns if the set `given` has the option. Used for ineffective combinations that earlier releases
 * accepted, so that scripts keep working. `where` ends the warning, as in "without --cert". */
void options_warn_unused(option_set given, enum option_id id, const char *where);

/* Returns the failure for an option that was given before its verb. */
int options_refuse_early(enum option_id id, struct failure *failure);

void options_print(FILE *to, enum options_section section);
/* Appends a line for each option of `verb`, without those that all verbs take. */
void options_append_own(const char *verb, option_set except, struct buffer *out);
