#include <algorithm>
#include <set>

#include <fmt/format.h>

#include "core/base/limits.h"
#include "core/base/text.h"
#include "core/codec/video.h"
#include "planning/plan/program.h"

namespace tideline {
namespace {

using From = ProgramStage::From;
using Then = ProgramStage::Then;

class Verifier {
 public:
  Verifier(const Program& program, const Cluster& cluster, const ProgramShape& shape)
      : stages_(program.stages), result_to_(program.result_to), cluster_(cluster), shape_(shape) {}

  Status run() {
    if (stages_.empty() || stages_.size() > limits::kPlanStagesMax)
      return wrong(0, fmt::format("a program has 1 to {} stages, found {}", limits::kPlanStagesMax, stages_.size()));
    if (std::size_t(cluster_.source) >= cluster_.nodes.size()) return wrong(0, "the cluster has no source");
    std::uint32_t done = 0;
    for (std::uint32_t i = 0; i < stages_.size(); ++i) {
      TIDELINE_CHECK_OK(check_arrival(i));
      TIDELINE_CHECK_OK(check_blocks(i, done));
      TIDELINE_CHECK_OK(check_gates(i));
      TIDELINE_CHECK_OK(check_caches(i, done));
      TIDELINE_CHECK_OK(check_departure(i));
    }
    if (gates_ != shape_.exits.size())
      return wrong(static_cast<std::uint32_t>(stages_.size() - 1),
                   fmt::format("the program has {} gates for {} exits", gates_, shape_.exits.size()));
    if (cached_.size() != shape_.caches.size())
      return wrong(static_cast<std::uint32_t>(stages_.size() - 1),
                   fmt::format("the program has {} of {} caches", cached_.size(), shape_.caches.size()));
    if (!calls_.empty()) return wrong(calls_.back(), "its call never gets a response");
    if (result_to_.is_node() && !is_kept_)
      return wrong(static_cast<std::uint32_t>(stages_.size() - 1),
                   fmt::format("the result never reaches its destination '{}'", printable(result_to_.place)));
    if (done != shape_.block_count)
      return wrong(static_cast<std::uint32_t>(stages_.size() - 1),
                   fmt::format("the program ends after {} blocks, but the model has {}", done, shape_.block_count));
    return {};
  }

 private:
  static Error wrong(std::uint32_t stage, const std::string& what) {
    return Error{ErrorCode::kInvalidArgument, fmt::format("stage {} of the program: {}", stage, what)};
  }

  const std::string& source() const { return cluster_.nodes[std::size_t(cluster_.source)].name; }

  Status check_arrival(std::uint32_t i) {
    const ProgramStage& stage = stages_[i];
    if (stage.id != i) return wrong(i, fmt::format("its id is {}", stage.id));
    if (i == 0) {
      if (stage.node != source()) return wrong(i, fmt::format("it is on '{}', not on the source", printable(stage.node)));
      return stage.from == From::kRequest ? Status() : Status(wrong(i, "it waits for a response before any call"));
    }
    if (stages_[i - 1].then == Then::kCall) {
      if (stage.from != From::kRequest) return wrong(i, "it is called, but waits for a response");
      return {};
    }
    if (calls_.empty()) return wrong(i, "the request was completed before it");
    const ProgramStage& caller = stages_[calls_.back()];
    if (stage.from != From::kAnswer || stage.after != caller.id)
      return wrong(i, fmt::format("it must continue with the response to stage {}", caller.id));
    if (stage.node != caller.node)
      return wrong(i, fmt::format("the response arrives on '{}', but it is on '{}'", caller.node, printable(stage.node)));
    calls_.pop_back();
    return {};
  }

  Status check_blocks(std::uint32_t i, std::uint32_t& done) {
    const ProgramStage& stage = stages_[i];
    TIDELINE_CHECK_OK(check_names(i, stage.inputs, done));
    if (stage.blocks) {
      const auto [first, last] = *stage.blocks;
      if (first != done || last < first || last >= shape_.block_count)
        return wrong(i, fmt::format("it runs blocks {}..{}; {} of {} are done", first, last, done, shape_.block_count));
      done = last + 1;
    }
    TIDELINE_CHECK_OK(check_names(i, stage.outputs, done));
    if (!stage.keeps_answer) return {};
    if (is_kept_ || done != shape_.block_count || stage.node != result_to_.place || stage.then == Then::kCall)
      return wrong(i, "it stores a result that is missing, or whose destination is elsewhere");
    is_kept_ = true;
    return {};
  }

  // Each exit has one gate, at the cut where its branch begins, and the gates of a stage stand in the order of its blocks.
  Status check_gates(std::uint32_t i) {
    const ProgramStage& stage = stages_[i];
    if (stage.gates.empty()) return {};
    if (!stage.blocks) return wrong(i, "it has gates, and no blocks that lead to them");
    if (result_to_ != ResultTo::kSource) return wrong(i, "it may return an early result, but the destination is not the source");
    std::uint32_t before = stage.blocks->first;
    for (const ProgramGate& gate : stage.gates) {
      if (gate.exit >= shape_.exits.size() || !asked_.insert(gate.exit).second)
        return wrong(i, fmt::format("it has a gate for exit {}, which does not exist or already has one", gate.exit));
      const GatedExit& exit = shape_.exits[gate.exit];
      if (gate.after != exit.after() || gate.after < before || gate.after > stage.blocks->second + 1)
        return wrong(i, fmt::format("its gate for exit {} is checked after {} blocks, not where the branch begins", gate.exit,
                                    gate.after));
      const std::vector<TensorSpec>& answer = exit.chain->cuts.back().tensors;
      if (!std::equal(answer.begin(), answer.end(), gate.outputs.begin(), gate.outputs.end(),
                      [](const TensorSpec& tensor, const std::string& name) { return tensor.name == name; }))
        return wrong(i, fmt::format("its gate for exit {} returns different tensors than the exit", gate.exit));
      before = gate.after;
      ++gates_;
    }
    return {};
  }

  // Each cache once, where the blocks before it run, in their order. A shared one may read what arrives. `done`: behind the
  // stage.
  Status check_caches(std::uint32_t i, std::uint32_t done) {
    const ProgramStage& stage = stages_[i];
    const std::uint32_t arriving = stage.blocks ? stage.blocks->first : done;
    std::uint32_t before = std::max(arriving, 1U);
    for (const std::uint32_t cache : stage.caches) {
      if (result_to_ != ResultTo::kSource) return wrong(i, "its results are cached, but the destination is not the source");
      if (cache >= shape_.caches.size() || !cached_.insert(cache).second)
        return wrong(i, fmt::format("it has the cache {}, which does not exist or is also used elsewhere", cache));
      const std::uint32_t after = shape_.caches[cache].after;
      if (after < before || after > done || after >= shape_.block_count ||
          (after == arriving && shape_.caches[cache].shared.empty()))
        return wrong(i, fmt::format("its cache {} reads the output of {} blocks, which is not available there", cache, after));
      before = after;
    }
    return {};
  }

  // What arrives and leaves is the cut that is in force; of the last one nothing where nobody wants the result, or it is kept.
  Status check_names(std::uint32_t i, const std::vector<std::string>& names, std::uint32_t cut) const {
    if (cut == shape_.block_count && (result_to_ == ResultTo::kNowhere || is_kept_))
      return names.empty() ? Status() : Status(wrong(i, "it sends tensors of a result that no stage waits for"));
    bool same = true;
    if (shape_.chain != nullptr) {
      const std::vector<TensorSpec>& tensors = shape_.chain->cuts[cut].tensors;
      same = names.size() == tensors.size();
      for (std::size_t k = 0; same && k < names.size(); ++k) same = names[k] == tensors[k].name;
    }
    return same ? Status() : Status(wrong(i, fmt::format("its tensors are not those of cut {}", cut)));
  }

  Status check_departure(std::uint32_t i) {
    const ProgramStage& stage = stages_[i];
    if (const auto codec = find_hop_codec(stage.codec); !codec)
      return with_context(codec.error(), fmt::format("stage {} of the program", i));
    else if (i + 1 == stages_.size() && !codec->is_raw())
      return wrong(i, fmt::format("the result is sent as '{}', but the client must receive it raw", stage.codec));
    if (stage.then == Then::kAnswer) return {};
    if (i + 1 == stages_.size() || stage.next != i + 1) return wrong(i, fmt::format("it calls stage {}", stage.next));
    if (stage.next_node != stages_[i + 1].node)
      return wrong(i, fmt::format("it calls '{}', but stage {} is on '{}'", printable(stage.next_node), stage.next,
                                  printable(stages_[i + 1].node)));
    if (stage.link >= cluster_.links.size()) return wrong(i, fmt::format("the cluster has no link {}", stage.link));
    const Link& link = cluster_.links[stage.link];
    if (cluster_.nodes[std::size_t(link.from)].name != stage.node || cluster_.nodes[std::size_t(link.to)].name != stage.next_node)
      return wrong(i, fmt::format("link {} does not lead from '{}' to '{}'", stage.link, printable(stage.node),
                                  printable(stage.next_node)));
    for (const std::uint32_t call : calls_)
      if (stages_[call].node == stage.next_node)
        return wrong(i, fmt::format("'{}' is called while its own call waits", stages_[call].node));
    if (calls_.size() + 1 >= limits::kPlanHopsMax)
      return wrong(i, fmt::format("its call is more than {} deep", limits::kPlanHopsMax));
    calls_.push_back(i);
    return {};
  }

  const std::vector<ProgramStage>& stages_;
  const ResultTo result_to_;
  bool is_kept_ = false;  // the answer, at the node that it is wanted at
  const Cluster& cluster_;
  const ProgramShape& shape_;
  std::vector<std::uint32_t> calls_;  // stages whose call waits for its answer
  std::set<std::uint32_t> asked_;     // exits that have a gate
  std::set<std::uint32_t> cached_;    // caches that stand somewhere
  std::size_t gates_ = 0;
};

}  // namespace

Status verify(const Program& program, const Cluster& cluster, const ProgramShape& shape) {
  return Verifier(program, cluster, shape).run();
}

}  // namespace tideline
