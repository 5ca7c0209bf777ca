#include "plan_question.h"

#include <algorithm>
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

double read_share(const std::string& text) {
  double share = 0;
  const char* const end = text.data() + text.size();
  const auto [stop, error] = std::from_chars(text.data(), end, share);
  if (error != std::errc{} || stop != end || !(share >= 0 && share <= 1e9))
    CLI::refuse("--tolerance",
                fmt::format("expected a fraction of the largest output value, as in 0.01, found '{}'", printable(text)));
  return share;
}

void add_limit_option(CLI::App& command, Limits& limits, const std::function<void()>& when_given) {
  command
      .add_option_function<std::vector<std::string>>(
          "--limit",
          [&limits, when_given](const std::vector<std::string>& list) {
            for (const std::string& text : list)
              if (const Status status = add_limit(text, limits); !status) CLI::refuse("--limit", status.error().message);
            when_given();
          },
          std::string(find_option("--limit", kAtRun)->help))
      ->type_name("LIMIT")
      ->further([](const std::string& word) { return CLI::has_equals(word) || word == "memory"; })
      ->take_all();
  command.add_option("--leakage-file", limits.leakage_file, std::string(find_option("--leakage-file", kAtRun)->help))
      ->type_name("FILE");
}

}  // namespace

void add_question_options(CLI::App& command, QuestionArguments& arguments) {
  Question& question = arguments.question;
  command
      .add_option_function<std::string>(
          "--objective",
          [&](const std::string& text) {
            const auto objective = parse_objective(text);
            if (!objective) CLI::refuse("--objective", objective.error().message);
            question.objective = *objective;
            arguments.is_given = true;
          },
          "What to optimise: latency (the default), energy, period (the time between results of a stream), upload, accuracy")
      ->type_name("QUANTITY");
  add_limit_option(command, question.limits, [&arguments] { arguments.is_given = true; });
  command
      .add_option_function<std::string>(
          "--tolerance",
          [&](const std::string& text) {
            question.tolerance = read_share(text);
            arguments.is_given = true;
          },
          "Error allowed for lossy codecs, as a fraction of the largest output value (as profiled). Without this option or an "
          "accuracy objective or limit, only lossless codecs are used")
      ->type_name("SHARE");
  command
      .add_option_function<std::string>(
          "--keep-on-source",
          [&](const std::string& text) {
            arguments.keep_on_source = text;
            arguments.is_given = true;
          },
          "Keep the input on the source: `input` keeps all blocks through the first layer with learned weights; a number of "
          "blocks or the name of the last one can keep more. An early cut can be inverted to recover the input; see --limit "
          "leakage")
      ->type_name("N|input|NAME");
  command
      .add_option_function<std::vector<std::string>>(
          "--load", [&](const std::vector<std::string>& list) { read_loads(list, arguments); },
          "Background load of a node (repeatable). With server=0.7 its times are divided by 1 - 0.7; server=measured queries "
          "that node, and `measured` queries every node")
      ->type_name("NODE=SHARE|measured")
      ->further([](const std::string& word) { return CLI::has_equals(word) || word == "measured"; })
      ->take_all();
}

void add_front_options(CLI::App& command, QuestionArguments& arguments) {
  Question& question = arguments.question;
  command
      .add_option_function<std::string>(
          "--pareto",
          [&](const std::string& text) {
            auto objectives = parse_objectives(text);
            if (!objectives) CLI::refuse("--pareto", objectives.error().message);
            question.pareto = std::move(*objectives);
            arguments.is_given = true;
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
  const auto tcp = make_node_transport(context.credentials);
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
