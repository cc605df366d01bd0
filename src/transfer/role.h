/* What the fields of a record are, by their names.
 *
 * A name counts without regard to case, spaces, "_", "-" and brackets: "TTL (ms)" is ttl_ms. A
 * field that has the very name goes before those that only resemble it. Two that have a role with
 * the same right are rivals: a record or a file with them is refused. */
#pragma once

#include "client/entry.h"
#include "client/failure.h"

enum role {
    ROLE_OTHER,
    ROLE_KEY,
    ROLE_VALUE,
    ROLE_KEY_B64,
    ROLE_VALUE_B64,
    ROLE_KEYSPACE,
    ROLE_FORMULA_GUARD, /* of CSV (transfer/csv.h) */
    /* When it expires, the first that is filled in counts: */
    ROLE_EXPIRES_AT_MS,
    ROLE_EXPIRES_AT, /* a date, or seconds or milliseconds since 1970, which their size tells */
    ROLE_TTL_MS,
    ROLE_TTL_S,
    ROLE_TTL, /* in a unit that the name does not say */
    ROLE_COUNT,
};

#define ROLE_NAME_BYTES 61
#define ROLE_RESEMBLES  (-1)

struct role_map {
    int field[ROLE_COUNT];     /* which field has this role; -1: none */
    int rival[ROLE_COUNT];     /* another that has it with the same right; -1: none */
    int spelling[ROLE_COUNT];  /* which of the role's names the field has, or ROLE_RESEMBLES */
    char odd[ROLE_NAME_BYTES]; /* a field that by its name is about expiry, but is not known */
};

void role_map_init(struct role_map *map);
/* Adds field `i`. Two with the very same name are rivals, unless `last_wins`. */
void role_map_add(struct role_map *map, const struct entry_fields *fields, int i, struct slice name,
                  bool last_wins);
/* After all fields: the first role that has rivals, else ROLE_OTHER. Those about expiry are left
 * out when the user said that keys last, and in a record that is stored whole. */
enum role role_find_rivals(struct role_map *map, const struct entry_fields *fields);
/* ENTRY_UNCLEAR. `what` names both fields, `choice` is one of them as --key-field takes it. */
int role_refuse_rivals(enum role role, const struct entry_fields *fields, const char *what,
                       const char *choice, struct failure *failure);

/* Whether two names are the same but for case and what stands between words. */
bool role_resembles(struct slice a, struct slice b);

/* ENTRY_UNCLEAR when nothing but a field with an unknown name, as "ttl_minutes", says when entries
 * expire: their keys would last for ever. */
int role_check_expiry(const struct role_map *map, const struct entry_fields *fields,
                      struct failure *failure);

/* Where the whole record is the value, such a field is data. Then this sets entry->unused_expiry.
 */
void role_note_unused_expiry(const struct role_map *map, const struct entry_fields *fields,
                             struct entry *entry);

/* When an entry expires, from the texts of its fields (empty where there is none). `names` are the
 * fields' own, for errors. ST_INVALID, ENTRY_UNCLEAR; in a record that is stored whole without
 * --ttl-unit, the reason goes to entry->unused_expiry instead. */
int role_take_expiry(const struct slice texts[ROLE_COUNT], const struct slice names[ROLE_COUNT],
                     const struct entry_fields *fields, struct entry *entry,
                     struct failure *failure);
