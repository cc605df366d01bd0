/* Users outlive the process: in the cold tier's store, as "users" (acl/users.h). They are read
 * before the first client is taken, so none ever has more rights than it has. */
#include <pthread.h>
#include <stdio.h>

#include "acl/users.h"
#include "base/status.h"
#include "command/front_state.h"
#include "run/server_private.h"

#define META_USERS "users"

static pthread_mutex_t now_lock = PTHREAD_MUTEX_INITIALIZER; /* for server->users */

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

int server_users_load(struct server *server, char error[CONFIG_ERROR_BYTES])
{
    BUFFER_AUTO struct buffer stored = {0};
    struct tier *tier = server->dir.tier;
    struct users *users = NULL;
    int st = tier->ops->get_meta(tier, slice_str(META_USERS), &stored);
    if (st == ST_NOTFOUND)
        return 0;
    if (st == 0)
        st = users_decode(buffer_slice(&stored), &users);
    if (st < 0) {
        snprintf(error, CONFIG_ERROR_BYTES, "the users in %s can't be read: %s", server->dir.path,
                 status_text(st));
        return st;
    }
    users_unref(server->fronts->users);
    server->fronts->users = users;
    return 0;
}

/* From any thread; what was stored last is the latest, whoever comes first. */
int server_users_store(void *ctx, uint64_t version, struct slice users)
{
    static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
    struct server *server = ctx;
    struct tier *tier = server->dir.tier;
    int st = 0;
    pthread_mutex_lock(&lock);
    if (version > server->users_stored)
        st = tier->ops->put_meta(tier, slice_str(META_USERS), users);
    if (st == 0 && version > server->users_stored)
        server->users_stored = version;
    pthread_mutex_unlock(&lock);
    return st;
}
