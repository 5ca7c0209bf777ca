// Program: what a plan is lowered to, once: for each position of the route its stage, and where the stage's tensors come from and
// go to. Cost, client and nodes read the program; reports and figures also show the plan's route and segments. A value.
//
//   TIDELINE_TRY(const Program program, lower(plan, cluster, chain));
//   for (const ProgramStage& stage : program.stages) fmt::print("{} on {}\n", stage.id, stage.node);
//
// A node that sends tensors up a link makes a call, and every call has exactly one answer on the same connection. So a route is
// calls and answers, nested like brackets: camera -> gateway -> server -> gateway -> camera is five stages, of which stage 0
// calls stage 1, stage 1 calls stage 2, stage 2 answers stage 1's call (stage 3 goes on with the answer on the gateway), stage 3
// answers stage 0's call (stage 4, on the camera), and stage 4 answers whoever sent the request.
//
// A stage may have gates: conditions on the rest of its blocks and on its call. Where the head of an early output is sure, its
// answer is that of the whole request, and goes home past all stages that would have gone on with another. A cache is a gate
// whose answer is what its node has answered before: it goes home as any other.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "core/base/cache_rules.h"
#include "core/base/result.h"
#include "models/model/chain.h"
#include "models/model/exit_rule.h"
#include "models/output/result_type.h"
#include "planning/cluster/cluster.h"
#include "planning/plan/plan.h"

namespace tideline {

// An early output that decides by itself whether its answer is enough.
struct GatedExit {
  const Chain* chain = nullptr;  // that ends there (make_exit_chain()); never null, and outlives whoever has this
  ExitRule rule;
  bool is_probability = false;  // the output has probabilities; else it has logits
  // How many blocks are done when its head runs. One that the trunk makes within a block is made once more by that block.
  std::uint32_t after() const { return chain->exit->after - (chain->output_cut() == chain->exit->after ? 1 : 0); }
};

// Answers that the node which makes a cut's tensors keeps, to repeat them where it makes the same again.
struct GatedCache {
  std::uint32_t after = 0;     // blocks that are done when it is asked; 1 to those of the chain - 1
  std::uint32_t distance = 0;  // the most bits in which two keys may differ (models/gates/feature_key.h)
  std::uint32_t size = 0;      // answers
  double check = 0;            // the share of hits that are computed all the same
  Eviction eviction = Eviction::kLru;
  std::uint32_t max_age_ms = kMaxAgeDefaultMs;
  // The name under which callers share it; empty: it is private. A shared cache may also be on a node that receives the cut.
  std::string shared = {};
  Sha256 named_inputs = {};  // of a shared cache: the values that are the same in every request
  std::uint64_t member = 0;  // as in wire::SharedCache
  SameRule same = {};        // how checked hits of whole results are compared
};

struct ProgramGate {
  std::uint32_t exit = 0;            // which of ProgramShape::exits
  std::uint32_t after = 0;           // blocks that are done when it is asked
  std::vector<std::string> outputs;  // of its answer: what the caller accepts in place of the last cut
  bool operator==(const ProgramGate&) const = default;
};

struct ProgramStage {
  enum class From : std::uint8_t {
    kRequest,  // with the RUN of the caller, or of the stage before
    kAnswer,   // with the answer to the call that stage `after` made
  };
  enum class Then : std::uint8_t {
    kCall,    // stage `next` on `next_node` over link `link` of the cluster
    kAnswer,  // whoever called this place
  };

  std::uint32_t id = 0;  // = position in the route
  std::string node;
  std::optional<std::pair<std::uint32_t, std::uint32_t>> blocks;  // first and last; absent: passes tensors on
  // Names of the tensors that arrive and that leave, in the order of their cuts. Equal for a stage that passes them on.
  std::vector<std::string> inputs;
  std::vector<std::string> outputs;
  From from = From::kRequest;
  std::uint32_t after = 0;  // of meaning for kAnswer: an earlier stage on the same node
  Then then = Then::kAnswer;
  std::uint32_t next = 0;  // this and the next two, of meaning for kCall
  std::string next_node;
  std::uint32_t link = 0;
  std::string codec = "raw";  // of what leaves (core/codec/codec.h); the last stage's result is raw
  // Its outputs are the answer, which is wanted here: they stay, and what goes home is the word that they are here.
  bool keeps_answer = false;
  std::vector<ProgramGate> gates = {};     // in the order in which they are asked
  std::vector<std::uint32_t> caches = {};  // which of ProgramShape::caches are asked here, in their order by blocks
  bool operator==(const ProgramStage&) const = default;
};

struct Program {
  std::vector<ProgramStage> stages;  // stages[i].id == i
  // Where the result is wanted nowhere, nothing leaves the stage that runs the last block, nor arrives or leaves behind it. Where
  // a node keeps it, that is so behind its last stage there.
  ResultTo result_to = ResultTo::kSource;
  bool operator==(const Program&) const = default;
};

// What a program must fit besides the cluster.
struct ProgramShape {
  Sha256 chain_sha256;
  std::uint32_t block_count = 0;
  const Chain* chain = nullptr;  // for the names of tensors; without it the program has none
  // By which a request may leave early; each gets a gate on the node where its branch begins.
  std::vector<GatedExit> exits = {};
  // Each is asked on the node that runs the block before it, ahead of an exit there. A shared one prefers an edge node that
  // computes or receives its cut, then a cloud node.
  std::vector<GatedCache> caches = {};
};
ProgramShape shape_of(const Chain& chain);

// Where a word of a command line or a file says that the answer is wanted: the source's own name is "source". kNotFound, with the
// nodes there are, for a name that no node has.
Result<ResultTo> result_to_in(const Cluster& cluster, std::string_view word);
// The plan with its answer wanted there. Where its route does not come by that node behind the last block, it goes there by the
// fewest moves, and home. REQUIRES: a plan with a route. kInvalidArgument when no link leads there.
Result<Plan> deliver_to(Plan plan, const Cluster& cluster, const ResultTo& result_to);

// The plan with its route. One that has no route goes along the shortest path of the cluster that passes its segments' nodes in
// their order, up to the last of them and back, by way of the node that the answer is wanted at; of equally short ones the first
// of routes_of(). kInvalidArgument when there is none.
Result<Plan> complete_plan(const Plan& plan, const Cluster& cluster);

// kInvalidArgument when the plan does not fit cluster or chain (unknown node, no link, gaps, another model); kUnsupported for a
// codec that there is not, and for exits where the answer is wanted elsewhere than at the source. Verified.
// Every plan that runs passes here, so this is where a chain's noise is enforced: kInvalidArgument unless the first stage runs
// all blocks up to Chain::noise_cut.
Result<Program> lower(const Plan& plan, const Cluster& cluster, const ProgramShape& shape);
Result<Program> lower(const Plan& plan, const Cluster& cluster, const Chain& chain);

// Whether the stages are a walk that begins and ends at the source, over links that the cluster has, in which every call is
// answered and every block runs once, in order, and what leaves a stage is what arrives at the next. kInvalidArgument and a
// sentence otherwise: for programs that came from elsewhere; lower() makes no other.
Status verify(const Program& program, const Cluster& cluster, const ProgramShape& shape);

}  // namespace tideline
