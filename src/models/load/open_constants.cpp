#include "models/load/open_constants.h"

#include <algorithm>
#include <cstring>
#include <map>
#include <set>
#include <string>

#include "core/base/text.h"
#include "models/model/declarations.h"

namespace tideline {
namespace {

// The sizes of a model's named dimensions in one request.
class NamedSizes {
 public:
  explicit NamedSizes(const Model& model) : names_(declarations_of(model).dimensions) {}

  // A size that any input leaves open stays open.
  void learn(const std::string& input, const std::vector<std::int64_t>& shape) {
    const std::vector<std::string>& names = names_[input];
    for (std::size_t d = 0; d < std::min(names.size(), shape.size()); ++d)
      if (!names[d].empty() && (shape[d] == kUnknownDim || !sizes_.contains(names[d]))) sizes_[names[d]] = shape[d];
  }

  std::vector<std::int64_t> shape_of(const TensorSpec& spec) {
    std::vector<std::int64_t> shape = spec.shape;
    const std::vector<std::string>& names = names_[spec.name];
    for (std::size_t d = 0; d < std::min(names.size(), shape.size()); ++d)
      if (const auto size = sizes_.find(names[d]); size != sizes_.end()) shape[d] = size->second;
    return shape;
  }

 private:
  std::map<std::string, std::vector<std::string>> names_;
  std::map<std::string, std::int64_t> sizes_;
};

bool is_one_number(const Tensor& tensor) {
  const std::size_t element = element_bytes(tensor.spec.dtype);
  return element > 0 && !tensor.data.empty() &&
         std::memcmp(tensor.data.data(), tensor.data.data() + element, tensor.data.size() - element) == 0;
}

// REQUIRES: is_one_number(constant).
Status refill(Tensor& constant, std::vector<std::int64_t> shape) {
  if (shape == constant.spec.shape) return {};
  const Result<Bytes> bytes = byte_size(constant.spec.dtype, shape);
  if (!bytes) return with_context(bytes.error(), "the constant " + printable(constant.spec.name));
  const std::size_t element = element_bytes(constant.spec.dtype);
  Buffer data(*bytes);
  for (std::size_t at = 0; at < data.size(); at += element) std::memcpy(data.data() + at, constant.data.data(), element);
  constant.spec.shape = std::move(shape);
  constant.data = std::move(data);
  return {};
}

}  // namespace

Status size_constants(const Model& model, const Configured& configured, const std::vector<std::string>& constants,
                      GivenInputs& given) {
  if (constants.empty()) return {};
  const std::vector<std::string> fixed = configured.fixed_inputs();
  NamedSizes of_sample(model);
  for (const auto& [name, value] : given.values)
    if (std::ranges::count(fixed, name) == 0) of_sample.learn(name, value.spec.shape);
  NamedSizes of_requests = of_sample;
  for (const auto& [name, shape] : given.open) of_requests.learn(name, shape);
  for (const auto& [name, shape] : configured.shapes) of_requests.learn(name, shape);
  for (const std::string& constant : constants) {
    Tensor& value = given.values.at(constant);
    if (!is_one_number(value)) continue;
    TIDELINE_CHECK_OK(refill(value, of_sample.shape_of(value.spec)));
    given.open.insert_or_assign(constant, of_requests.shape_of(value.spec));
  }
  return {};
}

Status fit_constants(const LoadedModel& loaded, std::vector<Tensor>& inputs, const std::vector<std::string>& omitted) {
  const Graph& graph = loaded.model.graph();
  const auto is_named = [&](const std::string& name) {
    return std::ranges::count(loaded.named_inputs, name) + std::ranges::count(omitted, name) > 0;
  };
  std::set<std::string> open;
  for (const TensorId id : graph.inputs)
    if (const TensorSpec& spec = graph.tensor(id).spec; is_named(spec.name) && std::ranges::count(spec.shape, kUnknownDim) > 0)
      open.insert(spec.name);
  for (const StateSection& state : loaded.chain.state) open.erase(state.input);
  if (open.empty()) return {};
  const std::vector<TensorSpec>& specs = loaded.chain.cuts.front().tensors;
  NamedSizes sizes(loaded.model);
  for (std::size_t i = 0; i < specs.size(); ++i)
    if (!is_named(specs[i].name)) sizes.learn(specs[i].name, inputs[i].spec.shape);
  for (std::size_t i = 0; i < specs.size(); ++i)
    if (open.contains(specs[i].name) && is_one_number(inputs[i]))
      TIDELINE_CHECK_OK(refill(inputs[i], sizes.shape_of(inputs[i].spec)));
  return {};
}

}  // namespace tideline
