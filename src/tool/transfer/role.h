/* Assigns roles to a record's fields by their names.
 *
 * Matching ignores case, spaces, "_", "-" and brackets: "TTL (ms)" is ttl_ms. An exact match wins
 * over such inexact ones. Two fields that match a role equally well are rivals, and their record or
 * file is refused. */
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
    ROLE_FORMULA_GUARD, /* CSV only (transfer/csv.h) */
    /* Expiry roles; the first with a non-empty field wins: */
    ROLE_EXPIRES_AT_MS,
    ROLE_EXPIRES_AT, /* a date, or Unix seconds or milliseconds, by magnitude */
    ROLE_TTL_MS,
    ROLE_TTL_S,
    ROLE_TTL, /* in a unit that the name does not say */
    ROLE_COUNT,
};

#define ROLE_NAME_BYTES 61
#define ROLE_RESEMBLES  (-1)

struct role_map {
    int field[ROLE_COUNT];     /* which field has this role; -1: none */
    int rival[ROLE_COUNT];     /* another field that matches equally well; -1: none */
    int spelling[ROLE_COUNT];  /* which of the role's names the field has, or ROLE_RESEMBLES */
    char odd[ROLE_NAME_BYTES]; /* an unknown field name that suggests an expiry */
};

void role_map_init(struct role_map *map);
/* Adds field `i`. Two with the very same name are rivals, unless `last_wins`. */
void role_map_add(struct role_map *map, const struct entry_fields *fields, int i, struct slice name,
                  bool last_wins);
/* Call after adding all fields. Returns the first role with rivals, or ROLE_OTHER. Ignores expiry
 * roles if the user has turned expiry off, or the whole record is stored as the value. */
enum role role_find_rivals(struct role_map *map, const struct entry_fields *fields);
/* Fails with ENTRY_UNCLEAR. `what` names both fields. `choice` is one of them, in the form that
 * --key-field takes. */
int role_refuse_rivals(enum role role, const struct entry_fields *fields, const char *what,
                       const char *choice, struct failure *failure);

/* Whether two names are equal, ignoring case and word separators. */
bool role_resembles(struct slice a, struct slice b);

/* Returns ENTRY_UNCLEAR if the only expiry field has an unknown name, such as "ttl_minutes". The
 * keys would otherwise never expire. */
int role_check_expiry(const struct role_map *map, const struct entry_fields *fields,
                      struct failure *failure);

/* If the whole record is the value, an unknown expiry field is just data. This notes it in
 * entry->unused_expiry. */
void role_note_unused_expiry(const struct role_map *map, const struct entry_fields *fields,
                             struct entry *entry);

/* Sets the entry's expiry from the texts of its fields (empty if absent). `names` are for error
 * messages. Fails with ST_INVALID or ENTRY_UNCLEAR. For a record that is stored whole without
 * --ttl-unit, the reason goes to entry->unused_expiry instead. */
int role_take_expiry(const struct slice texts[ROLE_COUNT], const struct slice names[ROLE_COUNT],
                     const struct entry_fields *fields, struct entry *entry,
                     struct failure *failure);
