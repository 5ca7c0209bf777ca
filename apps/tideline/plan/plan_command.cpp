#include "plan_command.h"

#include <algorithm>
#include <initializer_list>
#include <string>
#include <vector>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "core/base/address_parts.h"
#include "core/platform/command_folder.h"
#include "planning/choose/source_node.h"
#include "planning/plan/program.h"

namespace tideline::app {
namespace {

// Whether --cuts reads it as this block.
bool is_cut_name(const Profile& profile, const std::string& name) {
  return name.find_first_not_of("0123456789.") != std::string::npos && name.find(',') == std::string::npos &&
         !name.starts_with('-') && std::ranges::count(profile.blocks, name, &BlockProfile::name) == 1;
}

// The value of --cuts for the plan; empty if none gives it. Nodes count in the order of the cluster file.
std::string cuts_argument(const PlanAnswer& answer) {
  const Plan& plan = answer.plan;
  if (!plan.variant.empty() || !plan.inner_cuts.empty() || node_index(answer.cluster, plan.segments.front().node) != 0) return {};
  const Profile profile = answer.profile_of(plan);
  std::vector<std::string> names;
  for (std::size_t i = 1; i < plan.segments.size(); ++i) {
    const std::string& name = profile.blocks[plan.segments[i - 1].last_block].name;
    const std::size_t node = node_index(answer.cluster, plan.segments[i].node);
    if (node <= names.size() || !is_cut_name(profile, name)) return {};
    // A node between two equal cuts runs nothing.
    names.resize(node, name);
  }
  const auto placed = complete_plan({.segments = plan.segments, .result_to = plan.result_to}, answer.cluster);
  return placed && placed->route == plan.route ? fmt::format("{}", fmt::join(names, ",")) : "";
}

// The shortest value of --codec for the plan; empty if all hops are raw.
std::string codec_argument(const Plan& plan) {
  if (std::ranges::count(plan.codecs, "raw") == std::ssize(plan.codecs)) return {};
  std::vector<std::string> by_one(plan.segments.back().at, plan.codecs.front());
  by_one.resize(plan.codecs.size(), "raw");
  return by_one == plan.codecs ? plan.codecs.front() : fmt::format("{}", fmt::join(plan.codecs, ","));
}

class RunCommandLine {
 public:
  explicit RunCommandLine(const CLI::App& plan) : plan_(plan) {}

  bool has(const std::string& flag) const { return !plan_.given_values(flag).empty(); }
  void add(const std::string& flag, const std::string& value) {
    constexpr std::size_t kValueBytesMax = 400;
    // A camera's address may hold its password.
    if (!value.empty())
      text_ += fmt::format(" {} {}", flag, suggested_word(flag == "--input" ? shown_value(value, kValueBytesMax) : value));
  }
  void repeat(std::initializer_list<std::string> flags) {
    for (const std::string& flag : flags)
      for (const std::string& value : plan_.given_values(flag)) add(flag, value);
  }
  void repeat_switch(const std::string& flag) { text_ += has(flag) ? " " + flag : ""; }
  std::string text() const {
    return "tideline run " + (has("model") ? suggested_word(plan_.given_values("model").front()) : "MODEL") + text_;
  }

 private:
  const CLI::App& plan_;
  std::string text_;
};

// False if only a plan file can express the choice.
bool add_choice(const CLI::App& command, const PlanAnswer& answer, RunCommandLine& line) {
  if (line.has("--plan-out")) {
    line.add("--plan", command.given_values("--plan-out").back());
    return true;
  }
  line.repeat({"--result-to"});
  // A budget is checked while it runs, and a limit on accuracy may choose the threshold of a gate.
  const bool needs_question =
      line.has("--max-loss") || (answer.question.limits.of(Objective::kAccuracy) && !answer.profile().gates.empty());
  if (const std::string cuts = needs_question ? "" : cuts_argument(answer); !cuts.empty()) {
    line.add("--cuts", cuts);
    line.add("--codec", codec_argument(answer.plan));
    line.add("--exit", answer.plan.exit.value_or(""));
    return true;
  }
  line.repeat({"--objective", "--limit", "--leakage-file", "--tolerance", "--min-accuracy", "--keep-on-source", "--max-loss",
               "--following", "--rate", "--tiles", "--planner", "--cuts", "--codec", "--exit"});
  line.repeat_switch("--split");
  line.repeat_switch("--measure-here");
  return !line.has("--load");
}

}  // namespace

void print_run_command(const Context& context, const CLI::App& command, const PlanAnswer& answer) {
  // Only fleets send a camera's own video, as a note says.
  if (std::ranges::count(answer.plan.codecs, "video") > 0) return;
  RunCommandLine line(command);
  line.repeat({"--config", "--input", "--shape", "--cut-width", "--cluster", "--trust", "--open-to"});
  // The command must mean the same on another host, and without the privacy settings that its cuts replace.
  if (line.has("--source") || count_gateways(answer.cluster) > 1)
    line.add("--source", answer.cluster.nodes[static_cast<std::size_t>(answer.cluster.source)].name);
  const bool lacks_cluster = line.has("--bandwidth");
  if (lacks_cluster) line.add("--cluster", "cluster.yaml");
  if (lacks_cluster || line.has("--cluster")) {
    line.repeat({"--profile"});
    if (line.has("--profile-out") && !line.has("--profile")) line.add("--profile", command.given_values("--profile-out").back());
    if (!add_choice(command, answer, line)) {
      fmt::print("\nTo run it, save it with --plan-out FILE.\n");
      return;
    }
  } else {
    line.add("--exit", answer.plan.exit.value_or(""));
    line.repeat({"--max-loss", "--following"});
  }
  fmt::print("\nRun it{}:\n{}{}\n", lacks_cluster ? ", with both machines in cluster.yaml (docs/guides/clusters.md)" : "",
             context.output == Output::kMarkdown ? "\n    " : "  ", line.text());
}

}  // namespace tideline::app
