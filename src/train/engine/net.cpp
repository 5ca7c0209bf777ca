#include "train/engine/net.h"

#include <algorithm>
#include <cstring>
#include <new>
#include <numeric>

#include <sys/mman.h>
#include <unistd.h>

#include <ATen/CPUGeneratorImpl.h>
#include <c10/core/GradMode.h>
#include <fmt/format.h>

#include "core/base/text.h"
#include "train/engine/algebra.h"
#include "train/engine/operators.h"
#include "train/engine/weights_file.h"

namespace tideline::train {
namespace {

Tensor tensor_from(const at::Tensor& from, const std::string& name) {
  const at::Tensor flat = from.detach().contiguous();
  Buffer data(flat.nbytes());
  Tensor to{.spec = {.name = name, .dtype = DType::kFloat32, .shape = {flat.sizes().begin(), flat.sizes().end()}},
            .data = std::move(data)};
  if (flat.nbytes() > 0) std::memcpy(to.data.data(), flat.data_ptr(), flat.nbytes());
  return to;
}

Result<at::Tensor> torch_from(const TensorView& from) {
  TIDELINE_TRY(const Bytes bytes, byte_size(from.spec->dtype, from.spec->shape));
  if (from.spec->dtype != DType::kFloat32 || bytes != from.bytes.size())
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("'{}' is {}; training takes float32", printable(from.spec->name), describe(*from.spec))};
  at::Tensor to = at::empty(from.spec->shape, at::kFloat);
  if (bytes > 0) std::memcpy(to.data_ptr(), from.bytes.data(), bytes);
  return to;
}

// Zeros that take no memory until they are written to.
at::Tensor unwritten_zeros(std::size_t count) {
  if (count == 0) return at::zeros({0}, at::kFloat);
  const std::size_t bytes = count * sizeof(float);
  void* const memory = ::mmap(nullptr, bytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
  if (memory == MAP_FAILED) throw std::bad_alloc();
  return at::from_blob(
      memory, {static_cast<std::int64_t>(count)}, [bytes](void* pages) { ::munmap(pages, bytes); }, at::kFloat);
}

// REQUIRES: a part of unwritten_zeros().
void give_back(std::span<float> numbers) {
  const auto page = static_cast<std::uintptr_t>(::sysconf(_SC_PAGESIZE));
  const auto begin = reinterpret_cast<std::uintptr_t>(numbers.data());
  const std::uintptr_t first = (begin + page - 1) / page * page, end = (begin + numbers.size_bytes()) / page * page;
  if (first < end) ::madvise(numbers.data() + (first - begin) / sizeof(float), end - first, MADV_DONTNEED);
}

// Tensors of one role side by side in one array.
struct Flat {
  at::Tensor numbers;
  std::vector<FlatTensor> list;
  std::vector<std::size_t> index;  // of NetGraph::tensors

  Flat(const NetGraph& graph, TensorRole role) {
    std::size_t total = 0;
    for (std::size_t i = 0; i < graph.tensors.size(); ++i) {
      const NetTensor& tensor = graph.tensors[i];
      if (tensor.role != role) continue;
      const std::size_t count =
          std::accumulate(tensor.shape.begin(), tensor.shape.end(), std::size_t{1},
                          [](std::size_t n, std::int64_t dim) { return n * static_cast<std::size_t>(dim); });
      list.push_back({tensor.name, tensor.shape, total, count});
      index.push_back(i);
      total += count;
    }
    numbers = unwritten_zeros(total);
  }
  at::Tensor part(std::size_t k) const {
    return numbers.narrow(0, static_cast<std::int64_t>(list[k].offset), static_cast<std::int64_t>(list[k].count))
        .view(list[k].shape);
  }
  std::span<float> span() const { return {numbers.data_ptr<float>(), static_cast<std::size_t>(numbers.numel())}; }
};

class TorchPass final : public Pass {
 public:
  TorchPass(std::vector<at::Tensor> inputs, std::vector<at::Tensor> made, std::vector<Tensor> outputs,
            std::vector<std::string> names, bool input_gradients, Bytes activation_bytes)
      : inputs_(std::move(inputs)),
        made_(std::move(made)),
        outputs_(std::move(outputs)),
        input_names_(std::move(names)),
        input_gradients_(input_gradients),
        activation_bytes_(activation_bytes) {}

  const std::vector<Tensor>& outputs() const override { return outputs_; }
  Bytes activation_bytes() const override { return activation_bytes_; }

  Result<std::vector<Tensor>> backward(const std::vector<TensorView>& output_gradients) override {
    if (output_gradients.size() != made_.size())
      return Error{ErrorCode::kInvalidArgument,
                   fmt::format("a backward run takes {} gradients (one for each output, once), not {}", made_.size(),
                               output_gradients.size())};
    std::vector<at::Tensor> gradients;
    for (std::size_t i = 0; i < made_.size(); ++i) {
      if (output_gradients[i].spec->shape != outputs_[i].spec.shape)
        return Error{ErrorCode::kInvalidArgument,
                     fmt::format("the gradient of '{}' is {}, the tensor {}", printable(outputs_[i].spec.name),
                                 describe(*output_gradients[i].spec), describe(outputs_[i].spec))};
      TIDELINE_TRY(at::Tensor gradient, torch_from(output_gradients[i]));
      gradients.push_back(std::move(gradient));
    }
    try {
      run_backward(gradients);
    } catch (const std::bad_alloc&) {
      return Error{ErrorCode::kOverloaded, "out of memory in a backward run: take a smaller batch"};
    } catch (const std::exception& error) {
      const std::string_view what = error.what();
      return Error{ErrorCode::kInternal, fmt::format("backward: {}", what.substr(0, what.find('\n')))};
    }
    made_.clear();
    std::vector<Tensor> result;
    for (std::size_t i = 0; input_gradients_ && i < inputs_.size(); ++i) {
      const at::Tensor gradient = inputs_[i].grad().defined() ? inputs_[i].grad() : at::zeros_like(inputs_[i]);
      result.push_back(tensor_from(gradient, input_names_[i]));
    }
    return result;
  }

 private:
  void run_backward(const std::vector<at::Tensor>& gradients) {
    if (made_.size() == 1) {
      if (made_.front().requires_grad()) made_.front().backward(gradients.front());
      return;
    }
    // One run for all outputs, so that what they share is walked once.
    at::Tensor sum = at::zeros({}, at::kFloat);
    for (std::size_t i = 0; i < made_.size(); ++i) sum = sum + (made_[i] * gradients[i]).sum();
    if (sum.requires_grad()) sum.backward();
  }

  std::vector<at::Tensor> inputs_;
  std::vector<at::Tensor> made_;
  std::vector<Tensor> outputs_;
  std::vector<std::string> input_names_;
  bool input_gradients_;
  Bytes activation_bytes_;
};

class TorchNet final : public Net {
 public:
  TorchNet(std::string file, NetGraph graph)
      : file_(std::move(file)),
        graph_(std::move(graph)),
        parameters_(graph_, TensorRole::kParameter),
        gradients_(graph_, TensorRole::kParameter),
        buffers_(graph_, TensorRole::kBuffer),
        values_(starting_values(graph_, at::kFloat)) {
    for (std::size_t k = 0; k < parameters_.list.size(); ++k) {
      at::Tensor& value = values_[parameters_.index[k]];
      const at::Tensor part = parameters_.part(k);
      if (value.defined()) part.copy_(value.detach());
      value = part.detach();
      value.requires_grad_(true);
      // Torch adds to a gradient that is there, in its place: so they gather in the flat array.
      value.mutable_grad() = gradients_.part(k);
    }
    for (std::size_t k = 0; k < buffers_.list.size(); ++k) {
      at::Tensor& value = values_[buffers_.index[k]];
      const at::Tensor part = buffers_.part(k);
      if (value.defined()) part.copy_(value);
      value = part;
    }
    // The arrays hold them now.
    for (NetTensor& tensor : graph_.tensors)
      if (tensor.role == TensorRole::kParameter || tensor.role == TensorRole::kBuffer) tensor.floats = {};
  }

  const std::vector<FlatTensor>& parameter_list() const override { return parameters_.list; }
  const std::vector<FlatTensor>& buffer_list() const override { return buffers_.list; }
  std::span<float> parameters() override { return parameters_.span(); }
  std::span<float> gradients() override { return gradients_.span(); }
  std::span<float> buffers() override { return buffers_.span(); }

  void keep_only(NodeRange range) override {
    const std::vector<std::size_t> kept = parameters_of(range);
    for (std::size_t k = 0; k < parameters_.list.size(); ++k) {
      if (std::binary_search(kept.begin(), kept.end(), k)) continue;
      const FlatTensor& part = parameters_.list[k];
      for (const Flat* flat : {&parameters_, &gradients_}) give_back(flat->span().subspan(part.offset, part.count));
    }
  }

  NodeRange whole() const override { return {0, graph_.nodes.size()}; }
  NodeRange to_logits() const override { return graph_.logits_end > 0 ? NodeRange{0, graph_.logits_end} : whole(); }

  std::vector<std::string> inputs_of(NodeRange range) const override { return names(boundary(range).inputs); }
  std::vector<std::string> outputs_of(NodeRange range) const override { return names(boundary(range).outputs); }
  std::vector<std::size_t> parameters_of(NodeRange range) const override { return read_by(range, parameters_); }
  std::vector<std::size_t> buffers_of(NodeRange range) const override { return read_by(range, buffers_); }

  Result<std::unique_ptr<Pass>> forward(NodeRange range, const std::vector<TensorView>& inputs,
                                        const ForwardOptions& options) override {
    if (range.first >= range.last || range.last > graph_.nodes.size())
      return Error{ErrorCode::kInvalidArgument,
                   fmt::format("nodes [{}, {}) are outside the model's {}", range.first, range.last, graph_.nodes.size())};
    const Boundary edge = boundary(range);
    if (inputs.size() != edge.inputs.size())
      return Error{ErrorCode::kInvalidArgument,
                   fmt::format("nodes [{}, {}) read {} tensors ({}), not {}", range.first, range.last, edge.inputs.size(),
                               fmt::join(names(edge.inputs), ", "), inputs.size())};
    const c10::AutoGradMode gradients(options.gradients);
    Values values = values_;
    std::vector<at::Tensor> given;
    for (std::size_t i = 0; i < inputs.size(); ++i) {
      TIDELINE_TRY(at::Tensor input, torch_from(inputs[i]));
      if (options.input_gradients) input.requires_grad_(true);
      values[static_cast<std::size_t>(edge.inputs[i])] = input;
      given.push_back(std::move(input));
    }
    Bytes activation_bytes = 0;
    Mode mode{.training = options.training, .activation_bytes = &activation_bytes};
    if (options.training) mode.random = at::detail::createCPUGenerator(options.seed);
    std::vector<char> keep(graph_.tensors.size(), 0);
    for (const int output : edge.outputs) keep[static_cast<std::size_t>(output)] = 1;
    TIDELINE_CHECK_OK(run_nodes(graph_, range, mode, keep, values));
    std::vector<at::Tensor> made;
    std::vector<Tensor> outputs;
    for (const int output : edge.outputs) {
      made.push_back(values[static_cast<std::size_t>(output)]);
      if (!made.back().defined() || made.back().scalar_type() != at::kFloat)
        return Error{ErrorCode::kUnsupported,
                     fmt::format("'{}' is not float32, so it cannot end a model or a stage", printable(name(output)))};
      outputs.push_back(tensor_from(made.back(), name(output)));
    }
    return std::unique_ptr<Pass>(std::make_unique<TorchPass>(std::move(given), std::move(made), std::move(outputs),
                                                             names(edge.inputs), options.input_gradients, activation_bytes));
  }

  Result<std::string> onnx_file() const override {
    std::vector<NamedNumbers> all;
    for (const Flat* flat : {&parameters_, &buffers_})
      for (const FlatTensor& part : flat->list) all.push_back({part.name, flat->span().subspan(part.offset, part.count)});
    return write_initializers(file_, all);
  }

 private:
  struct Boundary {
    std::vector<int> inputs, outputs;
  };

  Boundary boundary(NodeRange range) const {
    Boundary edge;
    std::vector<char> made(graph_.tensors.size(), 0), wanted(graph_.tensors.size(), 0), seen(graph_.tensors.size(), 0);
    range.last = std::min(range.last, graph_.nodes.size());
    // A range that goes on behind the scores ends with the answer.
    const bool goes_on = range.last > graph_.logits_end;
    const std::size_t end = goes_on ? graph_.nodes.size() : graph_.logits_end;
    wanted[static_cast<std::size_t>(goes_on ? graph_.output : graph_.logits)] = 1;
    for (std::size_t k = range.last; k < graph_.nodes.size(); ++k)
      for (const int input : graph_.nodes[k].inputs)
        if (graph_.runs(k, end) && input != kNoTensor) wanted[static_cast<std::size_t>(input)] = 1;
    for (std::size_t k = range.first; k < range.last; ++k) {
      const NetNode& node = graph_.nodes[k];
      if (!graph_.runs(k, range.last)) continue;
      for (const int input : node.inputs) {
        if (input == kNoTensor || made[static_cast<std::size_t>(input)] != 0 || seen[static_cast<std::size_t>(input)] != 0)
          continue;
        const TensorRole role = graph_.tensors[static_cast<std::size_t>(input)].role;
        if (role != TensorRole::kActivation && role != TensorRole::kInput) continue;
        seen[static_cast<std::size_t>(input)] = 1;
        edge.inputs.push_back(input);
      }
      for (const int output : node.outputs) {
        made[static_cast<std::size_t>(output)] = 1;
        const bool is_fixed = graph_.tensors[static_cast<std::size_t>(output)].role == TensorRole::kConstant;
        if (wanted[static_cast<std::size_t>(output)] != 0 && !is_fixed) edge.outputs.push_back(output);
      }
    }
    if (!graph_.selected.empty() && range == whole()) edge.outputs = graph_.selected;
    return edge;
  }
  std::vector<std::size_t> read_by(NodeRange range, const Flat& flat) const {
    std::vector<char> is_read(graph_.tensors.size(), 0);
    for (std::size_t k = range.first; k < std::min(range.last, graph_.nodes.size()); ++k)
      for (const int input : graph_.nodes[k].inputs)
        if (input != kNoTensor) is_read[static_cast<std::size_t>(input)] = 1;
    std::vector<std::size_t> places;
    for (std::size_t place = 0; place < flat.index.size(); ++place)
      if (is_read[flat.index[place]] != 0) places.push_back(place);
    return places;
  }
  const std::string& name(int tensor) const { return graph_.tensors[static_cast<std::size_t>(tensor)].name; }
  std::vector<std::string> names(const std::vector<int>& tensors) const {
    std::vector<std::string> all;
    for (const int tensor : tensors) all.push_back(name(tensor));
    return all;
  }

  std::string file_;
  NetGraph graph_;
  Flat parameters_, gradients_, buffers_;
  Values values_;
};

Result<std::unique_ptr<Net>> make_net(std::string_view onnx, NetGraph graph) {
  try {
    algebra::compute_in_one_thread();
    return std::unique_ptr<Net>(std::make_unique<TorchNet>(std::string(onnx), std::move(graph)));
  } catch (const std::bad_alloc&) {
    return Error{ErrorCode::kOverloaded, "out of memory while loading the model"};
  } catch (const std::exception& error) {
    const std::string_view what = error.what();
    return Error{ErrorCode::kInvalidArgument, fmt::format("loading: {}", what.substr(0, what.find('\n')))};
  }
}

}  // namespace

void Net::clear_gradients() { std::fill(gradients().begin(), gradients().end(), 0.0F); }

Result<std::unique_ptr<Net>> Net::load(std::string_view onnx, std::string_view name, std::string_view output) {
  TIDELINE_TRY(NetGraph graph, read_net_graph(onnx, name, output));
  return make_net(onnx, std::move(graph));
}

Result<std::unique_ptr<Net>> Net::load_selection(std::string_view onnx, std::string_view name, const NetSelection& selection) {
  TIDELINE_TRY(NetGraph graph, read_selected_graph(onnx, name, selection));
  return make_net(onnx, std::move(graph));
}

}  // namespace tideline::train
