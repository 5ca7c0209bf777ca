# Where answers go: files, commands, pictures, brokers and HTTP servers.
tideline_library(answers ONCE
  SOURCES answer_sink.cpp event_filter.cpp http_address.cpp line_sinks.cpp marked_picture.cpp mqtt_sink.cpp outlet.cpp picture_sink.cpp
          post_sink.cpp spool.cpp task_states.cpp
  DEPENDS tideline_base tideline_platform tideline_image
  PRIVATE curl mosquitto sqlite3 fmt::fmt nlohmann_json::nlohmann_json)
tideline_test(answers_test SOURCES answers_test.cpp sink_address_test.cpp event_filter_test.cpp mqtt_test.cpp pictures_test.cpp post_test.cpp
              DEPENDS tideline_answers nlohmann_json::nlohmann_json)
