tideline_library(schedule_online
  SOURCES auto.cpp cuts.cpp deployment.cpp events.cpp evicting.cpp first_fit.cpp history.cpp online_policies.cpp partners.cpp price_online.cpp
          price_swap.cpp prices.cpp run.cpp threshold.cpp
  DEPENDS tideline_schedule
  PRIVATE nlohmann_json::nlohmann_json fmt::fmt)
tideline_test(schedule_online_test SOURCES online_test.cpp partners_test.cpp DEPENDS tideline_schedule_online)
