#include "rocks/rocks_verify.h"

#include <cstdio>
#include <cstdlib>

#include <rocksdb/filter_policy.h>
#include <rocksdb/sst_file_reader.h>
#include <rocksdb/table.h>

#include "rocks/blob_format.h"
#include "rocks/rocks_errors.h"

extern "C" {
#include "base/status.h"
}

constexpr double ANY_BITS_PER_KEY = 10; /* arbitrary: a reader uses the file's own value */

/* VerifyChecksum() leaves out the partitions of the filter. Open() reads them if it has a filter
 * policy, but drops their errors: rocks_errors.h catches these. */
int rocks_verify_table(const char *path, char *why, size_t why_bytes)
{
    if (rocksdb::Slice(path).ends_with(".blob"))
        return blob_format_verify(path, why, why_bytes);
    rocksdb::BlockBasedTableOptions table;
    table.filter_policy.reset(rocksdb::NewBloomFilterPolicy(ANY_BITS_PER_KEY));
    rocksdb::Options options;
    options.table_factory.reset(rocksdb::NewBlockBasedTableFactory(table));
    rocksdb::SstFileReader reader(options);
    rocks_errors_begin();
    rocksdb::Status st = reader.Open(path);
    if (st.ok())
        st = reader.VerifyChecksum();
    if (st.ok())
        st = rocks_errors_first();
    free(rocks_errors_end());
    if (st.ok())
        return 0;
    snprintf(why, why_bytes, "%s", st.ToString().c_str());
    return st.IsIOError() ? ST_IO : ST_CORRUPT;
}
