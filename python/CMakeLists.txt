# The wheel's own parts (pyproject.toml). It is installed into the package's folder: the module, bin/, lib/ and share/.
find_package(Python 3.14 REQUIRED COMPONENTS Interpreter Development.Module)
find_package(nanobind CONFIG REQUIRED)

# With nanobind's backend as a separate package, the module needs only the stable ABI, so one wheel fits later Pythons too.
nanobind_add_module(_native BACKEND_MODULE nanobind_backend NB_SUPPRESS_WARNINGS PROTECT_STACK
  native/module.cpp native/request_stream.cpp)
target_link_libraries(_native PRIVATE tideline_flags tideline_api tideline_choose tideline_hub tideline_load tideline_model
                                      tideline_version fmt::fmt nlohmann_json::nlohmann_json)
# Other modules in the process, such as onnx and onnxruntime, must not see our symbols.
target_link_options(_native PRIVATE -Wl,--exclude-libs,ALL -Wl,--disable-new-dtags)
set_target_properties(_native PROPERTIES INSTALL_RPATH "$ORIGIN/lib")

add_custom_target(tideline_wheel)
add_dependencies(tideline_wheel _native tideline)
if(TARGET tideline-camera)
  add_dependencies(tideline_wheel tideline-camera)
endif()

file(GLOB nanobind_distribution "${nanobind_DIR}/../../nanobind-*.dist-info")
install(TARGETS _native LIBRARY DESTINATION . COMPONENT python)
# Of the shared libraries only the engine comes along; packaging/portable_wheel.py adds the others for a release.
install(FILES "${ORT_BRIDGE}" DESTINATION lib COMPONENT python OPTIONAL)
install(CODE "
  file(INSTALL \"${ORT_LIBRARY}\" DESTINATION \"\${CMAKE_INSTALL_PREFIX}/lib\" FOLLOW_SYMLINK_CHAIN)
  execute_process(COMMAND \"${PROJECT_SOURCE_DIR}/packaging/licences.py\"
                          \"\${CMAKE_INSTALL_PREFIX}/share/doc/tideline/third-party\"
                          --engine \"${TIDELINE_ENGINE_LICENCES}\" --python-packages \"${nanobind_distribution}\"
                  COMMAND_ERROR_IS_FATAL ANY)" COMPONENT python)
