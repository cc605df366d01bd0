# The internal functions of ROCKSDB_STATIC that Torc wraps -> ROCKSDB_WRAPS, options for the linker.
#
# --wrap redirects only undefined references, and the linker says nothing if there are none: when a signature has changed, or a
# function has moved into its caller's file. So each wrap names an object of the library that must have such a reference.
# Given that, a wrap without a wrapper fails to link, and so does a wrapper without a wrap.
set(references ${CMAKE_BINARY_DIR}/rocksdb_references.txt)
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${ROCKSDB_STATIC})
execute_process(COMMAND ${CMAKE_NM} --print-file-name --undefined-only ${ROCKSDB_STATIC}
  OUTPUT_FILE ${references} ERROR_QUIET COMMAND_ERROR_IS_FATAL ANY)

# rocksdb_wrap(CALLER SYMBOL...): wraps the first of the symbols that the object CALLER refers to, and sets `wrapped` to it.
function(rocksdb_wrap caller)
  foreach(symbol ${ARGN})
    execute_process(COMMAND grep -qE ":${caller}(.cc)?.o: +U ${symbol}$" ${references} RESULT_VARIABLE status)
    if(status EQUAL 0)
      set(ROCKSDB_WRAPS ${ROCKSDB_WRAPS} -Wl,--wrap=${symbol} PARENT_SCOPE)
      set(wrapped ${symbol} PARENT_SCOPE)
      return()
    endif()
  endforeach()
  message(FATAL_ERROR "This RocksDB is not supported: see src/runtime/rocks/rocks_bugs.md. "
    "In ${ROCKSDB_STATIC}, ${caller} has no call that can be wrapped to ${ARGN}")
endfunction()

set(std_string NSt7__cxx1112basic_stringIcSt11char_traitsIcESaIcEEE)

# rocks_errors.cc
rocksdb_wrap(block_based_table_reader _ZN7rocksdb12BlockFetcher17ReadBlockContentsEv)
rocksdb_wrap(table_cache _ZN7rocksdb24NewErrorInternalIteratorINS_5SliceEEEPNS_20InternalIteratorBaseIT_EERKNS_6StatusEPNS_5ArenaE)

# rocks_blobs.cc
rocksdb_wrap(compaction_iterator _ZN7rocksdb15BlobFileBuilder3AddERKNS_5SliceES3_P${std_string})
rocksdb_wrap(version_set
  _ZN7rocksdb10BlobSource7GetBlobERKNS_11ReadOptionsERKNS_5SliceEmmmmNS_15CompressionTypeEPNS_18FilePrefetchBufferEPNS_13PinnableSliceEPm)

# rocks_heal.cc
rocksdb_wrap(external_sst_file_ingestion_job
  _ZN7rocksdb7Version24OverlapWithLevelIteratorERKNS_11ReadOptionsERKNS_11FileOptionsERKNS_5SliceES9_iPb)
rocksdb_wrap(block_fetcher
  _ZN7rocksdb19VerifyBlockChecksumENS_12ChecksumTypeEPKcmRK${std_string}m          # 7.8
  _ZN7rocksdb19VerifyBlockChecksumERKNS_6FooterEPKcmRK${std_string}m               # 9.10
  _ZN7rocksdb19VerifyBlockChecksumERKNS_6FooterEPKcmRK${std_string}mNS_9BlockTypeE) # 11.8
set(signature VERIFY="${wrapped}")
if(wrapped MATCHES Footer)
  list(APPEND signature VERIFY_TAKES_FOOTER)
endif()
if(wrapped MATCHES BlockType)
  list(APPEND signature VERIFY_TAKES_BLOCK_TYPE)
endif()
set_property(SOURCE src/runtime/rocks/rocks_heal.cc PROPERTY COMPILE_DEFINITIONS ${signature})

# rocks_purge.cc, only for a library that has the assertion which the wrapper avoids
set(add_ranges
  _ZN7rocksdb17CompactionOutputs12AddRangeDelsEPKNS_5SliceES3_RNS_24CompactionIterationStatsEbRKNS_21InternalKeyComparatorEmRS2_RK${std_string})
execute_process(COMMAND grep -qF "smallest_ikey_seqnum == 0" ${ROCKSDB_STATIC} RESULT_VARIABLE status)
if(status EQUAL 0)
  rocksdb_wrap(compaction_job ${add_ranges})
  set_property(SOURCE src/runtime/rocks/rocks_purge.cc PROPERTY COMPILE_DEFINITIONS ADD_RANGES="${add_ranges}")
endif()
