/* Persists the ACL users in the cold tier, under "users" (acl/users.h). They are loaded before the
 * first client is accepted, so no client ever gets excess rights.
 *
 * The settings may define users, too (acl/users_file.h). These replace the stored ones at the first
 * start, and at each start after they were edited. A cluster member only warns instead, since its
 * file may be older than the cluster log. */
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>

#include "acl/users_file.h"
#include "base/bytes.h"
#include "base/logger.h"
#include "base/mem.h"
#include "base/status.h"
#include "command/access/users_store.h"
#include "command/client_id.h"
#include "command/front_state.h"
#include "host/file_read.h"
#include "run/server.h"
#include "run/server_private.h"

#define META_USERS       "users"
#define META_USERS_EPOCH "users-epoch" /* u64: lower bound of the stored users' epoch */
#define META_USERS_NAMED "users-named" /* the users from the settings, as last applied */

static pthread_mutex_t now_lock = PTHREAD_MUTEX_INITIALIZER; /* guards server->users */

void server_users_changed(void *ctx, struct users *users)
{
    struct server *server = ctx;
    pthread_mutex_lock(&now_lock);
    struct users *before = server->users;
    server->users = users != NULL ? users_ref(users) : NULL;
    pthread_mutex_unlock(&now_lock);
    users_unref(before);
}

struct users *server_users_now(struct server *server)
{
    pthread_mutex_lock(&now_lock);
    struct users *users = users_ref(server->users);
    pthread_mutex_unlock(&now_lock);
    return users;
}

/* --- the users that the settings name --- */

bool server_users_named(const struct server *server)
{
    return server->settings->acl_file[0] != '\0' || server->settings->notes.users.len > 0;
}

static int read_acl_file(const char *path, struct settings *warned, struct users **ret_users,
                         char error[CONFIG_ERROR_BYTES])
{
    MEM_AUTO char *text = NULL;
    size_t len = 0;
    int st = file_read_whole(path, USERS_FILE_BYTES_MAX, &text, &len);
    if (st == 0)
        return users_file_parse(path, slice_make(text, len), warned, ret_users, error);
    snprintf(error, CONFIG_ERROR_BYTES, "can't read acl-file %.400s: %s", path, status_text(st));
    return st;
}

/* *ret_users stays as it is if the settings name none. */
static int named_users(const struct settings *s, struct settings *warned, struct users **ret_users,
                       char error[CONFIG_ERROR_BYTES])
{
    if (s->notes.users.len > 0)
        return users_file_parse_lines(buffer_slice(&s->notes.users), warned, ret_users, error);
    return s->acl_file[0] != '\0' ? read_acl_file(s->acl_file, warned, ret_users, error) : 0;
}

int server_users_try(struct settings *settings, char error[CONFIG_ERROR_BYTES])
{
    struct users *users = NULL;
    int st = named_users(settings, settings, &users, error);
    users_unref(users);
    return st;
}

int server_users_read(void *ctx, struct users **ret_users, char *error, size_t error_bytes)
{
    const char *path = ((const struct server *)ctx)->settings->acl_file;
    char why[CONFIG_ERROR_BYTES] = "the users are lines of the settings file: move them to a file "
                                   "of their own, and set acl-file";
    int st = path[0] != '\0' ? read_acl_file(path, NULL, ret_users, why) : ST_UNSUPPORTED;
    if (st < 0)
        snprintf(error, error_bytes, "%s", why);
    return st;
}

/* If acl-file has these users, as after ACL LOAD and ACL SAVE, it counts as applied: the next start
 * compares it with them to find out whether it was edited. */
static int note_applied(const struct server *server, struct slice users)
{
    BUFFER_AUTO struct buffer bytes = {0};
    char ignored[CONFIG_ERROR_BYTES];
    const char *path = server->settings->acl_file;
    struct tier *tier = server->dir.tier;
    struct users *named;
    if (!server->durable || path[0] == '\0' || read_acl_file(path, NULL, &named, ignored) != 0)
        return 0;
    users_encode(named, &bytes);
    users_unref(named);
    return slice_equal(buffer_slice(&bytes), users)
               ? tier->ops->put_meta(tier, slice_str(META_USERS_NAMED), users)
               : 0;
}

/* From any thread; one at a time. */
int server_users_write(void *ctx, const struct users *users, char *error, size_t error_bytes)
{
    static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
    const char *path = ((const struct server *)ctx)->settings->acl_file;
    BUFFER_AUTO struct buffer text = {0}, bytes = {0};
    users_file_text(users, &text);
    users_encode(users, &bytes);
    pthread_mutex_lock(&lock);
    int st = server_replace_file(path, buffer_slice(&text));
    if (st == 0)
        st = note_applied(ctx, buffer_slice(&bytes));
    pthread_mutex_unlock(&lock);
    if (st < 0)
        snprintf(error, error_bytes, "can't write acl-file %s: %s", path, status_text(st));
    return st;
}

/* --- the start --- */

static void be_users(struct server *server, struct users *users)
{
    users_unref(server->fronts->users);
    server->fronts->users = users;
}

static int load_stored(struct server *server)
{
    BUFFER_AUTO struct buffer stored = {0}, epoch = {0};
    struct tier *tier = server->dir.tier;
    struct users *users = NULL;
    int st = tier->ops->get_meta(tier, slice_str(META_USERS), &stored);
    if (st == 0 && (st = users_decode(buffer_slice(&stored), &users)) == 0)
        be_users(server, users);
    if (st == 0)
        st = tier->ops->get_meta(tier, slice_str(META_USERS_EPOCH), &epoch);
    if (st == 0 && epoch.len == sizeof(uint64_t))
        server->fronts->users_start_epoch = bytes_get_u64(epoch.data);
    return st == ST_NOTFOUND ? 0 : st;
}

static int apply_named(struct server *server, struct users *named)
{
    BUFFER_AUTO struct buffer bytes = {0}, stored = {0}, before = {0};
    struct tier *tier = server->dir.tier;
    users_encode(named, &bytes);
    users_encode(server->fronts->users, &stored);
    int st = tier->ops->get_meta(tier, slice_str(META_USERS_NAMED), &before);
    if (st < 0 && st != ST_NOTFOUND)
        return st;
    if (datadir_cluster(&server->dir) != 0) {
        if (!slice_equal(buffer_slice(&bytes), buffer_slice(&stored)))
            log_event(LOG_WARNING, "acl_file_differs",
                      "text=the cluster's users are in force, and the settings name others: ACL "
                      "LOAD applies acl-file to all nodes, and ACL SAVE updates the file");
        return 0;
    }
    if (slice_equal(buffer_slice(&bytes), buffer_slice(&before)))
        return 0;
    be_users(server, users_ref(named));
    log_event(LOG_NOTICE, "users_loaded", "users=%u", named->count);
    st = tier->ops->put_meta(tier, slice_str(META_USERS), buffer_slice(&bytes));
    return st < 0 ? st
                  : tier->ops->put_meta(tier, slice_str(META_USERS_NAMED), buffer_slice(&bytes));
}

static int load_password(struct server *server)
{
    BUFFER_AUTO struct buffer stored = {0};
    struct tier *tier = server->dir.tier;
    struct password_start *start = &server->fronts->password;
    int st = datadir_cluster(&server->dir) != 0
                 ? tier->ops->get_meta(tier, slice_str(PASSWORD_START_NAME), &stored)
                 : 0;
    /* An emergency's password is for this node alone. */
    const char *setting = server->settings->emergency_login ? "" : server->settings->password;
    if (st == 0 || st == ST_NOTFOUND)
        st = password_start_decode(buffer_slice(&stored), setting, start);
    if (st < 0 || start->epoch == 0)
        return st;
    struct user *shared = password_user(start->edited ? start->setting : start->digest, "");
    be_users(server, users_with_shared(server->fronts->users, shared));
    user_unref(shared);
    return 0;
}

int server_users_load(struct server *server, char error[CONFIG_ERROR_BYTES])
{
    struct users *named = NULL;
    int st = named_users(server->settings, NULL, &named, error);
    if (st < 0)
        return st;
    server->fronts->begins_clustered = !server_begins_alone(server);
    if (server->fronts->begins_clustered)
        client_id_skip_to(&server->fronts->next_client_id, server->fronts->member_client_id);
    st = server->durable ? load_stored(server) : 0;
    if (named != NULL && !server->durable)
        be_users(server, users_ref(named));
    else if (named != NULL && st == 0)
        st = apply_named(server, named);
    if (st == 0 && server->durable)
        st = load_password(server);
    if (st < 0)
        snprintf(error, CONFIG_ERROR_BYTES, "the users in %s can't be read or stored: %s",
                 server->dir.path, status_text(st));
    users_unref(named);
    return st;
}

static int store_epoch(struct tier *tier, uint64_t epoch)
{
    uint8_t bytes[sizeof(epoch)];
    bytes_put_u64(bytes, epoch);
    return tier->ops->put_meta(tier, slice_str(META_USERS_EPOCH), slice_make(bytes, sizeof(bytes)));
}

/* Any thread. Calls may arrive out of order: the highest version wins. A call that failed may be
 * repeated. */
int server_users_store(void *ctx, uint64_t version, struct slice users)
{
    static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
    struct server *server = ctx;
    struct tier *tier = server->dir.tier;
    int st = 0;
    pthread_mutex_lock(&lock);
    if (version >= server->users_stored)
        st = tier->ops->put_meta(tier, slice_str(META_USERS), users);
    if (st == 0 && version >= server->users_stored) {
        server->users_stored = version;
        st = note_applied(server, users);
        if (st == 0 && version > USERS_VERSION_CLUSTER)
            st = store_epoch(tier, version - USERS_VERSION_CLUSTER);
    }
    pthread_mutex_unlock(&lock);
    return st;
}
