#include "train/learn/column_learner.h"

#include <numeric>

#include <fmt/format.h>

#include "core/base/text.h"
#include "models/model/model.h"
#include "train/learn/net_blocks.h"

namespace tideline::train {
namespace {

// Only then is the layer's output a sum over the columns, with separate weights for each.
Status check_first_layer(const std::string& file, const Blocks& blocks) {
  const auto refuse = [](const std::string& why) {
    return Error{ErrorCode::kUnsupported, "column-parallel needs a fully connected first layer, but " + why};
  };
  TIDELINE_TRY(const Model model, Model::parse(file, "model", ""));
  const Graph& graph = model.graph();
  const BlockForm& first = blocks.forms()[least_first_blocks(blocks.forms()) - 1];
  for (TensorId tensor = graph.inputs.front();;) {
    const std::vector<OpId>& readers = graph.tensor(tensor).consumers;
    if (readers.size() != 1)
      return refuse(fmt::format("{} operators read '{}'", readers.size(), printable(graph.tensor(tensor).spec.name)));
    const Op& op = graph.op(readers.front());
    const bool is_left_factor = op.inputs.front() == tensor && op.inputs.size() > 1;
    tensor = op.outputs.front();
    if (op.type == "Flatten" || op.type == "Reshape" || op.type == "Identity") continue;
    if (op.type != "Gemm" && op.type != "MatMul")
      return refuse(fmt::format("'{}' is a {}", printable(op.name), printable(op.type)));
    if (is_left_factor && !first.parameters.empty() && first.name == graph.tensor(tensor).spec.name &&
        graph.tensor(op.inputs[1]).weight_elements == blocks.sample_width() * first.width)
      return {};
    return refuse(fmt::format("'{}' does not have one weight for each input and output", printable(op.name)));
  }
}

class ColumnLearner final : public Learner {
 public:
  ColumnLearner(std::unique_ptr<NetModel> model, std::unique_ptr<Blocks> blocks, std::size_t samples)
      : model_(std::move(model)), blocks_(std::move(blocks)), samples_(samples) {}

  std::size_t samples() const override { return samples_; }
  std::span<float> parameters() override { return model_->net().parameters(); }
  std::span<const float> gradients() override { return model_->net().gradients(); }
  std::span<float> buffers() override { return model_->net().buffers(); }
  using Learner::gradient;
  Result<Batch> gradient(std::span<const std::uint32_t>, std::uint64_t) override {
    return Error{ErrorCode::kUnsupported, "a gradient needs the columns of all workers"};
  }
  Result<Blocks*> blocks() override { return blocks_.get(); }

 private:
  std::unique_ptr<NetModel> model_;
  std::unique_ptr<Blocks> blocks_;
  std::size_t samples_;
};

}  // namespace

Result<std::unique_ptr<Learner>> make_column_learner(const Job& job, const std::string& file, std::unique_ptr<NetModel> model,
                                                     const std::shared_ptr<const DataSet>& data) {
  std::vector<std::uint32_t> rows(data->size());
  std::iota(rows.begin(), rows.end(), 0U);
  SampleForm form = model->sample_form();
  if (has_own_data(job))
    form.shape.assign(data->samples.spec.shape.begin() + 1, data->samples.spec.shape.end());
  else
    TIDELINE_CHECK_OK(model->fits(*data, rows));
  TIDELINE_TRY(auto blocks, make_net_blocks(*model, data, std::move(rows), std::move(form)));
  TIDELINE_CHECK_OK(check_first_layer(file, *blocks));
  return std::unique_ptr<Learner>(std::make_unique<ColumnLearner>(std::move(model), std::move(blocks), data->size()));
}

}  // namespace tideline::train
