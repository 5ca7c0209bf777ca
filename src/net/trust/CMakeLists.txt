tideline_library(trust ONCE
  SOURCES certificate.cpp credentials.cpp identity.cpp openssl.cpp policy.cpp
  DEPENDS tideline_base tideline_platform OpenSSL::SSL)
