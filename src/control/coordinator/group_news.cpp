#include "control/coordinator/group_news.h"

#include <algorithm>
#include <numeric>
#include <utility>

#include <fmt/format.h>

#include "core/platform/wall_time.h"
#include "net/client/absent.h"
#include "planning/choose/gated_exits.h"
#include "runtime/multiview/joined_group.h"
#include "runtime/multiview/zero_features.h"

namespace tideline::fleet {
namespace {

std::string who_is_missing(const GroupResult& answer) {
  std::string text;
  for (const GroupResult::Missing& one : answer.missing)
    text += fmt::format("{}without {}: {}", text.empty() ? "" : "; ", one.node, one.why);
  if (!answer.behind_failure.empty())
    text += fmt::format("{}an earlier exit is used: {}", text.empty() ? "" : "; ", answer.behind_failure);
  return text;
}

std::vector<std::string> names_of_devices(const FleetTask& task, const Cluster& cluster) {
  std::vector<std::string> names;
  for (const std::size_t device : task.devices) names.push_back(cluster.nodes[device].name);
  return names;
}

// Endings as read_group_answer() counts them: the whole model, the gates behind the devices, the first exit.
ResultFormat format_of_group(const GroupModel& model, const LoadedModel& behind, const LoadedModel& output,
                             const std::vector<std::string>& devices) {
  ResultFormat format = result_format_of(behind);
  format.endings.push_back({{model.parts.local_output, DType::kFloat32}});
  format.exits.push_back(model.exits.front().output);
  format.steps = output.chain.output_steps;
  format.labels = output.labels;
  format.hash = output.version.hash;
  format.devices = devices;
  format.is_probability.push_back(model.exits.back().has_softmax);
  for (const GatedExit& gate : gated_exits(behind))
    format.is_probability.push_back(std::any_of(model.exits.begin(), model.exits.end(), [&](const GroupExit& exit) {
      return exit.output == gate.chain->exit->output && exit.has_softmax;
    }));
  format.is_probability.push_back(model.exits.front().has_softmax);
  return format;
}

}  // namespace

GroupNews::GroupNews(Setup setup, const LoadedModel& output)
    : setup_(std::move(setup)),
      devices_(names_of_devices(setup_.task, setup_.cluster)),
      format_(format_of_group(setup_.model, setup_.behind, output, devices_)),
      events_(event_source_of(setup_.task, setup_.cluster.nodes[setup_.task.sources[0].node].name, signature_of(output))),
      left_by_(setup_.model.exits.size()) {}

Status GroupNews::answered(const FrameInfo& frame, InferResponse& response, Millis latency, const std::string& id) {
  const GroupResult& answer = group_result(response);
  note(false, who_is_missing(answer));
  {
    const std::lock_guard lock(mutex_);
    ++left_by_[answer.exit];
  }
  auto outputs = group_outputs(format_.steps, answer.probabilities);
  if (!outputs) {
    setup_.sink.failed(outputs.error());
    return outputs.error();
  }
  response.outputs = std::move(*outputs);
  const std::lock_guard publishing(publishing_);
  if (setup_.inputs.publisher)
    setup_.inputs.publisher->publish(events_, {.inputs = nullptr, .frame = frame}, response, latency, id);
  setup_.sink.answered(latency, response, true);
  return {};
}

void GroupNews::is_away(const Error& why) { note(true, cause_of(explain_zero_features(why))); }

void GroupNews::note(bool is_away, std::string why) {
  const std::lock_guard lock(mutex_);
  if (is_away && !counts_.is_away) counts_.away_since = wall_ms();
  if (!is_away) counts_.away_since = 0;
  counts_.is_away = is_away;
  counts_.why = std::move(why);
  counts_.read += is_away ? 0 : 1;
}

void GroupNews::set_kept_by_node(bool is_kept) {
  const std::lock_guard lock(mutex_);
  is_kept_ = is_kept;
  is_lost_ = false;
}

Status GroupNews::take(std::uint64_t run, const wire::StreamAnswer& answer, std::span<const std::byte> payload) {
  // Without any device there is no request that could fail.
  if (answer.failed > 0) {
    is_away(answer.why);
    return {};
  }
  Result<InferResponse> read = [&]() -> Result<InferResponse> {
    TIDELINE_TRY(const StoredResult stored, read_stored_outputs(answer, payload, format_));
    const RunAnswer& came = stored.response;
    TIDELINE_TRY(GroupResult result, read_group_answer(setup_.model, setup_.behind, devices_, came));
    return group_response(setup_.model, std::move(result), came.latency);
  }();
  if (read)
    return answered({.number = answer.number, .taken_ms = answer.taken_ms}, *read, read->latency, event_id_of(run, answer));
  setup_.sink.failed(read.error());
  return read.error();
}

void GroupNews::hear(const Result<wire::StreamNews::Stream>& news) {
  {
    const std::lock_guard lock(mutex_);
    if (!is_kept_) return;
    is_lost_ = is_lost_ || (news && (news->lacks_plan || !news->exists));
  }
  if (!news) return is_away(news.error());
  if (!news->is_up && !news->trouble.empty()) is_away({ErrorCode::kDisconnected, news->trouble});
}

void GroupNews::has_lost() {
  const std::lock_guard lock(mutex_);
  is_lost_ = true;
}

bool GroupNews::take_lost() {
  const std::lock_guard lock(mutex_);
  return std::exchange(is_lost_, false);
}

std::vector<GateCount> GroupNews::gates() const {
  const std::lock_guard lock(mutex_);
  std::vector<GateCount> gates;
  std::uint64_t seen = std::accumulate(left_by_.begin(), left_by_.end(), std::uint64_t{0});
  for (std::size_t i = 0; i < left_by_.size(); ++i) {
    const GroupExit& exit = setup_.model.exits[i];
    if (exit.rule) gates.push_back({.gate = exit.output, .seen = seen, .answered = left_by_[i]});
    seen -= left_by_[i];
  }
  return gates;
}

FrameCounts GroupNews::counts() const {
  const std::lock_guard lock(mutex_);
  return counts_;
}

}  // namespace tideline::fleet
