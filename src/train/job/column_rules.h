// What a job must keep to if its workers have different columns of the same samples (`column-parallel`). Pure.
#pragma once

#include "core/base/yaml.h"
#include "train/job/job.h"

namespace tideline::train {

inline bool divides_columns(const Job& job) { return job.strategy.name == "column-parallel"; }
Status check_columns(const YamlNode& root, const Job& job);

}  // namespace tideline::train
