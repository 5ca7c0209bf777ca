#include "control/multisite/spot_checks.h"

#include <algorithm>
#include <utility>

#include <sys/resource.h>
#include <unistd.h>

#include "control/api/deployment.h"
#include "core/platform/host.h"
#include "runtime/sinks/event_filter.h"

namespace tideline::multisite {
namespace {

constexpr std::chrono::milliseconds kFramePollPeriod{50};
// So the checks take at most a tenth of one core.
constexpr int kPausesPerCheck = 9;
constexpr Millis kFirstChecksPause{1000};
constexpr Millis kSpotCheckTimeout{600'000};
constexpr int kLowestPriority = 19;

// The publisher calls wants() and then see() on one thread.
thread_local bool is_wanted_by_next = false;

}  // namespace

void SpotChecks::start(Job job) {
  stop();
  stop_ = CancelToken();
  const MutexLock lock(mutex_);
  job_ = job;
  findings_ = {};
  const auto work = [this, job = std::move(job), stop = stop_] {
    // On Linux this concerns only the calling thread.
    ::setpriority(PRIO_PROCESS, static_cast<id_t>(::gettid()), kLowestPriority);
    const Status ended = run(job, stop);
    const MutexLock ending(mutex_);
    if (!ended) findings_.error = ended.error().message;
  };
  if (!pool_.emplace(1).post(work)) findings_.error = "cannot start a thread";
}

void SpotChecks::stop() {
  stop_.cancel();
  pool_.reset();
  is_waiting_ = false;
}

SpotChecks::Findings SpotChecks::take() {
  const MutexLock lock(mutex_);
  return {std::exchange(findings_.checks, {}), findings_.has_objects, findings_.error};
}

std::optional<answers::Event> SpotChecks::next_frame(const CancelToken& stop) {
  for (is_waiting_ = true; !stop.wait_for(kFramePollPeriod);) {
    const MutexLock lock(mutex_);
    if (frame_) return std::exchange(frame_, std::nullopt);
  }
  return std::nullopt;
}

Status SpotChecks::run(const Job& job, const CancelToken& stop) {
  // The frames are far apart and of several cameras, so no motion filter may repeat a result.
  TIDELINE_TRY(const Deployment previous,
               Deployment::open({.model = job.model, .config = job.config, .is_shared = true, .threads = 1}, {.cancel = stop}));
  std::uint64_t frames = 0;
  while (const std::optional<answers::Event> frame = next_frame(stop)) {
    const Nanos begin = thread_cpu_time();
    const auto inputs = previous.read_bytes(*frame->picture);
    auto answer = inputs ? previous.run(*inputs, kSpotCheckTimeout, stop) : inputs.error();
    const Millis spent = thread_cpu_time() - begin;
    {
      const MutexLock lock(mutex_);
      findings_.error = answer ? "" : answer.error().message;
      if (answer) {
        findings_.has_objects = answer->result && !std::holds_alternative<OutputArrays>(*answer->result);
        if (!findings_.has_objects) return {};
        if (const auto& classes = job.classes.at(frame->task); !classes.empty()) answers::keep_classes(classes, *answer->result);
        frames += findings_.checks.emplace_back(compare_results(*answer->result, *frame->result)).objects > 0 ? 1U : 0U;
      }
    }
    const Millis pause = frames < kTrialFrames ? std::min(job.pause, kFirstChecksPause) : job.pause;
    stop.wait_for(std::chrono::duration_cast<Nanos>(std::max(pause, kPausesPerCheck * spent)));
  }
  return {};
}

bool SpotChecks::wants(const std::string& task, const std::string& source) {
  is_wanted_by_next = next_ && next_->wants(task, source);
  return is_wanted_by_next || is_waiting_;
}

void SpotChecks::see(answers::Event event) {
  if (is_waiting_ && event.picture && event.result) {
    const MutexLock lock(mutex_);
    if (event.model_hash == job_.hash && job_.classes.contains(event.task) && is_waiting_.exchange(false)) frame_ = event;
  }
  if (is_wanted_by_next) next_->see(std::move(event));
}

void SpotChecks::see_sensor(const answers::Event& event, const std::vector<ValueSection>& values) {
  if (next_) next_->see_sensor(event, values);
}

void SpotChecks::see_visit(const answers::Event& event) {
  if (next_) next_->see_visit(event);
}

}  // namespace tideline::multisite
