#include "runtime/multiview/absent_devices.h"

#include <algorithm>
#include <cstring>
#include <numeric>
#include <random>

#include <fmt/format.h>

namespace tideline {
namespace {

// All choices of `dead` devices out of so many, or kChoicesMax of them: of each device whether it is there.
std::vector<std::vector<float>> choices_of(std::size_t devices, std::size_t dead) {
  std::vector<float> present(devices, 1.0F);
  std::fill_n(present.begin(), dead, 0.0F);
  std::vector<std::vector<float>> all;
  do {
    all.push_back(present);
  } while (all.size() <= kChoicesMax && std::next_permutation(present.begin(), present.end()));
  if (all.size() <= kChoicesMax) return all;
  std::mt19937 draw(2017);
  for (std::vector<float>& choice : all)
    for (std::size_t i = devices; i > 1; --i) std::swap(choice[i - 1], choice[draw() % i]);
  all.resize(kChoicesMax);
  return all;
}

std::size_t best_of(const RunOutput& output) {
  std::vector<float> row(output.bytes.size() / sizeof(float));
  std::memcpy(row.data(), output.bytes.data(), row.size() * sizeof(float));
  return static_cast<std::size_t>(std::max_element(row.begin(), row.end()) - row.begin());
}

// Samples that were answered rightly, with one choice of devices.
struct Right {
  std::vector<std::size_t> devices, exits, left;
  std::size_t gated = 0;
};

void add(Accuracies& to, std::size_t right, std::size_t samples, std::size_t choices) {
  const double accuracy = static_cast<double>(right) / static_cast<double>(samples);
  to.mean += accuracy / static_cast<double>(choices);
  to.worst = std::min(to.worst, accuracy);
}

class Judge {
 public:
  static Result<Judge> make(const GroupModel& model, const train::DataSet& data, const train::EvaluateOptions& options) {
    TIDELINE_TRY(std::unique_ptr<Session> session, model.engine->load_onnx(model.parts.masked, {}));
    if (session->inputs().size() != 2)
      return Error{ErrorCode::kUnsupported,
                   fmt::format("samples have one input, but the model has {}", session->inputs().size() - 1)};
    const std::vector<std::int64_t>& shape = session->inputs()[1].shape;
    const train::SampleForm form{.shape = {shape.begin() + 1, shape.end()}, .mean = options.mean, .std = options.std};
    return Judge(model, data, form, std::move(session));
  }

  Result<Right> judge(const std::vector<float>& present, const CancelToken& cancel) {
    const std::size_t devices = present.size(), exits = model_.exits.size();
    Right right{.devices = std::vector<std::size_t>(devices),
                .exits = std::vector<std::size_t>(exits),
                .left = std::vector<std::size_t>(exits)};
    for (std::uint32_t sample = 0; sample < data_.size(); ++sample) {
      if (cancel.cancelled()) return Error{ErrorCode::kCancelled, "interrupted"};
      TIDELINE_TRY(const Tensor views, train::make_batch(data_, std::span(&sample, 1), form_));
      std::vector<RunOutput> outputs(devices + exits);
      TIDELINE_CHECK_OK(session_->run(
          std::vector<TensorView>{{&model_.parts.present, std::as_bytes(std::span(present))}, view(views)}, outputs, {}));
      const auto label = static_cast<std::size_t>(data_.labels[sample]);
      for (std::size_t i = 0; i < devices; ++i) right.devices[i] += best_of(outputs[i]) == label ? 1 : 0;
      bool has_left = false;
      for (std::size_t i = 0; i < exits; ++i) {
        const RunOutput& output = outputs[devices + i];
        TIDELINE_TRY(const std::vector<double> probabilities, class_probabilities(model_.exits[i], {&output.spec, output.bytes}));
        const std::size_t is_right = best_class(probabilities) == label ? 1 : 0;
        right.exits[i] += is_right;
        const bool leaves = i + 1 == exits || (model_.exits[i].rule && may_leave(*model_.exits[i].rule, probabilities));
        if (has_left || !leaves) continue;
        has_left = true;
        ++right.left[i];
        right.gated += is_right;
      }
    }
    return right;
  }

 private:
  Judge(const GroupModel& model, const train::DataSet& data, train::SampleForm form, std::unique_ptr<Session> session)
      : model_(model), data_(data), form_(std::move(form)), session_(std::move(session)) {}

  const GroupModel& model_;
  const train::DataSet& data_;
  const train::SampleForm form_;
  std::unique_ptr<Session> session_;
};

}  // namespace

Result<std::vector<AbsentRow>> accuracy_without(const GroupModel& model, const train::DataSet& data,
                                                const train::EvaluateOptions& options, const Control& control) {
  TIDELINE_TRY(Judge judge, Judge::make(model, data, options));
  const std::size_t devices = model.devices.size(), samples = data.size();
  std::vector<AbsentRow> rows;
  for (std::size_t dead = 0; dead < devices; ++dead) {
    const std::vector<std::vector<float>> choices = choices_of(devices, dead);
    AbsentRow row{.dead = dead,
                  .choices = choices.size(),
                  .alone = {},
                  .exits = std::vector<Accuracies>(model.exits.size()),
                  .gated = {},
                  .left = std::vector<double>(model.exits.size())};
    for (std::size_t k = 0; k < choices.size(); ++k) {
      control.report({"Leaving devices out", k, choices.size(), fmt::format("{} of {}", dead, devices)});
      TIDELINE_TRY(const Right right, judge.judge(choices[k], control.cancel));
      std::size_t alone = 0;
      for (std::size_t i = 0; i < devices; ++i)
        if (choices[k][i] != 0) alone = std::max(alone, right.devices[i]);
      add(row.alone, alone, samples, choices.size());
      add(row.gated, right.gated, samples, choices.size());
      for (std::size_t i = 0; i < model.exits.size(); ++i) {
        add(row.exits[i], right.exits[i], samples, choices.size());
        row.left[i] += static_cast<double>(right.left[i]) / static_cast<double>(samples * choices.size());
      }
    }
    rows.push_back(std::move(row));
  }
  return rows;
}

}  // namespace tideline
