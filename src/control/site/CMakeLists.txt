# A site folder: its settings, secrets and certificates, the node on this machine, and invitations of further machines.
tideline_library(site ONCE
  SOURCES encoding_migration.cpp folder.cpp folder_edit.cpp host.cpp identity.cpp invitation_ledger.cpp invitations.cpp members.cpp
          owner.cpp reception.cpp roster.cpp start_options.cpp yaml_lists.cpp
  DEPENDS tideline_access tideline_authority tideline_base tideline_cluster tideline_fleet tideline_platform
  PRIVATE tideline_camera tideline_client tideline_health tideline_local tideline_sinks tideline_transport tideline_yaml_edit
          fmt::fmt nlohmann_json::nlohmann_json)
