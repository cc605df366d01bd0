/* Whether torcd is installed as a systemd service on this machine. If so, only systemd should start
 * it, with the service's settings and data. Searches systemd's unit directories, or those in
 * SYSTEMD_UNIT_PATH, as systemd's own tools do. */
#pragma once

#include <stdbool.h>

bool service_installed(void);
