tideline_library(transport
  SOURCES channel.cpp loopback/loopback.cpp shaped/link.cpp shaped/shaped.cpp tcp/connection.cpp tcp/dial.cpp tcp/resolver.cpp tcp/tcp.cpp
          idle_sockets.cpp tls/connection.cpp tls/listener.cpp tls/session.cpp tls/tls.cpp
  DEPENDS tideline_base tideline_platform tideline_trust tideline_wire Threads::Threads)
tideline_test(transport_conformance_test SOURCES conformance_test.cpp DEPENDS tideline_transport)
tideline_test(transport_test
  SOURCES channel_test.cpp compact_frames_test.cpp dial_test.cpp shaped_test.cpp silence_test.cpp tcp_test.cpp tls_test.cpp
  DEPENDS tideline_transport)
