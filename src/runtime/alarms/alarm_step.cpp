#include "runtime/alarms/alarm_step.h"

#include <algorithm>
#include <filesystem>
#include <system_error>
#include <utility>

#include <fmt/format.h>

#include "core/base/guard.h"
#include "core/base/log.h"
#include "core/base/text.h"
#include "core/platform/files.h"
#include "core/platform/wall_time.h"
#include "runtime/alarms/alarm_file.h"

namespace tideline::alarms {
namespace {

using std::chrono::milliseconds;

constexpr std::chrono::seconds kTickPeriod{1}, kNoticePeriod{5};
// For a site to deploy its tasks again.
constexpr std::chrono::minutes kStartTime{2};
// A node resumes its tasks one by one, and an edit replaces them.
constexpr std::chrono::minutes kTaskMemory{10};
// A source that is silent for so long has been retired.
constexpr std::chrono::days kSourceMemory{7};
// As many as a feed has windows for.
constexpr std::size_t kSourcesMax = 100'000;
constexpr Bytes kFileBytesMax = Bytes{256} << 20;
// A large file is written more rarely: at most 0.9 GB a day.
constexpr std::size_t kSavedBytesPerSecond = 10'000;

std::string pause_text(milliseconds pause) {
  const auto seconds = std::chrono::round<std::chrono::seconds>(pause).count();
  if (seconds < 120) return fmt::format("{} s", seconds);
  return seconds < 7200 ? fmt::format("{} min", seconds / 60) : fmt::format("{} h", seconds / 3600);
}

answers::Alarm dead_field_alarm(const std::string& field, std::int64_t start_ms) {
  return {.kind = answers::Alarm::Kind::kDeadField,
          .field = field,
          .start_ms = start_ms,
          .text = fmt::format("not checked: {} has no usable value", field)};
}

}  // namespace

struct AlarmStep::Source : SourceState {
  SteadyTime heard = {};     // when the source's clock showed last.taken_ms
  SteadyTime expected = {};  // silence counts from here
  SteadyTime published = {};
  std::uint64_t sequence = 0;
  std::string dead_field = {};  // of a reading since the last result
  milliseconds saved_pause{0};

  // Cooldowns compare it with the times of results.
  std::int64_t time_ms(SteadyTime now) const {
    return last.taken_ms + std::chrono::duration_cast<milliseconds>(now - heard).count();
  }
};

struct AlarmStep::Task {
  SteadyTime ran;  // guarded by the step's mutex
  std::mutex mutex;
  series::SilenceRules rules;
  std::map<std::pair<std::string, std::string>, Source> sources;               // by sensor and node
  std::map<std::pair<std::string, std::uint64_t>, series::DeadField> overdue;  // by the sensor and window that they follow

  milliseconds patience_of(const Source& source) const {
    return std::max(source.pace.patience(rules.gap), std::chrono::duration_cast<milliseconds>(rules.timeout));
  }
};

AlarmStep::AlarmStep(Publish notify, std::string file, SteadyTime now)
    : notify_(std::move(notify)), file_(std::move(file)), run_(fmt::format("{:x}", wall_ms())), save_due_(now) {
  if (!file_.empty()) load(now);
}

AlarmStep::~AlarmStep() {
  guarded("saving alarms", [this] { stop(); });
}

Status AlarmStep::start() {
  try {
    thread_ = std::thread([this] {
      while (!stopped_.wait_for(kTickPeriod)) guarded("checking for silent sources", [this] { tick(); });
    });
  } catch (const std::system_error& failure) {
    return Error{ErrorCode::kOverloaded, fmt::format("[events] cannot start a thread for alarms: {}", failure.what())};
  }
  return {};
}

void AlarmStep::stop() {
  stopped_.cancel();
  if (thread_.joinable()) thread_.join();
  save(std::chrono::steady_clock::now());
  // A feed's thread may still be sending a notice.
  const std::lock_guard lock(mutex_);
  for (const auto& [name, task] : tasks_) const std::lock_guard finished(task->mutex);
}

std::shared_ptr<AlarmStep::Task> AlarmStep::task_of(const std::string& name, SteadyTime now) {
  const std::lock_guard lock(mutex_);
  std::shared_ptr<Task>& task =
      tasks_.contains(name) ? tasks_.at(name) : tasks_.emplace(name, std::make_shared<Task>()).first->second;
  task->ran = now;
  return task;
}

void AlarmStep::see(answers::Event& event, const Context& context, const Publish& publish, SteadyTime now) {
  const std::shared_ptr<Task> task = task_of(event.task, now);
  const std::lock_guard lock(task->mutex);
  const std::pair key(event.sensor, event.source);
  if (task->sources.size() >= kSourcesMax && !task->sources.contains(key))
    task->sources.erase(std::ranges::min_element(task->sources, {}, [](const auto& entry) { return entry.second.heard; }));
  Source& source = task->sources[key];
  source.pace.hear(now);
  const milliseconds pause = source.pace.usual();
  const bool is_watched = context.is_watched && !task->rules.is_recording;
  const bool has_new_pace = is_watched && (pause > 2 * source.saved_pause || 2 * pause < source.saved_pause);
  if (source.latch.see(event, context.scoring, now) || source.unchecked || source.is_watched != is_watched || has_new_pace)
    is_changed_ = true;
  source.is_watched = is_watched;
  source.unchecked.reset();
  source.dead_field.clear();
  source.heard = source.expected = source.published = now;
  source.sequence = context.sequence;

  event.alarms = source.latch.alarms();
  event.is_of_readings = context.scoring.window_results > 0;
  // Until a camera has shown its pace, the rate of its task says more.
  if (event.is_of_readings || !event.sensor.empty() || pause > milliseconds(0)) event.patience = task->patience_of(source);
  source.last = {.task = event.task,
                 .source = event.source,
                 .taken_ms = event.taken_ms,
                 .number = event.number,
                 .latency = event.latency,
                 .nodes = event.nodes,
                 .result = event.result,
                 .sensor = event.sensor,
                 .is_of_readings = event.is_of_readings};
  publish(event);
  raise_overdue(*task, source, now);
}

void AlarmStep::set_rules(const std::string& task, const series::SilenceRules& rules, SteadyTime now) {
  const std::shared_ptr<Task> state = task_of(task, now);
  const std::lock_guard lock(state->mutex);
  state->rules = rules;
  for (auto& [key, source] : state->sources) source.expected = std::min(source.expected, now);
}

void AlarmStep::see_dead_field(const std::string& task, const series::DeadField& dead, SteadyTime now) {
  const std::shared_ptr<Task> state = task_of(task, now);
  const std::lock_guard lock(state->mutex);
  if (dead.overdue_ms && dead.sequence > 0 && state->overdue.size() < kSourcesMax)
    state->overdue.try_emplace({dead.sensor, dead.sequence}, dead);
  for (auto each = state->sources.lower_bound({dead.sensor, ""});
       each != state->sources.end() && each->first.first == dead.sensor; ++each) {
    each->second.dead_field = dead.field;
    raise_overdue(*state, each->second, now);
  }
}

void AlarmStep::raise_overdue(Task& task, Source& source, SteadyTime now) {
  if (task.overdue.empty()) return;
  const std::string& sensor = source.last.sensor;
  const auto due = task.overdue.extract({sensor, source.sequence});
  // The results of those windows were dropped. Without their numbers, check_silence() finds the field.
  const std::uint64_t passed = source.sequence == 0 ? std::numeric_limits<std::uint64_t>::max() : source.sequence;
  task.overdue.erase(task.overdue.lower_bound({sensor, 0}), task.overdue.lower_bound({sensor, passed}));
  if (!due || source.unchecked) return;
  source.last.taken_ms = due.mapped().overdue_ms.value_or(0);
  source.heard = now;
  source.unchecked = dead_field_alarm(due.mapped().field, source.last.taken_ms);
  is_changed_ = true;
  send_notice(source, now);
}

void AlarmStep::check_silence(const Task& task, Source& source, SteadyTime now) {
  if (!source.is_watched) return;
  const milliseconds patience = task.patience_of(source);
  if (!source.unchecked && now - source.expected > patience) {
    source.unchecked = source.dead_field.empty() ? answers::Alarm{.kind = answers::Alarm::Kind::kSilent,
                                                                  .start_ms = source.time_ms(now),
                                                                  .text = "not checked: silent for over " + pause_text(patience)}
                                                 : dead_field_alarm(source.dead_field, source.time_ms(now));
    is_changed_ = true;
    send_notice(source, now);
  } else if ((source.unchecked || !source.latch.standing().empty()) && now - source.published >= kNoticePeriod) {
    send_notice(source, now);
  }
}

void AlarmStep::send_notice(Source& source, SteadyTime now) {
  if (stopped_.cancelled()) return;
  answers::Event notice = source.last;
  notice.id = fmt::format("{}-a{:x}", run_, notices_++);
  notice.taken_ms = source.time_ms(now);
  notice.is_notice = notice.origin.is_repeated = true;
  notice.alarms = source.latch.alarms();
  if (source.unchecked) notice.alarms.push_back(*source.unchecked);
  source.published = now;
  notify_(notice);
}

void AlarmStep::set_running(std::set<std::string> tasks) {
  const std::lock_guard lock(mutex_);
  running_ = std::move(tasks);
}

std::vector<std::shared_ptr<AlarmStep::Task>> AlarmStep::running_tasks(SteadyTime now) {
  std::vector<std::shared_ptr<Task>> running;
  const std::lock_guard lock(mutex_);
  for (const auto& [name, task] : tasks_) {
    if (!running_ || running_->contains(name)) {
      task->ran = now;
      running.push_back(task);
      continue;
    }
    const std::lock_guard own(task->mutex);
    for (auto& [key, source] : task->sources) source.expected = now + kStartTime;
  }
  if (std::erase_if(tasks_, [&](const auto& entry) { return now - entry.second->ran > kTaskMemory; }) > 0) is_changed_ = true;
  return running;
}

void AlarmStep::tick(SteadyTime now) {
  for (const std::shared_ptr<Task>& task : running_tasks(now)) {
    const std::lock_guard lock(task->mutex);
    for (auto& [key, source] : task->sources)
      if (now - source.published >= kNoticePeriod) check_silence(*task, source, now);
    const auto is_retired = [&](const auto& entry) {
      const Source& source = entry.second;
      return source.unchecked && milliseconds(source.time_ms(now) - source.unchecked->start_ms) > kSourceMemory;
    };
    if (std::erase_if(task->sources, is_retired) > 0) is_changed_ = true;
  }
  if (now >= save_due_) save(now);
}

void AlarmStep::load(SteadyTime now) {
  const Result<std::string> text = read_file(file_, kFileBytesMax);
  if (!text) return;
  bool is_whole = text->starts_with(kAlarmFileHead);
  for (const std::string& line : split(is_whole ? text->substr(kAlarmFileHead.size()) : "", '\n')) {
    Result<SourceState> stored = parse_source_line(line);
    is_whole = is_whole && (stored || line.empty());
    if (!stored) continue;
    Source& source = task_of(stored->last.task, now)->sources[{stored->last.sensor, stored->last.source}];
    static_cast<SourceState&>(source) = std::move(*stored);
    source.last.taken_ms = wall_ms();
    source.heard = source.published = now;
    source.expected = now + kStartTime;
    source.saved_pause = source.pace.usual();
  }
  if (!is_whole) log(LogLevel::kWarning, file_ + " is damaged or of a later version; standing alarms may be reported again");
}

void AlarmStep::save(SteadyTime now) {
  if (file_.empty() || !is_changed_.exchange(false)) return;
  std::unique_lock lock(mutex_);
  // NOLINTNEXTLINE(performance-unnecessary-copy-initialization): it is used after the lock is released
  const auto tasks = tasks_;
  lock.unlock();
  std::string text(kAlarmFileHead);
  for (const auto& [name, task] : tasks) {
    const std::lock_guard own(task->mutex);
    for (auto& [key, source] : task->sources) {
      if (source.is_watched || !source.latch.standing().empty()) text += source_line(source);
      source.saved_pause = source.pace.usual();
    }
  }
  save_due_ = now + std::chrono::seconds(2 + text.size() / kSavedBytesPerSecond);
  if (std::error_code ignored; text == kAlarmFileHead)
    std::filesystem::remove(file_, ignored);
  else if (!write_file_atomic(file_, text))
    is_changed_ = true;
}

}  // namespace tideline::alarms
