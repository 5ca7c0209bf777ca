#include "train/job/column_rules.h"

#include <fmt/format.h>

namespace tideline::train {

Status check_columns(const YamlNode& root, const Job& job) {
  TIDELINE_TRY(YamlMap map, root.map());
  const auto refuse = [&](const char* key, std::string_view why) {
    return map.required(key).error(fmt::format("column-parallel {}", why));
  };
  for (const char* key : {"teacher", "noise", "exits"})
    if (map.optional(key).present()) return refuse(key, "has no worker that runs the whole model: remove the key");
  if (job.compression.name != "none") return refuse("compression", "sends activations, not updates: write compression: none");
  if (job.target.kind == TargetKind::kInput) return refuse("data", "has no worker with the whole input: remove `target: input`");
  if (job.divide.rule != DivideRule::kIid || job.divide.shared > 0)
    return refuse("data", "gives every worker all rows: remove divide and shared");
  if (has_own_data(job) && !job.train_data.starts_with("npy:"))
    return refuse("data", "reads each worker's own columns from npy:FOLDER");
  return {};
}

}  // namespace tideline::train
