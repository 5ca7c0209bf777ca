// tideline simulate-cluster: the controller under seeded faults, on a virtual clock.
#include <charconv>
#include <memory>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "commands.h"
#include "research/sim/adapt/simulator.h"

namespace tideline::app {
namespace {

constexpr std::uint64_t kSimulatedSeedsMax = 1'000'000;

struct SimulateClusterArguments {
  std::string seeds = "0:100";
  bool shows_events = false;
};

Result<std::pair<std::uint64_t, std::uint64_t>> parse_seed_range(std::string_view text) {
  const auto number = [](std::string_view part) -> std::optional<std::uint64_t> {
    std::uint64_t value = 0;
    const auto [end, error] = std::from_chars(part.data(), part.data() + part.size(), value);
    return error == std::errc() && end == part.data() + part.size() ? std::optional(value) : std::nullopt;
  };
  const std::size_t colon = text.find(':');
  const auto first = number(text.substr(0, colon));
  const auto end = colon == std::string_view::npos ? std::nullopt : number(text.substr(colon + 1));
  if (!first || !end || *end <= *first || *end - *first > kSimulatedSeedsMax)
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("--seeds takes A:B for the seeds from A to B - 1, at most {} of them", kSimulatedSeedsMax)};
  return std::pair(*first, *end);
}

Status simulate_cluster(const SimulateClusterArguments& arguments, Context& context) {
  TIDELINE_TRY(const auto range, parse_seed_range(arguments.seeds));
  adapt::SimulationOptions options;
  if (arguments.shows_events)
    options.trace = [](Millis at, const std::string& line) { fmt::print(stderr, "{:8.3f} s  {}\n", at.count() / 1e3, line); };
  nlohmann::ordered_json violations = nlohmann::ordered_json::array();
  adapt::SimulationCounts sum;
  for (std::uint64_t seed = range.first; seed < range.second; ++seed) {
    if (context.interrupted.cancelled()) return Error{ErrorCode::kCancelled, "interrupted"};
    const adapt::SimulationResult result = adapt::simulate(seed, options);
    sum += result.counts;
    for (const adapt::Violation& one : result.violations) {
      violations.push_back({{"seed", seed}, {"invariant", one.invariant}, {"at_ms", one.at.count()}, {"detail", one.detail}});
      if (context.output != Output::kJson)
        fmt::print("seed {} violates '{}' at {:.3f} s: {}\n", seed, one.invariant, one.at.count() / 1e3, one.detail);
    }
  }
  if (!violations.empty()) context.exit_code = kExitThresholdMissed;
  const std::uint64_t seeds = range.second - range.first;
  if (context.output == Output::kJson) {
    const nlohmann::ordered_json json{{"seeds", seeds},         {"faults", sum.faults},    {"requests", sum.requests},
                                      {"retries", sum.retries}, {"failed", sum.failed},    {"switches", sum.switches},
                                      {"hedges", sum.hedges},   {"violations", violations}};
    fmt::print("{}\n", json.dump(2));
    return {};
  }
  fmt::print("{} seeds, {} faults, {} requests ({} retries, {} failed), {} switches: {} violations\n", seeds, sum.faults,
             sum.requests, sum.retries, sum.failed, sum.switches, violations.size());
  return {};
}

}  // namespace

void add_simulate_cluster_command(CLI::App& app, Context& context) {
  auto* command =
      app.add_subcommand("simulate-cluster", "Check re-planning and fail-over under seeded faults, on a virtual clock");
  const auto arguments = std::make_shared<SimulateClusterArguments>();
  command->add_option("--seeds", arguments->seeds, "The seeds from A to B - 1; each gives a cluster, a model and faults")
      ->capture_default_str()
      ->type_name("A:B");
  command->add_flag("--events", arguments->shows_events, "Print every fault and decision on standard error");
  add_output_option(*command, context, false);
  command->footer(
      "Exits with 8 if an invariant is violated.\n"
      "Examples:\n"
      "  tideline simulate-cluster --seeds 0:500 -o json\n"
      "  tideline simulate-cluster --seeds 17:18 --events");
  on_run(*command, context, [arguments, &context] { return simulate_cluster(*arguments, context); });
}

}  // namespace tideline::app
