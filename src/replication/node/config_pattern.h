/* Wildcards in `include`. The host expands them, since core code can't list directories. */
#pragma once

/* A config_read_fn returns this if the path has wildcards and names no file. The text then holds
 * the matching paths, if any, sorted and each NUL-terminated. */
#define CONFIG_READ_MATCHES 1
