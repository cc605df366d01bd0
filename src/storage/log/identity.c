#include "log/identity.h"

#include <stdlib.h>

#include "base/check.h"
#include "base/hash.h"
#include "base/hlc.h"
#include "base/mem.h"
#include "base/status.h"

#define MAGIC              "torc-identity "
#define VERSION_UPGRADED   2
#define VERSION_SUFFIXED   3
#define VERSION_UNFINISHED 5
#define VERSION_FINISHED   6
#define SUFFIX_BYTES       3    /* of `boot` */
#define CLOCK_STEP_MS      1000 /* 65 million stamps */

bool identity_mark(struct identity *id, enum identity_mark mark)
{
    const struct identity had = *id;
    id->upgraded |= mark == IDENTITY_UPGRADED || mark == IDENTITY_FIELD_TTLS;
    id->field_ttls |= mark == IDENTITY_FIELD_TTLS;
    id->unfinished = mark == IDENTITY_UNFINISHED || (id->unfinished && mark != IDENTITY_FINISHED);
    return id->upgraded != had.upgraded || id->field_ttls != had.field_ttls ||
           id->unfinished != had.unfinished;
}

enum identity_log identity_log(const struct identity *id, const struct identity_past *past)
{
    bool same_boot = id->boot_id[0] != 0 && strcmp(id->boot_id, past->boot_id) == 0;
    if (!past->log_loss && !past->log_torn && (id->clean || same_boot))
        return IDENTITY_LOG_WHOLE;
    return id->durable && !past->log_loss ? IDENTITY_LOG_CUT : IDENTITY_LOG_LOST;
}

bool identity_actor_fresh(const struct identity *id, const struct identity_past *past)
{
    if (id->actor == 0 || past->log_loss)
        return true;
    if (id->durable && !id->clean)
        return false; /* a torn tail held nothing that anybody was told of */
    return identity_log(id, past) != IDENTITY_LOG_WHOLE;
}

uint64_t identity_clock_resume_ms(const struct identity *id, uint64_t wall_ms)
{
    uint64_t reserved_ms = hlc_wall_ms(id->clock_max);
    if (reserved_ms <= wall_ms + IDENTITY_CLOCK_AHEAD_MS)
        return wall_ms;
    return reserved_ms - IDENTITY_CLOCK_AHEAD_MS;
}

uint64_t identity_clock_begin(const struct identity *id, uint64_t now_ms)
{
    uint64_t ahead_ms = now_ms + IDENTITY_CLOCK_AHEAD_MS;
    uint64_t floor_ms = hlc_wall_ms(id->clock_max) + CLOCK_STEP_MS;
    return hlc_stamp(floor_ms > ahead_ms ? floor_ms : ahead_ms, 0);
}

uint64_t identity_clock_next(const struct identity *id, uint64_t now_ms, uint64_t wanted)
{
    uint64_t next = id->clock_max;
    if (hlc_wall_ms(next) <= now_ms + IDENTITY_CLOCK_AHEAD_MS / 2)
        next = hlc_stamp(now_ms + IDENTITY_CLOCK_AHEAD_MS, 0);
    return wanted < next ? next : hlc_stamp(hlc_wall_ms(wanted) + CLOCK_STEP_MS, 0);
}

void identity_encode(struct buffer *out, const struct identity *id)
{
    size_t from = out->len;
    bool fits = strlen(id->boot_id) + SUFFIX_BYTES < sizeof(id->boot_id);
    const char *suffix = id->field_ttls || !fits ? "" : id->upgraded ? "-v2" : "-v1";
    buffer_printf(out,
                  MAGIC "%d\ncluster=", id->unfinished ? VERSION_UNFINISHED : VERSION_FINISHED);
    for (size_t i = 0; i < sizeof(id->cluster_id); i++)
        buffer_printf(out, "%02x", id->cluster_id[i]);
    buffer_printf(out, "\nnode=%016llx\nlog=%016llx\nlog-ready=%d\nactor=%016llx\n",
                  (unsigned long long)id->node_id, (unsigned long long)id->log_id, id->log_ready,
                  (unsigned long long)id->actor);
    CHECK(strlen(id->boot_id) < sizeof(id->boot_id));
    buffer_printf(out, "boot=%s%s\nclean=%d\ndurable=%d\nclock=%016llx\n", id->boot_id, suffix,
                  id->clean, id->durable, (unsigned long long)id->clock_max);
    uint32_t crc = crc32c(0, out->data + from, out->len - from);
    buffer_printf(out, "crc=%08x\n", crc);
}

/* Takes `key` and what follows up to the end of the line off *text. */
static int identity_line(struct slice *text, const char *key, struct slice *ret_value)
{
    size_t len = strlen(key);
    if (text->len < len || memcmp(text->data, key, len) != 0)
        return ST_CORRUPT;
    const uint8_t *end = memchr(text->data + len, '\n', text->len - len);
    if (end == NULL)
        return ST_CORRUPT;
    *ret_value = slice_make(text->data + len, (size_t)(end - text->data) - len);
    *text = slice_make(end + 1, text->len - len - ret_value->len - 1);
    return 0;
}

static int identity_hex(struct slice value, size_t digits, uint64_t *ret_number)
{
    uint64_t number = 0;
    if (value.len != digits || digits > 16)
        return ST_CORRUPT;
    for (size_t i = 0; i < digits; i++) {
        uint8_t c = value.data[i];
        if (c >= '0' && c <= '9')
            number = number << 4 | (uint64_t)(c - '0');
        else if (c >= 'a' && c <= 'f')
            number = number << 4 | (uint64_t)(c - 'a' + 10);
        else
            return ST_CORRUPT;
    }
    *ret_number = number;
    return 0;
}

static int identity_hex_line(struct slice *text, const char *key, uint64_t *ret_number)
{
    struct slice value;
    int st = identity_line(text, key, &value);
    return st != 0 ? st : identity_hex(value, 16, ret_number);
}

static int identity_flag_line(struct slice *text, const char *key, bool *ret_flag)
{
    struct slice value;
    int st = identity_line(text, key, &value);
    if (st != 0 || value.len != 1 || (value.data[0] != '0' && value.data[0] != '1'))
        return ST_CORRUPT;
    *ret_flag = value.data[0] == '1';
    return 0;
}

static int identity_boot_line(struct slice *text, char *boot_id)
{
    struct slice value;
    int st = identity_line(text, "boot=", &value);
    if (st != 0 || value.len >= IDENTITY_BOOT_BYTES)
        return ST_CORRUPT;
    for (size_t i = 0; i < value.len; i++) {
        uint8_t c = value.data[i];
        if (!((c >= '0' && c <= '9') || (c >= 'a' && c <= 'z') || c == '-'))
            return ST_CORRUPT;
    }
    memcpy(boot_id, value.data, value.len);
    boot_id[value.len] = 0;
    return 0;
}

static void identity_take_suffix(struct identity *id)
{
    size_t len = strlen(id->boot_id);
    char *suffix = id->boot_id + (len >= SUFFIX_BYTES ? len - SUFFIX_BYTES : 0);
    if (!id->field_ttls || (strcmp(suffix, "-v1") != 0 && strcmp(suffix, "-v2") != 0))
        return;
    id->field_ttls = false;
    id->upgraded = strcmp(suffix, "-v2") == 0;
    *suffix = 0;
}

static int identity_cluster_line(struct slice *text, uint8_t *cluster_id)
{
    struct slice value;
    int st = identity_line(text, "cluster=", &value);
    if (st != 0 || value.len != 32)
        return ST_CORRUPT;
    for (size_t i = 0; i < 16; i++) {
        uint64_t byte;
        if (identity_hex(slice_make(value.data + 2 * i, 2), 2, &byte) != 0)
            return ST_CORRUPT;
        cluster_id[i] = (uint8_t)byte;
    }
    return 0;
}

/* The first line, whatever the rest looks like: so that a newer format is called that. */
static int identity_version(struct slice *text, struct identity *id)
{
    struct slice value;
    if (identity_line(text, MAGIC, &value) != 0 || value.len == 0 || value.len > 6 ||
        value.data[0] == '0')
        return ST_CORRUPT;
    unsigned version = 0;
    for (size_t i = 0; i < value.len; i++) {
        if (value.data[i] < '0' || value.data[i] > '9')
            return ST_CORRUPT;
        version = version * 10 + (value.data[i] - '0');
    }
    if (version > VERSION_FINISHED)
        return ST_VERSION;
    id->upgraded = version >= VERSION_UPGRADED;
    id->field_ttls = version >= VERSION_SUFFIXED; /* until identity_take_suffix() */
    id->unfinished = version < VERSION_FINISHED;
    return 0;
}

static int identity_fields(struct slice *text, struct identity *id)
{
    int st = identity_cluster_line(text, id->cluster_id);
    if (st == 0)
        st = identity_hex_line(text, "node=", &id->node_id);
    if (st == 0)
        st = identity_hex_line(text, "log=", &id->log_id);
    if (st == 0)
        st = identity_flag_line(text, "log-ready=", &id->log_ready);
    if (st == 0)
        st = identity_hex_line(text, "actor=", &id->actor);
    if (st == 0)
        st = identity_boot_line(text, id->boot_id);
    if (st == 0)
        st = identity_flag_line(text, "clean=", &id->clean);
    if (st == 0)
        st = identity_flag_line(text, "durable=", &id->durable);
    if (st == 0)
        st = identity_hex_line(text, "clock=", &id->clock_max);
    return st;
}

int identity_decode(struct slice text, struct identity *ret_id)
{
    struct slice rest = text, value;
    struct identity id = {0};
    int st = identity_version(&rest, &id);
    if (st == 0)
        st = identity_fields(&rest, &id);
    if (st != 0)
        return st;
    uint64_t crc;
    size_t covered = text.len - rest.len;
    if (identity_line(&rest, "crc=", &value) != 0 || rest.len != 0 ||
        identity_hex(value, 8, &crc) != 0 || crc != crc32c(0, text.data, covered))
        return ST_CORRUPT;
    identity_take_suffix(&id);
    *ret_id = id;
    return 0;
}

int identity_load(struct disk *disk, struct identity *ret_id)
{
    MEM_AUTO uint8_t *data = NULL;
    size_t len;
    int st = disk_read_file(disk, IDENTITY_FILE, IDENTITY_BYTES_MAX, &data, &len);
    if (st == ST_LIMIT)
        return ST_CORRUPT;
    return st != 0 ? st : identity_decode(slice_make(data, len), ret_id);
}

int identity_save(struct disk *disk, const struct identity *id)
{
    BUFFER_AUTO struct buffer text = {0};
    identity_encode(&text, id);
    return disk_replace_file(disk, IDENTITY_FILE, buffer_slice(&text));
}
