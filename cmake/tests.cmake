# Registers tests, each in one of two tiers. `make test` builds the target quick_tests and runs the tests labelled `quick`;
# `make test-rest` runs all others. The labels unit, agree, golden and compat put a test into the quick tier, and the keywords QUICK
# and REST override that. A quick test may use only what `tools/setup test` installs, so neither libtorch nor a browser.
set(tideline_test_environment "TIDELINE_BINARY=${PROJECT_BINARY_DIR}/bin/tideline" "TIDELINE_SOURCE_DIR=${PROJECT_SOURCE_DIR}"
                              "TIDELINE_THIRD_PARTY=${TIDELINE_THIRD_PARTY}" RC_PARAMS=seed=2018
                              "XDG_STATE_HOME=${PROJECT_BINARY_DIR}/test-state")
# Python tests, and the scripts that any test starts, use the environment that tools/setup makes from tests/requirements.txt.
set(tideline_test_python "${TIDELINE_THIRD_PARTY}/python/bin")
set(tideline_test_path "PATH=path_list_prepend:${tideline_test_python}")
# In seconds. It only ends a test that hangs, so it is far above what a slow and busy machine needs.
set(tideline_test_timeout 900)
if(TIDELINE_SANITIZE)
  set(tideline_test_timeout 1800)
endif()
if(TIDELINE_TESTS)
  add_custom_target(quick_tests)
  set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS "${PROJECT_SOURCE_DIR}/tests/serial.txt")
  file(STRINGS "${PROJECT_SOURCE_DIR}/tests/serial.txt" tideline_serial_tests REGEX "^[^#]")
endif()

# Sets `labels` to the given ones and the tier's.
function(tideline_test_labels given is_quick is_rest)
  if(NOT is_rest AND (is_quick OR given MATCHES "^(unit|agree|golden|compat)(;|$)"))
    list(APPEND given quick)
  endif()
  set(labels "${given}" PARENT_SCOPE)
endfunction()

# tideline_test(NAME SOURCES... DEPENDS... [LABEL unit] [QUICK | REST] [WHOLE]): one GoogleTest binary, each of its cases a test of
# its own. WHOLE runs it as one test, for cases that share expensive set-up.
function(tideline_test name)
  if(NOT TIDELINE_TESTS)
    return()
  endif()
  cmake_parse_arguments(ARG "WHOLE;QUICK;REST" "LABEL" "SOURCES;DEPENDS" ${ARGN})
  if(NOT ARG_LABEL)
    set(ARG_LABEL unit)
  endif()
  add_executable(${name} ${ARG_SOURCES})
  # tools/sanitize runs no other program, so those are built only by name.
  if(TIDELINE_SANITIZE AND NOT ARG_LABEL STREQUAL "unit")
    set_target_properties(${name} PROPERTIES EXCLUDE_FROM_ALL ON)
  endif()
  target_link_libraries(${name} PRIVATE tideline_flags ${ARG_DEPENDS} fmt::fmt GTest::gtest GTest::gmock GTest::gtest_main)
  target_compile_options(${name} PRIVATE ${TIDELINE_ONCE_OPTIONS})
  tideline_use_precompiled(${name} tideline_test_pch)
  tideline_use_unity(${name})
  tideline_test_labels(${ARG_LABEL} ${ARG_QUICK} ${ARG_REST})
  if(quick IN_LIST labels)
    add_dependencies(quick_tests ${name})
  endif()
  if(ARG_WHOLE)
    add_test(NAME ${name} COMMAND ${name})
    set_tests_properties(${name} PROPERTIES LABELS "${labels}" TIMEOUT ${tideline_test_timeout}
                                            ENVIRONMENT "${tideline_test_environment}" ENVIRONMENT_MODIFICATION "${tideline_test_path}")
    return()
  endif()
  gtest_discover_tests(${name} TEST_PREFIX "${name}." NO_PRETTY_VALUES DISCOVERY_MODE PRE_TEST
                       DISCOVERY_TIMEOUT ${tideline_test_timeout} PROPERTIES TIMEOUT ${tideline_test_timeout})
  # A list among those PROPERTIES would lose all but its first entry, so lists are set by a script that ctest reads. ctest ignores
  # the names of tests that do not exist; NAME_NOT_BUILT is the failing test that stands for a missing binary.
  set(script "${CMAKE_CURRENT_BINARY_DIR}/${name}_environment.cmake")
  file(WRITE "${script}" "set_tests_properties(${name}_NOT_BUILT \${${name}_TESTS} PROPERTIES LABELS \"${labels}\"\n"
                         "                     ENVIRONMENT \"${tideline_test_environment}\"\n"
                         "                     ENVIRONMENT_MODIFICATION \"${tideline_test_path}\")\n")
  foreach(test IN LISTS tideline_serial_tests)
    file(APPEND "${script}" "set_tests_properties(${name}.${test} PROPERTIES RUN_SERIAL TRUE)\n")
  endforeach()
  set_property(DIRECTORY APPEND PROPERTY TEST_INCLUDE_FILES "${script}")
endfunction()

# tideline_python_program(NAME SCRIPT [ARGUMENTS...] [LABEL e2e...] [QUICK | REST] [PROPERTIES...]): one run of a script.
function(tideline_python_program name script)
  cmake_parse_arguments(ARG "QUICK;REST" "" "ARGUMENTS;LABEL;PROPERTIES" ${ARGN})
  if(NOT ARG_LABEL)
    set(ARG_LABEL e2e)
  endif()
  if(name IN_LIST tideline_serial_tests)
    list(APPEND ARG_PROPERTIES RUN_SERIAL TRUE)
  endif()
  tideline_test_labels("${ARG_LABEL}" ${ARG_QUICK} ${ARG_REST})
  add_test(NAME ${name} COMMAND "${tideline_test_python}/python" -B -u "${CMAKE_CURRENT_SOURCE_DIR}/${script}" ${ARG_ARGUMENTS})
  set_tests_properties(${name} PROPERTIES LABELS "${labels}" TIMEOUT ${tideline_test_timeout}
                                          ENVIRONMENT "${tideline_test_environment}" ENVIRONMENT_MODIFICATION "${tideline_test_path}"
                                          ${ARG_PROPERTIES})
endfunction()

# Sets `classes` to the top-level classes of a Python file that have test methods, their own or those of a base class in that file,
# and `methods_CLASS` to these methods.
function(tideline_python_classes path)
  set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS "${path}")
  file(READ "${path}" text)
  string(REGEX MATCHALL "\n(class [A-Za-z0-9_]+(\\([A-Za-z0-9_., \n]*)?|    (async )?def test[A-Za-z0-9_]*\\()" lines "\n${text}")
  set(found "")
  foreach(line IN LISTS lines)
    string(REGEX MATCHALL "[A-Za-z0-9_.]+" words "${line}")
    if(line MATCHES "^\nclass")
      list(POP_FRONT words keyword class)
      foreach(base IN LISTS words)
        list(APPEND methods_${class} ${methods_${base}})
      endforeach()
    else()
      list(POP_BACK words method)
      list(APPEND methods_${class} ${method})
    endif()
    if(methods_${class})
      list(APPEND found ${class})
      list(REMOVE_DUPLICATES methods_${class})
      set(methods_${class} ${methods_${class}} PARENT_SCOPE)
    endif()
  endforeach()
  if(NOT found)
    message(FATAL_ERROR "${path} has no class with test methods; register it with tideline_python_program")
  endif()
  list(REMOVE_DUPLICATES found)
  set(classes ${found} PARENT_SCOPE)
endfunction()

# tideline_python_test(NAME SCRIPT [options as above] [REST_CLASSES...] [TRAINING_CLASSES...]): a test NAME.CLASS for each class of
# a unittest script. A method that tests/serial.txt names becomes a test of its own. REST_CLASSES are in the second tier. So are
# TRAINING_CLASSES, which need tideline-train and are left out without it.
function(tideline_python_test name script)
  cmake_parse_arguments(FILE "" "" "REST_CLASSES;TRAINING_CLASSES" ${ARGN})
  tideline_python_classes("${CMAKE_CURRENT_SOURCE_DIR}/${script}")
  foreach(class IN LISTS FILE_REST_CLASSES FILE_TRAINING_CLASSES)
    if(NOT class IN_LIST classes)
      message(FATAL_ERROR "${script} has no test class ${class}")
    endif()
  endforeach()
  if(NOT TIDELINE_TRAIN)
    list(REMOVE_ITEM classes ${FILE_TRAINING_CLASSES})
  endif()
  foreach(class IN LISTS classes)
    set(options ${FILE_UNPARSED_ARGUMENTS})
    if(class IN_LIST FILE_REST_CLASSES OR class IN_LIST FILE_TRAINING_CLASSES)
      list(APPEND options REST)
    endif()
    list(TRANSFORM methods_${class} PREPEND ${class}. OUTPUT_VARIABLE cases)
    set(others ${cases})
    foreach(case IN LISTS cases)
      if(${name}.${case} IN_LIST tideline_serial_tests)
        tideline_python_program(${name}.${case} ${script} ${options} ARGUMENTS ${case})
        list(REMOVE_ITEM others ${case})
      endif()
    endforeach()
    if(others STREQUAL cases)
      tideline_python_program(${name}.${class} ${script} ${options} ARGUMENTS ${class})
    elseif(others)
      tideline_python_program(${name}.${class} ${script} ${options} ARGUMENTS ${others})
    endif()
  endforeach()
endfunction()
