# Event delivery: filters, queues and spools, and the sinks for files, commands, pictures, MQTT brokers and HTTP servers.
tideline_library(sinks
  SOURCES command_sink.cpp delivery.cpp destination.cpp event.cpp event_filter.cpp event_queue.cpp file_sink.cpp filter_state.cpp
          marked_picture.cpp mqtt_connection.cpp mqtt_sink.cpp mqtt_tls.cpp outlet.cpp picture_sink.cpp post_sink.cpp
          sink_health.cpp spool.cpp spool_migration.cpp task_states.cpp value_states.cpp zone_states.cpp
          alarm.cpp alarm_reports.cpp backlog.cpp incident.cpp owed_leaves.cpp post_content.cpp site_id.cpp sink_label.cpp
          resting_visits.cpp
  DEPENDS tideline_base tideline_endpoints tideline_http_client tideline_platform tideline_image tideline_results
  PRIVATE tideline_sqlite mosquitto OpenSSL::SSL fmt::fmt nlohmann_json::nlohmann_json)
tideline_test(answers_test SOURCES answers_test.cpp delivery_test.cpp event_filter_test.cpp line_sinks_test.cpp mqtt_test.cpp
                                   pictures_test.cpp post_test.cpp sink_address_test.cpp spool_migration_test.cpp backlog_test.cpp
                                   alerts_test.cpp
              DEPENDS tideline_sinks tideline_sqlite nlohmann_json::nlohmann_json)
