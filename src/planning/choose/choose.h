// The one way to a plan, whoever asks: for a model on a cluster or for a table of measured times, read from a file, placed by
// hand, or made now.
#pragma once

#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "planning/choose/plan_answer.h"
#include "planning/choose/plan_inputs.h"
#include "planning/cluster/cluster.h"

namespace tideline {

struct LossyOptions;

struct PlanChoice {
  std::string plan;               // a *.plan.json; empty: plan now
  std::vector<std::string> cuts;  // place by hand, instead of `plan` (models/load/block_names.h)
  // Codecs by hand, instead of the plan's own: one for every move up to the last block (the result comes home raw), one for each
  // of those moves, or one for each move of the route. Empty: as the plan says.
  std::vector<std::string> codecs;
  std::string planner = "auto";
  std::string exit;  // leave by it, placed by `cuts` or planned now; empty: by the model's end, or as `plan` says
  // "source", "nowhere" or a node; empty: what `plan` says, else the cluster.
  std::string result_to;
  bool split = false;  // the best plan over two nodes or more, even when a native one would win

  // Frames a second of the stream that the plan is for; 0: nobody said. Where the plan with the least latency takes fewer,
  // another one that keeps up is chosen; only of the planner `auto`, and a question for the least latency.
  double rate_per_s = 0;

  Question question = {};
  std::string keep_on_source = {};  // instead of the question's: "3", "input" or up to the block of that name
  std::vector<double> loads = {};   // how busy each node is with other work; empty: idle
  Bytes video_bytes = 0;            // of a picture as its camera's own video, which may then travel too; 0: it has none
  bool counts_energy = true;        // of a model, also of nodes whose power only their profile knows
  bool over_walks = false;          // plan a table of version 1 as version 2 is, whatever is asked

  // What is looked for beside the plan.
  bool with_candidates = false;
  bool with_routes = false;  // among them the best along each route
  bool with_changes = false;
  bool with_pairs = false;
  std::vector<std::string> compare = {};  // plans of the user's own: plan files, or of a table answers of `plan --table -o json`

  // "auto": a tiled plan where it is notably faster, or keeps limits that no cut keeps; "off"; or forced: "strips", "3x4".
  std::string tiles = "auto";
  bool overlaps_runs = false;  // certainly, so that no request has idle cores
  bool is_pipelined = false;   // several requests will be in flight, so that tiles must not lower the throughput

  // The share of agreement with the original model that a plan may lose, and what was measured for it (lossy_options.h).
  std::optional<double> max_loss = {};
  std::shared_ptr<const LossyOptions> lossy = nullptr;
  std::shared_ptr<const LoadedModel> first_stage_model = nullptr;  // if that has a file
  bool may_follow = true;                                          // whether the budget may be spent on following boxes
  bool sends_pixels = false;                                       // see count_input_as_pixels()

  bool measures_given = false;  // measure the profiles that a given plan lacks, instead of leaving it without a prediction

  bool is_given() const { return !plan.empty() || !cuts.empty(); }
  // The user has chosen the placement, or how to find it, so it is never planned again.
  bool is_fixed() const { return is_given() || split || planner != "auto"; }
};

// The names of the codecs of a plan that lose something, each once.
std::vector<std::string> lossy_codecs(const Plan& plan);

// The names of a table's ops, in its order.
std::vector<std::string> ops_of(const Table& table);
// Reads how many first blocks stay on the source; an empty `text` leaves the question as it is. kInvalidArgument when it is
// neither a number up to all blocks, nor `input`, nor a block.
Status keep_blocks(const std::string& text, std::span<const std::string> names, Question& question);

// The profiles, the cluster and the question of an answer, all but the plan. Measures this host when a node has no profile; nodes
// of `cluster` without power get what was measured with their profile. `loaded` is null where the profiles say all.
Result<PlanAnswer> prepare_plan(const PlanChoice& choice, const PlanInputArguments& arguments, const LoadedModel* loaded,
                                Cluster& cluster, const Control& control);

// The same with the plan. Where it leaves by an exit, or cuts inside blocks, `loaded` and the inputs of the answer do so
// afterwards (leave_by()): whoever runs the plan runs loaded->chain. A question whose limits no plan keeps is answered with
// `why_not`. REQUIRES: `loaded` for a plan that is given, an exit, or min-cut.
Result<PlanAnswer> choose_plan(const PlanChoice& choice, const PlanInputArguments& arguments, LoadedModel* loaded,
                               Cluster& cluster, const Control& control);
Result<PlanAnswer> choose_plan(const PlanChoice& choice, const Table& table, const CancelToken& cancel);

}  // namespace tideline
