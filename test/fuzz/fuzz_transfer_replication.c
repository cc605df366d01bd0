/* Fuzzes what a source sends after PSYNC. A unit consists of whole commands, a unit that is cut
 * short is never taken, and adapting a command stays within its words. The input is also checked
 * as the code of an exported library, and scanned as the source's INFO. */
#include <stdio.h>

/* The modules that scan INFO are included, with their I/O replaced. */
#define client_call       fake_call
#define client_call_words fake_call_words
#define scan_queue        fake_queue
#define scan_next         fake_receive
#define quote_fprintf     fake_fprintf
#define redis_source_use  fake_use
#include "transfer/follow/forecast.c"
#include "transfer/follow/move_replica.c"
#include "transfer/scan_collections.c"

#include "base/check.h"
#include "base/hash.h"
#include "transfer/export_libraries.h"
#include "transfer/follow/commands.h"
#include "transfer/follow/psync.h"
#include "types/dump_libraries.h"

#define NOW_MS INT64_C(1800000000000)

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static struct slice answer; /* to every command */

int fake_receive(const struct scan_from *from, struct failure *f, struct resp_reply *ret_reply)
{
    *ret_reply = (struct resp_reply){
        .type = RESP_REPLY_STRING, .data = mem_zalloc(answer.len + 1), .len = answer.len};
    memcpy(ret_reply->data, answer.data, answer.len);
    return 0;
}

int fake_call(struct client *c, size_t argc, const struct slice *argv, struct failure *f,
              struct resp_reply *ret_reply)
{
    CHECK(memmem(answer.data, answer.len, argv[argc - 1].data, argv[argc - 1].len) != NULL);
    return fake_receive(NULL, f, ret_reply);
}

int fake_call_words(struct client *c, struct failure *f, struct resp_reply *ret_reply, size_t argc,
                    const char *const *argv)
{
    return fake_receive(NULL, f, ret_reply);
}

int fake_use(struct redis_source *s, size_t i, const char *database, struct failure *f)
{
    return 0;
}

void fake_queue(const struct scan_from *from, size_t argc, const struct slice *argv)
{
}

void fake_fprintf(FILE *to, const char *format, ...)
{
}

static void check_info(struct slice info)
{
    static struct redis_source source;
    static struct args args;
    static struct move m;
    struct scan_collections scan = {.from = &(struct scan_from){.client = &source.client}};
    struct failure failure;
    uint64_t offset = 0;
    answer = info;
    m.source = &source;
    m.mirror.args = &args;
    m.receiver.is_connected = true;
    m.receiver.applied = 100;
    m.receiver.final = 0;
    CHECK(forecast_warn(&m.mirror, &source.client, stderr, &failure) == 0);
    CHECK(learn_field_ttls(&scan) == 0);
    CHECK(ask_offset(&m, &failure, &offset) < 0 || offset >= m.receiver.applied);
    CHECK(m.receiver.final == 0 || m.receiver.final == offset);
}

static void check_unit(struct slice unit, struct command_words *words)
{
    struct held held = {0};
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
    check_info(slice_make(data, size));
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
