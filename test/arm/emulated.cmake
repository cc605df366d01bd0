# <build>/emulated looks like a native build to test/run: its programs are scripts that start the real ones under the emulator.
# So the tests need neither root nor binfmt_misc.
set(emulated ${CMAKE_BINARY_DIR}/emulated)
list(JOIN CMAKE_CROSSCOMPILING_EMULATOR "' '" emulator)
foreach(program torcd torc)
  # A library that a test preloads is native, so only the emulator loads it.
  file(GENERATE OUTPUT ${emulated}/${program}
    CONTENT "#!/bin/sh\nexec '${emulator}' -U LD_PRELOAD '$<TARGET_FILE:${program}>' \"$@\"\n"
    FILE_PERMISSIONS OWNER_READ OWNER_WRITE OWNER_EXECUTE GROUP_READ GROUP_EXECUTE WORLD_READ WORLD_EXECUTE)
endforeach()
file(WRITE ${emulated}/CTestTestfile.cmake "subdirs([=[${CMAKE_BINARY_DIR}]=])\n")

set(TORC_TEST_TIMEOUT_S 3600)
list(APPEND TORC_TEST_ENVIRONMENT TORC_TEST_EMULATED=1)
