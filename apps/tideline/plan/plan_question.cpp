#include "plan_question.h"

#include <algorithm>
#include <array>
#include <charconv>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "cli/page_file.h"
#include "core/base/error_kinds.h"
#include "core/base/limits.h"
#include "core/base/text.h"
#include "net/health/measured_load.h"
#include "net/transport/transport.h"
#include "options/trust_option.h"
#include "planning/task/options.h"

namespace tideline::app {
namespace {

void read_loads(const std::vector<std::string>& list, QuestionArguments& arguments) {
  std::vector<QuestionArguments::Load>& loads = arguments.loads;
  for (const std::string& text : list) {
    if (text == "measured") {
      arguments.loads_are_measured = true;
      continue;
    }
    const std::size_t equals = text.find('=');
    QuestionArguments::Load load;
    const char* const end = text.data() + text.size();
    load.is_measured = equals != std::string::npos && std::string_view(text).substr(equals + 1) == "measured";
    const bool is_number = equals != std::string::npos && [&] {
      const auto [stop, error] = std::from_chars(text.data() + equals + 1, end, load.share);
      return error == std::errc{} && stop == end;
    }();
    if (!load.is_measured && (!is_number || !(load.share >= 0 && load.share <= limits::kLoadMax)))
      CLI::refuse("--load",
                  fmt::format("expected NODE=SHARE with a share from 0 to {}, as in server=0.7, or `measured`, found '{}'",
                              limits::kLoadMax, printable(text)));
    load.node = text.substr(0, equals);
    for (const QuestionArguments::Load& other : loads)
      if (other.node == load.node) CLI::refuse("--load", fmt::format("'{}' is named twice", printable(load.node)));
    loads.push_back(std::move(load));
  }
}

}  // namespace

bool has_goals(const TaskSpec& spec) {
  using enum Feature;
  constexpr std::array kGoals{kObjective, kTolerance, kLimit, kMinAccuracy, kKeepOnSource};
  const auto is_goal = [&](const TaskOption* option) { return std::ranges::count(kGoals, option->feature) > 0; };
  return !spec.choice.question.pareto.empty() || std::ranges::any_of(spec.given, is_goal);
}

void add_load_option(CLI::App& command, QuestionArguments& arguments) {
  command
      .add_option_function<std::vector<std::string>>(
          "--load", [&](const std::vector<std::string>& list) { read_loads(list, arguments); },
          "Background load of a node (repeatable). With server=0.7 its times are divided by 1 - 0.7; server=measured queries "
          "that node, and `measured` queries every node")
      ->type_name("NODE=SHARE|measured")
      ->further([](const std::string& word) { return CLI::has_equals(word) || word == "measured"; })
      ->take_all();
}

void add_front_options(CLI::App& command, Question& question, QuestionArguments& arguments) {
  command
      .add_option_function<std::string>(
          "--pareto",
          [&](const std::string& text) {
            auto objectives = parse_objectives(text);
            if (!objectives) CLI::refuse("--pareto", objectives.error().message);
            question.pareto = std::move(*objectives);
          },
          "List all Pareto-optimal plans for two or three quantities, as in latency,energy")
      ->type_name("A,B[,C]");
  command
      .add_option("--out", arguments.out,
                  "Folder for figures: site.svg (placement) and bars.svg (time or energy breakdown); with --pareto: front.csv, "
                  "front.json and front.svg")
      ->type_name("DIR");
  add_report_option(command, arguments.report, "placement, cost of each cut, alternatives and when they would win");
}

Result<std::vector<double>> loads_of(const QuestionArguments& arguments, std::span<const std::string> names) {
  std::vector<double> shares(arguments.loads.empty() ? 0 : names.size());
  if (arguments.loads_are_measured)
    return Error{ErrorCode::kInvalidArgument, "--load measured needs running nodes, and a table has none; write NODE=SHARE"};
  for (const QuestionArguments::Load& load : arguments.loads) {
    if (load.is_measured)
      return Error{
          ErrorCode::kInvalidArgument,
          fmt::format("--load {0}=measured needs running nodes, and a table has none; write {0}=SHARE", printable(load.node))};
    const auto found = std::find(names.begin(), names.end(), load.node);
    if (found == names.end())
      return Error{ErrorCode::kInvalidArgument,
                   fmt::format("--load: no node is named '{}': there are {}", printable(load.node), fmt::join(names, ", "))};
    shares[static_cast<std::size_t>(found - names.begin())] = load.share;
  }
  return shares;
}

Result<std::vector<double>> loads_of(const Context& context, const QuestionArguments& arguments, const Cluster& cluster) {
  QuestionArguments given;
  std::vector<bool> is_asked(cluster.nodes.size(), arguments.loads_are_measured);
  for (const QuestionArguments::Load& load : arguments.loads) {
    given.loads.push_back({load.node, load.share});
    if (const std::size_t node = node_index(cluster, load.node); node < cluster.nodes.size()) is_asked[node] = load.is_measured;
  }
  std::vector<std::string> names;
  for (const Node& node : cluster.nodes) names.push_back(node.name);
  TIDELINE_TRY(std::vector<double> shares, loads_of(given, names));
  if (std::find(is_asked.begin(), is_asked.end(), true) == is_asked.end()) return shares;
  shares.resize(names.size());
  const auto tcp = make_node_transport(context.access());
  const auto measured = measured_loads(cluster, *tcp, StepBar(context).control());
  for (std::size_t node = 0; node < names.size(); ++node) {
    if (!is_asked[node]) continue;
    if (!measured[node] && is_denial(measured[node].error().code)) return measured[node].error();
    if (!measured[node])
      return Error{
          ErrorCode::kDisconnected,
          fmt::format("--load: node '{0}' does not report its load: start `tideline node --name {0}` there, or write {0}=SHARE",
                      names[node])};
    shares[node] = std::min(*measured[node], limits::kLoadMax);
    if (!context.quiet)
      fmt::print(stderr, "note: {} was {:.0f} % busy in the last few seconds\n", names[node], 100 * *measured[node]);
  }
  return shares;
}

}  // namespace tideline::app
