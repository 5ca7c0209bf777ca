tideline_library(train_server
  SOURCES greeters.cpp namespaces.cpp range_server.cpp server_calls.cpp shard.cpp
  DEPENDS tideline_base tideline_train_job tideline_train_exchange tideline_train_protocol tideline_train_strategy tideline_transport
  PRIVATE fmt::fmt)
tideline_test(train_server_test SOURCES shard_test.cpp range_server_test.cpp DEPENDS tideline_train_server)
