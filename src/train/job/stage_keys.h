// What job.yaml says of strategies in stages beside the numbers of their forms: `cuts`, `codec`, `labels`; and what does not go
// with them. Internal to train/job.
#pragma once

#include <nlohmann/json_fwd.hpp>

#include "core/base/yaml.h"
#include "train/job/job.h"

namespace tideline::train {

// From the map of `strategy`. REQUIRES: batch and numbers of job.strategy are read.
Status read_stage_keys(YamlMap& strategy, Job& job);
// Of the whole file.
Status check_stages(const YamlNode& root, const Job& job);
void write_stage_keys(const StrategySettings& settings, nlohmann::json& strategy);

}  // namespace tideline::train
