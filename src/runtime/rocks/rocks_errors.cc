/* The wrapped functions are internal to RocksDB, and are declared here by their mangled names. The
 * names are identical in versions 7.8 and 11.8; a version with different ones fails to link. */
#include "rocks/rocks_errors.h"

#include <cstring>
#include <utility>

/* IOStatus BlockFetcher::ReadBlockContents(): reads a block of any kind, and checks its length and
 * its checksum. */
#define READ_BLOCK "_ZN7rocksdb12BlockFetcher17ReadBlockContentsEv"
/* NewErrorInternalIterator<Slice>(const Status &, Arena *): creates the placeholder iterator for a
 * file that can't be opened. */
#define OPEN_FAILED                                                                          \
    "_ZN7rocksdb24NewErrorInternalIteratorINS_5SliceEEEPNS_20InternalIteratorBaseIT_EERKNS_" \
    "6StatusEPNS_5ArenaE"

rocksdb::IOStatus real_read_block(void *fetcher) __asm__("__real_" READ_BLOCK);
rocksdb::IOStatus wrap_read_block(void *fetcher) __asm__("__wrap_" READ_BLOCK);
void *real_open_failed(const rocksdb::Status &st, void *arena) __asm__("__real_" OPEN_FAILED);
void *wrap_open_failed(const rocksdb::Status &st, void *arena) __asm__("__wrap_" OPEN_FAILED);

namespace
{

thread_local bool watching, fetching;
thread_local rocksdb::Status *first; /* a pointer, which needs no constructor in each thread */

void record(const rocksdb::Status &st)
{
    if (!st.ok() && watching && first == nullptr)
        first = new rocksdb::Status(st);
}

} // namespace

rocksdb::IOStatus wrap_read_block(void *fetcher)
{
    fetching = true;
    rocksdb::IOStatus st = real_read_block(fetcher);
    fetching = false;
    record(st);
    return st;
}

void *wrap_open_failed(const rocksdb::Status &st, void *arena)
{
    record(st);
    return real_open_failed(st, arena);
}

bool rocks_errors_fetching()
{
    return fetching;
}

void rocks_errors_begin(void)
{
    watching = true;
}

rocksdb::IOStatus rocks_errors_first()
{
    return first != nullptr ? rocksdb::status_to_io_status(rocksdb::Status(*first))
                            : rocksdb::IOStatus::OK();
}

char *rocks_errors_end(void)
{
    watching = false;
    if (first == nullptr)
        return nullptr;
    char *text = strdup(first->ToString().c_str());
    delete std::exchange(first, nullptr);
    return text;
}
