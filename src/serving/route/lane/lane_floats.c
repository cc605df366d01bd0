/* `sums` has, for each command: u32 length | its reply if it is an INCRBYFLOAT, else nothing. */
#include "route/lane/lane_floats.h"

static void append_reply(struct buffer *out, struct slice reply)
{
    buffer_append_u32(out, (uint32_t)reply.len);
    buffer_append_slice(out, reply);
}

static bool is_error(struct slice reply)
{
    return reply.len > 0 && reply.data[0] == '-';
}

static struct slice bulk_value(struct slice reply)
{
    CHECK(reply.len > 0 && reply.data[0] == '$');
    const uint8_t *value = (const uint8_t *)memchr(reply.data, '\n', reply.len) + 1;
    return slice_make(value, reply.len - (size_t)(value - reply.data) - 2);
}

static struct reader replies_of(struct slice result)
{
    struct reader r = {.left = result};
    CHECK(reader_u8(&r) == MACHINE_DONE);
    return r;
}

uint32_t lane_floats_write(struct front *f, const struct lane_request *q, struct slice ran,
                           struct buffer *sums, struct buffer *out)
{
    struct reader r = lane_request_commands(q), replies = replies_of(ran);
    struct machine_item item;
    uint32_t count = 0;
    buffer_append(out, q->command.data, q->command.len - r.left.len);
    while (lane_request_next(f, q, &r, &item)) {
        struct slice reply = reader_bytes(&replies);
        bool floats = lane_request_floats(item.command);
        append_reply(sums, floats ? reply : (struct slice){0});
        if (floats && is_error(reply))
            continue;
        count++;
        if (!floats) {
            machine_write_command(out, item.db, item.argv, item.argc);
            continue;
        }
        const struct slice argv[] = {slice_str("SET"), item.argv[1], bulk_value(reply),
                                     slice_str("KEEPTTL")};
        machine_write_command(out, item.db, argv, ARRAY_SIZE(argv));
    }
    CHECK(!replies.failed && replies.left.len == 0);
    return count;
}

void lane_floats_result(struct slice sums, struct slice applied, struct buffer *out)
{
    struct reader replies = replies_of(applied);
    buffer_append_u8(out, MACHINE_DONE);
    for (struct reader r = {.left = sums}; r.left.len > 0;) {
        struct slice own = reader_bytes(&r);
        struct slice reply = is_error(own) ? own : reader_bytes(&replies);
        append_reply(out, own.len > 0 ? own : reply);
    }
    CHECK(!replies.failed && replies.left.len == 0);
}
