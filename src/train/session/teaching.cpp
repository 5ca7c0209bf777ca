#include "train/session/teaching.h"

#include <algorithm>
#include <cmath>

#include <fmt/format.h>

#include "models/engine/engine.h"
#include "models/evaluate/evaluate.h"
#include "models/model/model.h"

namespace tideline::train {
namespace {

// Of the copy of the samples that the teacher reads.
constexpr Bytes kTaughtBytesMax = Bytes{16} << 20;

Result<std::vector<float>> normalised_predictions(Engine& engine, const Model& teacher, NetModel& student, const DataSet& data,
                                                  std::span<const std::uint32_t> rows) {
  TIDELINE_TRY(const std::size_t width, student.classes());
  TIDELINE_TRY(const Bytes sample_bytes, byte_size(DType::kFloat32, student.sample_form().shape));
  const std::size_t at_once = std::max<Bytes>(1, kTaughtBytesMax / sample_bytes);
  std::vector<float> values;
  for (std::size_t first = 0; first < rows.size(); first += at_once) {
    DataSet part;
    part.labels.resize(std::min(at_once, rows.size() - first));
    TIDELINE_TRY(part.samples, make_batch(data, rows.subspan(first, part.size()), student.sample_form()));
    TIDELINE_TRY(const Predictions predicted, predict(engine, teacher, part, {}, {}));
    if (predicted.values.size() != part.size() * width)
      return Error{ErrorCode::kInvalidArgument, fmt::format("the teacher returns {} values for a sample, and the model {}",
                                                            predicted.values.size() / part.size(), width)};
    for (const float value : predicted.values) {
      if (!std::isfinite(value)) return Error{ErrorCode::kInvalidArgument, "the teacher returns a value that is not finite"};
      values.push_back((value - student.target().mean_at(values.size())) / student.target().std_at(values.size()));
    }
  }
  return values;
}

}  // namespace

Result<Teaching> teach(const Job& job, const std::string& teacher, NetModel& student, const DataSet& data,
                       std::span<const std::uint32_t> rows) {
  TIDELINE_TRY(const Model model, Model::parse(teacher, "the teacher", ""));
  TIDELINE_TRY(const auto engine, make_engine({.threads = 1}));
  if (job.target.is_regression()) {
    TIDELINE_TRY(std::vector<float> values, normalised_predictions(*engine, model, student, data, rows));
    return Teaching{.probabilities = std::move(values), .weight = job.teacher->weight};
  }
  TIDELINE_TRY(
      const std::vector<float> logits,
      answers(*engine, model, data, rows, {.mean = static_cast<float>(job.mean), .std = static_cast<float>(job.std)}, {}));
  return Teaching{.probabilities = softmax_rows(logits, logits.size() / rows.size(), job.teacher->temperature),
                  .temperature = job.teacher->temperature,
                  .weight = job.teacher->weight};
}

}  // namespace tideline::train
