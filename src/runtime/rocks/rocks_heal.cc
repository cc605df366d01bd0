#include "rocks/rocks_heal.h"

#include <algorithm>
#include <atomic>
#include <chrono>
#include <cstring>
#include <map>
#include <mutex>
#include <utility>

#include <pthread.h>
#include <unistd.h>

#include <rocksdb/db.h>
#include <rocksdb/sst_file_reader.h>
#include <rocksdb/table.h>

#include "rocks/rocks_errors.h"
#include "rocks/rocks_options.h"
#include "rocks/rocks_purge.h"

extern "C" {
#include "base/bytes.h"
#include "base/mem.h"
#include "base/status.h"
}

using rocksdb::Slice;
using rocksdb::Status;
using table = rocksdb::LiveFileMetaData;
using steady = std::chrono::steady_clock;

/* Must match the definitions in RocksDB's db/c.cc. */
struct rocksdb_t {
    rocksdb::DB *rep;
};
struct rocksdb_options_t {
    rocksdb::Options rep;
};

namespace
{

constexpr std::chrono::seconds PASS_EVERY(1), SOUND_LASTS(600);
constexpr unsigned BACKOFF_MAX = 12;  /* the wait between two rewrites of a file doubles so often */
constexpr unsigned FAILURES_MAX = 16; /* of compactions, until a file is taken as beyond repair */
constexpr unsigned FAILURES_WIDE = 3; /* until a hole that no survey finds spans the whole table */
constexpr uint64_t WIDE = UINT64_MAX; /* the offset of such a hole */
constexpr unsigned META = UINT16_MAX; /* what meta rows have in place of a partition */
constexpr size_t NAME_DIGITS = 6;     /* of a file's number, at least */
constexpr char ROWS_END[] = "\xff\xfe";
/* An incident covers the files that exist at its start. The disk is failing after three in a row.
 */
constexpr std::chrono::hours INCIDENT_LASTS(1), INCIDENT_FORGOTTEN(24);
constexpr unsigned INCIDENTS_FAILING = 3;

struct hole {
    unsigned first, last;  /* partitions */
    uint64_t replaced = 0; /* a sequence number at which all of them were */
    bool dead = false;
};

struct file {
    std::map<uint64_t, hole> holes; /* by offset; in a blob file, by partition and generation */
    bool counted = false, surveyed = false, met = false; /* met: by a compaction */
    std::atomic<bool> reread = false; /* a damaged blob, since the last rewrite began */
    unsigned failures = 0, rewrites = 0;
    steady::time_point rewrite_at;
};

struct healer {
    std::string dir; /* ends with a slash */
    void (*failed)(void *ctx, int st, const char *why);
    void *ctx;
    tier_damage *damage;
    std::mutex lock;                /* of `files`; never held while RocksDB is called */
    std::map<uint64_t, file> files; /* by number; only a pass removes one */
    std::atomic<bool> stalled, stopping;
    rocksdb_t *db;
    pthread_t thread;
    bool runs;
    steady::time_point pass_at, reread_at, incident_at;
    uint64_t incident_file; /* the newest one at its start */
    unsigned incidents;
} * h;

thread_local bool compacting;
thread_local std::vector<uint64_t> *surveying; /* gets the offsets of damaged blocks */

bool heals()
{
    return h != nullptr && tier_damage_heals(h->damage);
}

/* The number of the database's file that the text names, or 0. */
uint64_t number_in(const std::string &text)
{
    size_t at = text.find(h->dir);
    return at == std::string::npos ? 0 : strtoull(&text[at + h->dir.size()], nullptr, 10);
}

/* A row's partition and generation, as one number (store/record.h). */
uint64_t prefix_of(const Slice &row)
{
    uint8_t bytes[8] = {};
    memcpy(bytes + 2, row.data(), std::min<size_t>(row.size(), 6));
    return bytes_get_be64(bytes);
}

/* This and add_hole() need the lock. */
file &note(uint64_t number, const Status &why)
{
    if (h->files.count(number) == 0)
        h->failed(h->ctx, ST_CORRUPT, why.ToString().c_str());
    DAMAGE_SET(h->damage->used, true);
    return h->files[number];
}

void add_hole(file &f, uint64_t id, uint64_t from_prefix, uint64_t to_prefix)
{
    const unsigned first = from_prefix >> 32, last = to_prefix >> 32;
    if (last == META || !f.holes.insert({id, {first, last}}).second)
        return;
    f.failures = 0;
    for (unsigned p = first; p <= last; p++)
        tier_damage_mark(h->damage, p, p == last ? (uint32_t)to_prefix : TIER_DAMAGE_CURRENT);
}

/* A failed compaction has changed nothing, so RocksDB need not stop for it. */
class listener : public rocksdb::EventListener
{
    void OnBackgroundError(rocksdb::BackgroundErrorReason reason, Status *error) override
    {
        uint64_t number = heals() && error->IsCorruption() ? number_in(error->ToString()) : 0;
        if (number == 0 || reason != rocksdb::BackgroundErrorReason::kCompaction)
            return;
        std::lock_guard<std::mutex> held(h->lock);
        file &f = note(number, *error);
        f.surveyed = false;
        h->stalled = f.met = true;
        if (++f.failures <= FAILURES_MAX)
            *error = Status::OK();
    }
};

/* --- a pass, on its own thread --- */

/* Finds the table's holes. Without a cache, parts of the index are read in key order, too. */
void survey(file &f, const table &t)
{
    rocksdb::BlockBasedTableOptions uncached;
    rocksdb::Options options;
    uncached.no_block_cache = true;
    options.table_factory.reset(rocksdb::NewBlockBasedTableFactory(uncached));
    rocksdb::SstFileReader reader(options);
    if (!reader.Open(h->dir + t.relative_filename).ok())
        return;
    std::unique_ptr<rocksdb::Iterator> it(reader.NewIterator({}));
    std::vector<uint64_t> offsets;
    uint64_t from = prefix_of(t.smallestkey);
    surveying = &offsets;
    for (it->SeekToFirst(); it->status().ok() && !h->stopping; it->Next()) {
        uint64_t to = prefix_of(it->Valid() ? it->key() : t.largestkey);
        for (; !offsets.empty(); offsets.pop_back()) {
            std::lock_guard<std::mutex> held(h->lock);
            add_hole(f, offsets.back(), from, to);
        }
        from = to;
        if (!it->Valid())
            break;
    }
    surveying = nullptr;
}

/* Finds out which holes have died. Returns whether all have. */
bool bury(file &f)
{
    uint64_t oldest = 0;
    h->db->rep->GetIntProperty("rocksdb.oldest-snapshot-sequence", &oldest);
    std::lock_guard<std::mutex> held(h->lock);
    bool all = true;
    for (auto &[id, o] : f.holes) {
        o.dead |= o.replaced != 0 && (oldest == 0 || oldest >= o.replaced);
        all &= o.dead;
        unsigned p = o.first;
        while (p <= o.last && DAMAGE_GET(h->damage->parts[p].below) == 0)
            p++;
        if (o.replaced == 0 && p > o.last)
            o.replaced = h->db->rep->GetLatestSequenceNumber(); /* takes no lock */
    }
    return all;
}

/* Compacts the table of that number, or those that may refer to the blob file. A forced compaction
 * goes through all levels, so a table above the last one is only suggested. If `quick`, tables
 * that have been compacted meanwhile are skipped. Returns false after that, or on an error. */
bool rewrite(uint64_t number, bool blob, bool quick, const std::vector<table> &tables)
{
    bool skipped = false;
    char *error = nullptr;
    for (const table &t : tables) {
        bool refers = t.oldest_blob_file_number != 0 && t.oldest_blob_file_number <= number;
        const std::string &first = t.smallestkey;
        const std::string last = std::min<std::string>(t.largestkey, ROWS_END);
        if (error != nullptr || first > last || !(blob ? refers : t.file_number == number))
            continue;
        if (quick && access((h->dir + t.relative_filename).c_str(), F_OK) != 0) {
            skipped = true;
            continue;
        }
        if (t.level < tables.back().level)
            rocksdb_suggest_compact_range(h->db, first.data(), first.size(), last.data(),
                                          last.size(), &error);
        else
            rocks_purge_range(h->db, first.data(), first.size(), last.data(), last.size(), &error);
    }
    bool done = error == nullptr && !skipped;
    free(error);
    return done;
}

void count_incident(uint64_t number, const std::vector<table> &tables)
{
    if (number <= h->incident_file && steady::now() < h->incident_at + INCIDENT_LASTS)
        return;
    h->incidents++;
    h->incident_at = steady::now();
    for (const table &t : tables)
        h->incident_file = std::max({h->incident_file, t.file_number, number});
}

/* Has a compacted file deleted, and returns whether it is gone. If its last user was a read or an
 * ingest, RocksDB would keep it until the next compaction, and an idle node has none. */
bool delete_obsolete(uint64_t number)
{
    std::string name = std::to_string(number);
    name.insert(0, NAME_DIGITS - std::min(NAME_DIGITS, name.size()), '0');
    if (access((h->dir + name + ".sst").c_str(), F_OK) != 0 &&
        access((h->dir + name + ".blob").c_str(), F_OK) != 0)
        return true;
    rocks_delete_obsolete_files(h->db);
    return false;
}

/* Takes the file's next step. Returns whether a compaction would fail on it again. */
bool heal(uint64_t number)
{
    std::vector<table> tables; /* by level */
    rocksdb::ColumnFamilyMetaData all;
    h->db->rep->GetLiveFilesMetaData(&tables);
    h->db->rep->GetColumnFamilyMetaData(&all);
    auto t = std::find_if(tables.begin(), tables.end(),
                          [&](const table &x) { return x.file_number == number; });
    bool blob = std::any_of(all.blob_files.begin(), all.blob_files.end(),
                            [&](const auto &x) { return x.blob_file_number == number; });
    std::unique_lock<std::mutex> held(h->lock);
    file &f = h->files[number];
    if (!std::exchange(f.counted, true))
        count_incident(number, tables);
    if (!blob && t == tables.end()) {
        held.unlock();
        bool gone = delete_obsolete(number);
        held.lock();
        if (gone)
            h->files.erase(number);
        return false;
    }
    bool surveyed = std::exchange(f.surveyed, true), met = f.met;
    if (!blob && f.failures >= FAILURES_WIDE) /* the index is damaged too, but still cached */
        add_hole(f, WIDE, prefix_of(t->smallestkey), prefix_of(t->largestkey));
    held.unlock();
    if (!blob && !surveyed)
        survey(f, *t);
    if (!bury(f))
        return met;
    if (!h->stalled && steady::now() >= f.rewrite_at) {
        f.reread = false;
        bool unused = rewrite(number, blob, f.rewrites == 0, tables) && blob && !f.reread;
        f.rewrite_at = steady::now() + PASS_EVERY * (1 << std::min(f.rewrites++, BACKOFF_MAX));
        held.lock();
        if (unused && __sync_bool_compare_and_swap(&h->damage->unused_blob, 0, number))
            h->files.erase(number);
    }
    return false;
}

/* Whether all rows with that prefix can be read. */
bool is_sound(uint64_t prefix)
{
    uint8_t bounds[16];
    bytes_put_be64(bounds, prefix);
    bytes_put_be64(bounds + 8, prefix + 1);
    const Slice start((char *)bounds + 2, 6), end((char *)bounds + 10, 6);
    rocksdb::ReadOptions options;
    options.fill_cache = false;
    options.iterate_upper_bound = &end;
    rocks_errors_begin();
    std::unique_ptr<rocksdb::Iterator> it(h->db->rep->NewIterator(options));
    for (it->Seek(start); it->Valid() && !h->stopping;)
        it->Next();
    bool sound = !it->Valid() && it->status().ok() && rocks_errors_first().ok();
    free(rocks_errors_end());
    return sound;
}

std::set<uint64_t> damaged_files()
{
    std::lock_guard<std::mutex> held(h->lock);
    std::set<uint64_t> numbers;
    for (const auto &[number, f] : h->files)
        numbers.insert(number);
    return numbers;
}

void *pass(void *)
{
    pthread_setname_np(pthread_self(), "torc-heal");
    const bool stale = steady::now() >= h->reread_at;
    for (uint64_t p = 0; p < META; p++) {
        tier_damage_part &part = h->damage->parts[p];
        uint32_t check = DAMAGE_GET(part.check);
        if (check != DAMAGE_GET(part.sound) || (stale && check != 0))
            DAMAGE_SET(part.sound, check != 0 && is_sound(p << 32 | (check - 1)) ? check : 0);
    }
    if (stale)
        h->reread_at = steady::now() + SOUND_LASTS;
    bool stalled = false;
    for (uint64_t number : damaged_files())
        stalled |= !h->stopping && heal(number);
    h->stalled = stalled;
    if (steady::now() >= h->incident_at + INCIDENT_FORGOTTEN)
        h->incidents = 0;
    DAMAGE_SET(h->damage->failing, h->incidents >= INCIDENTS_FAILING);
    return nullptr;
}

} // namespace

/* --- wrappers of RocksDB's internal functions (wraps.cmake) --- */

/* VerifyBlockChecksum(). Its signature depends on the version, so wraps.cmake defines VERIFY. */
#ifdef VERIFY_TAKES_FOOTER
using checksum_kind = const void *;
#else
using checksum_kind = rocksdb::ChecksumType;
#endif
#ifdef VERIFY_TAKES_BLOCK_TYPE
#define AND_BLOCK_TYPE(text) , text
#else
#define AND_BLOCK_TYPE(text)
#endif
using verify = Status(checksum_kind, char *, size_t, const std::string &,
                      uint64_t AND_BLOCK_TYPE(uint8_t));
verify real_verify __asm__("__real_" VERIFY);
verify wrap_verify __asm__("__wrap_" VERIFY);

/* A block of zeros, including the compression type behind it, has no rows. */
Status wrap_verify(checksum_kind kind, char *block, size_t bytes, const std::string &path,
                   uint64_t offset AND_BLOCK_TYPE(uint8_t type))
{
    Status st = real_verify(kind, block, bytes, path, offset AND_BLOCK_TYPE(type));
    if (st.ok() || !heals() || !rocks_errors_fetching() || number_in(path) == 0)
        return st;
    std::lock_guard<std::mutex> held(h->lock);
    file &f = note(number_in(path), st);
    auto is_dead = [&](uint64_t id) { return f.holes.count(id) > 0 && f.holes.at(id).dead; };
    if (surveying != nullptr)
        surveying->push_back(offset);
    else if (!compacting || !(is_dead(offset) || is_dead(WIDE)))
        return st;
    memset(block, 0, bytes + 1);
    st = Status::OK();
    return st;
}

/* Version::OverlapWithLevelIterator(). An ingest puts its file above the first level that it
 * overlaps, so "yes" is always safe. */
#define OVERLAP                                                                                 \
    "_ZN7rocksdb7Version24OverlapWithLevelIteratorERKNS_11ReadOptionsERKNS_11FileOptionsERKNS_" \
    "5SliceES9_iPb"
using overlap = Status(void *, void *, void *, const Slice &, const Slice &, int, bool *);
overlap real_overlap __asm__("__real_" OVERLAP);
overlap wrap_overlap __asm__("__wrap_" OVERLAP);

Status wrap_overlap(void *version, void *read, void *files, const Slice &first, const Slice &last,
                    int level, bool *ret_overlaps)
{
    Status st = real_overlap(version, read, files, first, last, level, ret_overlaps);
    if (!st.IsCorruption() || !heals())
        return st;
    *ret_overlaps = true;
    return Status::OK();
}

/* --- the outside --- */

std::set<uint64_t> rocks_heal_compaction_begin()
{
    compacting = true;
    return heals() ? damaged_files() : std::set<uint64_t>();
}

void rocks_heal_compaction_end()
{
    compacting = false;
}

bool rocks_heal_blob(uint64_t file, const Slice &row, const Status &why)
{
    if (!heals())
        return false;
    std::lock_guard<std::mutex> held(h->lock);
    add_hole(note(file, why), prefix_of(row), prefix_of(row), prefix_of(row));
    h->files[file].reread = true;
    return true;
}

struct tier_damage *rocks_heal_begin(rocksdb_options_t *options, const char *path,
                                     void (*failed)(void *ctx, int st, const char *why), void *ctx)
{
    h = new healer();
    h->dir = std::string(path) + "/";
    h->failed = failed;
    h->ctx = ctx;
    h->damage = static_cast<tier_damage *>(mem_zalloc(sizeof(tier_damage)));
    options->rep.listeners.push_back(std::make_shared<listener>());
#if ROCKSDB_MAJOR * 100 + ROCKSDB_MINOR >= 806
    /* A table with a dead hole yields fewer rows than its properties count. */
    options->rep.compaction_verify_record_count = false;
#endif
    return h->damage;
}

bool rocks_heal_tick(rocksdb_t *db)
{
    h->runs = h->runs && pthread_tryjoin_np(h->thread, nullptr) != 0;
    if (!h->runs && DAMAGE_GET(h->damage->used) && steady::now() >= h->pass_at) {
        h->db = db;
        h->pass_at = steady::now() + PASS_EVERY;
        h->runs = pthread_create(&h->thread, nullptr, pass, nullptr) == 0;
    }
    return h->stalled;
}

void rocks_heal_stop(void)
{
    h->stopping = true;
    if (h->runs)
        pthread_join(h->thread, nullptr);
}

void rocks_heal_end(void)
{
    free(h->damage);
    delete std::exchange(h, nullptr);
}
