// compress(): applies a recipe to a model, and measures size, speed and accuracy before and after.
//
// The methods run in their order, each on the result of the one before. With a loss limit, the k-th of n methods searches its
// levels for the strongest one whose confirmed loss against the original is within k / n of the limit. Without one, a
// method searches only if it has a Method::usual_loss.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "models/compress/run/judge.h"
#include "models/compress/run/recipe.h"
#include "models/compress/run/sample_set.h"

namespace tideline::compression {

struct Request {
  ModelArguments model;  // file, configuration and shapes
  SampleSources sources;
  Recipe recipe;
  std::optional<double> max_loss = {};  // a fraction; none: each method's default level
  std::uint64_t seed = 1;
  // With `max_loss`: says in place of the held-out samples whether an ONNX file is within a limit.
  std::function<Result<bool>(std::string_view onnx, double limit)> accepts = {};
};

// One level of one method, applied to the result of the methods before it.
struct Trial {
  std::string method;
  std::string setting;
  Bytes file_bytes = 0;
  Verdict verdict = {};
  bool is_chosen = false;
};

struct Figures {
  Bytes file_bytes = 0;
  std::uint64_t flops = 0;
  Millis time{0};
  double accuracy = 0;
};

struct AppliedMethod {
  std::string method;
  std::string setting;
  std::size_t changed_layers = 0;
  std::vector<KeptLayer> kept = {};
};

struct Outcome {
  std::string onnx;
  std::vector<PartVerdict> parts;  // of the result, the worst first
  std::size_t training_samples = 0;
  std::size_t held_out_samples = 0;
  Figures before = {}, after = {};
  bool is_within_limit = true;  // false: `onnx` is the most accurate result found
  bool is_usable = true;        // within the limit; without one, false for a loss that no application would accept
  std::vector<AppliedMethod> applied = {};
  std::vector<Trial> trials = {};
  std::optional<CodedCut> cut = {};
  double cut_bytes = 0;         // mean over the held-out samples
  double input_bytes = 0;       // mean size of the input files; 0: a data set
  double confirmed_loss = 0;    // as in Verdict
  double variant_accuracy = 0;  // with that loss, for `variants` in model.yaml
  std::vector<std::string> notes = {};

  Measure measure() const { return parts.front().measure; }
  double loss() const { return before.accuracy - after.accuracy; }
};

// `trainer` may be null if no stage needs training. `on_trial` may be empty. kUnsupported when a method applies to no layer.
Result<Outcome> compress(const Request& request, Trainer* trainer, const Control& control,
                         const std::function<void(const Trial&)>& on_trial = {});

}  // namespace tideline::compression
