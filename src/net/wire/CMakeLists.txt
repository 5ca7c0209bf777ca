tideline_library(wire SOURCES codec.cpp compact_frame.cpp crc32c.cpp frame.cpp link_messages.cpp messages.cpp piece_messages.cpp private_messages.cpp reserve.cpp stored_messages.cpp stream_changes.cpp stream_messages.cpp DEPENDS tideline_endpoints tideline_base tideline_tensor tideline_codec PRIVATE isal)
tideline_test(wire_messages_test SOURCES messages_test.cpp DEPENDS tideline_wire)
