/* Labels: the fields by which other tools describe a record, such as "type", "db" and "encoding".
 *
 * An application's own data may have fields of the same names. So a label is obeyed only where its
 * meaning is clear. Otherwise the record is stored as written, and the import prints a warning. */
#pragma once

#include "client/entry.h"

enum label {
    LABEL_TYPE = 1 << 0,
    LABEL_DATABASE = 1 << 1,
    LABEL_ENCODING = 1 << 2,
    LABEL_BASE64_WRITER = 1 << 3, /* a field of a tool that writes all values in base64 */
    LABEL_NESTED = 1 << 4,        /* the value has a type and a value of its own */
    LABEL_TTL_IS_TIME = 1 << 5,
    LABEL_TTL_UNIT = 1 << 6, /* --ttl-unit contradicts the field's name */
};

/* Takes any field of a record, without quotes. Sets entry->labels and entry->database. */
void label_take(struct slice name, struct slice text, const struct entry_fields *fields,
                struct entry *entry);
/* When the entry is complete: drops the labels that were obeyed or don't fit its value, and adds
 * those that its database and TTL call for. */
void label_settle(struct entry *entry);

/* Maps a type name to its kind: PART_REFUSED for a module's type, PART_STRING if unknown. */
enum part_kind label_kind(struct slice type);

/* Returns the warning's text, which continues a sentence such as "line 1 ...". */
const char *label_warning(enum label label);
