# The target `portable`: torcd and torc for machines that have nothing but glibc, in <build>/portable.
# They are linked as the programs are, but the first folder where the linker looks for a library has
# its static form only.
add_custom_target(portable)
if(TORC_SANITIZE OR NOT TARGET torcd OR NOT TARGET torc)
  return()
endif()

set(static ${CMAKE_BINARY_DIR}/static)
file(MAKE_DIRECTORY ${static})
if(CMAKE_SYSROOT)
  set(sysroot_option --sysroot=${CMAKE_SYSROOT})
endif()
foreach(name bsd bz2 crypto edit jansson jemalloc lz4 md murmurhash nghttp2 snappy sodium ssl stdc++ tinfo uring xxhash z zstd)
  execute_process(COMMAND ${CMAKE_CXX_COMPILER} ${sysroot_option} -print-file-name=lib${name}.a
    OUTPUT_VARIABLE file OUTPUT_STRIP_TRAILING_WHITESPACE)
  file(CREATE_LINK ${file} ${static}/lib${name}.a SYMBOLIC)
endforeach()

foreach(program torcd torc)
  get_target_property(libraries ${program} LINK_LIBRARIES)
  add_executable(${program}-portable EXCLUDE_FROM_ALL src/bin/${program}.c)
  set_target_properties(${program}-portable PROPERTIES LINKER_LANGUAGE CXX OUTPUT_NAME ${program}
    RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/portable)
  target_link_options(${program}-portable PRIVATE -L${static} -static-libstdc++ -static-libgcc
    -Wl,-Map=portable/${program}.map)
  target_link_libraries(${program}-portable PRIVATE ${libraries})
  add_dependencies(portable ${program}-portable)
endforeach()
target_link_libraries(torc-portable PRIVATE edit bsd md tinfo) # in this order: libedit needs the others
