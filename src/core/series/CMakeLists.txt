# Sensor readings: parsing of CSV and JSON, the rule for unusable readings, and windows of samples.
tideline_library(series
  SOURCES cell_units.cpp cells.cpp column_notes.cpp csv_layout.cpp csv_readings.cpp json_readings.cpp
          number_clock.cpp reading_counts.cpp reading_keys.cpp reading_parser.cpp round_start.cpp sensor_column.cpp sensor_windows.cpp
          source_clock.cpp time_cells.cpp time_choice.cpp time_columns.cpp time_parts.cpp time_survey.cpp time_zones.cpp windower.cpp
          kept_readings.cpp
  DEPENDS tideline_base
  PRIVATE cctz fmt::fmt nlohmann_json::nlohmann_json)
tideline_test(series_test SOURCES reading_parser_test.cpp sensor_windows_test.cpp source_clock_test.cpp DEPENDS tideline_series)
