tideline_library(schedule
  SOURCES balanced.cpp certify.cpp checker.cpp cholesky.cpp dual.cpp exhaustive.cpp fixed.cpp generator.cpp instance.cpp instance_reader.cpp interior_point.cpp
          li2018.cpp parts.cpp policies.cpp price.cpp price_list.cpp real_models.cpp result_file.cpp room.cpp search.cpp
  DEPENDS tideline_base
  PRIVATE nlohmann_json::nlohmann_json fmt::fmt Threads::Threads)
# The inner loops of the Newton steps are worth the vectoriser in every build type with optimisation.
set_source_files_properties(cholesky.cpp interior_point.cpp PROPERTIES COMPILE_OPTIONS "$<$<CONFIG:Release,RelWithDebInfo>:-O3>"
                            SKIP_PRECOMPILE_HEADERS ON)
tideline_test(schedule_test
  SOURCES policy_test.cpp dual_test.cpp oracle_test.cpp certify_test.cpp instance_test.cpp checker_test.cpp generator_test.cpp
          metamorphic_test.cpp
  DEPENDS tideline_schedule fmt::fmt rapidcheck rapidcheck_gtest)
