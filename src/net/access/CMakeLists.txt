tideline_library(access ONCE
  SOURCES account.cpp account_invitation.cpp account_upkeep.cpp node_access.cpp
  DEPENDS tideline_authority tideline_base tideline_platform tideline_transport tideline_trust
  PRIVATE fmt::fmt)
