// The options of `plan` that say what to plan for: --objective, --limit, --keep-on-source, --pareto. What they say wrongly is a
// wrong command line.
#pragma once

#include <functional>
#include <span>
#include <string>
#include <vector>

#include "command.h"
#include "planning/cluster/cluster.h"
#include "planning/planner/question.h"

namespace tideline::app {

struct QuestionArguments {
  Question question;
  bool is_given = false;       // any of the options
  std::string keep_on_source;  // "", "3", "input" or a block's name
  std::string out;             // the folder for the figures, or for the files of a trade-off
  std::string report;          // the page
  struct Load {
    std::string node;
    double share = 0;
    bool is_measured = false;  // the node says itself how much
  };
  std::vector<Load> loads;
  bool has_loads() const { return loads_are_measured || !loads.empty(); }
  bool loads_are_measured = false;  // of every node that `loads` does not name
};
// --objective, --limit, --tolerance, --keep-on-source, --load.
void add_question_options(CLI::App& command, QuestionArguments& arguments);
// --pareto, --out and --report.
void add_front_options(CLI::App& command, QuestionArguments& arguments);

// How busy each of the nodes is, one share for each name; empty when nobody is. Their times are divided by 1 - load: the mean
// time in a server that is shared equally among what is in it (processor sharing, M/G/1; Kleinrock 1967). kInvalidArgument for a
// load of a node that is none.
Result<std::vector<double>> loads_of(const QuestionArguments& arguments, std::span<const std::string> names);
// The same for the nodes of a cluster, which are asked where that is wanted; says what they answer.
Result<std::vector<double>> loads_of(const Context& context, const QuestionArguments& arguments, const Cluster& cluster);

}  // namespace tideline::app
