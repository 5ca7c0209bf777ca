#include "runtime/tracking/tracking_step.h"

#include <algorithm>
#include <array>

#include "core/base/guard.h"
#include "core/platform/wall_time.h"
#include "runtime/sinks/destination.h"
#include "runtime/tracking/scene.h"
#include "runtime/tracking/visit_journal.h"

namespace tideline::tracking {
namespace {

constexpr std::chrono::milliseconds kTickPeriod{500};
// A source is silent after this long, and after three of its periods. A plan switch or a camera's reconnection takes less.
constexpr std::chrono::seconds kSilenceMin{30};
// The same for a task that has ended or was removed, whose last results may still be on their way.
constexpr std::chrono::seconds kLastResultsTime{2};
constexpr int kSilentPeriods = 3;
// A longer gap between frames is a step of the clock, and no period.
constexpr std::chrono::hours kGapMax{24};
// While a sink and its spool both fail, nothing is secured.
constexpr std::size_t kUnsecuredLeavesMax = 10'000;

double start_score_for(const TrackingStep::Sinks& sinks) {
  double score = answers::kVisitScore;
  for (const answers::AnswerSink& sink : sinks)
    if (sink.filter.score > 0) score = std::min(score, sink.filter.score);
  return score;
}

TrackingStep::Sinks edited_sinks(const std::string& task, TrackingStep::Sinks present, const TrackingStep::SinksByTask& tasks,
                                 const TrackingStep::Sinks& all) {
  if (const auto edited = tasks.find(task); edited != tasks.end()) present = edited->second;
  std::erase_if(present,
                [&](const answers::AnswerSink& sink) { return !sink.wants_visits() || std::ranges::count(all, sink) == 0; });
  return present;
}

}  // namespace

struct TrackingStep::Source {
  std::mutex mutex;
  // Guarded by mutex:
  Scene scene;
  Sinks sinks;
  bool is_removed = false;  // from the step
  std::optional<SteadyTime> heard;
  std::int64_t taken_ms = 0;    // of the last frame
  std::array<Nanos, 2> gaps{};  // between its last frames; 0: unknown
  std::string run;              // of the last stored result
  std::uint64_t number = 0;

  // The shorter gap, because the other may have been an outage.
  Nanos period() const { return gaps[1] == Nanos(0) ? gaps[0] : std::min(gaps[0], gaps[1]); }

  bool has_seen(const answers::Event& event) {
    if (!event.has_upstream_copy) return false;
    // The id of a stored result is RUN-NUMBER, and numbers rise within a run.
    const std::string_view its_run = std::string_view(event.id).substr(0, event.id.rfind('-'));
    if (its_run == run && event.number <= number) return true;
    run = its_run;
    number = event.number;
    return false;
  }
};

TrackingStep::TrackingStep(Host host, const std::string& store)
    : host_(std::move(host)),
      store_(store),
      journal_(store.empty() ? nullptr : std::make_unique<VisitJournal>(store + ".visits")) {}

TrackingStep::~TrackingStep() {
  guarded("ending visits", [this] { stop(); });
}

void TrackingStep::recover(const Sinks& sinks) {
  if (!journal_) return;
  for (const InterruptedVisit& visit : journal_->recover()) {
    Sinks wanted;
    for (const answers::AnswerSink& sink : sinks)
      if (std::ranges::count(visit.destinations, answers::destination_of(sink, store_).key) > 0) wanted.push_back(sink);
    host_.publish(visit.leave, wanted);
    if (host_.watch) host_.watch(visit.leave, !wanted.empty());
    note_leave(visit.leave);
  }
  const std::lock_guard lock(mutex_);
  if (!unsecured_.empty()) guarded("starting the thread for visits", [this] { start_thread(); });
}

// REQUIRES: mutex_ is held.
void TrackingStep::start_thread() {
  if (thread_.joinable()) return;
  thread_ = std::thread([this] {
    while (!stopped_.wait_for(kTickPeriod)) guarded("ending visits", [this] { tick(); });
  });
}

// Null after stop().
std::shared_ptr<TrackingStep::Source> TrackingStep::source_of(const answers::Event& event) {
  const std::lock_guard lock(mutex_);
  if (stopped_.cancelled()) return nullptr;
  start_thread();
  // Stored results come from a camera of their node. Otherwise the sources of a task share the frames of one camera.
  const SourceKey key{event.task, event.has_upstream_copy ? event.source : ""};
  const auto found = sources_.find(key);
  return found != sources_.end() ? found->second : sources_.emplace(key, std::make_shared<Source>()).first->second;
}

void TrackingStep::see(answers::Event& event, const std::vector<Zone>& zones, const Sinks& sinks, SteadyTime now) {
  if (!event.result || boxes_of(*event.result) == nullptr) return;
  while (const std::shared_ptr<Source> source = source_of(event)) {
    const std::lock_guard lock(source->mutex);
    if (source->is_removed) continue;
    if (source->has_seen(event)) return;
    // By capture times, because a node's backlog arrives in a burst.
    const std::chrono::milliseconds gap(event.taken_ms - std::exchange(source->taken_ms, event.taken_ms));
    if (source->heard && gap.count() > 0 && gap < kGapMax) source->gaps = {gap, source->gaps[0]};
    source->heard = now;
    change_sinks(*source, sinks);
    const bool adds_whole_frame = std::ranges::any_of(sinks, answers::watches_whole_frame, &answers::AnswerSink::filter);
    publish(source->scene.see(event, zones, now, start_score_for(sinks), adds_whole_frame), *source);
    return;
  }
}

// REQUIRES: the source's mutex is held.
void TrackingStep::publish(const std::vector<answers::Event>& events, const Source& source) {
  for (const answers::Event& event : events) {
    const bool is_enter = event.visit->type == answers::Visit::Type::kEnter;
    if (is_enter) add_to_journal(event, source.sinks);
    host_.publish(event, source.sinks);
    if (event.visit->is_beside_zones) continue;
    if (host_.watch) host_.watch(event, !source.sinks.empty());
    if (journal_ && !is_enter) note_leave(event);
  }
}

void TrackingStep::add_to_journal(const answers::Event& enter, const Sinks& sinks) {
  // Notifications are owed no leave after a crash.
  if (!journal_ || enter.visit->is_beside_zones) return;
  std::vector<std::string> destinations;
  for (const answers::AnswerSink& sink : sinks)
    if (answers::wants_visit(sink.filter, *enter.visit)) destinations.push_back(answers::destination_of(sink, store_).key);
  // The watcher follows the visits of named zones also without a sink, and others whatever the sinks' filters.
  if (!sinks.empty() || enter.visit->zone != kWholeFrameZone || host_.watches_all) journal_->add(enter, destinations);
}

TrackingStep::Sinks TrackingStep::sinks_only_in(const Sinks& sinks, const Sinks& others, const answers::Visit& visit) const {
  Sinks only = sinks;
  std::erase_if(only, [&](const answers::AnswerSink& sink) {
    return !answers::wants_visit(sink.filter, visit) || std::ranges::any_of(others, [&](const answers::AnswerSink& other) {
      return answers::wants_visit(other.filter, visit) &&
             answers::destination_of(other, store_).key == answers::destination_of(sink, store_).key;
    });
  });
  return only;
}

// REQUIRES: the source's mutex is held.
void TrackingStep::change_sinks(Source& source, const Sinks& next) {
  if (source.sinks == next) return;
  const Sinks before = std::exchange(source.sinks, next);
  for (const answers::Event& leave : source.scene.open_visits(answers::Visit::Type::kLeave, wall_ms()))
    if (const Sinks gone = sinks_only_in(before, next, *leave.visit); !gone.empty()) host_.publish(leave, gone);
  for (const answers::Event& enter : source.scene.open_visits(answers::Visit::Type::kEnter, wall_ms())) {
    add_to_journal(enter, next);
    if (const Sinks added = sinks_only_in(next, before, *enter.visit); !added.empty()) host_.publish(enter, added);
  }
}

void TrackingStep::for_each_source(const std::function<void(const std::string& task, Source&)>& visit) {
  std::unique_lock lock(mutex_);
  const auto sources = sources_;
  lock.unlock();
  for (const auto& [key, source] : sources) {
    const std::lock_guard source_lock(source->mutex);
    visit(key.first, *source);
  }
}

std::set<std::string> TrackingStep::announce_closing(const SinksByTask& tasks, const Sinks& all) {
  std::set<std::string> ids;
  for_each_source([&](const std::string& task, const Source& source) {
    const Sinks next = edited_sinks(task, source.sinks, tasks, all);
    for (const answers::Event& leave : source.scene.open_visits(answers::Visit::Type::kLeave, wall_ms())) {
      Sinks closing = sinks_only_in(source.sinks, next, *leave.visit);
      std::erase_if(closing, [&](const answers::AnswerSink& sink) { return std::ranges::count(all, sink) > 0; });
      if (closing.empty()) continue;
      host_.publish(leave, closing);
      ids.insert(leave.id);
    }
  });
  return ids;
}

void TrackingStep::set_sinks(const SinksByTask& tasks, const Sinks& all) {
  for_each_source(
      [&](const std::string& task, Source& source) { change_sinks(source, edited_sinks(task, source.sinks, tasks, all)); });
}

void TrackingStep::note_leave(const answers::Event& leave) {
  const std::uint64_t mark = host_.published();
  const std::lock_guard lock(mutex_);
  unsecured_.emplace_back(mark, leave.visit->id);
}

void TrackingStep::set_running(std::set<std::string> tasks) {
  const std::lock_guard lock(mutex_);
  running_ = std::move(tasks);
}

void TrackingStep::tick(SteadyTime now) {
  std::unique_lock lock(mutex_);
  const auto sources = sources_;
  lock.unlock();
  for (const auto& [key, source] : sources) {
    const std::lock_guard source_lock(source->mutex);
    if (!source->heard || source->is_removed) continue;
    const Nanos silence = now - *source->heard;
    if (silence < std::max<Nanos>(kLastResultsTime, kSilentPeriods * source->period())) continue;
    lock.lock();
    source->is_removed = running_ && !running_->contains(key.first);
    if (source->is_removed) sources_.erase(key);
    lock.unlock();
    // A sender of single images may send no second one for hours.
    if (source->gaps[0] == Nanos(0)) publish(source->scene.open_first_sightings(), *source);
    if (source->is_removed || (silence >= kSilenceMin && source->scene.has_visits()))
      publish(source->scene.end(source->is_removed ? "stopped" : "timeout", wall_ms()), *source);
  }
  if (!journal_) return;
  const std::uint64_t secured = host_.secured();
  std::vector<std::string> done;
  lock.lock();
  const bool gives_up = unsecured_.size() > kUnsecuredLeavesMax;
  std::erase_if(unsecured_, [&](const auto& leave) {
    if (leave.first > secured && !gives_up) return false;
    done.push_back(leave.second);
    return true;
  });
  lock.unlock();
  journal_->remove(done);
}

void TrackingStep::stop() {
  std::unique_lock lock(mutex_);
  stopped_.cancel();
  std::thread thread = std::move(thread_);
  const auto sources = std::exchange(sources_, {});
  lock.unlock();
  if (thread.joinable()) thread.join();
  for (const auto& [key, source] : sources) {
    const std::lock_guard source_lock(source->mutex);
    source->is_removed = true;
    publish(source->scene.end("stopped", wall_ms()), *source);
  }
}

}  // namespace tideline::tracking
