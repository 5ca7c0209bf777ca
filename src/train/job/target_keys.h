// The keys of job.yaml for regression and for recordings. Internal to train/job.
#pragma once

#include <nlohmann/json_fwd.hpp>

#include "core/base/yaml.h"
#include "train/job/job.h"

namespace tideline::train {

// From the map of `data`: `target`, and of recordings `input`, `label` and how files are parsed. REQUIRES: job.loss is read.
Status read_target_keys(YamlMap& data, const YamlNode& input, bool has_recordings, Job& job);
// Refuses what needs classes. REQUIRES: the whole job is read.
Status check_regression(const YamlNode& root, const Job& job);
void write_target_keys(const Job& job, nlohmann::json& data);

}  // namespace tideline::train
