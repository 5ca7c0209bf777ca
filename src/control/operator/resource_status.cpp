#include "control/operator/resource_status.h"

#include <algorithm>
#include <cctype>
#include <set>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "core/base/text.h"
#include "core/platform/wall_time.h"

namespace tideline::fleet_operator {
namespace {

constexpr std::size_t kReasonBytesMax = 1024;
constexpr std::size_t kNotesShown = 5;

// The member that says most about a group: the one furthest from running.
bool is_healthier(const fleet::TaskView* a, const fleet::TaskView* b) {
  const auto rank = [](const fleet::TaskView& task) { return task.is_starting ? 1 : 2 * static_cast<int>(task.state); };
  return rank(*a) < rank(*b);
}

std::string placement_of(const fleet::TaskView& task) {
  std::string text = fmt::format("{}", fmt::join(task.nodes, ", "));
  if (!task.tiles.empty())
    text += fmt::format(" (tiles {})", task.tiles);
  else if (task.nodes.size() > 1)
    text += fmt::format(" (cut at {})", printable(task.cut));
  return task.variant.empty() ? text : fmt::format("{} as {}", text, task.variant);
}

}  // namespace

WantedStatus plain_status(std::string_view state, const std::string& reason, std::int64_t generation) {
  WantedStatus status{.fields = {{"state", state}}, .generation = generation, .is_transient = state == "pending"};
  if (!reason.empty()) status.fields["reason"] = printable(reason, kReasonBytesMax);
  return status;
}

WantedStatus task_status(const Json& task, const Outcome& outcome, const TaskViews& views) {
  const std::int64_t generation = kube::generation_of(task);
  const auto starting = [&] { return plain_status("pending", "starting", generation); };
  const auto found = outcome.tasks.find(kube::name_of(task));
  if (found == outcome.tasks.end() || found->second.uid != kube::uid_of(task) || found->second.generation != generation)
    return starting();
  const TaskOutcome& own = found->second;
  if (own.kind == TaskOutcome::Kind::kInvalid) return plain_status("invalid", own.reason, generation);
  if (own.kind == TaskOutcome::Kind::kPending)
    return own.reason.empty() ? starting() : plain_status("pending", own.reason, generation);
  std::vector<const fleet::TaskView*> members;
  for (const std::string& name : own.members) {
    const auto view = views.find(name);
    if (view == views.end()) return starting();
    members.push_back(view->second);
  }
  if (members.empty()) return starting();
  const fleet::TaskView& worst = **std::ranges::max_element(members, is_healthier);
  // A task that is tried again keeps the reason of its last failure.
  if (worst.state == fleet::TaskState::kDown && (worst.why.empty() || worst.why == "starting")) return starting();
  const auto alike = std::ranges::count(members, worst.state, &fleet::TaskView::state);
  const bool is_part = members.size() > 1 && !worst.why.empty();
  WantedStatus status = plain_status(
      to_string(worst.state),
      is_part ? fmt::format("{} of {} tasks; {}: {}", alike, members.size(), worst.task.name, worst.why) : worst.why, generation);
  std::set<std::string> nodes, placements, notes;
  for (const fleet::TaskView* member : members) {
    for (const std::string& note : member->notes)
      if (notes.size() < kNotesShown) notes.insert(printable(note, kReasonBytesMax));
    if (!member->runs()) continue;
    nodes.insert(member->nodes.begin(), member->nodes.end());
    placements.insert(placement_of(*member));
  }
  if (!notes.empty()) status.fields["notes"] = notes;
  if (placements.empty()) return status;
  status.fields["nodes"] = members.size() == 1 ? Json(worst.nodes) : Json(nodes);
  status.fields["placement"] = placements.size() == 1 ? *placements.begin() : fmt::format("{}", fmt::join(nodes, ", "));
  return status;
}

WantedStatus fleet_status(const Outcome& outcome, const FleetSummary& summary) {
  std::vector<std::string> notes = outcome.notes;
  notes.insert(notes.end(), summary.notes.begin(), summary.notes.end());
  const std::size_t stopped = summary.tasks - summary.running;
  if (stopped > 0) notes.push_back(fmt::format("{} of {} Tasks do not run", stopped, summary.tasks));
  const std::string_view state = outcome.is_invalid   ? "invalid"
                                 : outcome.nodes == 0 ? "pending"
                                 : notes.empty()      ? "running"
                                                      : "degraded";
  notes.resize(std::min(notes.size(), kNotesShown));
  WantedStatus status = plain_status(state, fmt::format("{}", fmt::join(notes, "; ")), outcome.generation);
  status.fields.update({{"leader", summary.leader},
                        {"term", summary.term},
                        {"nodes", outcome.nodes},
                        {"tasks", summary.tasks},
                        {"running", summary.running}});
  status.is_transient = !outcome.is_invalid && (status.is_transient || summary.transient > 0);
  return status;
}

Json whole_status(const WantedStatus& wanted, const Json& present) {
  std::string state = kube::text_at(wanted.fields, {"state"});
  const char* const is_ready = state == "running" ? "True" : "False";
  state.front() = static_cast<char>(std::toupper(static_cast<unsigned char>(state.front())));
  // The API's Time has no decimals.
  std::string since = time_text(wall_ms());
  since.erase(since.find('.'), 4);
  for (const Json& condition : kube::array_at(present, {"conditions"}))
    if (const std::string& time = kube::text_at(condition, {"lastTransitionTime"});
        !time.empty() && kube::text_at(condition, {"type"}) == "Ready" && kube::text_at(condition, {"status"}) == is_ready)
      since = time;
  const Json ready{{"type", "Ready"},
                   {"status", is_ready},
                   {"reason", state},
                   {"message", kube::text_at(wanted.fields, {"reason"})},
                   {"lastTransitionTime", since},
                   {"observedGeneration", wanted.generation}};
  Json status = wanted.fields;
  status["observedGeneration"] = wanted.generation;
  status["conditions"] = Json::array({ready});
  return status;
}

}  // namespace tideline::fleet_operator
