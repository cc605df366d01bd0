#include "backup/backup_selection.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/glob.h"
#include "base/hash.h"
#include "base/number.h"
#include "client/keyspaces.h"

bool backup_selection_is_all(const struct backup_selection *s)
{
    return s->keyspace == NULL && s->match == NULL && !s->missing;
}

/* Mirrors the server's rule for keyspace names, so that --dry-run refuses the same names. */
static bool is_name(const char *name)
{
    static const char allowed[] =
        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._:-";
    int64_t number;
    size_t len = strlen(name);
    if (number_parse_i64(slice_str(name), &number) == 0)
        return number >= 0 && number < KEYSPACES_NUMBERED;
    return len > 0 && len <= CLIENT_KEYSPACE_BYTES_MAX && strspn(name, allowed) == len;
}

int backup_selection_check(const struct backup_selection *s, bool with_users,
                           struct failure *failure)
{
    if (s->into != NULL && s->keyspace == NULL)
        return failure_set(failure, ST_INVALID,
                           "--into renames one keyspace of the backup: say which one with -n.");
    if (s->into != NULL && !is_name(s->into))
        return failure_set(failure, ST_INVALID,
                           "--into must be 0 to %d, or a name of 1 to %d letters, digits and . _ : "
                           "-, not \"%.80s\".",
                           KEYSPACES_NUMBERED - 1, CLIENT_KEYSPACE_BYTES_MAX, s->into);
    if (s->replace && s->match != NULL)
        return failure_set(failure, ST_INVALID,
                           "--replace deletes whole keyspaces, so it takes no --match. --merge "
                           "overwrites the keys that match, and deletes none.");
    if (with_users && !backup_selection_is_all(s))
        return failure_set(failure, ST_INVALID,
                           "--with-users is for a whole restore: with %s only keys are restored.",
                           s->missing ? "--missing" : "-n or --match");
    return 0;
}

bool backup_selection_has_keyspace(const struct backup_selection *s,
                                   const struct backup_manifest *m, const struct backup_keyspace *k)
{
    uint64_t number;
    if (s->keyspace == NULL)
        return true;
    for (size_t i = 0; i < m->keyspace_count; i++)
        if (strcmp(s->keyspace, m->keyspaces[i].name) == 0)
            return k == &m->keyspaces[i];
    return k->number != 0 && number_parse_u64(slice_str(s->keyspace), &number) == 0 &&
           number == k->number;
}

bool backup_selection_has_key(const struct backup_selection *s, struct slice key)
{
    return s->match == NULL || glob_is_all(slice_str(s->match)) ||
           glob_match(slice_str(s->match), key, false);
}

const char *backup_selection_target(const struct backup_selection *s, const char *name)
{
    return s->into != NULL ? s->into : name;
}

static int refuse_name(const struct backup_selection *s, const struct backup_manifest *m,
                       struct failure *failure)
{
    BUFFER_AUTO struct buffer names = {0};
    buffer_append_str(&names, "databases 0 to 15");
    for (size_t i = 0; i < m->keyspace_count; i++)
        if (!keyspaces_is_numbered(m->keyspaces[i].name))
            buffer_printf(&names, ", %s", m->keyspaces[i].name);
    return failure_set(
        failure, ST_NOTFOUND,
        "nothing was restored: there was no keyspace %s at that moment. If it had "
        "been dropped, choose an earlier one (`torc backup list`). There were: %.*s.",
        s->keyspace, (int)names.len, (const char *)names.data);
}

int backup_selection_apply(const struct backup_selection *s, struct backup_manifest *m,
                           struct failure *failure)
{
    if (s->keyspace == NULL)
        return 0;
    for (size_t i = 0; i < m->keyspace_count; i++) {
        if (backup_selection_has_keyspace(s, m, &m->keyspaces[i])) {
            backup_manifest_keep(m, m->keyspaces[i].space);
            return 0;
        }
    }
    return refuse_name(s, m, failure);
}

uint64_t backup_selection_id(const struct backup_selection *s, uint64_t moment_ms)
{
    BUFFER_AUTO struct buffer text = {0};
    const char *parts[] = {s->keyspace, backup_selection_target(s, s->keyspace), s->match};
    buffer_append_u64(&text, moment_ms);
    for (size_t i = 0; i < ARRAY_SIZE(parts); i++) {
        buffer_append_u8(&text, parts[i] != NULL);
        if (parts[i] != NULL)
            buffer_append(&text, parts[i], strlen(parts[i]) + 1);
    }
    if (s->missing) /* or a run without it would count as a rerun, and overwrite keys */
        buffer_append_u8(&text, 1);
    if (s->replace)
        buffer_append_u8(&text, 2);
    return hash_murmur3(0, text.data, text.len) >> 1 | 1;
}
