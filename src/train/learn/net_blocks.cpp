#include "train/learn/net_blocks.h"

#include <algorithm>
#include <numeric>

#include <fmt/format.h>

#include "core/base/limits.h"
#include "core/base/text.h"

namespace tideline::train {
namespace {

struct NetBlock {
  NodeRange nodes;
  std::string output;
  std::vector<std::int64_t> shape;  // of one sample at its output
  std::size_t held_bytes = 0;
};

std::size_t numbers_in(const std::vector<std::int64_t>& shape) {
  return std::accumulate(shape.begin(), shape.end(), std::size_t{1},
                         [](std::size_t count, std::int64_t dim) { return count * static_cast<std::size_t>(dim); });
}

Tensor tensor_of(std::string name, std::span<const float> numbers, std::size_t rows, const std::vector<std::int64_t>& shape) {
  Buffer data = Buffer::copy_of(std::as_bytes(numbers));
  Tensor tensor{.spec = {.name = std::move(name), .dtype = DType::kFloat32, .shape = {static_cast<std::int64_t>(rows)}},
                .data = std::move(data)};
  tensor.spec.shape.insert(tensor.spec.shape.end(), shape.begin(), shape.end());
  return tensor;
}

// Where one tensor crosses that was not the last one to: from there on nothing else is read.
std::vector<NetBlock> find_blocks(const Net& net, std::size_t end) {
  std::vector<NetBlock> blocks;
  std::string last = net.inputs_of({0, end}).front();
  std::size_t first = 0;
  for (std::size_t node = 1; node < end; ++node) {
    const std::vector<std::string> crossing = net.inputs_of({node, end});
    if (crossing.size() != 1 || crossing.front() == last) continue;
    last = crossing.front();
    blocks.push_back({{first, node}, last, {}});
    first = node;
  }
  blocks.push_back({{first, end}, net.outputs_of({first, end}).front(), {}});
  return blocks;
}

// By running them: shapes that the file leaves open are known then. A block whose output has another first dimension than the
// batch is one with the next.
Result<std::vector<NetBlock>> measured_blocks(NetModel& model) {
  constexpr std::size_t kRows = 2;
  Net& net = model.net();
  const std::vector<float> zeros(kRows * numbers_in(model.sample_form().shape), 0.0F);
  Tensor input = tensor_of("input", zeros, kRows, model.sample_form().shape);
  std::vector<NetBlock> blocks;
  std::size_t first = 0;
  for (NetBlock& block : find_blocks(net, model.trained_range().last)) {
    block.nodes.first = first;
    TIDELINE_TRY(const auto pass, net.forward(block.nodes, {view(input)}, {.input_gradients = first > 0}));
    const Tensor& output = pass->outputs().front();
    if (output.spec.shape.empty() || output.spec.shape.front() != static_cast<std::int64_t>(kRows)) continue;
    block.held_bytes = (pass->activation_bytes() + (first == 0 ? input.data.size() : 0)) / kRows;
    block.shape.assign(output.spec.shape.begin() + 1, output.spec.shape.end());
    input = tensor_of(block.output, {reinterpret_cast<const float*>(output.data.data()), output.data.size() / sizeof(float)},
                      kRows, block.shape);
    first = block.nodes.last;
    blocks.push_back(std::move(block));
  }
  if (blocks.empty() || blocks.back().nodes.last != model.trained_range().last)
    return Error{ErrorCode::kUnsupported, "the model does not return a row for each sample"};
  if (blocks.size() > limits::kTrainBlocksMax)
    return Error{ErrorCode::kUnsupported,
                 fmt::format("the model has {} blocks; stages support at most {}", blocks.size(), limits::kTrainBlocksMax)};
  return blocks;
}

Result<std::vector<BlockForm>> forms_of(const Net& net, const std::vector<NetBlock>& blocks) {
  std::vector<BlockForm> forms;
  std::vector<char> is_taken(net.parameter_list().size(), 0);
  for (const NetBlock& block : blocks) {
    BlockForm form{.name = block.output, .width = numbers_in(block.shape), .held_bytes = block.held_bytes};
    for (const std::size_t place : net.parameters_of(block.nodes)) {
      const FlatTensor& tensor = net.parameter_list()[place];
      if (std::exchange(is_taken[place], 1) != 0)
        return Error{
            ErrorCode::kUnsupported,
            fmt::format("several blocks use the weight '{}'; in stages each weight belongs to one", printable(tensor.name))};
      form.parameters.push_back({tensor.offset, tensor.count});
    }
    for (const std::size_t place : net.buffers_of(block.nodes))
      form.buffers.push_back({net.buffer_list()[place].offset, net.buffer_list()[place].count});
    forms.push_back(std::move(form));
  }
  return forms;
}

class NetBlockPass final : public BlockPass {
 public:
  // `has_gradients`: of the blocks that this is a pass of, set by its backward run.
  NetBlockPass(std::unique_ptr<Pass> pass, std::span<char> has_gradients)
      : pass_(std::move(pass)), has_gradients_(has_gradients) {}
  std::span<const float> outputs() const override {
    const Tensor& output = pass_->outputs().front();
    return {reinterpret_cast<const float*>(output.data.data()), output.data.size() / sizeof(float)};
  }
  Result<std::vector<float>> backward(std::span<const float> gradient) override {
    std::fill(has_gradients_.begin(), has_gradients_.end(), 1);
    const TensorSpec& spec = pass_->outputs().front().spec;
    TIDELINE_TRY(const std::vector<Tensor> back, pass_->backward({TensorView{&spec, std::as_bytes(gradient)}}));
    if (back.empty()) return std::vector<float>();
    const auto* const numbers = reinterpret_cast<const float*>(back.front().data.data());
    return std::vector<float>(numbers, numbers + back.front().data.size() / sizeof(float));
  }

 private:
  std::unique_ptr<Pass> pass_;
  std::span<char> has_gradients_;
};

class NetBlocks final : public Blocks {
 public:
  NetBlocks(NetModel& model, std::vector<NetBlock> blocks, std::vector<BlockForm> forms, std::shared_ptr<const DataSet> data,
            std::vector<std::uint32_t> rows, SampleForm form)
      : model_(model),
        blocks_(std::move(blocks)),
        forms_(std::move(forms)),
        data_(std::move(data)),
        rows_(std::move(rows)),
        form_(std::move(form)) {}

  const std::vector<BlockForm>& forms() const override { return forms_; }
  std::size_t sample_width() const override { return numbers_in(model_.sample_form().shape); }

  Result<std::vector<float>> samples(std::span<const std::uint32_t> rows) const override {
    TIDELINE_TRY(const Tensor batch, make_batch(*data_, of_data(rows), form_));
    const auto* const numbers = reinterpret_cast<const float*>(batch.data.data());
    return std::vector<float>(numbers, numbers + batch.data.size() / sizeof(float));
  }
  std::vector<std::int32_t> labels(std::span<const std::uint32_t> rows) const override {
    std::vector<std::int32_t> labels;
    for (const std::uint32_t row : rows) labels.push_back(data_->labels[rows_[row]]);
    return labels;
  }
  Result<std::vector<float>> targets(std::span<const std::uint32_t> rows) const override {
    return make_targets(*data_, of_data(rows), model_.target(), model_.sample_form());
  }

  Result<std::unique_ptr<BlockPass>> forward(BlockRange range, std::span<const float> inputs, std::size_t rows,
                                             std::uint64_t seed) override {
    const bool is_first = range.first == 0;
    const Tensor input = tensor_of(is_first ? "samples" : blocks_[range.first - 1].output, inputs, rows,
                                   is_first ? model_.sample_form().shape : blocks_[range.first - 1].shape);
    TIDELINE_TRY(auto pass, model_.net().forward({blocks_[range.first].nodes.first, blocks_[range.end - 1].nodes.last},
                                                 {view(input)}, {.training = true, .seed = seed, .input_gradients = !is_first}));
    return std::unique_ptr<BlockPass>(
        std::make_unique<NetBlockPass>(std::move(pass), std::span(has_gradients_).subspan(range.first, range.end - range.first)));
  }
  void clear_gradients() override {
    const std::span<float> gradients = model_.net().gradients();
    for (std::size_t block = 0; block < forms_.size(); ++block) {
      if (std::exchange(has_gradients_[block], 0) == 0) continue;
      for (const NumberPart& part : forms_[block].parameters)
        std::fill_n(gradients.begin() + static_cast<std::ptrdiff_t>(part.offset), part.count, 0.0F);
    }
  }
  void keep_only(BlockRange range) override {
    // Clearing the gradients of other blocks would give them memory again.
    for (std::size_t block = 0; block < forms_.size(); ++block)
      has_gradients_[block] = block >= range.first && block < range.end ? 1 : 0;
    model_.net().keep_only(
        range.first == range.end ? NodeRange{} : NodeRange{blocks_[range.first].nodes.first, blocks_[range.end - 1].nodes.last});
  }

 private:
  std::vector<std::uint32_t> of_data(std::span<const std::uint32_t> rows) const {
    std::vector<std::uint32_t> all;
    for (const std::uint32_t row : rows) all.push_back(rows_[row]);
    return all;
  }

  NetModel& model_;
  const std::vector<NetBlock> blocks_;
  const std::vector<BlockForm> forms_;
  const std::shared_ptr<const DataSet> data_;
  const std::vector<std::uint32_t> rows_;
  const SampleForm form_;
  std::vector<char> has_gradients_ = std::vector<char>(forms_.size(), 1);  // of each block, since they were cleared
};

}  // namespace

Result<std::vector<BlockForm>> block_forms(NetModel& model) {
  TIDELINE_TRY(const std::vector<NetBlock> blocks, measured_blocks(model));
  return forms_of(model.net(), blocks);
}

Result<std::unique_ptr<Blocks>> make_net_blocks(NetModel& model, std::shared_ptr<const DataSet> data,
                                                std::vector<std::uint32_t> rows, SampleForm form) {
  TIDELINE_TRY(std::vector<NetBlock> blocks, measured_blocks(model));
  TIDELINE_TRY(std::vector<BlockForm> forms, forms_of(model.net(), blocks));
  return std::unique_ptr<Blocks>(
      std::make_unique<NetBlocks>(model, std::move(blocks), std::move(forms), std::move(data), std::move(rows), std::move(form)));
}

}  // namespace tideline::train
