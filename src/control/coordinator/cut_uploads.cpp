#include "control/coordinator/cut_uploads.h"

#include <algorithm>
#include <atomic>
#include <utility>

#include <fmt/format.h>

#include "core/base/guard.h"
#include "core/base/log.h"
#include "planning/choose/other_cuts.h"
#include "planning/choose/placement_text.h"
#include "runtime/deploy/cut_room.h"
#include "runtime/dispatch/guarantee_risk.h"

namespace tideline::fleet {
namespace {

// The other tasks of a new plan start first.
constexpr int kResultsBeforeCuts = 3;
// Each holds one segment in memory.
constexpr int kCutUploadsAtOnce = 2;
constexpr std::chrono::minutes kCutUploadRetry{5};

struct RunningCutUploads {
  std::atomic<int> count = 0;
};

bool shows_slow_node(const RunAnswer& result, const dispatch::RouteCuts& cuts) {
  const auto is_slow = [&](const std::string& node, Millis planned) {
    const auto stage = std::ranges::find(result.stages, node, &StageReport::node);
    return stage != result.stages.end() && planned > Millis(0) && stage->compute > dispatch::kSlowNode * planned;
  };
  return is_slow(cuts.server, cuts.planned.server_time) || is_slow(cuts.gateway, cuts.planned.gateway_time);
}

Result<HostedCut> push_cut(const LoadedModel& loaded, ClientPool& clients, const Cluster& cluster, const Plan& plan,
                           const CancelToken& cancel) {
  const std::vector<CutMemory> memory = memory_of_cut(loaded.chain, plan);
  PlanParts pushed;
  const auto push = [&](ClusterClient& client) -> Status {
    TIDELINE_CHECK_OK(check_room_for_cut(client, cluster, memory, cancel));
    TIDELINE_TRY(pushed, client.push(loaded.model, loaded.chain, plan, cancel));
    return {};
  };
  TIDELINE_CHECK_OK(clients.lend(cluster, push));
  return HostedCut{
      .name = route_text(cluster, plan),
      .plan = {.task = "cut", .camera = "cut", .parts = pushed.parts, .roots = pushed.roots, .outputs = pushed.outputs},
      .memory = memory};
}

}  // namespace

void CutUploads::follow(const Plan& plan, const Cluster& cluster, HostedDispatch& terms) {
  dispatch::RouteCuts& cuts = terms.first.cuts;
  const Millis deadline = terms.contract.deadline.value_or(Millis::max()), period = std::chrono::microseconds(terms.interval_us);
  std::erase_if(cuts.others, [&](const dispatch::CutTerms& cut) { return cut.latency > deadline || cut.link_time > period; });
  const MutexLock lock(mutex_);
  const auto blocks = &dispatch::CutTerms::blocks;
  if (!upload_ || upload_->plan != plan || !std::ranges::equal(upload_->cuts.others, cuts.others, {}, blocks, blocks)) {
    if (upload_) upload_->cancel.cancel();
    upload_ = cuts.others.empty() ? std::nullopt : std::optional(Upload{plan, cluster, cuts});
  }
  if (!upload_) return;
  Upload& upload = *upload_;
  upload.cuts = cuts;
  upload.deadline = deadline;
  upload.offered = upload.done.size();
  std::erase_if(cuts.others, [&](const dispatch::CutTerms& cut) { return !upload.done.contains(cut.blocks); });
  terms.cuts = upload.done;
}

void CutUploads::stop() {
  const MutexLock lock(mutex_);
  if (upload_) upload_->cancel.cancel();
  upload_.reset();
}

void CutUploads::finish() {
  stop();
  pool_.finish();
}

void CutUploads::note_delivery() {
  const MutexLock lock(mutex_);
  if (upload_) upload_->delivered = upload_->offered;
}

bool CutUploads::has_undelivered() const {
  const MutexLock lock(mutex_);
  return upload_ && upload_->delivered < upload_->done.size();
}

void CutUploads::note_result(const RunAnswer& result, bool follows_drops) {
  const MutexLock lock(mutex_);
  if (!upload_ || std::chrono::steady_clock::now() < upload_->begins_at) return;
  upload_->results = std::min(upload_->results + 1, kResultsBeforeCuts);
  const dispatch::RouteCuts& cuts = upload_->cuts;
  const bool has_waited =
      result.latency - cuts.planned.latency > dispatch::kRiskyWait * (upload_->deadline - cuts.planned.latency);
  // A gate's result has no stages.
  const bool is_of_server = std::ranges::count(result.stages, cuts.server, &StageReport::node) > 0;
  if (follows_drops || has_waited || (!is_of_server && !result.stages.empty()))
    upload_->at_risk_until = deadline_in(dispatch::kRiskTime);
  // A risk without a slow node is the link's, which an upload would only fill further.
  const bool is_needed =
      is_of_server && shows_slow_node(result, cuts) && std::chrono::steady_clock::now() < upload_->at_risk_until;
  if (upload_->results < kResultsBeforeCuts || (!cuts.installs_ahead && !is_needed)) return;
  std::atomic<int>& running = clients_.transport().shared<RunningCutUploads>().count;
  if (running >= kCutUploadsAtOnce) return;
  const auto job = [this, &running, upload = *upload_] {
    guarded("uploading a cut", [&] { send(upload); });
    --running;
  };
  if (++running <= kCutUploadsAtOnce && pool_.post(job))
    upload_->begins_at = SteadyTime::max();
  else
    --running;
}

void CutUploads::send(const Upload& upload) {
  std::map<std::uint32_t, HostedCut> done = upload.done;
  for (const dispatch::CutTerms& cut : upload.cuts.others) {
    if (done.contains(cut.blocks)) continue;
    auto pushed = push_cut(loaded_, clients_, upload.cluster, with_last_cut(upload.plan, cut.blocks, cut.codec), upload.cancel);
    if (upload.cancel.cancelled()) return;
    if (pushed)
      done.emplace(cut.blocks, std::move(*pushed));
    else if (upload.begins_at == SteadyTime())
      log(LogLevel::kInfo,
          fmt::format("task '{}': the cut after {} blocks cannot be uploaded: {}", task_, cut.blocks, pushed.error().message));
    if (!pushed && pushed.error().code == ErrorCode::kUnsupported) break;
  }
  const MutexLock lock(mutex_);
  if (upload.cancel.cancelled()) return;
  if (done.size() < upload.cuts.others.size()) upload_->begins_at = deadline_in(kCutUploadRetry);
  upload_->done = std::move(done);
}

}  // namespace tideline::fleet
