// Training a head behind a frozen trunk, for exits and for transfer learning. The data go through the trunk once, in the
// inference engine, so it may have any operator; a job then trains the head alone on these features.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "core/base/result.h"
#include "models/evaluate/evaluate.h"
#include "models/model/blocks.h"
#include "train/job/job.h"

namespace tideline::train {

// Of the training data at the cut: they are on the disk once, and in the memory of each process of workers.
inline constexpr Bytes kFeaturesBytesMax = Bytes{4} << 30;

// Runs a job, whose files are in `folder`; the trained model's file.
using RunJob = std::function<Result<std::string>(const Job& job, const std::string& folder)>;

struct Features {
  std::vector<std::int64_t> shape;  // of one sample
  std::vector<float> numbers = {};
  std::vector<std::int32_t> labels = {};
};

// Where a cut of one tensor has that name or number. kInvalidArgument says where `what` can be added.
Result<std::size_t> find_cut(const Chain& chain, const std::string& wanted, std::string_view what);

// Adds the values of the model's `tensor` for these samples.
Status append_features(Engine& engine, const Model& model, const std::string& tensor, const DataSet& data,
                       const EvaluateOptions& options, const EvaluateControl& control, Features& to);

// `head` trained by the job's workers, strategy and optimiser; its model and data are replaced. `test` may be null.
Result<std::string> train_on_features(Job job, const std::string& head, const Features& train, const Features* test,
                                      const std::string& folder, const RunJob& run);

}  // namespace tideline::train
