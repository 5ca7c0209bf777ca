# Everything we take from outside, in one place.

# ONNX Runtime: the user's own, or the pinned one that tools/setup fetches. Before all packages, so that a project that adds this
# tree is told the one command to type.
if(ONNXRUNTIME_ROOT)
  find_path(ORT_INCLUDE onnxruntime_c_api.h REQUIRED NO_DEFAULT_PATH NO_CACHE
            PATHS "${ONNXRUNTIME_ROOT}/include" "${ONNXRUNTIME_ROOT}/include/onnxruntime" "${ONNXRUNTIME_ROOT}/include/onnxruntime/core/session")
  find_library(ORT_LIBRARY NAMES onnxruntime libonnxruntime.so.1 REQUIRED NO_DEFAULT_PATH NO_CACHE
               PATHS "${ONNXRUNTIME_ROOT}" PATH_SUFFIXES lib lib64 "lib/${CMAKE_LIBRARY_ARCHITECTURE}")
  set(ort_licences "${ONNXRUNTIME_ROOT}")
  # 1.24 is the first that tells an unknown rank from a scalar, and which operators an accelerator leaves to the CPU.
  file(STRINGS "${ORT_INCLUDE}/onnxruntime_c_api.h" ort_minor REGEX "^#define ORT_API_VERSION ")
  string(REGEX MATCH "[0-9]+" ort_minor "${ort_minor}")
  if(NOT ort_minor GREATER_EQUAL 24)
    message(FATAL_ERROR "${ONNXRUNTIME_ROOT} has ONNX Runtime 1.${ort_minor}; Tideline needs 1.24 or later. "
                        "With an empty ONNXRUNTIME_ROOT, `make` downloads one.")
  endif()
else()
  if(NOT CMAKE_SIZEOF_VOID_P EQUAL 8 OR NOT CMAKE_SYSTEM_PROCESSOR MATCHES "x86_64|amd64|aarch64|arm64")
    message(FATAL_ERROR "The pinned ONNX Runtime needs a 64-bit system for amd64 or arm64. Use one, or set ONNXRUNTIME_ROOT.")
  endif()
  set(ort_arch x86_64)
  if(CMAKE_SYSTEM_PROCESSOR MATCHES "aarch64|arm64")
    set(ort_arch aarch64)
  endif()
  set(ORT_LIBRARY "${TIDELINE_THIRD_PARTY}/engine/${ort_arch}/libonnxruntime.so.1")
  set(ORT_INCLUDE "${TIDELINE_THIRD_PARTY}/onnxruntime")
  set(ort_licences "${TIDELINE_THIRD_PARTY}/engine/${ort_arch}")
  if(NOT EXISTS "${ORT_LIBRARY}" OR NOT EXISTS "${ORT_INCLUDE}/onnxruntime_c_api.h")
    message(FATAL_ERROR "What Tideline is built with is not there yet. Type this once, then configure again:\n"
                        "  ${PROJECT_SOURCE_DIR}/tools/setup\n"
                        "Or name an ONNX Runtime of your own: -DONNXRUNTIME_ROOT=DIR")
  endif()
endif()
# The engine loads the CUDA provider through this library, which must be beside it. A user's own engine may have none.
cmake_path(REPLACE_FILENAME ORT_LIBRARY libonnxruntime_providers_shared.so OUTPUT_VARIABLE ORT_BRIDGE)
# In the cache, where packaging/deb.py reads them.
set(TIDELINE_ENGINE_LIBRARY "${ORT_LIBRARY}" CACHE INTERNAL "")
set(TIDELINE_ENGINE_LICENCES "${ort_licences}" CACHE INTERNAL "")
add_library(onnxruntime SHARED IMPORTED)
set_target_properties(onnxruntime PROPERTIES IMPORTED_LOCATION "${ORT_LIBRARY}" INTERFACE_INCLUDE_DIRECTORIES "${ORT_INCLUDE}")

find_package(Threads REQUIRED)
find_package(OpenSSL 3 REQUIRED)
find_package(ZLIB REQUIRED)
find_package(Protobuf 3.15 REQUIRED)
find_program(TIDELINE_PROTOC protoc REQUIRED)
find_package(yaml-cpp REQUIRED)
find_package(spdlog REQUIRED)
find_package(fmt REQUIRED)
find_package(nlohmann_json 3.11 REQUIRED)
find_package(CLI11 REQUIRED)
if(TIDELINE_TESTS)
  find_package(GTest REQUIRED)
  find_package(rapidcheck REQUIRED)
endif()

# The onnx.proto classes of libonnx-dev: for reading, cutting and writing models, never for running them.
find_library(ONNX_PROTO_LIBRARY onnx_proto REQUIRED)
add_library(onnx_proto INTERFACE)
target_compile_definitions(onnx_proto INTERFACE ONNX_NAMESPACE=onnx ONNX_ML=1)
target_link_libraries(onnx_proto INTERFACE "${ONNX_PROTO_LIBRARY}" protobuf::libprotobuf)

# Images and their metadata. The JPEG library must be libjpeg-turbo; tests write their files with its other interface.
find_package(JPEG REQUIRED)
find_package(PNG 1.6.31 REQUIRED)
find_library(EXIF_LIBRARY exif REQUIRED)
add_library(exif INTERFACE)
target_link_libraries(exif INTERFACE "${EXIF_LIBRARY}")
if(TIDELINE_TESTS)
  find_library(TURBOJPEG_LIBRARY turbojpeg REQUIRED)
  add_library(turbojpeg INTERFACE)
  target_link_libraries(turbojpeg INTERFACE "${TURBOJPEG_LIBRARY}")
endif()

# CRC-32C of frames and stored records.
find_library(ISAL_LIBRARY isal REQUIRED)
add_library(isal INTERFACE)
target_link_libraries(isal INTERFACE "${ISAL_LIBRARY}")

# Sound: Fourier transforms of features, and sample rate conversion.
find_path(KISSFFT_INCLUDE kiss_fftr.h PATH_SUFFIXES kissfft REQUIRED)
find_library(KISSFFT_LIBRARY kissfft-float REQUIRED)
add_library(kissfft INTERFACE)
target_include_directories(kissfft SYSTEM INTERFACE "${KISSFFT_INCLUDE}")
target_link_libraries(kissfft INTERFACE "${KISSFFT_LIBRARY}")
find_library(SOXR_LIBRARY soxr REQUIRED)
add_library(soxr INTERFACE)
target_link_libraries(soxr INTERFACE "${SOXR_LIBRARY}")

# Characters of UTF-8: headers only.
find_path(UTFCPP_INCLUDE utf8cpp/utf8/unchecked.h REQUIRED)
add_library(utfcpp INTERFACE)
target_include_directories(utfcpp SYSTEM INTERFACE "${UTFCPP_INCLUDE}")

# The times of sensor readings: patterns, and the system's zone database.
find_library(CCTZ_LIBRARY cctz REQUIRED)
add_library(cctz INTERFACE)
target_link_libraries(cctz INTERFACE "${CCTZ_LIBRARY}")

# Coordinator state, event spools and the results that a node stores.
find_library(SQLITE3_LIBRARY sqlite3 REQUIRED)
add_library(sqlite3 INTERFACE)
target_link_libraries(sqlite3 INTERFACE "${SQLITE3_LIBRARY}")
find_library(SQLITECPP_LIBRARY SQLiteCpp REQUIRED)
add_library(sqlitecpp INTERFACE)
target_link_libraries(sqlitecpp INTERFACE "${SQLITECPP_LIBRARY}" sqlite3)

# The HTTP server: headers only (Asio and Beast).
find_path(BOOST_INCLUDE boost/beast/http.hpp REQUIRED)
add_library(beast INTERFACE)
target_include_directories(beast SYSTEM INTERFACE "${BOOST_INCLUDE}")

# Linear algebra for model compression: headers only, and only those under the MPL.
find_path(EIGEN_INCLUDE Eigen/Core PATH_SUFFIXES eigen3 REQUIRED)
add_library(eigen INTERFACE)
target_include_directories(eigen SYSTEM INTERFACE "${EIGEN_INCLUDE}")
target_compile_definitions(eigen INTERFACE EIGEN_MPL2_ONLY)

# Password hashes of HTTP logins (libxcrypt).
find_library(CRYPT_LIBRARY crypt REQUIRED)
add_library(libcrypt INTERFACE)
target_link_libraries(libcrypt INTERFACE "${CRYPT_LIBRARY}")

# Answers to an MQTT broker.
find_library(MOSQUITTO_LIBRARY mosquitto REQUIRED)
add_library(mosquitto INTERFACE)
target_link_libraries(mosquitto INTERFACE "${MOSQUITTO_LIBRARY}")

# Frigate's detector protocol.
find_library(ZMQ_LIBRARY zmq REQUIRED)
add_library(zmq INTERFACE)
target_link_libraries(zmq INTERFACE "${ZMQ_LIBRARY}")

# Answers to an HTTP server.
find_library(CURL_LIBRARY curl REQUIRED)
add_library(curl INTERFACE)
target_link_libraries(curl INTERFACE "${CURL_LIBRARY}")

# Video and sound, for tideline-camera only: FFmpeg's libraries bring a hundred others.
find_package(PkgConfig)
set(ffmpeg_found OFF)
if(PkgConfig_FOUND)
  pkg_check_modules(FFMPEG IMPORTED_TARGET libavformat>=59 libavcodec>=59.24 libswscale libavutil alsa)
  set(ffmpeg_found ${FFMPEG_FOUND})
endif()
if(ffmpeg_found AND NOT TIDELINE_FUZZ)
  set(cameras_default ON)
else()
  set(cameras_default OFF)
endif()
option(TIDELINE_CAMERAS "Build tideline-camera, which reads cameras (FFmpeg)" ${cameras_default})
if(TIDELINE_CAMERAS)
  if(NOT ffmpeg_found)
    message(FATAL_ERROR "TIDELINE_CAMERAS is on, but FFmpeg's and ALSA's libraries were not found: run `tools/setup`, or turn TIDELINE_CAMERAS off")
  endif()
  add_library(ffmpeg ALIAS PkgConfig::FFMPEG)
endif()

# What a codec's numbers may be followed by.
foreach(name lz4 zstd)
  string(TOUPPER ${name} upper)
  find_library(${upper}_LIBRARY ${name} REQUIRED)
  add_library(${name} INTERFACE)
  target_link_libraries(${name} INTERFACE "${${upper}_LIBRARY}")
endforeach()

# libtorch, for training only; Debian's libtorch-dev or a user's own. Nothing but train/engine links it: it brings hundreds of
# shared libraries, which neither the planner's program nor a device's daemon should load. Its own CMake package also looks for
# what only its builders need, so library and headers are found here.
set(TORCH_ROOT "" CACHE PATH "A user's own libtorch (include/ and lib/); empty: Debian's")
find_path(TORCH_INCLUDE ATen/ATen.h NO_CACHE HINTS "${TORCH_ROOT}/include")
find_library(TORCH_CPU_LIBRARY torch_cpu NO_CACHE HINTS "${TORCH_ROOT}/lib")
find_library(C10_LIBRARY c10 NO_CACHE HINTS "${TORCH_ROOT}/lib")
if(TORCH_INCLUDE AND TORCH_CPU_LIBRARY AND C10_LIBRARY)
  set(torch_found ON)
else()
  set(torch_found OFF)
endif()
# Off by default where sanitizers watch: libtorch is not built with them, and its globals would be reported.
if(torch_found AND NOT TIDELINE_SANITIZE AND NOT TIDELINE_FUZZ)
  set(train_default ON)
else()
  set(train_default OFF)
endif()
option(TIDELINE_TRAIN "Build training (libtorch)" ${train_default})
if(TIDELINE_TRAIN)
  if(NOT torch_found)
    message(FATAL_ERROR "TIDELINE_TRAIN is on, but libtorch was not found: run `tools/setup train`, set TORCH_ROOT, or turn TIDELINE_TRAIN off")
  endif()
  add_library(torch INTERFACE)
  target_include_directories(torch SYSTEM INTERFACE "${TORCH_INCLUDE}")
  target_link_libraries(torch INTERFACE "${TORCH_CPU_LIBRARY}" "${C10_LIBRARY}")
endif()
