# Many tasks on one site: what fleet.yaml says, the scheduling instance it is, and the plan. Running it is in run/.
tideline_library(fleet
  SOURCES admission_search.cpp advice_trials.cpp alone.cpp demand.cpp fleet_reader.cpp frame_origin.cpp mean_site.cpp needs.cpp
          outage.cpp plan_fleet.cpp plan_report.cpp profiles.cpp readmit.cpp refusal.cpp replan.cpp schedulability.cpp
          batch_arrivals.cpp power_budget.cpp private_admission.cpp second_task.cpp site.cpp
          site_policies.cpp site_use.cpp task_check.cpp task_routes.cpp task_variants.cpp tile_admission.cpp variant_admission.cpp variant_times.cpp
          waiting_time.cpp task_zones.cpp stealing_admission.cpp fleet_loader.cpp route_mix.cpp task_budget.cpp
          arrival_history.cpp fewer_bytes.cpp online_arrivals.cpp cut_auction.cpp cut_polish.cpp useful_cuts.cpp
          local_search.cpp admission_state.cpp all_cores.cpp sink_fit.cpp
  DEPENDS tideline_base tideline_endpoints tideline_platform tideline_cluster tideline_profile tideline_plan tideline_cost tideline_schedule
          tideline_schedule_online tideline_schedule_extended tideline_task tideline_tiles
          tideline_private_model tideline_private_plan
  PRIVATE tideline_choose tideline_hub tideline_model fmt::fmt)
tideline_test(fleet_test SOURCES fleet_test.cpp plan_fleet_test.cpp readmit_test.cpp task_routes_test.cpp tile_admission_test.cpp
              power_budget_test.cpp private_admission_test.cpp task_budget_test.cpp waiting_time_test.cpp all_cores_test.cpp
              DEPENDS tideline_fleet)
