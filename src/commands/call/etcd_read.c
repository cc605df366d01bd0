#include "call/etcd_read.h"

#include "base/number.h"

enum { ARG_REVISION = 3, ARG_POSITION, ARG_OPTIONS };

static bool parse_number(struct slice text, int64_t min, int64_t max, int64_t *ret_number)
{
    return number_parse_i64(text, ret_number) == 0 && *ret_number >= min && *ret_number <= max;
}

const char *etcd_read_parse(const struct slice *argv, int argc, struct etcd_read *ret_read)
{
    struct etcd_read read = {.keys = {slice_str(""), slice_make("", 1)}};
    int64_t ms;
    if (!parse_number(argv[ARG_REVISION], 1, INT64_MAX, &read.from.revision) ||
        !parse_number(argv[ARG_POSITION], 0, UINT32_MAX, &read.from.position))
        return "ERR Revisions begin at 1, and positions at 0";
    for (int i = ARG_OPTIONS; i < argc; i += 2) {
        if (i + 2 < argc && slice_is_word(argv[i], "RANGE")) {
            read.keys = (struct etcd_keys){argv[i + 1], argv[i + 2]};
            i++;
        } else if (i + 1 < argc && slice_is_word(argv[i], "BLOCK")) {
            if (!parse_number(argv[i + 1], 0, INT64_MAX, &ms))
                return "ERR timeout is not an integer or out of range";
            read.blocks = true;
            read.block_ms = (uint64_t)ms;
        } else {
            return "ERR syntax error";
        }
    }
    *ret_read = read;
    return NULL;
}
