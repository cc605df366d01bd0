#include "rocks/rocks_purge.h"

#include <cstring>
#include <memory>
#include <string>
#include <vector>

#include <rocksdb/db.h>
#include <rocksdb/table_properties.h>

#include "base/bytes.h"
#include "rocks/blob_format.h"
#include "rocks/tier_sample.h"

/* Must match the definitions in RocksDB's db/c.cc. */
struct rocksdb_t {
    rocksdb::DB *rep;
};
struct rocksdb_options_t {
    rocksdb::Options rep;
};

namespace
{

constexpr size_t GENERATION_BYTES = 6; /* row key prefix: partition and generation (record.h) */

class sampler : public rocksdb::TablePropertiesCollector
{
  public:
    rocksdb::Status AddUserKey(const rocksdb::Slice &key, const rocksdb::Slice &value,
                               rocksdb::EntryType type, rocksdb::SequenceNumber, uint64_t) override
    {
        if (type == rocksdb::kEntryRangeDeletion) { /* `value` is the end of the range */
            drops_generation_ |= key.difference_offset(value) < GENERATION_BYTES;
            return rocksdb::Status::OK();
        }
        /* An older version of a row is kept for a snapshot; the compaction filter never sees it. */
        bool stays = type != rocksdb::kEntryPut || key == previous_;
        if (type == rocksdb::kEntryBlobIndex && key != previous_)
            add_blob(key, blob_format_referred_bytes(value.data(), value.size()));
        previous_.assign(key.data(), key.size());
        tier_sample_add(&sample_, key.data(), key.size(), value.data(), value.size(), stays);
        return rocksdb::Status::OK();
    }
    rocksdb::Status Finish(rocksdb::UserCollectedProperties *properties) override
    {
        char bytes[TIER_SAMPLE_BYTES_MAX];
        (*properties)[TIER_SAMPLE_NAME].assign(bytes, tier_sample_encode(&sample_, bytes));
        if (!runs_.empty())
            (*properties)[ROCKS_RUNS_NAME].assign(reinterpret_cast<const char *>(runs_.data()),
                                                  runs_.size() * sizeof(rocks_run));
        return rocksdb::Status::OK();
    }
    bool NeedCompact() const override
    {
        return drops_generation_;
    }
    rocksdb::UserCollectedProperties GetReadableProperties() const override
    {
        return {};
    }
    const char *Name() const override
    {
        return TIER_SAMPLE_NAME;
    }

  private:
    void add_blob(const rocksdb::Slice &key, uint64_t bytes)
    {
        constexpr size_t len = sizeof(rocks_run::prefix);
        if (key.size() < len)
            return;
        if (runs_.empty() || memcmp(runs_.back().prefix, key.data(), len) != 0)
            memcpy(runs_.emplace_back().prefix, key.data(), len);
        bytes_put_u64(runs_.back().bytes, bytes_get_u64(runs_.back().bytes) + bytes);
    }

    tier_sample sample_ = {};
    std::vector<rocks_run> runs_;
    std::string previous_;
    bool drops_generation_ = false;
};

class samplers : public rocksdb::TablePropertiesCollectorFactory
{
  public:
    rocksdb::TablePropertiesCollector *CreateTablePropertiesCollector(Context) override
    {
        return new sampler();
    }
    const char *Name() const override
    {
        return TIER_SAMPLE_NAME;
    }
};

bool failed(const rocksdb::Status &st, char **error)
{
    if (!st.ok())
        *error = strdup(st.ToString().c_str());
    return !st.ok();
}

} // namespace

void rocks_purge_options(rocksdb_options_t *options)
{
    options->rep.table_properties_collector_factories.push_back(std::make_shared<samplers>());
}

void rocks_purge_list(rocksdb_t *db, void (*each)(void *ctx, const struct rocks_file *file),
                      void *ctx, char **error)
{
    std::vector<rocksdb::LiveFileMetaData> files;
    rocksdb::TablePropertiesCollection tables;
    db->rep->GetLiveFilesMetaData(&files);
    if (failed(db->rep->GetPropertiesOfAllTables(&tables), error))
        return;
    for (const rocksdb::LiveFileMetaData &f : files) {
        auto table = tables.find(f.directory + "/" + f.relative_filename);
        if (table == tables.end())
            continue; /* compacted meanwhile */
        const rocksdb::UserCollectedProperties &own = table->second->user_collected_properties;
        auto sample = own.find(TIER_SAMPLE_NAME), runs = own.find(ROCKS_RUNS_NAME);
        uint64_t ranges = table->second->num_range_deletions;
        const rocks_file file = {
            table->first.c_str(),
            f.level,
            f.size,
            f.smallestkey.data(),
            f.largestkey.data(),
            sample != own.end() ? sample->second.data() : nullptr,
            f.smallestkey.size(),
            f.largestkey.size(),
            sample != own.end() ? sample->second.size() : 0,
            f.oldest_blob_file_number,
            runs != own.end() ? reinterpret_cast<const rocks_run *>(runs->second.data()) : nullptr,
            runs != own.end() ? runs->second.size() / sizeof(rocks_run) : 0,
            ranges > 0 && table->second->num_entries > ranges ? f.largest_seqno : 0,
        };
        each(ctx, &file);
    }
}

/* CompactFiles() could rewrite one file alone. But in version 7.8 it begins no recovery when its
 * write to the manifest fails (tier_rocks_write.c). */
void rocks_purge_range(rocksdb_t *db, const char *first, size_t first_len, const char *last,
                       size_t last_len, char **error)
{
    const rocksdb::Slice from(first, first_len), to(last, last_len);
    rocksdb::CompactRangeOptions options;
    options.exclusive_manual_compaction = false;
    options.bottommost_level_compaction = rocksdb::BottommostLevelCompaction::kForceOptimized;
    failed(db->rep->CompactRange(options, &from, &to), error);
}

#ifdef ADD_RANGES
/* Wraps CompactionOutputs::AddRangeDels() (wraps.cmake). RocksDB aborts there if a file would begin
 * with a range tombstone of sequence number 0, which an ingest gives to one that overlaps no rows.
 * Such a tombstone hides nothing, so every level may drop it. RocksDB's function uses `bottommost`
 * only to drop the tombstones up to `oldest_snapshot`. */
using add_ranges = rocksdb::Status(void *, void *, void *, void *, bool, void *, uint64_t, void *,
                                   void *);
add_ranges real_add_ranges __asm__("__real_" ADD_RANGES);
add_ranges wrap_add_ranges __asm__("__wrap_" ADD_RANGES);

rocksdb::Status wrap_add_ranges(void *outputs, void *start, void *end, void *stats, bool bottommost,
                                void *order, uint64_t oldest_snapshot, void *next_key,
                                void *timestamp)
{
    return real_add_ranges(outputs, start, end, stats, true, order,
                           bottommost ? oldest_snapshot : 0, next_key, timestamp);
}
#endif
