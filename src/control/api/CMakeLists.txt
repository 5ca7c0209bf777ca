# What programs call: deploy a model, run it, profile a site.
tideline_library(api
  SOURCES advice.cpp deployment.cpp deployment_options.cpp found_config.cpp hosted_task.cpp load_task.cpp missing_profiles.cpp
          model_files.cpp node_settings.cpp piece_profile.cpp plan_task.cpp private_task.cpp profile_cache.cpp
          request_model.cpp run.cpp site_profiles.cpp task_events.cpp
          detector_accuracy.cpp embedded_node.cpp window_samples.cpp loss_budget.cpp lossy_trials.cpp scene_sample.cpp
          budget_keeper.cpp budgeted_run.cpp following_trial.cpp lossy_store.cpp ask_plan.cpp quick_trials.cpp
          unfitted_options.cpp
  DEPENDS tideline_access tideline_base tideline_cascade tideline_choose tideline_client tideline_cluster tideline_cost tideline_deploy tideline_events tideline_executors
          tideline_evaluate tideline_gating tideline_input tideline_load tideline_model tideline_pipeline tideline_platform tideline_profile
          tideline_sound tideline_task tideline_tensor tideline_transport tideline_trust tideline_wire
  PRIVATE tideline_authority tideline_compress_run tideline_autoconfig tideline_hub tideline_node tideline_readings fmt::fmt nlohmann_json::nlohmann_json)
tideline_test(api_test
  SOURCES advice_test.cpp ask_plan_test.cpp
  DEPENDS tideline_api nlohmann_json::nlohmann_json)
