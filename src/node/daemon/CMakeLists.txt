tideline_library(node
  SOURCES answers.cpp asked_nodes.cpp authorisation.cpp buffer_pool.cpp cache_sharing.cpp call_line.cpp caller.cpp coding.cpp compute_slot.cpp connection.cpp connection_data.cpp connection_streams.cpp execute.cpp feature_cache.cpp fleet_terms.cpp gates.cpp hired_workers.cpp host_health.cpp kept_event.cpp measurements.cpp next_node.cpp node.cpp node_caches.cpp node_metrics.cpp outbox.cpp request.cpp
          connection_control.cpp private_deals.cpp private_memory.cpp private_models.cpp private_session.cpp
          merge_tiles.cpp piece_lists.cpp quotas.cpp segment_owners.cpp segment_store.cpp segments.cpp shares.cpp slow_engine.cpp stage.cpp upstream.cpp video_hop.cpp
          model_fetcher.cpp
  DEPENDS tideline_access tideline_batch tideline_client tideline_codec tideline_engine tideline_model tideline_transport tideline_wire tideline_platform tideline_base
          tideline_events tideline_output tideline_gates tideline_metrics tideline_private_model tideline_queue Threads::Threads
  PRIVATE tideline_camera tideline_cores tideline_hub tideline_tiles tideline_version nlohmann_json::nlohmann_json)
tideline_test(node_test
  SOURCES answers_test.cpp asked_nodes_test.cpp coding_test.cpp deployments_test.cpp examples_test.cpp faults_test.cpp
          feature_cache_test.cpp fleet_terms_test.cpp gates_test.cpp hire_test.cpp measurements_test.cpp node_test.cpp
          pipeline_test.cpp protocol_test.cpp segment_store_test.cpp shares_test.cpp sizes_test.cpp slow_engine_test.cpp
          workers_test.cpp tiled_plan_test.cpp routes_test.cpp links_test.cpp slow_link_test.cpp overload_test.cpp
  DEPENDS tideline_node tideline_api tideline_zoo onnx_proto tideline_load)
tideline_test(node_accounts_test SOURCES accounts_test.cpp DEPENDS tideline_node tideline_deploy tideline_zoo onnx_proto)
tideline_test(node_uploads_test SOURCES uploads_test.cpp DEPENDS tideline_node tideline_zoo onnx_proto)
tideline_test(node_batches_test SOURCES batches_test.cpp DEPENDS tideline_node tideline_zoo tideline_load)
tideline_test(code_hop_test SOURCES code_hop_test.cpp DEPENDS tideline_node tideline_camera)
if(TIDELINE_CAMERAS)
  tideline_test(video_hop_test SOURCES video_hop_test.cpp DEPENDS tideline_node tideline_camera tideline_zoo tideline_load)
  if(TARGET video_hop_test)
    add_dependencies(video_hop_test tideline-camera)
  endif()
endif()
tideline_test(node_out_of_memory_test SOURCES out_of_memory_test.cpp DEPENDS tideline_node tideline_api tideline_zoo onnx_proto)
tideline_replaces_new(node_out_of_memory_test)
tideline_test(authorisation_test SOURCES authorisation_test.cpp DEPENDS tideline_node tideline_api tideline_zoo onnx_proto)
