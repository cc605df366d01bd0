#include "host/from_redis.h"

#include <ctype.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <stdio.h>
#include <unistd.h>

#include "base/glob.h"
#include "base/logger.h"
#include "base/mem.h"
#include "host/defaults.h"
#include "host/log_file.h"

/* The printed commands keep this file until the import is whole. */
#define IMPORTING_FILE "torc.importing"

static bool is_member(const struct settings *s)
{
    return s->join[0] != '\0' || s->expect > 0 || s->found_anew;
}

static void obey(struct settings *s)
{
    struct buffer others = {0};
    for (struct slice rest = buffer_slice(&s->notes.ignored); rest.len > 0;) {
        struct slice name = slice_word(&rest);
        if (!slice_is_word(name, "save") && !slice_is_word(name, "appendonly"))
            buffer_printf(&others, "%s%.*s", others.len > 0 ? " " : "", (int)name.len,
                          (const char *)name.data);
    }
    buffer_free(&s->notes.ignored);
    s->notes.ignored = others;
    s->persistence = false;
}

void from_redis_choose_persistence(struct settings *s)
{
    bool asked = s->notes.memory_only && s->source[CONFIG_INDEX_persistence] == FROM_DEFAULT;
    MEM_AUTO char *data_dir = asked ? defaults_predict(s) : NULL;
    if (asked && (is_member(s) || datadir_exists(data_dir)))
        log_event(LOG_WARNING, "persistence_kept",
                  "text=save \"\" and appendonly no are ignored, and all writes go to disk: %s",
                  is_member(s) ? "a node of a cluster needs that"
                               : "the data directory has data. If this is a single node that is to "
                                 "keep nothing, set persistence no");
    else if (asked)
        obey(s);
    s->appendonly = s->persistence;
}

/* --- Redis' files --- */

struct found {
    char dump[PATH_MAX], log[PATH_MAX], unlisted[PATH_MAX]; /* "": none */
};

/* The folder of Redis' log may have any name (appenddirname). */
static bool holds_log(DIR *parent, const char *name)
{
    int fd = name[0] != '.' ? openat(dirfd(parent), name, O_RDONLY | O_DIRECTORY | O_CLOEXEC) : -1;
    DIR *dir = fd >= 0 ? fdopendir(fd) : NULL;
    bool found = false;
    for (struct dirent *entry; !found && dir != NULL && (entry = readdir(dir)) != NULL;)
        found = glob_match(slice_str("*.incr.aof"), slice_str(entry->d_name), false);
    if (dir != NULL)
        closedir(dir);
    return found;
}

/* Other programs use the working directory too, so only Redis' default names count there. */
static void look_in(const char *folder, const char *dump_pattern, struct found *found)
{
    bool is_working = strcmp(dump_pattern, "dump.rdb") == 0;
    DIR *dir = opendir(folder);
    if (dir == NULL && errno != ENOENT && errno != ENOTDIR)
        snprintf(found->unlisted, PATH_MAX, "%s (%s)", folder, strerror(errno));
    for (struct dirent *entry; dir != NULL && (entry = readdir(dir)) != NULL;) {
        struct slice name = slice_str(entry->d_name);
        bool is_log = strcmp(entry->d_name, "appendonlydir") == 0 ||
                      glob_match(slice_str(is_working ? "appendonly.aof" : "*.aof"), name, false) ||
                      (!is_working && holds_log(dir, entry->d_name));
        bool is_dump = glob_match(slice_str(dump_pattern), name, false) &&
                       (found->dump[0] == '\0' || strcmp(entry->d_name, "dump.rdb") == 0);
        if (is_log || is_dump)
            snprintf(is_log ? found->log : found->dump, PATH_MAX, "%s/%s", folder, entry->d_name);
    }
    if (dir != NULL)
        closedir(dir);
}

/* Returns the text as one word of a shell. The caller frees it. */
static char *quoted(struct slice text)
{
    struct buffer out = {0};
    for (size_t i = 0; i < text.len; i++) {
        if (!isalnum(text.data[i]) && text.data[i] < 0x80 && strchr("/._-", text.data[i]) == NULL)
            buffer_append_u8(&out, '\\');
        buffer_append_u8(&out, text.data[i]);
    }
    buffer_append_u8(&out, '\0');
    return (char *)out.data;
}

/* The importing server has no TCP port, so no program sees a part of the keys. It gets the settings
 * that a directory keeps from its first start. */
static void tell_import(const struct settings *s, const char *data_dir, const char *dump)
{
    BUFFER_AUTO struct buffer kept = {0};
    MEM_AUTO char *bin =
        quoted(slice_make(program_invocation_name,
                          (size_t)(program_invocation_short_name - program_invocation_name)));
    MEM_AUTO char *folder = quoted(slice_str(data_dir));
    MEM_AUTO char *file = quoted(slice_str(dump));
    buffer_printf(&kept, "--data-dir %s", folder);
    if (s->source[CONFIG_INDEX_partitions] != FROM_DEFAULT)
        buffer_printf(&kept, " --partitions %d", (int)s->partitions);
    if (s->node_id[0] != '\0')
        buffer_printf(&kept, " --node-id=%s", s->node_id);
    if (settings_one_redis(s))
        buffer_append_str(&kept, " --redis-mode standalone");
    log_file_tell("To import it, run these commands as this account. Then start torcd as before:");
    log_file_tell("  socket=$(mktemp -d)/torc");
    log_file_tell("  mkdir -p %s && touch %s/" IMPORTING_FILE, folder, folder);
    log_file_tell("  %storcd %.*s --ignore-redis-files --port 0 --unixsocket \"$socket\" &", bin,
                  (int)kept.len, (const char *)kept.data);
    log_file_tell("  %storc -s \"$socket\" status --wait --timeout 60s", bin);
    log_file_tell("  %storc -s \"$socket\" import %s --all && rm %s/" IMPORTING_FILE, bin, file,
                  folder);
    log_file_tell("  %storc -s \"$socket\" shutdown; wait $!", bin);
}

bool from_redis_refuses(const struct settings *s)
{
    struct found found = {0};
    char importing[PATH_MAX];
    bool reads_no_files = !s->persistence && s->source[CONFIG_INDEX_persistence] != FROM_DEFAULT;
    if (reads_no_files || s->ignore_redis_files || is_member(s))
        return false;
    MEM_AUTO char *data_dir = defaults_predict(s);
    snprintf(importing, sizeof(importing), "%s/" IMPORTING_FILE, data_dir);
    if (datadir_exists(data_dir) && access(importing, F_OK) < 0)
        return false;
    const char *named = s->notes.redis_dump;
    MEM_AUTO char *folder = mem_strdup(named != NULL ? named : "");
    if (named != NULL)
        look_in(dirname(folder), "", &found);
    if (found.unlisted[0] != '\0') {
        log_file_tell("torcd: can't see whether Redis has left its keys in %s. Let this account "
                      "read that folder. To start without those keys, add --ignore-redis-files",
                      found.unlisted);
        return true;
    }
    if (named == NULL && s->source[CONFIG_INDEX_data_dir] == FROM_DEFAULT)
        look_in(".", "dump.rdb", &found); /* as Redis would, with these flags */
    if (named != NULL && access(named, F_OK) == 0)
        snprintf(found.dump, sizeof(found.dump), "%s", named);
    else
        look_in(data_dir, "*.rdb", &found);
    if (found.dump[0] == '\0' && found.log[0] == '\0')
        return false;
    log_file_tell("torcd: Torc does not load %s, and would start without the keys of Redis. If "
                  "you don't need them, add --ignore-redis-files",
                  found.dump[0] != '\0' ? found.dump : found.log);
    if (found.log[0] != '\0')
        log_file_tell("%s may have writes that no dump has. Unless Redis was stopped with SHUTDOWN "
                      "SAVE, start it, stop it so, and try again.",
                      found.log);
    if (!s->persistence)
        log_file_tell("To import the keys and keep them on disk, add --persistence yes.");
    else if (found.dump[0] != '\0')
        tell_import(s, data_dir, found.dump);
    return true;
}
