/* Fuzzes what a source sends after PSYNC. A unit consists of whole commands, a unit that is cut
 * short is never taken, and adapting a command stays within its words. The input is also checked
 * as the code of an exported library. */
#include <stdio.h>

#include "base/check.h"
#include "base/hash.h"
#include "transfer/export_libraries.h"
#include "transfer/follow/commands.h"
#include "transfer/follow/psync.h"
#include "types/dump_libraries.h"

#define NOW_MS INT64_C(1800000000000)

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_unit(struct slice unit, struct command_words *words)
{
    static struct held held; /* bounded, and too large to be cleared for each input */
    struct slice cut = slice_make(unit.data, hash_bytes(0, unit.data, unit.len) % unit.len), none;
    CHECK(commands_take_unit(&cut, words, &none) == ST_AGAIN);
    while (unit.len > 0) {
        CHECK(commands_take(&unit, words) == 0);
        int st = commands_adapt(words, NOW_MS, &held);
        CHECK(st == 0 || (st == ST_RANGE && words->argc > 1));
        CHECK(words->argc > 0 && words->argc * sizeof(struct slice) <= words->memory.cap);
        for (size_t i = 0; i < words->argc; i++)
            crc16(words->argv[i].data, words->argv[i].len); /* for the sanitizer */
    }
}

static void check_library(struct slice code)
{
    BUFFER_AUTO struct buffer dump = {0};
    struct failure failure;
    dump_libraries_append(&dump, code);
    dump_seal(&dump, 0);
    FILE *shown = stderr;
    stderr = fopen("/dev/null", "w"); /* for its warnings */
    int st = export_libraries_check(buffer_slice(&dump), true, &failure);
    fclose(stderr);
    stderr = shown;
    CHECK(st == 0 || memmem(code.data, code.len, "server", 6) != NULL);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct psync p = {0};
    struct command_words words = {0};
    struct slice snapshot, stream, unit;
    size_t at = 0;
    check_library(slice_make(data, size));
    for (; at < size && p.stage != PSYNC_STREAM; at++) {
        if (psync_take(&p, slice_make(data + at, 1), &snapshot, &stream) < 0)
            return 0;
        CHECK(snapshot.len <= 1 && stream.len == 0);
    }
    struct psync whole = {0};
    CHECK(psync_take(&whole, slice_make(data, at), &snapshot, &stream) == 0);
    CHECK(whole.stage == p.stage && whole.offset == p.offset && stream.len == 0);
    for (stream = slice_make(data + at, size - at);
         commands_take_unit(&stream, &words, &unit) == 0;)
        check_unit(unit, &words);
    buffer_free(&words.memory);
    return 0;
}
