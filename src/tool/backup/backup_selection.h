/* Which keys of a backup a restore writes, and where: -n, --match, --missing and --into. A restore
 * of selected keys changes nothing else in its target. */
#pragma once

#include "backup/backup_manifest.h"

struct backup_selection { /* the strings are borrowed */
    const char *keyspace; /* NULL: all */
    const char *into;     /* that keyspace's name in the target; NULL: unchanged */
    const char *match;    /* a glob pattern; NULL: all keys */
    bool missing;         /* only keys that the target lacks when they arrive */
    bool replace;         /* the target's keys are deleted first (backup/backup_replace.h) */
};

bool backup_selection_is_all(const struct backup_selection *s);
/* ST_INVALID: the options don't go together, or `into` can't be the name of a keyspace. */
int backup_selection_check(const struct backup_selection *s, bool with_users,
                           struct failure *failure);

/* Whether `k`, a keyspace of `m`, is selected: by its name, or else by its database number. */
bool backup_selection_has_keyspace(const struct backup_selection *s,
                                   const struct backup_manifest *m,
                                   const struct backup_keyspace *k);
bool backup_selection_has_key(const struct backup_selection *s, struct slice key);
/* The name in the target of a selected keyspace. */
const char *backup_selection_target(const struct backup_selection *s, const char *name);

/* Removes the other keyspaces from *m. ST_NOTFOUND: it has no such keyspace. */
int backup_selection_apply(const struct backup_selection *s, struct backup_manifest *m,
                           struct failure *failure);
/* An id from 1 to INT64_MAX, equal for restores with the same selection and moment. */
uint64_t backup_selection_id(const struct backup_selection *s, uint64_t moment_ms);
