/* Identifies this process's build, since many builds share one release number.
 *
 *   0.1.0+20261222.085907    the release and the commit time, as in the package's name */
#pragma once

#include <stdint.h>

const char *build_name(void);          /* only the release, until build_set() is called */
void build_set(const char *name);      /* `name` must be static; call before threads start */
int64_t build_stamp(const char *name); /* the commit time, like 20261222085907; 0: none */
