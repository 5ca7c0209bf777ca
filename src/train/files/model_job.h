// The loader of training: a job, completed from the YAML of its model, and that model's weights. Thread-safe.
#pragma once

#include <optional>
#include <string>

#include "core/base/control.h"
#include "train/files/own_config.h"
#include "train/job/job.h"
#include "train/run/checkpoint.h"

namespace tideline::train {

struct ModelJobOptions {
  WorkersAre where = WorkersAre::kHere;
  bool resume = false;  // the checkpoint supplies the preprocessing, instead of the model's YAML
  Control control = {};
  Note note = [](const std::string&) {};
};

struct ModelJob {
  Job job;
  OwnConfig own;
  std::optional<Checkpoint> checkpoint;
};

// Errors as load_job(), load_checkpoint() and those of the hub.
Result<ModelJob> load_model_job(const std::string& path, const ModelJobOptions& options);

// As parse_job() of that file's text, with the preprocessing of a model that is on this machine.
Result<Job> parse_model_job(std::string_view text, const std::string& path);

// The ONNX file's bytes, with external weights inside.
Result<std::string> read_whole_model(const std::string& path);

}  // namespace tideline::train
