tideline_library(trust ONCE
  SOURCES identity.cpp
  DEPENDS tideline_base tideline_platform OpenSSL::SSL)
