/* The arguments of the hash commands that take FIELDS, with the errors of Redis 8. Options may come
 * before or after the fields. Each parser returns false after an error reply. */
#pragma once

#include "call/call.h"

enum time_form { TIME_EX, TIME_PX, TIME_EXAT, TIME_PXAT, TIME_FORMS };

enum field_condition { IF_ALWAYS, IF_NX, IF_XX, IF_GT, IF_LT };

struct field_args {                     /* must start zeroed */
    int first, count;                   /* the first field's position, and the number of fields */
    enum field_condition condition;     /* on the TTL; in HSETEX on the fields' existence */
    enum field_condition key_condition; /* HSETEX, as in Valkey */
    uint64_t expire_ms;                 /* a Unix time; 0: not given */
    bool persist, keep_ttl;
};

/* key FIELDS numfields field [field ...] */
bool field_args_plain(struct call *c, struct field_args *args);
/* HEXPIRE and its three variants. */
bool field_args_expire(struct call *c, enum time_form form, struct field_args *args);
/* HGETEX, or HSETEX if `sets`. */
bool field_args_ex(struct call *c, bool sets, struct field_args *args);

/* An expiry that has not passed, in that form. Seconds are rounded up. */
int64_t time_in_form(const struct call *c, enum time_form form, uint64_t expire_ms);
