#include "client/service.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static const char usual[] = "/etc/systemd/system:/run/systemd/system:/usr/local/lib/systemd/system:"
                            "/usr/lib/systemd/system:/lib/systemd/system";

bool service_installed(void)
{
    const char *path = getenv("SYSTEMD_UNIT_PATH");
    path = path == NULL || path[0] == '\0' ? usual : path;
    for (size_t len; *path != '\0'; path += len + (path[len] == ':')) {
        char unit[PATH_MAX];
        len = strcspn(path, ":");
        int n = snprintf(unit, sizeof(unit), "%.*s/torcd.service", (int)len, path);
        if (len > 0 && n > 0 && (size_t)n < sizeof(unit) && access(unit, F_OK) == 0)
            return true;
    }
    return false;
}
