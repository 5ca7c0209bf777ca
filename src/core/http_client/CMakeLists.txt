# The HTTP client of cameras, sinks, the model hub and Kubernetes. The only folder that includes libcurl.
tideline_library(http_client
  SOURCES client.cpp downloader.cpp retry.cpp url.cpp
  DEPENDS tideline_base
  PRIVATE tideline_platform curl fmt::fmt)
