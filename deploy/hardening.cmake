# Debian's hardening flags (dpkg-buildflags), for every build, so that the tests run what is released.
# docs/reference/server.md says why the stack protector is not among them.
add_compile_options(-Wformat-security -fstack-clash-protection)
add_link_options(-Wl,-z,relro,-z,now)

# Some compilers predefine _FORTIFY_SOURCE, hence -U. A level in CFLAGS is obeyed.
if(TORC_SANITIZE)
  add_compile_options(-U_FORTIFY_SOURCE) # sanitizers do not see into the checked functions
elseif(NOT CMAKE_BUILD_TYPE STREQUAL "Debug" AND NOT CMAKE_C_FLAGS MATCHES "_FORTIFY_SOURCE")
  # Level 3 has the checks and warnings of level 2, and adds sizes that are known only at run time.
  set(fortify_level 3)
  if(CMAKE_C_COMPILER_VERSION VERSION_LESS 12)
    set(fortify_level 2)
  endif()
  add_compile_options(-U_FORTIFY_SOURCE -D_FORTIFY_SOURCE=${fortify_level})
endif()
