/* In C++, as the C API has no files to derive from. */
#include "rocks/rocks_files.h"

#include <atomic>
#include <cerrno>
#include <cstring>
#include <memory>
#include <string>
#include <utility>

#include <fcntl.h>
#include <linux/fs.h>
#include <linux/magic.h>
#include <sys/ioctl.h>
#include <sys/vfs.h>
#include <unistd.h>

#include <rocksdb/env.h>
#include <rocksdb/file_system.h>

#include "rocks/rocks_errors.h"
#include "rocks/rocks_reads.h"

/* As RocksDB's db/c.cc has it, which is what reads it. */
struct rocksdb_env_t {
    rocksdb::Env *rep;
    bool is_default;
};

namespace
{

constexpr uint64_t LOG_BYTES = 256 << 10;

thread_local bool refusing, watching;
std::atomic<bool> log_short, lacked_room, resting, compaction_failed, frozen;
std::atomic<bool> manifest_failed, manifest_begun; /* since the watch began */

bool tells(const rocksdb::IOStatus &st, int error)
{
    return st.ToString().find(strerror(error)) != std::string::npos;
}

bool no_room(const rocksdb::IOStatus &st)
{
    return st.IsIOError() && (tells(st, ENOSPC) || tells(st, EDQUOT));
}

rocksdb::IOStatus passing(const char *text)
{
    rocksdb::IOStatus st = rocksdb::IOStatus::IOError(text);
    st.SetRetryable(true);
    return st;
}

/* Other errors RocksDB takes for ones that last: after one of them in its background work it writes
 * nothing until it is opened again. A quota is a full disk, and what the system is short of for a
 * moment it has again later. */
rocksdb::IOStatus told(rocksdb::IOStatus st)
{
    bool scarce = st.IsIOError() && (tells(st, EMFILE) || tells(st, ENFILE) || tells(st, ENOMEM));
    if (!scarce && !no_room(st))
        return st;
    lacked_room = !scarce;
    return passing(st.getState() != nullptr ? st.getState() : st.ToString().c_str());
}

class writable_file : public rocksdb::FSWritableFileOwnerWrapper
{
  public:
    writable_file(std::unique_ptr<rocksdb::FSWritableFile> &&file, bool manifest)
        : FSWritableFileOwnerWrapper(std::move(file)), manifest_(manifest)
    {
    }
    rocksdb::IOStatus Append(const rocksdb::Slice &data, const rocksdb::IOOptions &options,
                             rocksdb::IODebugContext *debug) override
    {
        if (frozen)
            return rocksdb::IOStatus::OK();
        if (refusing || (compacts() && resting && compaction_failed))
            return passing(strerror(ENOSPC));
        return wrote(target()->Append(data, options, debug));
    }
    rocksdb::IOStatus Append(const rocksdb::Slice &data, const rocksdb::IOOptions &options,
                             const rocksdb::DataVerificationInfo &,
                             rocksdb::IODebugContext *debug) override
    {
        return Append(data, options, debug);
    }
    rocksdb::IOStatus Allocate(uint64_t offset, uint64_t len, const rocksdb::IOOptions &options,
                               rocksdb::IODebugContext *debug) override
    {
        return told(target()->Allocate(offset, len, options, debug));
    }
    rocksdb::IOStatus RangeSync(uint64_t offset, uint64_t len, const rocksdb::IOOptions &options,
                                rocksdb::IODebugContext *debug) override
    {
        return wrote(target()->RangeSync(offset, len, options, debug));
    }
    /* SstFileWriter calls this after each megabyte, to drop the file from the page cache. But the
     * rows of a flush are likely to be read soon. So this only starts their writeback; the final
     * sync reports any failure. */
    rocksdb::IOStatus InvalidateCache(size_t offset, size_t length) override
    {
        target()->RangeSync(offset, length, {}, nullptr).PermitUncheckedError();
        return rocksdb::IOStatus::OK();
    }
    rocksdb::IOStatus Sync(const rocksdb::IOOptions &options,
                           rocksdb::IODebugContext *debug) override
    {
        return frozen ? rocksdb::IOStatus::OK() : synced(target()->Sync(options, debug));
    }
    rocksdb::IOStatus Fsync(const rocksdb::IOOptions &options,
                            rocksdb::IODebugContext *debug) override
    {
        return frozen ? rocksdb::IOStatus::OK() : synced(target()->Fsync(options, debug));
    }
    rocksdb::IOStatus Close(const rocksdb::IOOptions &options,
                            rocksdb::IODebugContext *debug) override
    {
        return told(target()->Close(options, debug));
    }

  private:
    bool compacts()
    {
        return GetIOPriority() == rocksdb::Env::IO_LOW;
    }

    /* An ingest whose entry in the manifest fails removes its files. So the entry goes, too: a
     * start that found it would miss them. */
    rocksdb::IOStatus wrote(rocksdb::IOStatus st)
    {
        if (compacts())
            compaction_failed = no_room(st);
        if (manifest_ && !st.ok()) {
            manifest_failed = true;
            target()->Truncate(synced_bytes_, {}, nullptr).PermitUncheckedError();
        }
        return told(std::move(st));
    }

    rocksdb::IOStatus synced(rocksdb::IOStatus st)
    {
        if (st.ok() && manifest_)
            synced_bytes_ = target()->GetFileSize({}, nullptr);
        return wrote(std::move(st));
    }

    const bool manifest_;
    uint64_t synced_bytes_ = 0; /* of a manifest */
};

class no_file : public rocksdb::FSWritableFile
{
  public:
    using FSWritableFile::Append;
    rocksdb::IOStatus Append(const rocksdb::Slice &, const rocksdb::IOOptions &,
                             rocksdb::IODebugContext *) override
    {
        return rocksdb::IOStatus::OK();
    }
    rocksdb::IOStatus Flush(const rocksdb::IOOptions &, rocksdb::IODebugContext *) override
    {
        return rocksdb::IOStatus::OK();
    }
    rocksdb::IOStatus Sync(const rocksdb::IOOptions &, rocksdb::IODebugContext *) override
    {
        return rocksdb::IOStatus::OK();
    }
    rocksdb::IOStatus Close(const rocksdb::IOOptions &, rocksdb::IODebugContext *) override
    {
        return rocksdb::IOStatus::OK();
    }
    uint64_t GetFileSize(const rocksdb::IOOptions &, rocksdb::IODebugContext *) override
    {
        return 0;
    }
};

class directory : public rocksdb::FSDirectoryWrapper
{
  public:
    using FSDirectoryWrapper::FSDirectoryWrapper;
    rocksdb::IOStatus Fsync(const rocksdb::IOOptions &options,
                            rocksdb::IODebugContext *debug) override
    {
        return frozen ? rocksdb::IOStatus::OK() : told(FSDirectoryWrapper::Fsync(options, debug));
    }
    rocksdb::IOStatus FsyncWithDirOptions(const rocksdb::IOOptions &options,
                                          rocksdb::IODebugContext *debug,
                                          const rocksdb::DirFsyncOptions &why) override
    {
        return frozen ? rocksdb::IOStatus::OK()
                      : told(FSDirectoryWrapper::FsyncWithDirOptions(options, debug, why));
    }
};

bool is_log(const std::string &name)
{
    static const std::string end = ".log";
    return name.size() > end.size() && name.compare(name.size() - end.size(), end.size(), end) == 0;
}

bool is_manifest(const std::string &name)
{
    return name.find("/MANIFEST-") != std::string::npos;
}

/* btrfs takes new room for the last block of a file with every append, whatever was allocated. On a
 * full disk that would fail, and stop RocksDB when its compactions are needed most. For a file that
 * is empty. */
void write_in_place(const std::string &name)
{
    struct statfs fs;
    int flags = 0, fd = open(name.c_str(), O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return;
    if (fstatfs(fd, &fs) == 0 && (uint32_t)fs.f_type == BTRFS_SUPER_MAGIC &&
        ioctl(fd, FS_IOC_GETFLAGS, &flags) == 0) {
        flags |= FS_NOCOW_FL;
        ioctl(fd, FS_IOC_SETFLAGS, &flags); /* else as before */
    }
    close(fd);
}

class file_system : public rocksdb::FileSystemWrapper
{
  public:
    file_system() : FileSystemWrapper(rocks_reads_file_system())
    {
    }
    const char *Name() const override
    {
        return "torc.files";
    }
    rocksdb::IOStatus NewRandomAccessFile(const std::string &name,
                                          const rocksdb::FileOptions &options,
                                          std::unique_ptr<rocksdb::FSRandomAccessFile> *result,
                                          rocksdb::IODebugContext *debug) override
    {
        return told(target()->NewRandomAccessFile(name, options, result, debug));
    }
    /* RocksDB's log, of meta rows, is written to where others may have filled the disk. So it has
     * its room from the beginning, if there is any. */
    rocksdb::IOStatus NewWritableFile(const std::string &name, const rocksdb::FileOptions &options,
                                      std::unique_ptr<rocksdb::FSWritableFile> *result,
                                      rocksdb::IODebugContext *debug) override
    {
        if (frozen) {
            result->reset(new no_file());
            return rocksdb::IOStatus::OK();
        }
        if (watching && is_manifest(name)) {
            manifest_begun = true;
            if (manifest_failed)
                return passing(strerror(ENOSPC));
        }
        std::unique_ptr<rocksdb::FSWritableFile> file;
        rocksdb::IOStatus made = told(target()->NewWritableFile(name, options, &file, debug));
        if (!made.ok())
            return made;
        result->reset(new writable_file(std::move(file), is_manifest(name)));
        if (is_log(name) || is_manifest(name))
            write_in_place(name);
        if (is_log(name))
            log_short = no_room((*result)->Allocate(0, LOG_BYTES, options.io_options, debug));
        return made;
    }
    rocksdb::IOStatus NewDirectory(const std::string &name, const rocksdb::IOOptions &options,
                                   std::unique_ptr<rocksdb::FSDirectory> *result,
                                   rocksdb::IODebugContext *debug) override
    {
        std::unique_ptr<rocksdb::FSDirectory> opened;
        rocksdb::IOStatus st = told(target()->NewDirectory(name, options, &opened, debug));
        if (st.ok())
            result->reset(new directory(std::move(opened)));
        return st;
    }
    rocksdb::IOStatus RenameFile(const std::string &from, const std::string &to,
                                 const rocksdb::IOOptions &options,
                                 rocksdb::IODebugContext *debug) override
    {
        return frozen ? rocksdb::IOStatus::OK()
                      : told(target()->RenameFile(from, to, options, debug));
    }
    rocksdb::IOStatus DeleteFile(const std::string &name, const rocksdb::IOOptions &options,
                                 rocksdb::IODebugContext *debug) override
    {
        return frozen ? rocksdb::IOStatus::OK() : target()->DeleteFile(name, options, debug);
    }
    /* An ingest reads its files' first and last keys, and then links them. It ignores a failure of
     * that read, and would enter the file with a key range that hides its rows. */
    rocksdb::IOStatus LinkFile(const std::string &from, const std::string &to,
                               const rocksdb::IOOptions &options,
                               rocksdb::IODebugContext *debug) override
    {
        rocksdb::IOStatus unread = rocks_errors_first();
        return unread.ok() ? told(target()->LinkFile(from, to, options, debug)) : unread;
    }
};

} // namespace

rocksdb_env_t *rocks_files_env(void)
{
    return new rocksdb_env_t{rocksdb::NewCompositeEnv(std::make_shared<file_system>()).release(),
                             false};
}

void rocks_files_rest(bool rests)
{
    resting = rests;
}

bool rocks_files_lacked_room(void)
{
    return lacked_room;
}

void rocks_files_watch_begin(void)
{
    watching = true;
    manifest_failed = manifest_begun = false;
}

bool rocks_files_watch_end(void)
{
    watching = false;
    return manifest_failed || manifest_begun;
}

void rocks_files_refuse(bool refuses)
{
    refusing = refuses;
}

void rocks_files_freeze(bool freezes)
{
    frozen = freezes;
}

bool rocks_files_log_short(void)
{
    return log_short;
}
