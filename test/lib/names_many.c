/* For LD_PRELOAD: resolves torc.test to all hosts in NAMES_MANY, like DNS round robin or a headless
 * Kubernetes service. */
#include <dlfcn.h>
#include <netdb.h>
#include <stdlib.h>
#include <string.h>

typedef int resolve_fn(const char *, const char *, const struct addrinfo *, struct addrinfo **);

int getaddrinfo(const char *node, const char *service, const struct addrinfo *hints,
                struct addrinfo **ret)
{
    resolve_fn *resolve = (resolve_fn *)dlsym(RTLD_NEXT, "getaddrinfo");
    const char *hosts = getenv("NAMES_MANY");
    if (node == NULL || hosts == NULL || strcmp(node, "torc.test") != 0)
        return resolve(node, service, hints, ret);
    struct addrinfo *first = NULL, **end = &first;
    char *copy = strdup(hosts), *rest = copy;
    for (char *host; (host = strsep(&rest, " ")) != NULL;) {
        if (resolve(host, service, hints, end) != 0)
            continue;
        while (*end != NULL)
            end = &(*end)->ai_next;
    }
    free(copy);
    *ret = first;
    return first != NULL ? 0 : EAI_NONAME;
}
