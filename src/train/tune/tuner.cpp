#include "train/tune/tuner.h"

#include <algorithm>
#include <array>
#include <cmath>

#include <fmt/format.h>

#include "core/base/text.h"
#include "train/engine/net.h"
#include "train/engine/net_graph.h"
#include "train/strategy/batches.h"
#include "train/tune/objective.h"

namespace tideline::train {
namespace {

using compression::FitRequest;
using Rows = std::span<const std::uint32_t>;

// Of one batch. Its backward run needs about as much again.
constexpr Bytes kActivationBytesMax = Bytes{512} << 20;
constexpr double kEpochsMax = 1e6;

Status check_request(const FitRequest& request) {
  const auto refuse = [](std::string_view why) { return Error{ErrorCode::kInvalidArgument, std::string(why)}; };
  const auto is_weight = [](double weight) { return std::isfinite(weight) && weight >= 0; };
  if (request.samples.empty()) return refuse("fine-tuning needs samples");
  if (!(request.epochs > 0 && request.epochs <= kEpochsMax)) return refuse("the epochs must be above 0 and at most a million");
  if (!is_weight(request.learning_rate) || request.learning_rate == 0) return refuse("the learning rate must be above 0");
  if (request.batch == 0) return refuse("the batch must be at least 1");
  if (!is_weight(request.weight_decay) || !is_weight(request.task_weight) || (request.rate && !is_weight(request.rate->weight)) ||
      !std::ranges::all_of(request.matched, is_weight, &compression::MatchedTensor::weight))
    return refuse("the weights of the loss and the weight decay must be finite and at least 0");
  return {};
}

// The student on batches of samples.
class Student {
 public:
  Student(Net& net, compression::Samples samples) : net_(net), samples_(samples), inputs_(net.inputs_of(net.whole())) {}

  // REQUIRES: the samples have the same shapes.
  Result<std::unique_ptr<Pass>> forward(Rows rows, const ForwardOptions& options) {
    std::vector<Tensor> batch;
    for (const std::string& name : inputs_) {
      TIDELINE_TRY(Tensor input, stacked(name, rows));
      batch.push_back(std::move(input));
    }
    std::vector<TensorView> views;
    for (const Tensor& input : batch) views.push_back(view(input));
    return net_.forward(net_.whole(), views, options);
  }

  // Whether samples can go through the graph together. A file with a fixed batch may reshape or reduce across that dimension:
  // then the results have other shapes, or that of one sample changes with its neighbour. `single`: the results of sample 0.
  bool takes_batches(const std::vector<Tensor>& single) {
    const auto is_alike = [&](const compression::Sample& sample) {
      return std::ranges::equal(sample.inputs, samples_.front().inputs, {}, &Tensor::spec, &Tensor::spec);
    };
    if (!std::ranges::all_of(samples_, is_alike)) return false;
    const auto last = static_cast<std::uint32_t>(samples_.size() - 1);
    const auto same = forward(std::array{0U, 0U}, {.gradients = false}),
               mixed = forward(std::array{0U, last}, {.gradients = false});
    if (!same || !mixed) return false;
    for (std::size_t k = 0; k < single.size(); ++k) {
      std::vector<std::int64_t> doubled = single[k].spec.shape;
      if (doubled.empty()) return false;
      doubled.front() *= 2;
      const Tensor &a = (*same)->outputs()[k], &b = (*mixed)->outputs()[k];
      if (a.spec.shape != doubled || b.spec.shape != doubled) return false;
      const std::size_t bytes = single[k].data.size();
      if (!std::ranges::equal(a.data.span().first(bytes), b.data.span().first(bytes))) return false;
    }
    return true;
  }

 private:
  Result<Tensor> stacked(const std::string& name, Rows rows) const {
    Tensor all;
    std::size_t filled = 0;
    for (const std::uint32_t row : rows) {
      const std::vector<Tensor>& inputs = samples_[row].inputs;
      const auto found = std::ranges::find_if(inputs, [&](const Tensor& input) { return input.spec.name == name; });
      if (found == inputs.end() || found->spec.shape.empty())
        return Error{ErrorCode::kInvalidArgument, fmt::format("sample {} has no batch for the input '{}'", row, printable(name))};
      if (filled == 0) {
        all = {found->spec, Buffer(found->data.size() * rows.size())};
        all.spec.shape.front() *= std::ssize(rows);
      }
      std::ranges::copy(found->data.span(), all.data.data() + filled);
      filled += found->data.size();
    }
    return all;
  }

  Net& net_;
  compression::Samples samples_;
  std::vector<std::string> inputs_;
};

struct Batching {
  std::size_t step = 1;  // samples of one update
  std::size_t pass = 1;  // of one forward run
};

Result<Batching> choose_batching(Student& student, const FitRequest& request) {
  TIDELINE_TRY(const auto single, student.forward(std::array{0U}, {}));
  const std::size_t fitting = std::max<Bytes>(kActivationBytesMax / std::max<Bytes>(single->activation_bytes(), 1), 1);
  const std::size_t step = std::min({request.batch, request.samples.size(), fitting});
  if (step == 1 || student.takes_batches(single->outputs())) return Batching{step, step};
  if (request.batch_statistics)
    return Error{ErrorCode::kUnsupported, "batch statistics need a model that takes its samples in batches"};
  return Batching{step, 1};
}

// Adds the gradient of the mean loss of `rows` to the net's, and returns that loss.
Result<double> add_gradient(Student& student, Objective& objective, Rows rows, std::size_t at_once, const ForwardOptions& options,
                            const Control& control) {
  double loss = 0;
  for (std::size_t first = 0; first < rows.size(); first += at_once) {
    TIDELINE_CHECK_OK(control.check());
    const Rows part = rows.subspan(first, std::min(at_once, rows.size() - first));
    TIDELINE_TRY(const auto pass, student.forward(part, options));
    const double share = static_cast<double>(part.size()) / static_cast<double>(rows.size());
    TIDELINE_TRY(const Objective::Value value, objective.evaluate(pass->outputs(), part, share, control));
    std::vector<TensorView> gradients;
    for (const Tensor& gradient : value.gradients) gradients.push_back(view(gradient));
    TIDELINE_TRY([[maybe_unused]] const auto none, pass->backward(gradients));
    loss += value.loss;
  }
  return loss;
}

class Tuner final : public compression::Trainer {
 public:
  Result<std::string> fit(const FitRequest& request, const Control& control) override {
    TIDELINE_CHECK_OK(check_request(request));
    TIDELINE_TRY(const auto engine, make_engine({.threads = 1}));
    TIDELINE_TRY(Objective objective, Objective::make(*engine, request, control));
    TIDELINE_TRY(const auto net,
                 Net::load_selection(request.student, "the compressed model", {objective.tensors(), request.trainable}));
    Student student(*net, request.samples);
    TIDELINE_TRY(const Batching batching, choose_batching(student, request));

    BatchOrder order(request.samples.size(), batching.step, request.seed, 0);
    const auto steps = static_cast<std::size_t>(std::ceil(request.epochs * static_cast<double>(order.steps_per_epoch())));
    const OptimiserSettings settings{.name = OptimiserSettings::Name::kAdam,
                                     .rate = request.learning_rate,
                                     .weight_decay = request.weight_decay,
                                     .schedule = OptimiserSettings::Schedule::kCosine};
    Optimiser optimiser(settings, net->parameters().size());
    for (std::size_t step = 0; step < steps; ++step) {
      const Rows rows = order.batch(step);
      // The statistics of a single sample that an epoch leaves over would spoil the running ones.
      if (request.batch_statistics && rows.size() == 1 && batching.step > 1) continue;
      net->clear_gradients();
      const ForwardOptions options{.training = request.batch_statistics,
                                   .seed = seed_of(request.seed, DrawFor::kDropout, {step})};
      TIDELINE_TRY(const double loss, add_gradient(student, objective, rows, batching.pass, options, control));
      optimiser.step(net->parameters(), net->gradients(), rate_at(settings, step, steps));
      if (!std::isfinite(loss) || !std::ranges::all_of(net->parameters(), [](float number) { return std::isfinite(number); }))
        return Error{ErrorCode::kInvalidArgument,
                     fmt::format("fine-tuning diverged in step {} of {}: lower the learning rate", step + 1, steps)};
      control.report({.what = "Training", .done = step + 1, .total = steps, .note = fmt::format("loss {:.4f}", loss)});
    }
    return net->onnx_file();
  }

  Result<std::vector<Tensor>> input_gradients(std::string_view model, compression::Samples samples, std::uint64_t seed,
                                              const Control& control) override {
    TIDELINE_TRY(std::vector<std::string> outputs, output_names(model, "model"));
    if (outputs.size() > 1) outputs.resize(1);
    TIDELINE_TRY(const auto net, Net::load_selection(model, "model", {.outputs = outputs, .is_frozen = true}));
    if (net->inputs_of(net->whole()).size() != 1)
      return Error{ErrorCode::kUnsupported, "input gradients need an output that depends on one input"};
    Student student(*net, samples);
    SeededDraw draw(seed_of(seed, DrawFor::kNoise, {}));
    std::vector<Tensor> gradients;
    for (std::uint32_t row = 0; row < samples.size(); ++row) {
      TIDELINE_CHECK_OK(control.check());
      TIDELINE_TRY(const auto pass, student.forward(std::array{row}, {.input_gradients = true}));
      const Tensor& output = pass->outputs().front();
      std::vector<float> signs(output.data.size() / sizeof(float));
      for (float& sign : signs) sign = draw.unit() < 0.5 ? -1 : 1;
      TIDELINE_TRY(std::vector<Tensor> of_inputs, pass->backward({{&output.spec, std::as_bytes(std::span(signs))}}));
      gradients.push_back(std::move(of_inputs.front()));
      control.report({.what = "Measuring sensitivity", .done = gradients.size(), .total = samples.size()});
    }
    return gradients;
  }
};

}  // namespace

std::unique_ptr<compression::Trainer> make_trainer() { return std::make_unique<Tuner>(); }

}  // namespace tideline::train
