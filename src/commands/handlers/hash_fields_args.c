#include "handlers/hash_fields_args.h"

#include <limits.h>

#include "types/hash_ttl.h"

#define ARG_SHOWN_BYTES 128

static const struct {
    const char *option;
    uint64_t unit_ms;
    bool relative;
} forms[TIME_FORMS] = {
    [TIME_EX] = {"EX", 1000, true},
    [TIME_PX] = {"PX", 1, true},
    [TIME_EXAT] = {"EXAT", 1000, false},
    [TIME_PXAT] = {"PXAT", 1, false},
};

static bool refuse(struct call *c, const char *text)
{
    reply_error(c, "ERR %s", text);
    return false;
}

static bool refuse_unknown(struct call *c, int i)
{
    struct slice arg = call_arg(c, i);
    reply_error(c, "ERR unknown argument: %.*s",
                (int)(arg.len < ARG_SHOWN_BYTES ? arg.len : ARG_SHOWN_BYTES),
                (const char *)arg.data);
    return false;
}

int64_t time_in_form(const struct call *c, enum time_form form, uint64_t expire_ms)
{
    uint64_t ms = expire_ms - (forms[form].relative ? c->now_ms : 0);
    return (int64_t)((ms + forms[form].unit_ms - 1) / forms[form].unit_ms);
}

static bool parse_time(struct call *c, int i, enum time_form form, struct field_args *args)
{
    uint64_t base_ms = forms[form].relative ? c->now_ms : 0;
    int64_t number;
    if (!call_arg_i64(c, i, &number))
        return false;
    if (number < 0)
        return refuse(c, "invalid expire time, must be >= 0");
    uint64_t ms = base_ms + (uint64_t)number * forms[form].unit_ms;
    if ((uint64_t)number > HASH_TTL_MS_MAX || ms > HASH_TTL_MS_MAX) {
        reply_error(c, "ERR invalid expire time in '%s' command", call_name(c));
        return false;
    }
    args->expire_ms = ms > 0 ? ms : 1;
    return true;
}

/* Moves *inout_i from the word FIELDS to the last argument of the last field. */
static bool parse_fields(struct call *c, int *inout_i, int words, const char *bad_count,
                         struct field_args *args)
{
    int first = *inout_i + 2;
    int64_t count;
    if (args->count > 0)
        return refuse(c, "FIELDS keyword specified multiple times");
    if (first > c->argc) {
        reply_arity_error(c);
        return false;
    }
    if (!call_arg_range(c, first - 1, 1, INT_MAX, bad_count, &count))
        return false;
    if (count * words > c->argc - first)
        return refuse(c, "wrong number of arguments");
    args->first = first;
    args->count = (int)count;
    *inout_i = first + args->count * words - 1;
    return true;
}

static enum field_condition condition_at(const struct call *c, int i)
{
    static const char *const words[] = {
        [IF_NX] = "NX", [IF_XX] = "XX", [IF_GT] = "GT", [IF_LT] = "LT"};
    for (enum field_condition condition = IF_NX; condition <= IF_LT; condition++)
        if (call_arg_is(c, i, words[condition]))
            return condition;
    return IF_ALWAYS;
}

bool field_args_plain(struct call *c, struct field_args *args)
{
    int64_t count;
    if (!call_arg_is(c, 2, "FIELDS"))
        return refuse(c, "Mandatory argument FIELDS is missing or not at the right position");
    if (!call_arg_range(c, 3, 1, INT64_MAX, "ERR Number of fields must be a positive integer",
                        &count))
        return false;
    args->first = 4;
    args->count = c->argc - args->first;
    return count == args->count ||
           refuse(c, "The `numfields` parameter must match the number of arguments");
}

bool field_args_expire(struct call *c, enum time_form form, struct field_args *args)
{
    if (!parse_time(c, 2, form, args))
        return false;
    for (int i = 3; i < c->argc; i++) {
        enum field_condition condition = condition_at(c, i);
        if (condition != IF_ALWAYS) {
            if (args->condition != IF_ALWAYS && args->condition != condition)
                return refuse(c, "Multiple condition flags specified");
            args->condition = condition;
            continue;
        }
        if (!call_arg_is(c, i, "FIELDS"))
            return refuse_unknown(c, i);
        if (args->count == 0 && i + 2 >= c->argc)
            return refuse(c, "FIELDS requires at least numfields and one field argument");
        if (!parse_fields(c, &i, 1, "ERR Parameter `numFields` should be greater than 0", args))
            return false;
    }
    return args->count > 0 || refuse(c, "missing FIELDS argument");
}

static bool parse_existence(struct call *c, int i, struct field_args *args)
{
    enum field_condition of_key = condition_at(c, i);
    if (of_key == IF_NX || of_key == IF_XX) {
        if (args->key_condition != IF_ALWAYS)
            return refuse(c, "Only one of XX or NX arguments can be specified");
        args->key_condition = of_key;
        return true;
    }
    if (!call_arg_is(c, i, "FNX") && !call_arg_is(c, i, "FXX"))
        return refuse_unknown(c, i);
    if (args->condition != IF_ALWAYS)
        return refuse(c, "Only one of FXX or FNX arguments can be specified");
    args->condition = call_arg_is(c, i, "FNX") ? IF_NX : IF_XX;
    return true;
}

static bool parse_ex_option(struct call *c, int *inout_i, bool sets, struct field_args *args)
{
    const char *timeless = sets ? "KEEPTTL" : "PERSIST";
    enum time_form form = TIME_EX;
    if (call_arg_is(c, *inout_i, "FIELDS"))
        return parse_fields(c, inout_i, sets ? 2 : 1, "ERR invalid number of fields", args);
    while (form < TIME_FORMS && !call_arg_is(c, *inout_i, forms[form].option))
        form++;
    if (form == TIME_FORMS && !call_arg_is(c, *inout_i, timeless))
        return sets ? parse_existence(c, *inout_i, args) : refuse_unknown(c, *inout_i);
    if (args->expire_ms != 0 || args->keep_ttl || args->persist) {
        reply_error(c, "ERR Only one of EX, PX, EXAT, PXAT or %s arguments can be specified",
                    timeless);
        return false;
    }
    if (form == TIME_FORMS) {
        args->keep_ttl = sets;
        args->persist = !sets;
        return true;
    }
    if (++*inout_i == c->argc)
        return refuse(c, "missing expire time");
    return parse_time(c, *inout_i, form, args);
}

bool field_args_ex(struct call *c, bool sets, struct field_args *args)
{
    for (int i = 2; i < c->argc; i++)
        if (!parse_ex_option(c, &i, sets, args))
            return false;
    return args->count > 0 || refuse(c, "missing FIELDS argument");
}
