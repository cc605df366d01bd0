#include "host/defaults.h"

#include <dirent.h>
#include <glob.h>
#include <libgen.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/buffer.h"
#include "base/mem.h"
#include "base/number.h"
#include "base/status.h"
#include "base/text.h"
#include "host/disk_posix.h"
#include "host/file_read.h"
#include "host/log_file.h"

#define TURN_FILE        "start.lock"
#define FORMER_PORT_FILE "former-port" /* the previous owner's port, after a takeover */
#define FILE_BYTES_MAX   128
#define OWNER_WAIT_MS    500
#define TURN_POLL_MS     10
#define TURN_WAIT_MS_MAX 30000
#define PEER_PORT_STEP   10000 /* as for the bus of Redis Cluster */

/* Appends the saved node id, if any, to `id`. */
static unsigned load(const char *path, const char *file, struct buffer *id)
{
    char name[PATH_MAX];
    MEM_AUTO char *text = NULL;
    size_t len;
    int64_t port;
    snprintf(name, sizeof(name), "%s/%s", path, file);
    if (file_read_whole(name, FILE_BYTES_MAX, &text, &len) < 0)
        return 0;
    struct slice rest = slice_make(text, len);
    if (number_parse_i64(text_line(&rest), &port) < 0)
        return 0;
    if (id != NULL)
        buffer_append_slice(id, text_line(&rest));
    return port > 0 && port <= UINT16_MAX ? (unsigned)port : 0;
}

unsigned defaults_load(const char *path, const char *file)
{
    return load(path, file, NULL);
}

static int save(struct disk *disk, const char *path, const char *file, unsigned port,
                const char *id, char error[DATADIR_ERROR_BYTES])
{
    char text[FILE_BYTES_MAX];
    if (port == 0 || defaults_load(path, file) == port)
        return 0;
    snprintf(text, sizeof(text), "%u\n%s\n", port, id);
    int st = disk_replace_file(disk, file, slice_str(text));
    if (st < 0)
        snprintf(error, DATADIR_ERROR_BYTES, "can't write to data directory %s: %s", path,
                 status_text(st));
    return st;
}

int defaults_save(const struct datadir *dir, const char *file, unsigned port,
                  char error[DATADIR_ERROR_BYTES])
{
    return save(dir->disk, dir->path, file, port, dir->name, error);
}

unsigned defaults_peer_port(unsigned client_port)
{
    unsigned above = client_port + PEER_PORT_STEP;
    return above <= UINT16_MAX ? above : client_port - PEER_PORT_STEP;
}

static bool is_in_use(struct disk *disk)
{
    int fd;
    int st = disk_posix_lock(disk, DATADIR_LOCK_FILE, &fd);
    if (st == 0)
        disk_posix_unlock(fd);
    return st == ST_LOCKED;
}

static bool has_siblings(const char *path)
{
    char pattern[PATH_MAX];
    glob_t found = {0};
    snprintf(pattern, sizeof(pattern), "%s-[0-9]*/" DEFAULTS_CLIENT_PORT, path);
    bool some = false;
    if (glob(pattern, GLOB_NOSORT, NULL, &found) != 0)
        return false;
    for (size_t i = 0; i < found.gl_pathc; i++) { /* skip copies such as torc-data-2024 */
        char *sibling = dirname(found.gl_pathv[i]);
        some |= defaults_load(sibling, DEFAULTS_CLIENT_PORT) ==
                strtoul(sibling + strlen(path) + 1, NULL, 10);
    }
    globfree(&found);
    return some;
}

static bool is_emptied(const char *path)
{
    DIR *dir = opendir(path);
    if (dir == NULL)
        return false;
    bool empty = true;
    for (const struct dirent *entry; empty && (entry = readdir(dir)) != NULL;)
        empty = entry->d_name[0] == '.';
    closedir(dir);
    return empty;
}

static bool lists_local_port(const char *list, unsigned port)
{
    MEM_AUTO char *copy = mem_strdup(list);
    for (char *rest = copy, *entry; (entry = strsep(&rest, ", \t")) != NULL;) {
        const char *host = strsep(&entry, ":");
        if (entry != NULL && strtoul(entry, NULL, 10) == port &&
            (strcmp(host, "127.0.0.1") == 0 || strcmp(host, "localhost") == 0))
            return true;
    }
    return false;
}

static bool is_of_other_node(const struct settings *s)
{
    BUFFER_AUTO struct buffer id = {0};
    return s->node_id[0] != '\0' && load(s->data_dir, DEFAULTS_CLIENT_PORT, &id) != 0 &&
           id.len > 0 && !slice_equal(buffer_slice(&id), slice_str(s->node_id));
}

/* A directory without an owner may be locked by an older build of this very server, which is still
 * stopping. An empty directory in its place would look like lost data. */
static bool is_second(const struct settings *s, struct disk *first, unsigned owner,
                      const char *own_path)
{
    if (owner == s->port)
        return false;
    if (defaults_load(own_path, DEFAULTS_CLIENT_PORT) == s->port || is_of_other_node(s))
        return true;
    bool are_peers =
        lists_local_port(s->join, owner) && lists_local_port(s->join, (unsigned)s->port);
    return owner != 0 &&
           (are_peers || is_in_use(first) || has_siblings(s->data_dir) || is_emptied(own_path));
}

/* Takes start.lock. Returns the port whose directory this server would take over, or 0. */
static unsigned choose(struct defaults *d, const struct settings *s, struct disk *first,
                       const char *own_path)
{
    for (unsigned ms = 0; ms < TURN_WAIT_MS_MAX; ms += TURN_POLL_MS) {
        if (disk_posix_lock(first, TURN_FILE, &d->turn_fd) != ST_LOCKED)
            break;
        usleep(TURN_POLL_MS * 1000);
    }
    unsigned owner = defaults_load(s->data_dir, DEFAULTS_CLIENT_PORT);
    d->is_second = is_second(s, first, owner, own_path);
    return d->is_second || owner == s->port ? 0 : owner;
}

char *defaults_predict(const struct settings *s)
{
    struct disk *first;
    char own_path[PATH_MAX];
    if (s->port == 0 || s->source[CONFIG_INDEX_data_dir] != FROM_DEFAULT ||
        disk_posix_open(s->data_dir, false, &first) < 0)
        return mem_strdup(s->data_dir);
    snprintf(own_path, sizeof(own_path), "%s-%d", s->data_dir, (int)s->port);
    bool second = is_second(s, first, defaults_load(s->data_dir, DEFAULTS_CLIENT_PORT), own_path);
    disk_posix_close(first);
    return mem_strdup(second ? own_path : s->data_dir);
}

struct defaults defaults_begin(struct settings *s)
{
    struct defaults d = {.turn_fd = -1};
    struct disk *first;
    char own_path[PATH_MAX];
    if (!s->persistence || s->port == 0 || s->source[CONFIG_INDEX_data_dir] != FROM_DEFAULT ||
        disk_posix_open(s->data_dir, true, &first) < 0)
        return d;
    snprintf(own_path, sizeof(own_path), "%s-%d", s->data_dir, (int)s->port);
    unsigned former = choose(&d, s, first, own_path);
    if (former != 0) { /* that port's server may be starting too, and goes first */
        defaults_end(&d);
        usleep(OWNER_WAIT_MS * 1000);
        former = choose(&d, s, first, own_path);
    }
    char error[DATADIR_ERROR_BYTES];
    if (save(first, s->data_dir, FORMER_PORT_FILE, former, "", error) < 0)
        log_file_tell("%s", error);
    disk_posix_close(first);
    if (d.is_second && defaults_load(s->data_dir, FORMER_PORT_FILE) == s->port)
        log_file_tell(
            "The earlier data of port %d is in %s, which the server on port %u took over. "
            "To get it back, stop both, and give each its --data-dir",
            (int)s->port, s->data_dir, defaults_load(s->data_dir, DEFAULTS_CLIENT_PORT));
    if (d.is_second) {
        log_file_tell("%s belongs to a server on another port, so this one keeps its data in %s. "
                      "To choose a directory: --data-dir",
                      s->data_dir, own_path);
        free(s->data_dir);
        s->data_dir = mem_strdup(own_path);
    } else if (former != 0) {
        log_file_tell("%s was last used on port %u, and now belongs to this server. To run "
                      "both, stop this one, and start the one on port %u first",
                      s->data_dir, former, former);
    }
    return d;
}

void defaults_end(struct defaults *d)
{
    if (d->turn_fd >= 0)
        disk_posix_unlock(d->turn_fd);
    d->turn_fd = -1;
}
