# Checks the version of the RocksDB whose headers are in ROCKSDB_INCLUDE. rocks_bugs.md says which versions were tested.
set(oldest 7.8)
set(newest 11.8)

file(READ ${ROCKSDB_INCLUDE}/rocksdb/version.h header)
string(REGEX MATCH "#define ROCKSDB_MAJOR ([0-9]+).*#define ROCKSDB_MINOR ([0-9]+)" _ "${header}")
set(version ${CMAKE_MATCH_1}.${CMAKE_MATCH_2})
set(advice "Torc supports ${oldest} to ${newest}. To build with another one, see \"Another RocksDB\" in CONTRIBUTING.md.")
if(version VERSION_LESS oldest)
  message(FATAL_ERROR "RocksDB ${version} is too old. ${advice}")
elseif(version VERSION_GREATER newest)
  message(WARNING "RocksDB ${version} is untested. ${advice}")
endif()
