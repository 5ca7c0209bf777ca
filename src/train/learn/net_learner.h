// NetLearner: an ONNX model with samples as strategies train it; and NetModel, the same without samples, as a coordinator needs
// it.
//
// Resources; not thread-safe, but several may be used by threads of their own.
//
//   TIDELINE_TRY(const auto model, NetModel::load(file, "lenet5.onnx", {.mean = 0.286F, .std = 0.353F}));
//   TIDELINE_TRY(const Evaluated result, model->evaluate(numbers, test));
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "core/base/cancel.h"
#include "core/base/result.h"
#include "models/data/data_set.h"
#include "models/data/loss.h"
#include "models/data/targets.h"
#include "train/engine/net.h"
#include "train/learn/noisy_front.h"
#include "train/run/coordinator.h"
#include "train/strategy/learner.h"

namespace tideline::train {

struct Normalisation {
  float mean = 0;
  float std = 1;
};

class NetModel {
 public:
  // kUnsupported for what does not train, and for more than one input. With exits the loss is joint_cross_entropy() of `output`
  // and them; accuracies are of `output`.
  static Result<std::unique_ptr<NetModel>> load(const std::string& file, const std::string& name, Normalisation bytes,
                                                const std::string& output = {}, const std::vector<ExitLoss>& exits = {});

  // With the job's normalisation, exits, loss and target. With its noise, the net and its numbers are those of the layers
  // behind the noise.
  static Result<std::unique_ptr<NetModel>> load_for(const Job& job, const std::string& file, const std::string& name);

  // The ops before the loss: those up to a classifier's logits, and all of a regression.
  NodeRange trained_range() const { return target_.is_regression() ? net_->whole() : net_->to_logits(); }
  const Target& target() const { return target_; }
  Net& net() { return *net_; }
  const SampleForm& sample_form() const { return form_; }
  ModelSize size() { return {net_->parameters().size(), net_->buffers().size(), layers()}; }
  // One for each parameter: a row for each of its first dimension, or one row where it has no other.
  std::vector<compress::Layer> layers() const;
  // Parameters, then buffers.
  std::vector<float> numbers();
  // Weights of two and more dimensions from N(0, 1 / n), n numbers for each of the first dimension; the others stay.
  void draw_weights(std::uint64_t seed);
  // The file with these numbers and nothing else changed.
  Result<std::string> file_with(std::span<const float> numbers);
  // How many classes it tells apart, or how many values it predicts.
  Result<std::size_t> classes();
  // Whether these samples are of the shape that the model takes and their labels among its classes: kInvalidArgument.
  Status fits(const DataSet& data, std::span<const std::uint32_t> rows);
  Result<Evaluated> evaluate(std::span<const float> numbers, const DataSet& data, const CancelToken& cancel = {});
  // Sets the gradients to the mean over `rows`; few enough at a time to fit into memory. With a lesson of as many rows, of the
  // loss with it.
  Result<Learner::Batch> gradient(const DataSet& data, std::span<const std::uint32_t> rows, std::uint64_t seed,
                                  const Lesson* lesson = nullptr);
  // The logits of a model with these numbers, a row for each of `rows`; the net's own numbers stay.
  Result<std::vector<float>> answers(std::span<const float> numbers, const DataSet& data, std::span<const std::uint32_t> rows);
  // Sets the bound of a job's noise to the median norm of these samples' features, and returns it. REQUIRES: noise and samples.
  Result<double> measure_clip(const DataSet& data);

 private:
  NetModel(std::unique_ptr<Net> net, SampleForm form) : net_(std::move(net)), form_(std::move(form)) {}
  static Result<std::unique_ptr<NetModel>> load_behind_noise(const Job& job, const std::string& file, const std::string& name);
  Result<std::unique_ptr<Pass>> forward(const Tensor& batch, const ForwardOptions& options);
  // The samples of one run without gradients.
  std::size_t rows_of_test() const;
  void put(std::span<const float> numbers);
  Result<Loss> loss_of(const TensorView& scores, const DataSet& data, std::span<const std::uint32_t> rows) const;

  std::unique_ptr<Net> net_;
  std::unique_ptr<NoisyFront> front_;  // null: the net takes the samples
  SampleForm form_;
  std::size_t batch_ = 0;  // of the job; 0: all
  LossKind loss_ = LossKind::kCrossEntropy;
  Target target_;
  // Where exits are trained too, the net is with_joined_scores() of the file.
  std::vector<double> weights_{1};  // of the parts of its scores
  std::string file_;                // empty: the net is of the whole file
};

// What a teacher answers to a learner's samples, once for all.
struct Teaching {
  // A row for each of the learner's samples: the classes at that temperature, or a regression's normalised values.
  std::vector<float> probabilities;
  double temperature = 1;
  double weight = 0;  // the labels have the rest
};

// `rows` of `data` are the learner's samples. kInvalidArgument when there is none, when one does not fit the model, and when the
// teaching is of another number of them. Without data it has no samples: a worker whose blocks are behind those of others.
Result<std::unique_ptr<Learner>> make_net_learner(std::unique_ptr<NetModel> model, std::shared_ptr<const DataSet> data,
                                                  std::vector<std::uint32_t> rows, std::optional<Teaching> teaching = {});

}  // namespace tideline::train
