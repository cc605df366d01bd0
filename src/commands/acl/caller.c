#include "acl/caller.h"

#include <stdlib.h>
#include <string.h>

#include "acl/user.h"
#include "base/mem.h"

struct caller *caller_copy(const struct caller *caller)
{
    if (caller == NULL)
        return NULL;
    size_t peer_bytes = strlen(caller->peer) + 1;
    struct caller *copy = mem_alloc(sizeof(*copy) + peer_bytes);
    *copy = *caller;
    copy->user = user_ref(caller->user);
    copy->peer = memcpy(copy + 1, caller->peer, peer_bytes);
    return copy;
}

void caller_free(struct caller *copy)
{
    if (copy == NULL)
        return;
    user_unref(copy->user);
    free(copy);
}
