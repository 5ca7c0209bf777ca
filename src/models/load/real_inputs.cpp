#include "models/load/real_inputs.h"

#include <algorithm>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "core/base/text.h"

namespace tideline {
namespace {

// Those that affect an output, without the one that the input section fills.
std::vector<std::string> further_inputs(const LoadedModel& loaded) {
  const Chain& chain = loaded.chain;
  const Graph& graph = loaded.model.graph();
  std::vector<std::string> names;
  if (graph.inputs.size() < 2) return names;
  for (const TensorId id : graph.inputs) {
    const std::string& name = graph.tensor(id).spec.name;
    const bool is_frame = (chain.input && chain.input->tensor == name) || (chain.signal && chain.signal->tensor == name);
    if (!is_frame && affects_outputs(graph, id)) names.push_back(name);
  }
  return names;
}

Status refuse_missing_values(const std::vector<std::string>& inputs) {
  if (inputs.empty()) return {};
  return Error{
      ErrorCode::kInvalidArgument,
      fmt::format("the model also takes '{0}', and synthetic values would falsify the results of real data: write "
                  "`constants: {{{1}: VALUE}}` in model.yaml, as `tideline init` does for the inputs that it knows, or give "
                  "`run` --input {1}=FILE.npy",
                  printable(fmt::format("{}", fmt::join(inputs, "', '")), 200), printable(inputs.front()))};
}

// A scalar, such as a sample rate, is a setting that a run without data may need.
bool names_data(const LoadedModel& loaded, const std::string& argument) {
  return std::ranges::any_of(loaded.model.graph().inputs, [&](TensorId id) {
    const TensorSpec& spec = loaded.model.graph().tensor(id).spec;
    return argument.starts_with(spec.name + "=") && !spec.shape.empty();
  });
}

}  // namespace

bool affects_outputs(const Graph& graph, TensorId input) {
  return std::ranges::count(graph.outputs, input) > 0 || std::ranges::any_of(graph.ops, [&](const Op& op) {
           return !op.is_dead && op.type != "Shape" && std::ranges::count(op.inputs, input) > 0;
         });
}

std::vector<std::string> unsupplied_inputs(const LoadedModel& loaded) {
  if (!loaded.chain.input && !loaded.chain.signal) return {};
  std::vector<std::string> names = further_inputs(loaded);
  std::erase_if(names, [&](const std::string& name) { return std::ranges::count(loaded.named_inputs, name) > 0; });
  return names;
}

Status check_real_inputs(const LoadedModel& loaded) { return refuse_missing_values(unsupplied_inputs(loaded)); }

Status check_real_inputs(const LoadedModel& loaded, const ModelArguments& arguments) {
  const auto is_data = [&](const std::string& argument) { return names_data(loaded, argument); };
  if (arguments.input.empty() && std::ranges::none_of(arguments.values, is_data)) return {};
  std::vector<std::string> names = further_inputs(loaded);
  std::erase_if(names, [&](const std::string& name) { return std::ranges::count(loaded.made_up_inputs, name) == 0; });
  return refuse_missing_values(names);
}

}  // namespace tideline
