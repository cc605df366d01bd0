/* Whether torcd is installed as a service of systemd on this machine: then that starts it, with its
 * own settings and data, and nobody else should. Looks for the unit where systemd does, or in the
 * directories of SYSTEMD_UNIT_PATH, as systemd's own tools do. */
#pragma once

#include <stdbool.h>

bool service_installed(void);
