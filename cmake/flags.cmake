# Flags of our own code only: they hang on an INTERFACE target, so that nothing leaks to users of the library.
add_library(tideline_flags INTERFACE)
target_compile_options(tideline_flags INTERFACE -Wall -Wextra -Wpedantic -Wshadow -Wnon-virtual-dtor -Wconversion
                                                -Wno-sign-conversion -Wno-missing-field-initializers)
target_include_directories(tideline_flags INTERFACE "${PROJECT_SOURCE_DIR}/src")
# Whoever embeds the library may do so in a plug-in, that is in a shared library. Programs and the precompiled header are compiled
# alike; functions are inlined all the same, since nobody replaces ours at run time.
target_compile_options(tideline_flags INTERFACE -fPIC $<$<CXX_COMPILER_ID:GNU>:-fno-semantic-interposition>)
# GCC collects its garbage from 30 MB on, which takes some percent of its time; from half a gigabyte on is soon enough.
target_compile_options(tideline_flags INTERFACE $<$<CXX_COMPILER_ID:GNU>:--param=ggc-min-heapsize=524288>)
# Without a time stamp, clang's precompiled header is the same in every build, so ccache can reuse what was compiled with it.
target_compile_options(tideline_flags INTERFACE "$<$<CXX_COMPILER_ID:Clang>:SHELL:-Xclang -fno-pch-timestamp>")
# It would report what Debian's libraries use of the deprecated parts of the standard.
target_compile_options(tideline_flags INTERFACE $<$<CXX_COMPILER_ID:Clang>:-Wno-deprecated-declarations>)
# A libstdc++ that was configured for a glibc before 2.30, as conda-forge's is, converts every deadline to the wall clock. A wait
# without a deadline then overflows and spins, and other waits follow the clock's steps.
target_compile_definitions(tideline_flags INTERFACE _GLIBCXX_USE_PTHREAD_COND_CLOCKWAIT=1 _GLIBCXX_USE_PTHREAD_MUTEX_CLOCKLOCK=1
                                                    _GLIBCXX_USE_PTHREAD_RWLOCK_CLOCKLOCK=1)
# mold links the many test programs in a fraction of the time. Packages and embedders keep the system's linker.
if(NOT TIDELINE_OPTIMISE STREQUAL "all")
  include(CheckLinkerFlag)
  check_linker_flag(CXX -fuse-ld=mold TIDELINE_HAS_MOLD)
  target_link_options(tideline_flags INTERFACE $<$<BOOL:${TIDELINE_HAS_MOLD}>:-fuse-ld=mold>)
endif()
if(TIDELINE_WERROR)
  target_compile_options(tideline_flags INTERFACE -Werror)
endif()
if(TIDELINE_SANITIZE)
  target_compile_options(tideline_flags INTERFACE -fsanitize=${TIDELINE_SANITIZE} -fno-omit-frame-pointer
                         -fno-sanitize-recover=undefined $<$<CXX_COMPILER_ID:GNU>:-fno-var-tracking>)
  target_link_options(tideline_flags INTERFACE -fsanitize=${TIDELINE_SANITIZE})
endif()
if(TIDELINE_FUZZ)
  # Coverage for every library; the fuzz targets add the driver.
  target_compile_options(tideline_flags INTERFACE -fsanitize=fuzzer-no-link,address,undefined
                         -fno-sanitize-recover=undefined -fno-omit-frame-pointer)
  target_link_options(tideline_flags INTERFACE -fsanitize=address,undefined)
endif()
# For a test with its own operator new, which clang's ThreadSanitizer also defines.
function(tideline_replaces_new target)
  if(TARGET ${target} AND TIDELINE_SANITIZE STREQUAL "thread")
    target_link_options(${target} PRIVATE $<$<CXX_COMPILER_ID:Clang>:-fno-sanitize-link-c++-runtime>)
  endif()
endfunction()
