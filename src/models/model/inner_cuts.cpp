#include "models/model/inner_cuts.h"

#include <algorithm>
#include <string>
#include <string_view>
#include <unordered_map>
#include <utility>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "core/base/text.h"
#include "models/model/exits.h"

namespace tideline {
namespace {

Error no_cut(const std::vector<std::string>& names, std::string_view why) {
  return Error{ErrorCode::kInvalidArgument,
               fmt::format("{} are not a cut of the model: {}", printable(fmt::format("{}", fmt::join(names, ", ")), 400), why)};
}

class Sets {
 public:
  Sets(const Graph& graph, const std::vector<OpId>& ops) : graph_(graph), ops_(ops) {
    for (std::uint32_t t = 0; t < graph.tensors.size(); ++t) tensors_.emplace(graph.tensors[t].spec.name, TensorId{t});
  }

  // [op of the graph]: 1 for those that the tensors depend on.
  Result<std::vector<char>> before(const std::vector<std::string>& names) const {
    std::vector<char> crosses(graph_.tensors.size(), 0), needed(graph_.tensors.size(), 0), is_before(graph_.ops.size(), 0);
    for (const std::string& name : names) {
      const auto found = tensors_.find(name);
      if (found == tensors_.end()) return no_cut(names, fmt::format("it has no tensor '{}'", printable(name)));
      crosses[index(found->second)] = needed[index(found->second)] = 1;
    }
    for (auto op = ops_.rbegin(); op != ops_.rend(); ++op) {
      const Op& one = graph_.op(*op);
      if (std::none_of(one.outputs.begin(), one.outputs.end(), [&](TensorId id) { return needed[index(id)] != 0; })) continue;
      is_before[index(*op)] = 1;
      for (const TensorId input : one.inputs) needed[index(input)] = 1;
    }
    if (std::none_of(is_before.begin(), is_before.end(), [](char each) { return each != 0; }))
      return no_cut(names, "no op produces any of them");
    for (const TensorId id : crossing_tensors(graph_, ops_, is_before))
      if (!std::exchange(crosses[index(id)], 0))
        return no_cut(names, fmt::format("'{}' crosses there too", printable(graph_.tensor(id).spec.name)));
    if (const auto other = std::find(crosses.begin(), crosses.end(), 1); other != crosses.end())
      return no_cut(names, fmt::format("'{}' does not cross there",
                                       printable(graph_.tensors[static_cast<std::size_t>(other - crosses.begin())].spec.name)));
    return is_before;
  }

 private:
  const Graph& graph_;
  const std::vector<OpId>& ops_;
  std::unordered_map<std::string_view, TensorId> tensors_;
};

}  // namespace

Graph trunk_of(const Graph& graph, const Chain& chain) {
  const std::vector<TensorSpec>& ends = chain.cuts[chain.output_cut()].tensors;
  std::vector<TensorId> outputs;
  for (const TensorId id : graph.outputs)
    if (std::any_of(ends.begin(), ends.end(), [&](const TensorSpec& spec) { return spec.name == graph.tensor(id).spec.name; }))
      outputs.push_back(id);
  return for_outputs(graph, std::move(outputs));
}

std::vector<OpId> ops_of(const Chain& chain) {
  std::vector<OpId> ops;
  for (const Block& block : chain.blocks) ops.insert(ops.end(), block.ops.begin(), block.ops.end());
  return ops;
}

std::vector<TensorId> crossing_tensors(const Graph& graph, const std::vector<OpId>& ops, const std::vector<char>& is_before) {
  std::vector<char> is_wanted(graph.tensors.size(), 0);
  for (const TensorId output : graph.outputs) is_wanted[index(output)] = 1;
  for (const OpId id : ops)
    if (is_before[index(id)] == 0)
      for (const TensorId input : graph.op(id).inputs) is_wanted[index(input)] = 1;
  std::vector<TensorId> crossing;
  for (std::uint32_t t = 0; t < graph.tensors.size(); ++t) {
    const GraphTensor& tensor = graph.tensors[t];
    const bool is_there = tensor.producer == kNoOp || is_before[index(tensor.producer)] != 0;
    if (is_wanted[t] != 0 && is_there && !tensor.is_constant) crossing.push_back(TensorId{t});
  }
  return crossing;
}

Result<CutOrder> order_by(const Graph& graph, const std::vector<OpId>& ops, const InnerCuts& cuts) {
  const Sets sets(graph, ops);
  CutOrder result{.order = ops, .ends = {}};
  std::vector<std::uint32_t> behind(graph.ops.size(), 0);  // how many cuts lie before each op
  std::vector<std::vector<char>> before;
  for (const std::vector<std::string>& names : cuts) {
    TIDELINE_TRY(before.emplace_back(), sets.before(names));
    for (const OpId id : ops) behind[index(id)] += before.back()[index(id)] == 0 ? 1 : 0;
  }
  std::stable_sort(result.order.begin(), result.order.end(),
                   [&](OpId left, OpId right) { return behind[index(left)] < behind[index(right)]; });
  for (std::size_t i = 0; i < cuts.size(); ++i) {
    const auto is_before = [&](OpId id) { return before[i][index(id)] != 0; };
    const auto end = std::find_if_not(result.order.begin(), result.order.end(), is_before);
    if (std::any_of(end, result.order.end(), is_before)) return no_cut(cuts[i], "another cut neither follows it nor comes first");
    result.ends.insert(static_cast<std::size_t>(end - result.order.begin()));
  }
  return result;
}

}  // namespace tideline
