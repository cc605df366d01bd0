/* How the host expands `include` with wildcards, since a core sees no directory. */
#pragma once

/* A further result of a config_read_fn: the path names no file and has wildcards. The text is the
 * paths that match, if any, sorted and each with a terminator. */
#define CONFIG_READ_MATCHES 1
