/* In C++, because the C API cannot subclass RocksDB's file classes. */
#include "rocks/rocks_reads.h"

#include <cerrno>
#include <cstdlib>
#include <cstring>
#include <string>
#include <utility>

#include <fcntl.h>
#include <linux/openat2.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

namespace
{

thread_local bool nowait;

/* Succeeds only if the path is in the kernel's dentry cache. Always fails before Linux 5.12. The
 * kernel follows no link of /proc that way, so such a path is resolved from its descriptor. */
int open_cached(const char *name)
{
    static const char pinned[] = "/proc/self/fd/";
    long dir = AT_FDCWD;
    if (strncmp(name, pinned, sizeof(pinned) - 1) == 0) {
        char *end;
        dir = strtol(name + sizeof(pinned) - 1, &end, 10);
        name = end + strspn(end, "/");
    }
    struct open_how how = {};
    how.flags = O_RDONLY | O_CLOEXEC;
    how.resolve = RESOLVE_CACHED;
    return (int)syscall(SYS_openat2, dir, name, &how, sizeof(how));
}

/* RocksDB retries a missing table with LevelDB's extension .ldb, and reports that name. Restore the
 * .sst name. */
std::string missing_name(const std::string &name)
{
    size_t dot = name.rfind('.');
    return dot != std::string::npos && name.substr(dot) == ".ldb" ? name.substr(0, dot) + ".sst"
                                                                  : name;
}

/* NOLINTBEGIN(clang-analyzer-cplusplus.NewDeleteLeaks): it loses track of the text of a status */
class random_file : public rocksdb::FSRandomAccessFile
{
  public:
    random_file(std::string name, int fd) : name_(std::move(name)), fd_(fd)
    {
    }
    ~random_file() override
    {
        close(fd_);
    }
    random_file(const random_file &) = delete;
    random_file &operator=(const random_file &) = delete;

    rocksdb::IOStatus Read(uint64_t offset, size_t n, const rocksdb::IOOptions &,
                           rocksdb::Slice *result, char *scratch,
                           rocksdb::IODebugContext *) const override
    {
        *result = rocksdb::Slice(scratch, 0);
        if (nowait && !read_cached(offset, n, scratch))
            return rocksdb::IOStatus::TimedOut();
        ssize_t got = nowait ? (ssize_t)n : read_up_to(offset, n, scratch);
        if (got < 0)
            return failed(errno);
        *result = rocksdb::Slice(scratch, (size_t)got);
        return rocksdb::IOStatus::OK();
    }

    rocksdb::IOStatus Prefetch(uint64_t offset, size_t n, const rocksdb::IOOptions &,
                               rocksdb::IODebugContext *) override
    {
        if (nowait)
            return rocksdb::IOStatus::OK(); /* readahead() is only a hint, and may block */
        return readahead(fd_, (off_t)offset, n) == 0 ? rocksdb::IOStatus::OK() : failed(errno);
    }

    void Hint(AccessPattern pattern) override
    {
        static const int advice[] = {POSIX_FADV_NORMAL, POSIX_FADV_RANDOM, POSIX_FADV_SEQUENTIAL,
                                     POSIX_FADV_WILLNEED, POSIX_FADV_DONTNEED};
        if (rocksdb::Slice(name_).ends_with(".blob"))
            return; /* RocksDB's iterators don't read ahead in blob files, so the kernel has to */
        posix_fadvise(fd_, 0, 0, advice[pattern]);
    }

    rocksdb::IOStatus InvalidateCache(size_t offset, size_t length) override
    {
        int error = posix_fadvise(fd_, (off_t)offset, (off_t)length, POSIX_FADV_DONTNEED);
        return error == 0 ? rocksdb::IOStatus::OK() : failed(error);
    }

  private:
    /* Returns true only if all n bytes were in the page cache. A short read or a file system
     * without RWF_NOWAIT counts as a miss. Errors are left for a blocking read to report. */
    bool read_cached(uint64_t offset, size_t n, char *scratch) const
    {
        const struct iovec to = {scratch, n};
        return n <= ROCKS_READS_NOWAIT_MAX &&
               preadv2(fd_, &to, 1, (off_t)offset, RWF_NOWAIT) == (ssize_t)n;
    }

    /* Returns fewer than n bytes only at the end of the file, or -1 with errno set. */
    ssize_t read_up_to(uint64_t offset, size_t n, char *scratch) const
    {
        size_t done = 0;
        while (done < n) {
            ssize_t got = pread(fd_, scratch + done, n - done, (off_t)(offset + done));
            if (got < 0 && errno == EINTR)
                continue;
            if (got < 0)
                return -1;
            if (got == 0)
                break;
            done += (size_t)got;
        }
        return (ssize_t)done;
    }

    rocksdb::IOStatus failed(int error) const
    {
        return rocksdb::IOStatus::IOError(name_, strerror(error));
    }

    const std::string name_;
    const int fd_;
};

class file_system : public rocksdb::FileSystemWrapper
{
  public:
    file_system() : FileSystemWrapper(rocksdb::FileSystem::Default())
    {
    }
    const char *Name() const override
    {
        return "torc.reads";
    }
    rocksdb::IOStatus NewRandomAccessFile(const std::string &name, const rocksdb::FileOptions &,
                                          std::unique_ptr<rocksdb::FSRandomAccessFile> *result,
                                          rocksdb::IODebugContext *) override
    {
        int fd = nowait ? open_cached(name.c_str()) : open(name.c_str(), O_RDONLY | O_CLOEXEC);
        if (fd < 0 && nowait)
            return rocksdb::IOStatus::TimedOut();
        if (fd < 0 && errno == ENOENT)
            return rocksdb::IOStatus::PathNotFound(missing_name(name), strerror(errno));
        if (fd < 0)
            return rocksdb::IOStatus::IOError(name, strerror(errno));
        result->reset(new random_file(name, fd));
        return rocksdb::IOStatus::OK();
    }
    /* RocksDB calls this before it opens a blob file. */
    rocksdb::IOStatus GetFileSize(const std::string &name, const rocksdb::IOOptions &options,
                                  uint64_t *bytes, rocksdb::IODebugContext *debug) override
    {
        if (nowait) {
            int fd = open_cached(name.c_str());
            if (fd < 0)
                return rocksdb::IOStatus::TimedOut();
            close(fd);
        }
        return target()->GetFileSize(name, options, bytes, debug);
    }
};

/* NOLINTEND(clang-analyzer-cplusplus.NewDeleteLeaks) */

} // namespace

std::shared_ptr<rocksdb::FileSystem> rocks_reads_file_system()
{
    return std::make_shared<file_system>();
}

void rocks_reads_wait(bool wait)
{
    nowait = !wait;
}
