/* The wrapped functions are internal to RocksDB, and are declared here by their mangled names. A
 * RocksDB version with different signatures fails to link. */
#include "rocks/rocks_blobs.h"

#include <cinttypes>
#include <cstdio>
#include <cstdlib>
#include <memory>
#include <set>
#include <string>
#include <utility>

#include <rocksdb/compaction_filter.h>
#include <rocksdb/db.h>

#include "rocks/rocks_heal.h"

extern "C" {
#include "base/mem.h"
#include "store/pace.h"
}

using rocksdb::Slice;
using rocksdb::Status;

/* Must match the definitions in RocksDB's db/c.cc. */
struct rocksdb_t {
    rocksdb::DB *rep;
};
struct rocksdb_options_t {
    rocksdb::Options rep;
};

/* BlobFileBuilder::Add(). The value stays in the table if `reference` is left empty. */
#define ADD_BLOB                                                                            \
    "_ZN7rocksdb15BlobFileBuilder3AddERKNS_5SliceES3_PNSt7__cxx1112basic_stringIcSt11char_" \
    "traitsIcESaIcEEE"
using add_blob = Status(void *builder, const Slice &key, const Slice &value,
                        std::string *reference);
add_blob real_add_blob __asm__("__real_" ADD_BLOB);
add_blob wrap_add_blob __asm__("__wrap_" ADD_BLOB);

/* BlobSource::GetBlob(). Called by point reads, iterators and compactions. */
#define GET_BLOB                                                                               \
    "_ZN7rocksdb10BlobSource7GetBlobERKNS_11ReadOptionsERKNS_5SliceEmmmmNS_15CompressionTypeE" \
    "PNS_18FilePrefetchBufferEPNS_13PinnableSliceEPm"
using get_blob = Status(void *source, const void *options, const Slice &key, uint64_t file,
                        uint64_t offset, uint64_t file_bytes, uint64_t bytes,
                        rocksdb::CompressionType compression, void *prefetch, void *value,
                        uint64_t *read_bytes);
get_blob real_get_blob __asm__("__real_" GET_BLOB);
get_blob wrap_get_blob __asm__("__wrap_" GET_BLOB);

namespace
{

constexpr uint64_t BLOB_FILE_BYTES = 64 << 20;
constexpr char FILTER_NAME[] = "torc.policy";

class filter;
thread_local const filter *running; /* the filter of this thread's compaction */

/* The filter for one compaction. For a row in a blob file RocksDB first calls FilterBlobByKey(). On
 * kUndetermined it reads the blob, and then calls FilterV2(). Only that read reveals the blob's
 * file. */
class filter : public rocksdb::CompactionFilter
{
  public:
    explicit filter(const rocks_blobs_rules &rules)
        : rules_(rules), victims_(rocks_heal_compaction_begin())
    {
        size_t count;
        rocks_blob_file *files = rules.victims(rules.ctx, &count);
        for (size_t i = 0; i < count; i++)
            victims_.insert(files[i].number);
        free(files);
        running = this;
    }
    ~filter() override
    {
        running = nullptr;
        rocks_heal_compaction_end();
    }
    filter(const filter &) = delete;
    filter &operator=(const filter &) = delete;

    Decision FilterBlobByKey(int, const Slice &key, std::string *, std::string *) const override
    {
        if (may_forget(key, Slice()))
            return Decision::kRemove;
        if (victims_.empty())
            return Decision::kKeep;
        blob_ = ASKED;
        return Decision::kUndetermined;
    }
    bool skips_read(uint64_t file) const
    {
        if (blob_ != ASKED)
            return false;
        blob_ = victims_.count(file) > 0 ? MOVES : STAYS;
        return blob_ == STAYS;
    }
    /* The blob can't be read. Returns whether it was only to be moved; then it stays. */
    bool gives_up_move() const
    {
        blob_ = blob_ == MOVES ? STAYS : blob_;
        return blob_ == STAYS;
    }
    Decision FilterV2(int, const Slice &key, ValueType, const Slice &value, std::string *changed,
                      std::string *) const override
    {
        state blob = std::exchange(blob_, NONE);
        if (blob == NONE)
            return may_forget(key, value) ? Decision::kRemove : Decision::kKeep;
        if (blob != MOVES)
            return Decision::kKeep;
        pace_row(value.size());
        changed->assign(value.data(), value.size()); /* RocksDB writes it as a new value */
        return Decision::kChangeValue;
    }
    bool separates(const Slice &key, const Slice &value) const
    {
        return rules_.separates(key.data(), key.size(), value.data());
    }
    const char *Name() const override
    {
        return FILTER_NAME;
    }

  private:
    enum state { NONE, ASKED, STAYS, MOVES };

    bool may_forget(const Slice &key, const Slice &value) const
    {
        pace_row(key.size() + value.size());
        return rules_.may_forget(rules_.ctx, key.data(), key.size(), value.data(), value.size());
    }

    const rocks_blobs_rules rules_;
    std::set<uint64_t> victims_;
    mutable state blob_ = NONE; /* what happens to the current row's blob */
};

class filters : public rocksdb::CompactionFilterFactory
{
  public:
    explicit filters(const rocks_blobs_rules &rules) : rules_(rules)
    {
    }
    std::unique_ptr<rocksdb::CompactionFilter> CreateCompactionFilter(
        const rocksdb::CompactionFilter::Context &) override
    {
        return std::make_unique<filter>(rules_);
    }
    const char *Name() const override
    {
        return FILTER_NAME;
    }

  private:
    const rocks_blobs_rules rules_;
};

} // namespace

Status wrap_add_blob(void *builder, const Slice &key, const Slice &value, std::string *reference)
{
    if (value.size() < ROCKS_BLOB_BYTES_MIN || running == nullptr ||
        !running->separates(key, value))
        return Status::OK();
    return real_add_blob(builder, key, value, reference);
}

Status wrap_get_blob(void *source, const void *options, const Slice &key, uint64_t file,
                     uint64_t offset, uint64_t file_bytes, uint64_t bytes,
                     rocksdb::CompressionType compression, void *prefetch, void *value,
                     uint64_t *read_bytes)
{
    if (running != nullptr && running->skips_read(file))
        return Status::OK();
    Status st = real_get_blob(source, options, key, file, offset, file_bytes, bytes, compression,
                              prefetch, value, read_bytes);
    if (!st.IsCorruption())
        return st;
    char name[32];
    snprintf(name, sizeof(name), "%06" PRIu64 ".blob", file);
    st = Status::Corruption(name, st.getState() != nullptr ? st.getState() : "");
    if (rocks_heal_blob(file, key, st) && running != nullptr && running->gives_up_move())
        return Status::OK();
    return st;
}

void rocks_blobs_options(rocksdb_options_t *options, const struct rocks_blobs_rules *rules)
{
    rocksdb::Options &o = options->rep;
    o.compaction_filter_factory = std::make_shared<filters>(*rules);
    o.enable_blob_files = true;
    o.blob_file_size = BLOB_FILE_BYTES;
    o.blob_compression_type = rocksdb::kLZ4Compression;
    o.blob_file_starting_level = o.num_levels - 1;
}

struct rocks_blob_file *rocks_blobs_list(rocksdb_t *db, size_t *ret_count)
{
    rocksdb::ColumnFamilyMetaData all;
    uint64_t count = 0;
    if (db->rep->GetIntProperty("rocksdb.num-blob-files", &count) && count > 0)
        db->rep->GetColumnFamilyMetaData(&all);
    *ret_count = all.blob_files.size();
    if (all.blob_files.empty())
        return nullptr;
    auto *files = static_cast<rocks_blob_file *>(mem_alloc(*ret_count * sizeof(rocks_blob_file)));
    rocks_blob_file *to = files;
    for (const rocksdb::BlobMetaData &f : all.blob_files)
        *to++ = {f.blob_file_number, f.blob_file_size, f.garbage_blob_bytes};
    return files;
}
