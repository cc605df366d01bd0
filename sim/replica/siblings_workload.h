#pragma once

#include "sim/world/workload.h"

extern const struct workload workload_siblings;
