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
#include "core/platform/private_file.h"
#include "core/platform/wall_time.h"
#include "runtime/alarms/alarm_file.h"

namespace tideline::alarms {
namespace {

using answers::Alarm;
using std::chrono::milliseconds;

constexpr std::chrono::seconds kTickPeriod{1}, kNoticePeriod{5};
// For a site to deploy its tasks again.
constexpr std::chrono::minutes kStartTime{2};
// A node resumes its tasks one by one, and an edit replaces them.
constexpr std::chrono::minutes kTaskMemory{10};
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

}  // namespace

struct AlarmStep::Source : SourceState {
  SteadyTime last_arrival = {};  // when the source's clock showed last.taken_ms
  SteadyTime expected = {};      // silence counts from here
  SteadyTime published = {};
  std::uint64_t sequence = 0;
  std::map<std::string, SteadyTime> missing_since = {};  // the fields that its latest reading lacked
  SteadyTime last_incomplete = {};                       // when that reading arrived
  milliseconds saved_pause{0};
  std::string model = {};    // of its last result
  bool has_alarmed = false;  // so a filter may hold something back

  // Cooldowns compare it with the times of results.
  std::int64_t time_ms(SteadyTime now) const {
    return last.taken_ms + std::chrono::duration_cast<milliseconds>(now - last_arrival).count();
  }

  // Before its first result, its notices have an empty one.
  void start(answers::Event subject, SteadyTime now) {
    last = std::move(subject);
    last.taken_ms = wall_ms();
    last.latency = Millis(0);
    last.result = std::make_shared<const ModelResult>(last.is_of_readings ? ModelResult(OutputArrays())
                                                                          : ModelResult(Classes{.rows = {{}}}));
    is_watched = true;
    last_arrival = expected = published = now;
  }

  // Starts the alarms of `dead`, and ends silence and those of fields that are not `missing`. Without `dead` nothing ends, since
  // the source is still not checked. Whether anything has changed.
  bool set_dead_fields(const std::vector<std::string>& dead, const std::vector<std::string>& missing, SteadyTime now) {
    if (dead.empty()) return false;
    bool has_changed =
        std::erase_if(unchecked, [&](const Alarm& each) { return std::ranges::count(missing, each.field) == 0; }) > 0;
    for (const std::string& field : dead) {
      if (std::ranges::count(unchecked, field, &Alarm::field) > 0) continue;
      unchecked.push_back({.kind = Alarm::Kind::kDeadField,
                           .field = field,
                           .start_ms = time_ms(now),
                           .text = fmt::format("not checked: {} has no usable value", field)});
      has_changed = true;
    }
    return has_changed;
  }

  // By the times of arrival. Whether anything has changed.
  bool update_unchecked(milliseconds timeout, SteadyTime now) {
    if (now - expected <= timeout) return false;
    std::vector<std::string> missing, dead;
    for (const auto& [field, since] : missing_since) {
      missing.push_back(field);
      if (last_incomplete - since > timeout) dead.push_back(field);
    }
    // The sensor is overdue, even if no single field is yet.
    if (unchecked.empty() && !missing.empty()) return set_dead_fields(missing, missing, now);
    if (!missing.empty() && now - last_incomplete <= timeout) return set_dead_fields(dead, missing, now);
    // A device that sends `unavailable` once and then nothing has only one fault.
    if (!unchecked.empty() && (dead.empty() || unchecked.back().kind == Alarm::Kind::kSilent)) return false;
    unchecked.push_back({.kind = Alarm::Kind::kSilent,
                         .start_ms = time_ms(now),
                         .text = last.is_of_readings ? fmt::format("not checked: {}silent for over {}",
                                                                   has_result ? "" : "no result yet, and ", pause_text(timeout))
                                                     : "offline: no result for over " + pause_text(timeout)});
    missing_since.clear();
    return true;
  }
};

struct AlarmStep::Task {
  SteadyTime ran;  // guarded by the step's mutex
  std::mutex mutex;
  series::SilenceRules rules;
  std::map<std::pair<std::string, std::string>, Source> sources;  // by sensor and node
  // By the sensor and window that they follow.
  std::multimap<std::pair<std::string, std::uint64_t>, series::UncheckedReading> overdue;

  milliseconds timeout_of(const Source& source) const {
    // A camera has its first frame at once, whatever its rate.
    if (!source.has_result && !source.last.is_of_readings) return kStartTime;
    // Until the first result a gap needs no allowance for the hop.
    const bool has_only_gap = !source.has_result && rules.gap && source.pace.usual() == milliseconds(0);
    return std::max((has_only_gap ? answers::Pace(kTickPeriod) : source.pace).timeout(rules.gap),
                    std::chrono::duration_cast<milliseconds>(rules.timeout));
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
    return Error{ErrorCode::kOverloaded, fmt::format("cannot start a thread for alarms: {}", failure.what())};
  }
  return {};
}

void AlarmStep::stop() {
  // Without a file, or after a recording, no later run sends the updates that filters still hold.
  if (const SteadyTime now = std::chrono::steady_clock::now(); !stopped_.cancelled())
    for (const std::shared_ptr<Task>& task : running_tasks(now)) {
      const std::lock_guard lock(task->mutex);
      if (file_.empty() || task->rules.is_recording) end_sources(*task, now);
    }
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
    task->sources.erase(std::ranges::min_element(task->sources, {}, [](const auto& entry) { return entry.second.last_arrival; }));
  Source& source = task->sources[key];
  if (!std::exchange(source.has_result, true)) {
    source.pace = answers::Pace();
    remove_placeholder(*task, event.source, true, now);
    is_changed_ = true;
  }
  source.pace.record_arrival(now);
  const milliseconds pause = source.pace.usual();
  const bool is_watched = context.is_watched && !task->rules.is_recording;
  const bool has_new_pace = is_watched && (pause > 2 * source.saved_pause || 2 * pause < source.saved_pause);
  if (source.latch.see(event, context.scoring, now) || !source.unchecked.empty() || source.is_watched != is_watched ||
      has_new_pace)
    is_changed_ = true;
  source.is_watched = is_watched;
  source.unchecked.clear();
  source.missing_since.clear();
  source.last_arrival = source.expected = source.published = now;
  source.sequence = context.sequence;

  event.alarms = source.latch.alarms();
  source.has_alarmed = source.has_alarmed || !event.alarms.empty();
  event.has_new_model = !source.model.empty() && source.model != context.scoring.model;
  source.model = context.scoring.model;
  event.is_of_readings = context.scoring.window_results > 0;
  // Until a camera has shown its pace, the rate of its task says more.
  if (event.is_of_readings || !event.sensor.empty() || pause > milliseconds(0)) event.silence_timeout = task->timeout_of(source);
  if (event.is_of_readings) event.usual_pause = pause;
  source.last = {.task = event.task,
                 .source = event.source,
                 .taken_ms = event.taken_ms,
                 .number = event.number,
                 .latency = event.latency,
                 .nodes = event.nodes,
                 .result = event.result,
                 .sensor = event.sensor,
                 .is_of_readings = event.is_of_readings};
  source.last.usual_pause = event.usual_pause;
  publish(event);
  raise_overdue(*task, source, now);
}

void AlarmStep::set_rules(const std::string& task, const series::SilenceRules& rules, SteadyTime now) {
  const std::shared_ptr<Task> state = task_of(task, now);
  const std::lock_guard lock(state->mutex);
  state->rules = rules;
  for (auto& [key, source] : state->sources) source.expected = std::min(source.expected, now);
}

void AlarmStep::expect(const std::string& task, const std::string& node, bool is_of_readings, SteadyTime now) {
  const std::shared_ptr<Task> state = task_of(task, now);
  const std::lock_guard lock(state->mutex);
  const auto is_of_node = [&](const auto& entry) { return entry.first.second == node; };
  if (state->rules.is_recording || std::ranges::any_of(state->sources, is_of_node)) return;
  state->sources[{"", node}].start({.task = task, .source = node, .is_of_readings = is_of_readings}, now);
}

// The unnamed source of expect() stands for a task's named sensors until one is known. Its alarm ends only with a result.
void AlarmStep::remove_placeholder(Task& task, const std::string& node, bool has_result, SteadyTime now) {
  const auto found = task.sources.find({"", node});
  if (found == task.sources.end() || found->second.has_result) return;
  if (Source& placeholder = found->second; !placeholder.unchecked.empty()) {
    if (!has_result) return;
    placeholder.unchecked.clear();
    send_notice(placeholder, now);
  }
  task.sources.erase(found);
}

void AlarmStep::see_unchecked(const std::string& task, const std::string& node, const series::UncheckedReading& reading,
                              SteadyTime now) {
  const std::shared_ptr<Task> state = task_of(task, now);
  const std::lock_guard lock(state->mutex);
  if (!reading.dead.empty() && reading.sequence > 0 && state->overdue.size() < kSourcesMax)
    state->overdue.emplace(std::pair(reading.sensor, reading.sequence), reading);
  const std::pair key(reading.sensor, node);
  if (!state->sources.contains(key)) {
    if (state->rules.is_recording || state->sources.size() >= kSourcesMax) return;
    remove_placeholder(*state, node, false, now);
    state->sources[key].start({.task = task, .source = node, .sensor = reading.sensor, .is_of_readings = true}, now);
    is_changed_ = true;
  }
  Source& source = state->sources.at(key);
  if (!source.has_result) {
    // A sensor that is filling its first window is healthy, and the first reading of any kind restarts the timeout.
    if (reading.missing.empty() || source.missing_since.empty()) source.expected = now;
    source.pace.record_arrival(now);
  }
  std::erase_if(source.missing_since, [&](const auto& entry) { return std::ranges::count(reading.missing, entry.first) == 0; });
  for (const std::string& field : reading.missing) source.missing_since.try_emplace(field, now);
  source.last_incomplete = now;
  if (source.has_result) raise_overdue(*state, source, now);
}

void AlarmStep::raise_overdue(Task& task, Source& source, SteadyTime now) {
  if (task.overdue.empty()) return;
  const std::string& sensor = source.last.sensor;
  for (auto [each, end] = task.overdue.equal_range({sensor, source.sequence}); each != end; ++each) {
    const series::UncheckedReading& reading = each->second;
    source.last.taken_ms = reading.time_ms;
    source.last_arrival = now;
    if (!source.set_dead_fields(reading.dead, reading.missing, now)) continue;
    is_changed_ = true;
    send_notice(source, now);
  }
  // The results of earlier windows were dropped. Without their numbers, check_silence() finds the fields.
  const std::uint64_t passed = source.sequence == 0 ? std::numeric_limits<std::uint64_t>::max() : source.sequence;
  task.overdue.erase(task.overdue.lower_bound({sensor, 0}), task.overdue.upper_bound({sensor, passed}));
}

void AlarmStep::check_silence(const Task& task, Source& source, SteadyTime now) {
  if (!source.is_watched || task.rules.is_recording) return;
  if (source.update_unchecked(task.timeout_of(source), now)) is_changed_ = true;
  if (!source.unchecked.empty() || !source.latch.standing().empty()) send_notice(source, now);
}

void AlarmStep::send_notice(Source& source, SteadyTime now) {
  if (stopped_.cancelled()) return;
  answers::Event notice = source.last;
  notice.id = fmt::format("{}-a{:x}", run_, notices_++);
  notice.taken_ms = source.time_ms(now);
  notice.is_notice = notice.origin.is_repeated = true;
  notice.alarms = source.latch.alarms();
  notice.alarms.insert(notice.alarms.end(), source.unchecked.begin(), source.unchecked.end());
  source.published = now;
  notify_(notice);
}

void AlarmStep::end_sources(Task& task, SteadyTime now) {
  for (auto& [key, source] : task.sources) {
    if (!source.last.is_of_readings || (source.unchecked.empty() && !source.has_alarmed)) continue;
    if (std::exchange(source.last.silence_timeout, answers::kSourceHasEnded) != answers::kSourceHasEnded)
      send_notice(source, task.rules.is_recording ? source.last_arrival : now);
  }
}

bool AlarmStep::forget(const std::string& task, const std::optional<std::string>& sensor, SteadyTime now) {
  const std::shared_ptr<Task> state = task_of(task, now);
  const std::lock_guard lock(state->mutex);
  const auto is_forgotten = [&](const auto& entry) {
    if (sensor && entry.first.first != *sensor) return false;
    Source blank;
    blank.start(entry.second.last, now);
    blank.last.is_forgotten = true;
    send_notice(blank, now);
    is_changed_ = true;
    return true;
  };
  return std::erase_if(state->sources, is_forgotten) > 0;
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
    if (task->rules.is_recording) end_sources(*task, now);
  }
  if (std::erase_if(tasks_, [&](const auto& entry) { return now - entry.second->ran > kTaskMemory; }) > 0) is_changed_ = true;
  return running;
}

std::size_t AlarmStep::standing_count() {
  std::size_t count = 0;
  const std::lock_guard lock(mutex_);
  for (const auto& [name, task] : tasks_) {
    if (running_ && !running_->contains(name)) continue;
    const std::lock_guard own(task->mutex);
    for (const auto& [key, source] : task->sources) count += source.latch.alarms().size() + source.unchecked.size();
  }
  return count;
}

void AlarmStep::tick(SteadyTime now) {
  for (const std::shared_ptr<Task>& task : running_tasks(now)) {
    const std::lock_guard lock(task->mutex);
    for (auto& [key, source] : task->sources)
      if (now - source.published >= kNoticePeriod) check_silence(*task, source, now);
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
    if (!source.latch.standing().empty()) source.model = source.latch.standing().back().model;
    source.last.taken_ms = wall_ms();
    source.last_arrival = source.published = now;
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
  else if (!write_private_file(file_, text))
    is_changed_ = true;
}

}  // namespace tideline::alarms
