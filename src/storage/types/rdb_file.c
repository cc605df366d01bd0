#include "types/rdb_file.h"

#include "base/status.h"

#define MAGIC_BYTES           9
#define VERSION_WITH_CHECKSUM 5
#define END_MARK_BYTES        40

enum opcode {
    OP_KEY_METADATA = 243, /* in Valkey: an import of slots */
    OP_SLOT_INFO = 244,
    OP_FUNCTION = 245,
    OP_MODULE = 247,
    OP_IDLE = 248,
    OP_FREQUENCY = 249,
    OP_AUX = 250,
    OP_TABLE_SIZES = 251,
    OP_EXPIRY_MS = 252,
    OP_EXPIRY_S = 253,
    OP_DATABASE = 254,
    OP_END = 255,
};

/* Returns the RDB version, or 0 if `magic` is not the start of a snapshot. */
static unsigned version_of(struct slice magic)
{
    if (magic.len < MAGIC_BYTES)
        return 0;
    size_t at =
        memcmp(magic.data, "REDIS0", 6) == 0 || memcmp(magic.data, "VALKEY", 6) == 0 ? 6 : 0;
    unsigned version = 0;
    for (; at > 0 && at < MAGIC_BYTES; at++) {
        if (magic.data[at] < '0' || magic.data[at] > '9')
            return 0;
        version = 10 * version + (unsigned)(magic.data[at] - '0');
    }
    return version;
}

bool rdb_file_is(struct slice beginning)
{
    return version_of(beginning) > 0;
}

static void read_magic(struct rdb_in *in)
{
    uint8_t magic[MAGIC_BYTES];
    rdb_read(in, magic, sizeof(magic));
    in->version = version_of(slice_make(magic, sizeof(magic)));
    rdb_require(in, in->version > 0, "it does not begin as a snapshot does");
    if (!rdb_version_is_known(in->version))
        rdb_fail(in, ST_VERSION, "its version of RDB is newer than Torc knows");
}

/* A server ends a snapshot that it streams with random hex digits. `redis-cli --rdb -` can't cut
 * them from its output. */
static bool only_end_mark_follows(struct rdb_in *in)
{
    for (int i = 0; i < END_MARK_BYTES; i++) {
        if (rdb_at_end(in))
            return i == 0;
        if (memchr("0123456789abcdef", (int)rdb_read_fixed(in, 1), 16) == NULL)
            return false;
    }
    return rdb_at_end(in);
}

static void read_end(struct rdb_in *in)
{
    uint64_t computed = in->crc;
    uint64_t stored = in->version >= VERSION_WITH_CHECKSUM ? rdb_read_fixed(in, 8) : 0;
    rdb_require(in, stored == 0 || stored == computed, "its checksum is wrong");
    rdb_require(in, only_end_mark_follows(in), "more bytes follow its end");
}

static void set_expiry(struct rdb_file *file, int64_t at_ms)
{
    file->expires_at_ms = at_ms > 0 ? at_ms : 1;
}

/* Data that modules have attached to the next key. */
static void skip_key_metadata(struct rdb_file *file)
{
    for (uint64_t left = rdb_read_length(file->in); left > 0 && file->in->status == 0; left--) {
        rdb_read_fixed(file->in, 4); /* the metadata class */
        rdb_value_skip_module_fields(file->in);
        file->module_records++;
    }
}

/* Skips the import job's name and slot ranges. */
static void skip_slot_import(struct rdb_file *file)
{
    rdb_read_string(file->in, &file->key);
    for (uint64_t left = rdb_read_length(file->in); left > 0 && file->in->status == 0; left--) {
        rdb_read_length(file->in);
        rdb_read_length(file->in);
    }
    file->slot_imports++;
}

static void read_aux(struct rdb_file *file)
{
    bool wanted = slice_is_word(rdb_read_string(file->in, &file->key), "repl-stream-db");
    struct slice value = rdb_read_string(file->in, &file->key);
    if (wanted && number_parse_u64(value, &file->stream_database) < 0)
        file->stream_database = 0; /* -1: the stream begins with SELECT */
}

/* Returns false if `opcode` is not one of the opcodes that can precede a key. */
static bool read_operands(struct rdb_file *file, uint8_t opcode)
{
    struct rdb_in *in = file->in;
    switch (opcode) {
    case OP_DATABASE:
        file->database = rdb_read_length(in);
        return true;
    case OP_EXPIRY_MS:
        set_expiry(file, (int64_t)rdb_read_fixed(in, 8));
        return true;
    case OP_EXPIRY_S:
        set_expiry(file, rdb_signed(rdb_read_fixed(in, 4), 32) * 1000);
        return true;
    case OP_FUNCTION:
        rdb_read_string(in, &file->key);
        file->functions++;
        if (in->status == 0 && file->on_library != NULL)
            file->on_library(file->ctx, buffer_slice(&file->key));
        return true;
    case OP_MODULE:
        rdb_value_read(&(struct rdb_value){.in = in}, RDB_MODULE);
        file->module_records++;
        return true;
    case OP_KEY_METADATA:
        (in->version == RDB_VERSION_VALKEY ? skip_slot_import : skip_key_metadata)(file);
        return true;
    case OP_AUX:
        read_aux(file);
        return true;
    case OP_FREQUENCY:
        rdb_read_fixed(in, 1);
        return true;
    case OP_IDLE:
    case OP_TABLE_SIZES:
    case OP_SLOT_INFO:
        for (int left = opcode == OP_IDLE ? 1 : opcode == OP_TABLE_SIZES ? 2 : 3; left > 0; left--)
            rdb_read_length(in);
        return true;
    default:
        return false;
    }
}

bool rdb_file_next(struct rdb_file *file)
{
    struct rdb_in *in = file->in;
    if (in->offset == 0)
        read_magic(in);
    file->expires_at_ms = 0;
    do
        file->rdb_type = (uint8_t)rdb_read_fixed(in, 1); /* 0 after a failure */
    while (read_operands(file, file->rdb_type));
    if (file->rdb_type == OP_END) {
        read_end(in);
        return false;
    }
    if (file->rdb_type > RDB_ARRAY)
        rdb_fail(in, ST_VERSION, "a record has a type that Torc does not know");
    rdb_read_string(in, &file->key);
    return in->status == 0;
}

void rdb_file_append_start(struct buffer *out, unsigned version)
{
    buffer_printf(out, "%s%03u", version == RDB_VERSION_VALKEY ? "VALKEY" : "REDIS0", version);
}

void rdb_file_append_database(struct buffer *out, uint64_t database)
{
    buffer_append_u8(out, OP_DATABASE);
    rdb_append_length(out, database);
}

void rdb_file_append_key(struct buffer *out, uint8_t rdb_type, struct slice key,
                         int64_t expires_at_ms)
{
    if (expires_at_ms != 0) {
        buffer_append_u8(out, OP_EXPIRY_MS);
        buffer_append_u64(out, (uint64_t)expires_at_ms);
    }
    buffer_append_u8(out, rdb_type);
    rdb_append_string(out, key);
}

void rdb_file_append_end(struct buffer *out, uint64_t crc)
{
    buffer_append_u8(out, OP_END);
    buffer_append_u64(out, rdb_crc(crc, buffer_slice(out)));
}
