#include "net/kserve/statistics.h"

#include <nlohmann/json.hpp>

#include "core/platform/wall_time.h"

namespace tideline::kserve {

void Statistics::add_request(bool has_succeeded, Nanos time) {
  const MutexLock lock(mutex_);
  if (has_succeeded)
    success_.add(time);
  else
    fail_.add(time);
  last_ms_ = wall_ms();
}

void Statistics::add_phases(Nanos queue, Nanos input, Nanos infer) {
  const MutexLock lock(mutex_);
  queue_.add(queue);
  input_.add(input);
  infer_.add(infer);
}

nlohmann::ordered_json Statistics::report(const std::string& name, const std::string& version) const {
  const auto entry = [](const Duration& duration) {
    return nlohmann::ordered_json{{"count", duration.count}, {"ns", duration.time.count()}};
  };
  const MutexLock lock(mutex_);
  return {{"name", name},
          {"version", version},
          {"last_inference", last_ms_},
          {"inference_count", success_.count},
          {"execution_count", success_.count},
          {"inference_stats",
           {{"success", entry(success_)},
            {"fail", entry(fail_)},
            {"queue", entry(queue_)},
            {"compute_input", entry(input_)},
            {"compute_infer", entry(infer_)},
            {"compute_output", entry({.count = infer_.count})},
            {"cache_hit", entry({})},
            {"cache_miss", entry({})}}},
          {"batch_stats", nlohmann::ordered_json::array()}};
}

}  // namespace tideline::kserve
