# A client of the Kubernetes API: requests, cached lists that follow a watch, and elections by Lease.
tideline_library(kube ONCE
  SOURCES client.cpp credentials.cpp election.cpp informer.cpp objects.cpp
  DEPENDS tideline_base tideline_http_client tideline_platform nlohmann_json::nlohmann_json
  PRIVATE fmt::fmt Threads::Threads)
tideline_test(kube_test SOURCES kube_test.cpp DEPENDS tideline_kube tideline_http)
