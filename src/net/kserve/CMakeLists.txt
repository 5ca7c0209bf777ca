# The Open Inference Protocol (KServe v2) over HTTP, with Triton's binary tensor extension: routes, requests and responses.
tideline_library(kserve
  SOURCES content_encoding.cpp datatype.cpp infer_request.cpp json_reader.cpp responses.cpp route.cpp statistics.cpp
          tensor_json.cpp
  DEPENDS tideline_base tideline_http tideline_tensor
  PRIVATE tideline_platform fmt::fmt nlohmann_json::nlohmann_json ZLIB::ZLIB)
