// The options of `plan` and `sweep` that no task has: --load, --pareto, and the files to write.
#pragma once

#include <span>
#include <string>
#include <vector>

#include "command.h"
#include "planning/cluster/cluster.h"
#include "planning/planner/question.h"
#include "planning/task/task_spec.h"

namespace tideline::app {

struct QuestionArguments {
  std::string out;     // the folder for the figures, or for the files of a trade-off
  std::string report;  // the page
  struct Load {
    std::string node;
    double share = 0;
    bool is_measured = false;  // the node says itself how much
  };
  std::vector<Load> loads;
  bool has_loads() const { return loads_are_measured || !loads.empty(); }
  bool loads_are_measured = false;  // of every node that `loads` does not name
};
// Whether the options ask for more than the least latency.
bool has_goals(const TaskSpec& spec);
void add_load_option(CLI::App& command, QuestionArguments& arguments);
// --pareto, --out and --report.
void add_front_options(CLI::App& command, Question& question, QuestionArguments& arguments);

// How busy each of the nodes is, one share for each name; empty when nobody is. Their times are divided by 1 - load: the mean
// time in a server that is shared equally among what is in it (processor sharing, M/G/1; Kleinrock 1967). kInvalidArgument for a
// load of a node that is none.
Result<std::vector<double>> loads_of(const QuestionArguments& arguments, std::span<const std::string> names);
// The same for the nodes of a cluster, which are asked where that is wanted; says what they answer.
Result<std::vector<double>> loads_of(const Context& context, const QuestionArguments& arguments, const Cluster& cluster);

}  // namespace tideline::app
