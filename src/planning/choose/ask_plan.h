// Where should it run? For programs of your own that want a plan and its reasons and run nothing: of a model on a cluster, or of
// a table of measured times. Thread-safe.
//
//   TIDELINE_TRY(const PlanReply reply, ask_plan({.table = "site.json", .question = {.objective = Objective::kEnergy}}, {}));
//   std::printf("%s\n%.1f ms\n", reply.verdict.c_str(), reply.best.values.latency_ms);
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "core/base/control.h"
#include "core/base/result.h"
#include "planning/planner/question.h"

namespace tideline {

struct PlanQuery {
  std::string table = {};                  // docs/internals/formats/table.md; or
  std::string cluster = {};                // docs/guides/clusters.md, with
  std::string model = {};                  // an .onnx file, which may stay empty where profiles say all,
  std::string config = {};                 // its model.yaml
  std::vector<std::string> profiles = {};  // and FILE for every node, or NODE=FILE; else kept ones, or measured here
  Question question = {};                  // what to plan for, and within which limits; the least latency unless said otherwise
  std::string planner = "auto";
  std::string keep_on_source = {};       // as --keep-on-source: "input", a layer's name or a number of blocks
  std::string sample = {};               // as --input; empty: synthetic
  std::vector<std::string> shapes = {};  // as --shape
  std::string source = {};               // as --source
};

struct PlannedWay {
  std::string name;   // "everything on server", "the best split"; of the best plan what runs where
  std::string where;  // "split camera 0-3 | server 4-30: sends 25.1 kB after relu4"
  struct Part {
    std::string node;
    std::uint32_t first = 0;  // blocks of the model, or positions in the table's order
    std::uint32_t last = 0;
  };
  std::vector<Part> parts;
  Values values;
  std::string why_not;  // the limits that it breaks; empty: it is possible
};

struct PlanReply {
  PlannedWay best;
  std::vector<PlannedWay> others;    // what else there is; the best plan in another form may be among them
  std::string verdict;               // "Do not split: everything on server is best. The best split would take 16.7 ms longer."
  std::vector<std::string> changes;  // what would have to change for the others to win
  std::string json;                  // all of it: what `tideline plan -o json` prints
  std::string note = {};             // the sizes that were assumed for open dimensions; empty: none
};

// kInfeasible, naming the limits that clash, where no plan keeps them.
Result<PlanReply> ask_plan(const PlanQuery& query, const Control& control);

}  // namespace tideline
