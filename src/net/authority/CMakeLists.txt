tideline_library(authority ONCE
  SOURCES authority.cpp folder.cpp ledger.cpp signing.cpp token.cpp
  DEPENDS tideline_base tideline_platform tideline_trust
  PRIVATE tideline_sqlite fmt::fmt)
