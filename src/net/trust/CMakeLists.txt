tideline_library(trust ONCE
  SOURCES certificate.cpp credentials.cpp identity.cpp openssl.cpp policy.cpp revocations.cpp standing.cpp
  DEPENDS tideline_base tideline_metrics tideline_platform OpenSSL::SSL)
