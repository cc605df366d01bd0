/* The property of a table has its gaps (struct rocks_gap), in ascending order. */
#include "rocks/rocks_large.h"

#include <algorithm>
#include <cstring>
#include <memory>
#include <string>
#include <utility>

#include <rocksdb/flush_block_policy.h>
#include <rocksdb/options.h>
#include <rocksdb/table.h>
#include <rocksdb/table_properties.h>

using rocksdb::Slice;
using rocksdb::Status;

/* Must match the definitions in RocksDB's db/c.cc, or their beginning. */
struct rocksdb_options_t {
    rocksdb::Options rep;
};
struct rocksdb_readoptions_t {
    rocksdb::ReadOptions rep;
};

namespace
{

constexpr char NAME[] = "torc.gaps";
constexpr size_t GAPS_MAX = 1024; /* of a table; they stay in memory while it is open */

/* --- writing --- */

class cutter : public rocksdb::FlushBlockPolicy
{
  public:
    explicit cutter(rocksdb::FlushBlockPolicy *by_size) : by_size_(by_size)
    {
    }
    /* Returns whether the block ends before this row. */
    bool Update(const Slice &key, const Slice &value) override
    {
        bool has_rows = std::exchange(has_rows_, true);
        return by_size_->Update(key, value) || (has_rows && value.size() >= ROCKS_LARGE_BYTES_MIN);
    }

  private:
    const std::unique_ptr<rocksdb::FlushBlockPolicy> by_size_;
    bool has_rows_ = false;
};

class cutters : public rocksdb::FlushBlockBySizePolicyFactory
{
  public:
    rocksdb::FlushBlockPolicy *NewFlushBlockPolicy(
        const rocksdb::BlockBasedTableOptions &options,
        const rocksdb::BlockBuilder &block) const override
    {
        return new cutter(FlushBlockBySizePolicyFactory::NewFlushBlockPolicy(options, block));
    }
};

/* Keeps the order of keys, except that different keys may get the same prefix. */
void prefix_set(char *prefix, const void *key, size_t len)
{
    memset(prefix, 0, ROCKS_GAP_PREFIX_BYTES);
    if (len > 0)
        memcpy(prefix, key, std::min<size_t>(len, ROCKS_GAP_PREFIX_BYTES));
}

bool is_before(const char *a, const char *b)
{
    return memcmp(a, b, ROCKS_GAP_PREFIX_BYTES) < 0;
}

class collector : public rocksdb::TablePropertiesCollector
{
  public:
    Status AddUserKey(const Slice &key, const Slice &value, rocksdb::EntryType type,
                      rocksdb::SequenceNumber, uint64_t) override
    {
        if (type == rocksdb::kEntryRangeDeletion)
            return Status::OK();
        bool large = value.size() >= ROCKS_LARGE_BYTES_MIN;
        prefix_set(gap_.to, key.data(), key.size());
        if (large || after_large_)
            add_gap();
        after_large_ = large;
        memcpy(gap_.from, gap_.to, sizeof(gap_.from));
        return Status::OK();
    }
    Status Finish(rocksdb::UserCollectedProperties *properties) override
    {
        memset(gap_.to, 0xff, sizeof(gap_.to));
        if (std::exchange(after_large_, false))
            add_gap();
        if (!gaps_.empty())
            (*properties)[NAME] = gaps_;
        return Status::OK();
    }
    rocksdb::UserCollectedProperties GetReadableProperties() const override
    {
        return {};
    }
    const char *Name() const override
    {
        return NAME;
    }

  private:
    void add_gap()
    {
        if (is_before(gap_.from, gap_.to) && gaps_.size() < GAPS_MAX * sizeof(gap_))
            gaps_.append(reinterpret_cast<const char *>(&gap_), sizeof(gap_));
    }

    rocks_gap gap_ = {}; /* from the previous row */
    bool after_large_ = false;
    std::string gaps_;
};

class collectors : public rocksdb::TablePropertiesCollectorFactory
{
  public:
    rocksdb::TablePropertiesCollector *CreateTablePropertiesCollector(Context) override
    {
        return new collector();
    }
    const char *Name() const override
    {
        return NAME;
    }
};

/* --- reading --- */

bool may_overlap(const rocksdb::TableProperties &table, const rocks_gap &range)
{
    auto found = table.user_collected_properties.find(NAME);
    if (found == table.user_collected_properties.end() || table.num_range_deletions > 0)
        return true;
    const auto *gaps = reinterpret_cast<const rocks_gap *>(found->second.data());
    const rocks_gap *end = gaps + found->second.size() / sizeof(*gaps);
    const rocks_gap *gap = std::partition_point(
        gaps, end, [&](const rocks_gap &g) { return !is_before(range.to, g.to); });
    return gap == end || !is_before(gap->from, range.from);
}

} // namespace

void rocks_large_options(rocksdb_options_t *options)
{
    rocksdb::Options &o = options->rep;
    o.table_factory->GetOptions<rocksdb::BlockBasedTableOptions>()->flush_block_policy_factory =
        std::make_shared<cutters>();
    o.table_properties_collector_factories.push_back(std::make_shared<collectors>());
}

void rocks_large_skip(rocksdb_readoptions_t *read, struct rocks_gap *range, const void *start,
                      size_t start_len, const void *end, size_t end_len)
{
    prefix_set(range->from, start, start_len);
    prefix_set(range->to, end, end_len);
    read->rep.table_filter = [range](const rocksdb::TableProperties &table) {
        return may_overlap(table, *range);
    };
}
