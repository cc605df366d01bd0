#include "call/refusal.h"

#include <stdarg.h>
#include <stdio.h>

#include "base/number.h"
#include "base/planted.h"
#include "call/place.h"
#include "node/config.h"
#include "types/tree_rows.h"

#define FIELD_BYTES_MAX 8                  /* the widest field of BITFIELD */
#define OFFSET_MAX      (INT64_C(1) << 48) /* beyond all limits, and far from an overflow */

void call_refuse(struct call *c, enum refusal_kind kind, const char *format, ...)
{
    char text[REFUSAL_TEXT_BYTES];
    va_list args;
    if (c->trees != NULL && c->trees->status != 0) /* an earlier failure takes precedence */
        return;
    va_start(args, format);
    vsnprintf(text, sizeof(text), format, args);
    va_end(args);
    if (c->place != NULL && c->place->ops->refuse != NULL)
        c->place->ops->refuse(c, kind, text);
    reply_error(c, "%s", text);
}

/* Replicas store the replies of numbered requests, so within a log entry the error text must match
 * that of every release. The client's node corrects it (relay/relay_reply.c). */
void call_refuse_string(struct call *c)
{
    const struct settings *settings = call_settings(c);
    int64_t limit = (int64_t)call_value_bytes_max(c);
    bool of_cluster = !call_in_entry(c) && limit == (int64_t)large_command_bytes_max(c->node) &&
                      limit < settings->value_bytes_max;
    call_refuse(c, REFUSAL_STRING_BYTES, of_cluster ? REFUSAL_CLUSTER_TEXT : REFUSAL_VALUE_TEXT);
}

void refusal_exec_text(const struct refusal *r, char ret_text[REFUSAL_EXEC_BYTES])
{
    CHECK(r->kind != REFUSAL_NONE);
    snprintf(ret_text, REFUSAL_EXEC_BYTES, REFUSAL_EXEC_TEXT "of: %s",
             strncmp(r->text, "ERR ", 4) == 0 ? r->text + 4 : r->text);
}

/* Returns 0 for a malformed offset, which cannot extend the string. */
static uint64_t offset_of(struct slice text)
{
    int64_t offset;
    if (number_parse_i64(text, &offset) < 0 || offset < 0)
        return 0;
    return (uint64_t)(offset < OFFSET_MAX ? offset : OFFSET_MAX);
}

static uint64_t fields_end(const struct slice *argv, int argc)
{
    uint64_t last = 0;
    for (int i = 2; i + 2 < argc; i++) {
        if (!slice_is_word(argv[i], "set") && !slice_is_word(argv[i], "incrby"))
            continue;
        struct slice text = argv[i + 2];
        uint64_t byte = text.len > 0 && text.data[0] == '#' /* offset in fields, not bits */
                            ? offset_of(slice_make(text.data + 1, text.len - 1)) * FIELD_BYTES_MAX
                            : offset_of(text) / 8;
        last = byte > last ? byte : last;
    }
    return last + 1 + FIELD_BYTES_MAX;
}

uint64_t refusal_extended_bytes(const struct command *cmd, const struct slice *argv, int argc)
{
    switch (cmd->does) {
    case DO_setrange:
        return offset_of(argv[2]) + argv[3].len;
    case DO_setbit:
        return offset_of(argv[2]) / 8 + 1;
    case DO_bitfield:
    case DO_bitfield_ro: /* it checks a write's offset before it rejects the write */
        return fields_end(argv, argc);
    default:
        return 0;
    }
}

bool refusal_possible(const struct command *cmd, const struct slice *argv, int argc,
                      uint64_t value_bytes_max)
{
    switch (cmd->does) {
    case DO_append:
        return !PLANTED(limits_append_unbuffered);
    case DO_lcs:
    case DO_type: /* these three decode the head of a collection */
    case DO_object_encoding:
    case DO_memory_usage:
        return true;
    case DO_cas:
        return argv[3].len > value_bytes_max;
    default:
        return (cmd->flags & (CMD_SCRIPT | CMD_NODES)) != 0 || cmd->group == GROUP_HYPERLOGLOG ||
               refusal_extended_bytes(cmd, argv, argc) > value_bytes_max;
    }
}
