# `cmake --install`: FHS paths under the prefix, all of them below DESTDIR when it is set.
# Configuration goes to /etc for the usual prefixes, and one that is there already keeps its contents.
include(GNUInstallDirs)

foreach(program torcd torc)
  if(TARGET ${program})
    install(TARGETS ${program} RUNTIME DESTINATION ${CMAKE_INSTALL_BINDIR})
    target_link_options(${program} PRIVATE -Wl,-Map=${program}.map) # for tools/licenses
  endif()
endforeach()

install(FILES deploy/torcd.1 deploy/torc.1 DESTINATION ${CMAKE_INSTALL_MANDIR}/man1)

if(EXISTS ${CMAKE_SOURCE_DIR}/deploy/torc.bash-completion)
  install(FILES deploy/torc.bash-completion
    DESTINATION ${CMAKE_INSTALL_DATADIR}/bash-completion/completions RENAME torc)
endif()

install(FILES deploy/torc.sysusers DESTINATION lib/sysusers.d RENAME torc.conf)

install(FILES LICENSE DESTINATION ${CMAKE_INSTALL_DOCDIR})
install(FILES deploy/prometheus/torc.rules.yaml deploy/grafana/torc.json DESTINATION ${CMAKE_INSTALL_DOCDIR})
install(DIRECTORY deploy/helm deploy/kubernetes deploy/local DESTINATION ${CMAKE_INSTALL_DOCDIR})
install(DIRECTORY docs/ DESTINATION ${CMAKE_INSTALL_DOCDIR} FILES_MATCHING PATTERN "*.md" PATTERN "*.svg" PATTERN "*.png" PATTERN "*.csv")

# What names paths is written at the installation: its prefix may be another than that of the build.
install(CODE "
  set(deploy \"${CMAKE_SOURCE_DIR}/deploy\")
  set(unit \"${CMAKE_BINARY_DIR}/torcd.service\")
  set(build \"${CMAKE_BINARY_DIR}\")
  set(ENV{SYSROOT} \"${CMAKE_SYSROOT}\") # for tools/licenses
  set(doc \"${CMAKE_INSTALL_DOCDIR}\")
  set(bin \"${CMAKE_INSTALL_BINDIR}\")
  set(etc \"${CMAKE_INSTALL_SYSCONFDIR}\")")
install(CODE [[
  get_filename_component(CMAKE_INSTALL_FULL_BINDIR "${bin}" ABSOLUTE BASE_DIR "${CMAKE_INSTALL_PREFIX}")
  if(CMAKE_INSTALL_PREFIX MATCHES "^/usr(/local)?/?$" AND etc MATCHES "^etc$")
    set(etc /etc)
  endif()
  get_filename_component(CMAKE_INSTALL_FULL_SYSCONFDIR "${etc}" ABSOLUTE BASE_DIR "${CMAKE_INSTALL_PREFIX}")
  configure_file("${deploy}/torcd.service.in" "${unit}" @ONLY)
  file(INSTALL "${unit}" DESTINATION "${CMAKE_INSTALL_PREFIX}/lib/systemd/system")

  # The manual is installed beside the changelog, not in docs/.
  file(READ "${deploy}/../CHANGELOG.md" changelog)
  string(REPLACE "](docs/" "](" changelog "${changelog}")
  file(WRITE "${build}/changelog.installed" "${changelog}")
  get_filename_component(manual "${doc}" ABSOLUTE BASE_DIR "${CMAKE_INSTALL_PREFIX}/")
  file(INSTALL DESTINATION "${manual}" TYPE FILE RENAME CHANGELOG.md FILES "${build}/changelog.installed")
  file(REMOVE "${build}/changelog.installed") # under sudo it belongs to root

  # A library that is not from a Debian package has no known licence file, and must not stop a local installation.
  set(licenses "${manual}/licenses")
  message(STATUS "Installing: $ENV{DESTDIR}${licenses}")
  execute_process(COMMAND "${deploy}/../tools/licenses" "$ENV{DESTDIR}${licenses}" "${build}/torcd.map" "${build}/torc.map"
    RESULT_VARIABLE status)
  get_filename_component(staged "$ENV{DESTDIR}${licenses}" ABSOLUTE)
  file(GLOB_RECURSE texts RELATIVE "${staged}" "${staged}/*")
  list(TRANSFORM texts PREPEND "${licenses}/")
  list(APPEND CMAKE_INSTALL_MANIFEST_FILES ${texts})
  if(NOT status EQUAL 0)
    message(WARNING "Add the missing licences to ${licenses} before you distribute these programs.")
  endif()

  set(conf "$ENV{DESTDIR}${CMAKE_INSTALL_FULL_SYSCONFDIR}/torc/torc.conf")
  if(EXISTS "${conf}")
    message(STATUS "Keeping the settings in: ${conf}")
  else()
    file(INSTALL "${deploy}/torc.conf" DESTINATION "${CMAKE_INSTALL_FULL_SYSCONFDIR}/torc" PERMISSIONS OWNER_READ OWNER_WRITE GROUP_READ)
  endif()
  # The file holds the password. It goes to the service's group, as in debian/torc.postinst.
  if("$ENV{DESTDIR}" STREQUAL "")
    execute_process(COMMAND find -H "${conf}" "(" -gid 0 -o -perm -o=r ")" OUTPUT_VARIABLE found)
    if(found)
      execute_process(COMMAND sh -c "chgrp torc \"$0\" && chmod g=r,o= \"$0\"" "${conf}" RESULT_VARIABLE status ERROR_QUIET)
      if(NOT status EQUAL 0)
        message(STATUS "For the service, run as root: systemd-sysusers && chgrp torc ${conf} && chmod 640 ${conf}")
      endif()
    endif()
  endif()]])
