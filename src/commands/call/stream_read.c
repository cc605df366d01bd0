#include "call/stream_read.h"

static const char *parse_block(struct slice text, struct stream_read *read)
{
    int64_t ms = 0;
    read->wants_marks = slice_equal(text, slice_str(STREAM_READ_TRY));
    if (!read->wants_marks && number_parse_i64(text, &ms) != 0)
        return "ERR timeout is not an integer or out of range";
    if (ms < 0)
        return "ERR timeout is negative";
    read->block_ms = (uint64_t)ms;
    return NULL;
}

static const char *parse_count(struct slice text, struct stream_read *read)
{
    int64_t count;
    if (number_parse_i64(text, &count) != 0)
        return "ERR value is not an integer or out of range";
    read->count = count > 0 ? (uint64_t)count : UINT64_MAX;
    return NULL;
}

const char *stream_read_parse(const struct slice *argv, int argc, struct stream_read *read)
{
    *read = (struct stream_read){.count = UINT64_MAX};
    bool of_group = slice_is_word(argv[0], "xreadgroup");
    for (int i = 1; i < argc && read->first_key == 0; i++) {
        const char *error = NULL;
        int more = argc - i - 1;
        if (slice_is_word(argv[i], "block") && more > 0) {
            read->block = ++i;
            error = parse_block(argv[i], read);
        } else if (slice_is_word(argv[i], "count") && more > 0) {
            error = parse_count(argv[++i], read);
        } else if (slice_is_word(argv[i], "streams") && more > 0) {
            read->unbalanced = more % 2 != 0;
            if (read->unbalanced)
                return "ERR Unbalanced XREAD list of streams: for each stream key an ID or '$' "
                       "must be specified.";
            read->first_key = i + 1;
            read->keys = more / 2;
        } else if (slice_is_word(argv[i], "group") && more >= 2) {
            if (!of_group)
                return "ERR The GROUP option is only supported by XREADGROUP. You called XREAD "
                       "instead.";
            read->group = i + 1;
            i += 2;
        } else if (slice_is_word(argv[i], "noack")) {
            if (!of_group)
                return "ERR The NOACK option is only supported by XREADGROUP. You called XREAD "
                       "instead.";
            read->noack = true;
        } else if (of_group && slice_is_word(argv[i], "claim")) {
            return "ERR syntax error (Torc lacks CLAIM: send XAUTOCLAIM first)";
        } else {
            break;
        }
        if (error != NULL)
            return error;
    }
    if (read->first_key == 0)
        return "ERR syntax error";
    if (of_group && read->group == 0)
        return "ERR Missing GROUP option for XREADGROUP";
    return NULL;
}

bool stream_read_take_mark(struct slice *reply, struct stream_id *ret_mark)
{
    if (stream_read_has_marks(*reply))
        *reply = slice_make(reply->data + 1, reply->len - 1);
    return stream_id_parse(slice_word(reply), 0, ret_mark);
}
