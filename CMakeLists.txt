# One static library per folder of a wing of src/, bottom to top, each linked only against what its row of
# the table in tools/check-includes allows. Sources, tests, fuzz targets and benches are found by name, so
# adding a file needs no edit here.
cmake_minimum_required(VERSION 3.21)
project(torc VERSION 0.7.0 LANGUAGES C CXX)

set(CMAKE_C_STANDARD 11)
set(CMAKE_C_EXTENSIONS ON)
set(CMAKE_CXX_STANDARD 17) # RocksDB's headers; clang's default is older
set(CMAKE_EXPORT_COMPILE_COMMANDS ON)
set(TORC_SANITIZE "" CACHE STRING "sanitizers, as -fsanitize takes them")
set(TORC_DEBUG_LEVEL "$ENV{DEBUG_LEVEL}" CACHE STRING "for -g in release builds; 1 has only lines, and compiles faster")
set(TORC_ROCKSDB "" CACHE PATH "prefix of another RocksDB than the system's: see CONTRIBUTING.md")
option(TORC_WERROR "warnings are errors; the presets turn it on" OFF)
option(TORC_FUZZ "build the libFuzzer targets (clang)" OFF)
option(TORC_COVERAGE "count executed lines for gcov, for tools/coverage" OFF)
option(TORC_PLANTED "build in the planted bugs of src/common/base/planted.def, for torc-sim --bug" OFF)

if(NOT CMAKE_BUILD_TYPE)
  set(CMAKE_BUILD_TYPE RelWithDebInfo)
endif()
set(CMAKE_C_FLAGS_RELWITHDEBINFO "-O2 -g${TORC_DEBUG_LEVEL}")
set(CMAKE_CXX_FLAGS_RELWITHDEBINFO "-O2 -g${TORC_DEBUG_LEVEL} -DNDEBUG")
add_compile_options(-Wall -Wextra -Wshadow -Wpointer-arith -Wno-unused-parameter
  -Wno-format-zero-length
  -fno-strict-aliasing -fno-omit-frame-pointer
  $<$<COMPILE_LANGUAGE:C>:-Wstrict-prototypes> $<$<COMPILE_LANGUAGE:C>:-Wmissing-prototypes>)
if(TORC_WERROR)
  add_compile_options(-Werror)
endif()
include(deploy/hardening.cmake)
add_compile_definitions(_GNU_SOURCE TORC_VERSION="${PROJECT_VERSION}")
if(CMAKE_SYSTEM_PROCESSOR MATCHES "x86_64|amd64")
  add_compile_options(-msse4.2)
else()
  # Replicas must compute what those on x86-64 do: there a char has a sign, and a * b + c is rounded twice.
  add_compile_options(-fsigned-char -ffp-contract=off)
endif()
if(TORC_SANITIZE)
  # Without optimization the simulated clusters take three times as long. -g1: lines, for reports.
  add_compile_options(-fsanitize=${TORC_SANITIZE} -fno-sanitize-recover=all -Og -g1)
  # Instrumented code hides the ranges of numbers from gcc; builds without it have this warning.
  add_compile_options($<$<C_COMPILER_ID:GNU>:-Wno-format-truncation>)
  add_link_options(-fsanitize=${TORC_SANITIZE})
  add_compile_definitions(TORC_SANITIZED)
endif()
if(TORC_FUZZ)
  add_compile_options(-fsanitize=fuzzer-no-link)
  add_link_options(-fsanitize=fuzzer-no-link)
endif()
if(TORC_PLANTED)
  add_compile_definitions(TORC_PLANTED)
endif()
if(TORC_COVERAGE)
  add_compile_options(--coverage -fprofile-update=atomic -Og -g1 -Wno-format-truncation)
  add_link_options(--coverage)
endif()
# Each wing is on the include path, so an include names only the folder: "raft/raft.h".
set(wings common storage protocols replication commands serving runtime tool)
list(TRANSFORM wings PREPEND ${CMAKE_SOURCE_DIR}/src/ OUTPUT_VARIABLE src_includes)
list(TRANSFORM wings PREPEND ${CMAKE_SOURCE_DIR}/test/unit/ OUTPUT_VARIABLE test_includes)
list(APPEND test_includes ${CMAKE_SOURCE_DIR}/test/unit)
include_directories(${src_includes} ${CMAKE_BINARY_DIR}/generated)

find_package(Threads REQUIRED)
find_package(PkgConfig REQUIRED)
find_library(LUA_STATIC NAMES liblua5.1.a REQUIRED)
find_library(PROTOBUF_C_STATIC NAMES libprotobuf-c.a REQUIRED)
find_library(EXPAT_STATIC NAMES libexpat.a REQUIRED)
find_path(CURL_INCLUDE NAMES curl/curl.h REQUIRED) # only the header: torc loads the library when S3 is used
find_program(PROTOC_C NAMES protoc-c REQUIRED)
set(ROCKSDB_STDCXX stdc++)
set(ROCKSDB_SNAPPY snappy)
if(TORC_ROCKSDB)
  find_library(ROCKSDB_STATIC NAMES librocksdb.a PATHS ${TORC_ROCKSDB}/lib NO_DEFAULT_PATH REQUIRED)
  set(ROCKSDB_INCLUDE ${TORC_ROCKSDB}/include)
  # Only RocksDB's headers are taken from there, not those of other libraries beside them.
  file(MAKE_DIRECTORY ${CMAKE_BINARY_DIR}/generated)
  file(CREATE_LINK ${TORC_ROCKSDB}/include/rocksdb ${CMAKE_BINARY_DIR}/generated/rocksdb SYMBOLIC)
  set(CMAKE_CXX_STANDARD 20) # its headers need that since version 10.7
  if(EXISTS ${TORC_ROCKSDB}/lib/libstdc++.so) # it was built by another compiler
    set(ROCKSDB_STDCXX ${TORC_ROCKSDB}/lib/libstdc++.so)
  endif()
  if(EXISTS ${TORC_ROCKSDB}/lib/libsnappy.so) # its functions differ between versions
    set(ROCKSDB_SNAPPY ${TORC_ROCKSDB}/lib/libsnappy.so)
  endif()
else()
  find_library(ROCKSDB_STATIC NAMES librocksdb.a REQUIRED)
  find_path(ROCKSDB_INCLUDE NAMES rocksdb/version.h REQUIRED)
endif()
include(src/runtime/rocks/version.cmake)
include(src/runtime/rocks/wraps.cmake)
set(ROCKSDB_LIBS ${ROCKSDB_WRAPS} ${ROCKSDB_STATIC} ${ROCKSDB_SNAPPY} z bz2 lz4 zstd Threads::Threads dl ${ROCKSDB_STDCXX})

add_custom_target(libraries) # all of src but the programs
add_custom_target(programs)  # what a user runs
add_custom_target(fuzzers)

# torc_library(base DEPS ...): all .c and .cc below src/common/base -> libtorc_base.a
function(torc_library name)
  cmake_parse_arguments(A "" "" "DEPS" ${ARGN})
  file(GLOB folder ${CMAKE_SOURCE_DIR}/src/*/${name})
  if(NOT IS_DIRECTORY "${folder}")
    message(FATAL_ERROR "exactly one wing of src must have the folder ${name}")
  endif()
  file(GLOB_RECURSE sources CONFIGURE_DEPENDS ${folder}/*.c ${folder}/*.cc)
  add_library(torc_${name} STATIC ${sources})
  add_dependencies(libraries torc_${name})
  foreach(dep ${A_DEPS})
    if(TARGET ${dep} OR NOT dep MATCHES "^torc_")
      target_link_libraries(torc_${name} PUBLIC ${dep})
    endif()
  endforeach()
endfunction()

torc_library(base DEPS xxhash murmurhash sodium crypto m)
torc_library(wire DEPS torc_base)
torc_library(log DEPS torc_base)
torc_library(store DEPS torc_log)
torc_library(ring DEPS torc_wire torc_base)
torc_library(raft DEPS torc_wire torc_base)
torc_library(member DEPS torc_wire torc_base)
torc_library(replica DEPS torc_ring torc_store torc_wire torc_base)
torc_library(script DEPS torc_base ${LUA_STATIC} m)
# For string_hash.c. Only Lua refers to it, which the linker reads later: hence --undefined.
target_link_options(torc_script INTERFACE LINKER:--wrap=luaS_newlstr,--undefined=__wrap_luaS_newlstr)
torc_library(types DEPS torc_base m)
torc_library(etcd DEPS torc_types torc_base ${PROTOBUF_C_STATIC})
torc_library(node DEPS torc_ring torc_store torc_wire torc_base)
torc_library(group DEPS torc_node torc_raft torc_replica)
torc_library(cluster DEPS torc_group torc_member)
torc_library(catalog DEPS torc_base)
torc_library(acl DEPS torc_catalog torc_node)
torc_library(call DEPS torc_etcd torc_types torc_acl torc_cluster torc_script m)
torc_library(machine DEPS torc_call)
torc_library(handlers DEPS torc_machine)
torc_library(command DEPS torc_machine)
torc_library(route DEPS torc_command)
torc_library(relay DEPS torc_route)
torc_library(admin DEPS torc_relay torc_handlers)
torc_library(grpc DEPS torc_command sodium jansson z)
torc_library(rocks DEPS torc_store ${ROCKSDB_LIBS})
torc_library(file DEPS torc_base)
torc_library(tls DEPS torc_base ssl crypto Threads::Threads)
torc_library(net DEPS torc_cluster torc_member torc_tls torc_grpc Threads::Threads sodium uring nghttp2)
torc_library(host DEPS torc_rocks torc_net Threads::Threads sodium)
torc_library(run DEPS torc_admin torc_host torc_file)
torc_library(load DEPS torc_tls torc_base Threads::Threads m)
torc_library(client DEPS torc_load torc_wire torc_tls torc_base jansson)
torc_library(objstore DEPS torc_client torc_file sodium ${EXPAT_STATIC})
torc_library(transfer DEPS torc_client torc_file torc_ring torc_types)
torc_library(backup DEPS torc_objstore torc_types zstd)
torc_library(bench DEPS torc_client)
torc_library(cli DEPS torc_backup torc_transfer torc_bench edit)

# The messages of etcd's API.
set(schema ${CMAKE_BINARY_DIR}/generated/etcd/schema.pb-c)
file(MAKE_DIRECTORY ${CMAKE_BINARY_DIR}/generated)
add_custom_command(OUTPUT ${schema}.c ${schema}.h DEPENDS src/storage/etcd/schema.proto VERBATIM
  COMMAND ${PROTOC_C} -I${CMAKE_SOURCE_DIR}/src/storage --c_out=${CMAKE_BINARY_DIR}/generated etcd/schema.proto)
add_custom_target(schema DEPENDS ${schema}.c ${schema}.h)
target_sources(torc_etcd PRIVATE ${schema}.c)
add_dependencies(torc_etcd schema)

# The status page is a part of torcd.
file(GLOB pages CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/src/runtime/run/http/pages/*)
set_source_files_properties(src/runtime/run/http/page_files.c PROPERTIES OBJECT_DEPENDS "${pages}"
  COMPILE_DEFINITIONS PAGES="${CMAKE_SOURCE_DIR}/src/runtime/run/http/pages")

# sim, the simulator: beside src, as no program of a user holds it. Its disk and its cold tier are
# a library of their own, below it: the store's tests use them too.
set(sim_store ${CMAKE_SOURCE_DIR}/sim/world/disk.c ${CMAKE_SOURCE_DIR}/sim/world/tier.c)
add_library(torc_sim_store STATIC ${sim_store})
target_include_directories(torc_sim_store PUBLIC ${CMAKE_SOURCE_DIR})
target_link_libraries(torc_sim_store PUBLIC torc_store torc_base Threads::Threads)
file(GLOB_RECURSE sim_sources CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/sim/*.c)
list(REMOVE_ITEM sim_sources ${sim_store})
add_library(torc_sim STATIC ${sim_sources})
target_link_libraries(torc_sim PUBLIC torc_sim_store torc_admin torc_grpc)
add_dependencies(libraries torc_sim)

# What the build is called, which no source knows: it is written anew for another commit only.
set(build_name ${CMAKE_BINARY_DIR}/generated/build_name.c)
add_custom_target(build_name_written COMMAND ${CMAKE_SOURCE_DIR}/tools/build-name ${build_name}
  BYPRODUCTS ${build_name} VERBATIM)
set_source_files_properties(${build_name} PROPERTIES GENERATED TRUE)
add_library(build_name STATIC ${build_name})
add_dependencies(build_name build_name_written)

foreach(program torcd torc torc_sim)
  if(EXISTS ${CMAKE_SOURCE_DIR}/src/bin/${program}.c)
    string(REPLACE "_" "-" target ${program})
    add_executable(${target} src/bin/${program}.c)
    set_target_properties(${target} PROPERTIES LINKER_LANGUAGE CXX)
    if(NOT target STREQUAL "torc-sim") # no user runs it
      add_dependencies(programs ${target})
    endif()
  endif()
endforeach()
if(TARGET torcd)
  target_link_libraries(torcd PRIVATE torc_run build_name)
  if(TORC_COVERAGE)
    target_sources(torcd PRIVATE test/coverage_dump.c)
  endif()
  # Replicated writes take a fifth less processor time with it; sanitizers have their own.
  if(NOT TORC_SANITIZE)
    target_link_libraries(torcd PRIVATE jemalloc)
  endif()
endif()
# For tests of upgrades, no user runs them: builds of other protocol versions (src/common/wire/version.c).
foreach(version 1 3 4)
  set(target torcd-v${version})
  add_executable(${target} src/bin/torcd.c src/common/wire/version.c)
  target_compile_definitions(${target} PRIVATE TORC_WIRE_VERSION=${version})
  set_target_properties(${target} PROPERTIES LINKER_LANGUAGE CXX)
  target_link_libraries(${target} PRIVATE torc_run build_name)
endforeach()
if(TARGET torc)
  target_link_libraries(torc PRIVATE torc_cli)
endif()
if(TARGET torc-sim)
  target_link_libraries(torc-sim PRIVATE torc_sim)
endif()
add_custom_target(suite_programs) # what test/suites run, besides unit tests
add_dependencies(suite_programs programs torc-sim torcd-v1 torcd-v3 torcd-v4)

# torc-sim-planted: the simulator with the planted bugs, without a second build. Only the sources that
# have a bug are compiled again; the linker takes these objects instead of those in the libraries.
file(GLOB_RECURSE candidates ${CMAKE_SOURCE_DIR}/src/*.c ${CMAKE_SOURCE_DIR}/sim/*.c)
foreach(source ${candidates})
  file(STRINGS ${source} found REGEX "PLANTED\\(|TORC_PLANTED" LIMIT_COUNT 1)
  if(found)
    list(APPEND planted_sources ${source})
  endif()
endforeach()
add_library(torc_planted OBJECT EXCLUDE_FROM_ALL ${planted_sources})
target_compile_definitions(torc_planted PUBLIC TORC_PLANTED)
target_compile_options(torc_planted PRIVATE -g1)
target_link_libraries(torc_planted PUBLIC torc_sim)
add_executable(torc-sim-planted EXCLUDE_FROM_ALL src/bin/torc_sim.c)
set_target_properties(torc-sim-planted PROPERTIES LINKER_LANGUAGE CXX)
target_link_libraries(torc-sim-planted PRIVATE torc_planted)

# What tools/generate asks for the files made from the tables of commands, settings and messages.
if(EXISTS ${CMAKE_SOURCE_DIR}/src/bin/torc_generate.c)
  add_executable(torc-generate src/bin/torc_generate.c)
  target_link_libraries(torc-generate PRIVATE torc_cluster)
  set_target_properties(torc-generate PROPERTIES LINKER_LANGUAGE CXX)
  add_dependencies(libraries torc-generate)
endif()

# Support code shared by tests of one level and above (models, fakes): test/unit/support/*.c
enable_testing()
include(CTest)
file(GLOB support CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/test/unit/support/*.c)
if(support)
  add_library(torc_test_support STATIC ${support})
  target_include_directories(torc_test_support PUBLIC ${test_includes})
  target_link_libraries(torc_test_support PUBLIC torc_sim_store torc_rocks crypto)
endif()

# It ends what hangs. The slowest take seconds, and minutes where the machine is busy.
set(TORC_TEST_TIMEOUT_S 600)
# RocksDB is a library without instrumentation: the thread sanitizer sees its accesses to memory but
# not what orders them.
set(TORC_TEST_ENVIRONMENT "")
if(TORC_SANITIZE MATCHES "thread")
  set(TORC_TEST_TIMEOUT_S 3600) # tests take up to twenty times as long
  set(TORC_TEST_ENVIRONMENT "TSAN_OPTIONS=ignore_noninstrumented_modules=1")
endif()

if(CMAKE_CROSSCOMPILING_EMULATOR)
  include(test/arm/emulated.cmake)
endif()

# gold links the hundreds of tests faster than ld.
include(CheckLinkerFlag)
check_linker_flag(CXX -fuse-ld=gold TORC_HAS_GOLD)
if(TORC_HAS_GOLD)
  set(TORC_TEST_LINKER -fuse-ld=gold)
  if(CMAKE_SYSTEM_PROCESSOR STREQUAL "aarch64")
    list(APPEND TORC_TEST_LINKER -mno-fix-cortex-a53-843419) # gold can crash in this workaround
  endif()
endif()

# Tests spend their time in the libraries, so their own code is compiled and linked cheaply. The
# preset `debug` is for debuggers.
if(CMAKE_BUILD_TYPE STREQUAL "RelWithDebInfo")
  # At -Og gcc knows too little of ranges for that warning, and clang-tidy does not know its name.
  set(TORC_TEST_OPTIONS -Og -g0 -Wno-format-truncation -Wno-unknown-warning-option)
  list(APPEND TORC_TEST_LINKER -Wl,--strip-debug)
endif()

add_custom_target(units) # the programs of unit tests, except those with planted bugs
add_custom_target(quick_programs) # what the quick tier runs
add_dependencies(quick_programs units suite_programs libraries)
add_library(torc_test_cases OBJECT test/unit/cases.c)
target_link_options(torc_test_cases INTERFACE -Wl,--wrap=_cmocka_run_group_tests)

function(torc_test_program target)
  add_executable(${target} ${ARGN})
  if(NOT target MATCHES "_with_bugs$")
    add_dependencies(units ${target})
  endif()
  target_include_directories(${target} PRIVATE ${test_includes})
  target_compile_options(${target} PRIVATE ${TORC_TEST_OPTIONS})
  target_link_options(${target} PRIVATE ${TORC_TEST_LINKER})
  set_target_properties(${target} PROPERTIES LINKER_LANGUAGE CXX)
endfunction()

# Handlers are tested through sessions, which need all commands.
function(torc_tested_library variable dir)
  string(REPLACE scenarios sim dir ${dir})
  string(REPLACE handlers admin dir ${dir})
  set(${variable} torc_${dir} PARENT_SCOPE)
endfunction()

function(torc_unit_program target dir source)
  torc_test_program(${target} ${source})
  if(TARGET torc_test_support AND NOT dir MATCHES "^(base|wire|types|etcd|load|client|objstore|transfer|backup|bench|cli)$")
    target_link_libraries(${target} PRIVATE torc_test_support)
  endif()
  torc_tested_library(library ${dir})
  target_link_libraries(${target} PRIVATE torc_test_cases ${library} cmocka)
endfunction()

# `choice` is a variable of test/unit/cases.c with its value.
function(torc_unit_test name target labels choice)
  add_test(NAME ${name} COMMAND ${target})
  set(environment ${TORC_TEST_ENVIRONMENT} ${choice})
  set_tests_properties(${name} PROPERTIES TIMEOUT ${TORC_TEST_TIMEOUT_S} LABELS "${labels}"
    ENVIRONMENT "${environment}")
endfunction()

# The rows of test/unit/faults.txt -> cases_<dir>/<program>_<kind>
set(faults_table ${CMAKE_SOURCE_DIR}/test/unit/faults.txt)
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${faults_table})
file(STRINGS ${faults_table} rows REGEX "^[^#]")
foreach(row ${rows})
  if(NOT row MATCHES "^(timed|long|planted) +([a-z_]+/[a-z0-9_]+) +([a-z0-9_]+|[*])( +#.*)?$")
    message(FATAL_ERROR "test/unit/faults.txt: malformed row: ${row}")
  endif()
  set(case ${CMAKE_MATCH_3})
  list(APPEND cases_${CMAKE_MATCH_2}_${CMAKE_MATCH_1} ${case})
  file(GLOB source test/${CMAKE_MATCH_2}.c test/unit/${CMAKE_MATCH_2}.c test/unit/*/${CMAKE_MATCH_2}.c)
  if(NOT source)
    message(FATAL_ERROR "test/unit/faults.txt: no such program: ${row}")
  endif()
  file(READ ${source} text)
  if(NOT case STREQUAL "*" AND NOT text MATCHES "[(]${case}[,)]")
    message(FATAL_ERROR "test/unit/faults.txt: no such case: ${row}")
  endif()
endforeach()

# test/unit/<wing>/<dir>/test_<module>.c -> one ctest each, linked with its directory and what is below it.
# test/scenarios/test_<name>.c -> the same, linked with the simulator.
# Its cases of the faults tier are further ctests, unit/<dir>/test_<module>/<kind>.
file(GLOB_RECURSE units CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/test/unit/test_*.c
  ${CMAKE_SOURCE_DIR}/test/scenarios/test_*.c)
foreach(source ${units})
  get_filename_component(name ${source} NAME_WE)
  get_filename_component(dir ${source} DIRECTORY)
  get_filename_component(dir ${dir} NAME)
  set(target unit_${dir}_${name})
  torc_unit_program(${target} ${dir} ${source})
  set(labels "")
  set(others "")
  foreach(kind timed long planted)
    string(JOIN "," cases ${cases_${dir}/${name}_${kind}})
    if(cases STREQUAL "*")
      set(labels faults ${kind})
    elseif(cases)
      set(program ${target})
      if(kind STREQUAL "planted" AND NOT TORC_PLANTED)
        # These cases test the checkers, which the other builds do. They stay in their program and skip.
        if(TORC_SANITIZE)
          continue()
        endif()
        set(program ${target}_with_bugs)
        torc_unit_program(${program} ${dir} ${source})
        target_link_libraries(${program} PRIVATE torc_planted)
      endif()
      string(APPEND others ",${cases}")
      torc_unit_test(unit/${dir}/${name}/${kind} ${program} "faults;${kind}" TORC_TEST_CASES_ONLY=${cases})
    endif()
  endforeach()
  torc_unit_test(unit/${dir}/${name} ${target} "${labels}" TORC_TEST_CASES_EXCEPT=${others})
endforeach()

# bench/bench_<name>.c -> program bench_<name>, never part of the tests. `all` compiles it, without linking.
file(GLOB benches CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/bench/bench_*.c)
foreach(source ${benches})
  get_filename_component(name ${source} NAME_WE)
  add_library(${name}_object OBJECT ${source})
  target_link_libraries(${name}_object PRIVATE torc_sim)
  add_executable(${name} EXCLUDE_FROM_ALL $<TARGET_OBJECTS:${name}_object>)
  if(TARGET torc_run)
    target_link_libraries(${name} PRIVATE torc_run)
  endif()
  target_link_libraries(${name} PRIVATE torc_sim torc_load torc_store)
  set_target_properties(${name} PROPERTIES LINKER_LANGUAGE CXX)
endforeach()

# test/fuzz/fuzz_<dir>_<name>.c -> libFuzzer target linked with torc_<dir>. In other builds: a test that runs
# it on each file of test/fuzz/corpus/fuzz_<dir>_<name>.
file(GLOB fuzzers CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/test/fuzz/fuzz_*.c)
foreach(source ${fuzzers})
  get_filename_component(name ${source} NAME_WE)
  string(REGEX REPLACE "^fuzz_([a-z]+)_.*$" "\\1" dir ${name})
  if(TORC_FUZZ)
    set(target ${name})
    add_executable(${target} ${source})
    add_dependencies(fuzzers ${target})
    target_link_options(${target} PRIVATE -fsanitize=fuzzer)
  else()
    set(target unit_${name})
    torc_test_program(${target} ${source} test/fuzz/replay.c)
    add_test(NAME unit/fuzz/${name} COMMAND ${target} ${CMAKE_SOURCE_DIR}/test/fuzz/corpus/${name})
    set_tests_properties(unit/fuzz/${name} PROPERTIES TIMEOUT ${TORC_TEST_TIMEOUT_S}
      ENVIRONMENT "${TORC_TEST_ENVIRONMENT}")
  endif()
  target_include_directories(${target} PRIVATE ${test_includes})
  if(TARGET torc_test_support)
    target_link_libraries(${target} PRIVATE torc_test_support)
  endif()
  torc_tested_library(library ${dir})
  target_link_libraries(${target} PRIVATE ${library})
  set_target_properties(${target} PROPERTIES LINKER_LANGUAGE CXX)
endforeach()

if(EXISTS ${CMAKE_SOURCE_DIR}/deploy/install.cmake)
  include(deploy/install.cmake)
endif()
include(deploy/portable.cmake)
