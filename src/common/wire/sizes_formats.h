/* The first byte of the body of a MESSAGE_CLUSTER_SIZES. */
#pragma once

enum sizes_format {
#define FORMAT(number, NAME, reader) SIZES_FORMAT_##NAME = (number),
#include "wire/sizes_formats.def"
#undef FORMAT
};
