#include "runtime/sinks/event_queue.h"

#include <algorithm>
#include <filesystem>
#include <iterator>
#include <utility>

#include <fmt/format.h>

#include "core/base/guard.h"
#include "core/base/text.h"
#include "core/platform/batch_scope.h"
#include "core/platform/disk_room.h"
#include "core/sqlite/database.h"

namespace tideline::answers {
namespace {

// The spool thread looks this often, and commits once an event has waited this long: a crash loses at most twice this time.
constexpr std::chrono::milliseconds kSpoolDelay{250};
// An empty spool is deleted after this time. Creating it costs more than a commit, so a slow sink keeps its file.
constexpr std::chrono::seconds kEmptySpoolKept{10};
// What an entry costs beside its line and its picture.
constexpr std::uint64_t kEntryOverheadBytes = 300;
// A batch ends at this size, because what has been peeked cannot be dropped. With a spool it has at least some events, which
// Delivery needs as probes.
constexpr std::uint64_t kBatchBytes = 4'000'000;
constexpr std::size_t kBatchMin = 5;

std::uint64_t event_bytes(const Event& event) { return event.line.size() + (event.picture ? event.picture->size() : 0); }

std::uint64_t bytes_of(const std::deque<std::shared_ptr<EventQueue::Entry>>& entries) {
  std::uint64_t bytes = 0;
  for (const auto& entry : entries) bytes += event_bytes(entry->event);
  return bytes;
}

}  // namespace

EventQueue::EventQueue(std::string spool_path, QueueLimits limits, SinkHealth& health, const std::vector<Event>& with_pictures)
    : spool_path_(std::move(spool_path)), limits_(limits), health_(health) {
  if (spool_path_.empty()) return;
  std::error_code unknown;
  may_have_backlog_ = std::filesystem::exists(spool_path_, unknown);
  tend(false);  // so that the backlog is ahead of the first new event
  restore_pictures(with_pictures);
  thread_ = std::thread([this] { run(); });
}

std::vector<Event> EventQueue::spooled_with_pictures() const {
  const std::lock_guard lock(mutex_);
  std::vector<Event> events;
  const auto add = [&](const Part& part) {
    for (const auto& entry : part)
      if (entry->event.picture) events.push_back(entry->event);
  };
  for (const auto& [task, held] : held_) add(held.loaded);
  add(loaded_);
  return events;
}

// Only the oldest events of a spool have pictures, so the first read has loaded all of them.
void EventQueue::restore_pictures(const std::vector<Event>& events) {
  const std::lock_guard lock(mutex_);
  for (auto& entry : loaded_) {
    const auto found = std::ranges::find(events, entry->event.line, &Event::line);
    if (found == events.end()) continue;
    Event whole = *found;
    whole.has_upstream_copy = false;
    const std::int64_t row = entry->row_;
    entry = std::make_shared<Entry>(std::move(whole));
    entry->row_ = row;
  }
}

EventQueue::~EventQueue() {
  guarded("closing an event queue", [this] { close(); });
}

void EventQueue::push(Event event, std::uint64_t sequence) {
  auto entry = std::make_shared<Entry>(std::move(event));
  entry->sequence_ = entry->pushed_as_ = sequence;
  entry->bytes_ = kEntryOverheadBytes + event_bytes(entry->event);
  entry->queued_at_ = std::chrono::steady_clock::now();
  std::unique_lock lock(mutex_);
  if (is_closed_) {
    first_abandoned_ = first_abandoned_.value_or(sequence);
    return health_.count_lost(entry->event.has_upstream_copy ? 0 : 1, "it came after delivery had shut down");
  }
  memory_.push_back(entry);
  memory_bytes_ += entry->bytes_;
  while (memory_bytes_ > limits_.memory_bytes) {
    const auto oldest = std::find_if(memory_.begin(), memory_.end(), [](const auto& each) {
      return each->bytes_ > 0 && !each->is_peeked_ && !each->is_committing_;
    });
    if (oldest == memory_.end()) break;
    memory_bytes_ -= (*oldest)->bytes_;
    memory_.erase(oldest);
    health_.count_lost(1, fmt::format("the queue in memory is full ({} MB)", limits_.memory_bytes / 1'000'000));
  }
  lock.unlock();
  const auto notify = [](std::condition_variable& consumer) { consumer.notify_one(); };
  if (!BatchScope::defer(std::weak_ptr(consumer_wakes_), notify)) notify(*consumer_wakes_);
}

EventQueue::Entries EventQueue::peek(std::chrono::milliseconds timeout) {
  std::unique_lock lock(mutex_);
  Entries entries;
  consumer_wakes_->wait_for(lock, timeout, [&] {
    entries = batch_of(loaded_, unloaded_ > 0, [this](const std::string& task) { return !held_.contains(task); });
    return is_woken_ || !entries.empty();
  });
  is_woken_ = false;
  return entries;
}

EventQueue::Entries EventQueue::peek_held(const std::string& task) {
  const std::lock_guard lock(mutex_);
  const Held& held = held_.at(task);
  return batch_of(held.loaded, held.unloaded > 0 || unloaded_ > 0, [&](const std::string& other) { return other == task; });
}

// REQUIRES: mutex_ is held.
EventQueue::Entries EventQueue::batch_of(const Part& loaded, bool has_unloaded,
                                         const std::function<bool(const std::string& task)>& is_wanted) {
  Entries entries;
  std::uint64_t bytes = 0;
  const std::size_t least = spool_path_.empty() ? 1 : kBatchMin;
  const auto take_from = [&](const Part& part) {
    for (const auto& entry : part) {
      if (entries.size() == kBatchMax || (entries.size() >= least && bytes >= kBatchBytes)) return;
      if (!is_wanted(entry->event.task)) continue;
      entry->is_peeked_ = true;
      entries.push_back(entry);
      bytes += event_bytes(entry->event);
    }
  };
  take_from(loaded);
  if (!has_unloaded) take_from(memory_);
  return entries;
}

void EventQueue::hold(const std::string& task) {
  const std::lock_guard lock(mutex_);
  const auto is_own = [&](const auto& entry) { return entry->event.task == task; };
  std::ranges::copy_if(loaded_, std::back_inserter(held_[task].loaded), is_own);
  std::erase_if(loaded_, is_own);
  if (needs_read_ahead()) spooler_wakes_.notify_one();
}

bool EventQueue::release(const std::string& task) {
  const std::lock_guard lock(mutex_);
  const Held& held = held_.at(task);
  return held.loaded.empty() && held.unloaded == 0 && held_.erase(task) > 0;
}

void EventQueue::wake() {
  const std::lock_guard lock(mutex_);
  is_woken_ = true;
  consumer_wakes_->notify_one();
}

void EventQueue::remove(const Entries& entries) {
  const std::lock_guard lock(mutex_);
  for (const auto& entry : entries) {
    const auto held = held_.find(entry->event.task);
    Part& loaded = held == held_.end() ? loaded_ : held->second.loaded;
    Part& part = entry->row_ > 0 ? loaded : memory_;
    const auto found = std::find(part.begin(), part.end(), entry);
    // It was spooled behind a backlog that could be opened only late, and is sent again in its turn.
    if (found == part.end()) continue;
    if (entry->row_ > 0) removed_rows_.push_back(entry->row_);
    part.erase(found);
    entry->is_removed_ = true;
    memory_bytes_ -= std::exchange(entry->bytes_, 0);
  }
  if (has_rows_to_read()) spooler_wakes_.notify_one();
}

std::uint64_t EventQueue::size() const {
  const std::lock_guard lock(mutex_);
  return spooled() + memory_.size();
}

std::uint64_t EventQueue::backlog_of(const std::string& task) const {
  const std::lock_guard lock(mutex_);
  const auto held = held_.find(task);
  return loaded_.size() + unloaded_ + memory_.size() +
         (held == held_.end() ? 0 : held->second.loaded.size() + held->second.unloaded);
}

bool EventQueue::is_nearly_full(bool with_pictures) const {
  const std::lock_guard lock(mutex_);
  if (memory_bytes_ > limits_.memory_bytes / 4) return true;
  return with_pictures && !spool_path_.empty() &&
         (loaded_.size() + unloaded_ + memory_.size() > kBatchMax / 2 ||
          bytes_of(loaded_) + memory_bytes_ > limits_.loaded_bytes / 2);
}

// REQUIRES of these five: mutex_ is held.
std::uint64_t EventQueue::spooled() const {
  std::uint64_t count = loaded_.size() + unloaded_;
  for (const auto& [task, held] : held_) count += held.loaded.size() + held.unloaded;
  return count;
}
bool EventQueue::has_room(const Held& held) const {
  return held.loaded.size() < kBatchMin ||
         (held.loaded.size() < kBatchMax && bytes_of(held.loaded) < limits_.loaded_bytes / held_.size());
}
// Takes the entry of the row at the cursor.
void EventQueue::load(const std::shared_ptr<Entry>& entry) {
  const auto found = held_.find(entry->event.task);
  if (found == held_.end()) return loaded_.push_back(entry);
  Held& held = found->second;
  if (held.unloaded == 0 && (entry->is_peeked_ || has_room(held))) return held.loaded.push_back(entry);
  if (held.unloaded++ == 0) held.cursor = entry->row_ - 1;
}
bool EventQueue::has_rows_to_read() const {
  return needs_read_ahead() ||
         std::ranges::any_of(held_, [this](const auto& held) { return held.second.unloaded > 0 && has_room(held.second); });
}
bool EventQueue::needs_read_ahead() const {
  return unloaded_ > 0 && loaded_.size() <= kBatchMax && bytes_of(loaded_) <= limits_.loaded_bytes / 2;
}

std::optional<std::uint64_t> EventQueue::first_unsecured() const {
  const std::lock_guard lock(mutex_);
  const auto first = std::find_if(memory_.begin(), memory_.end(), [](const auto& entry) { return entry->sequence_ > 0; });
  return first == memory_.end() ? first_abandoned_ : (*first)->sequence_;
}

std::optional<std::uint64_t> EventQueue::first_undelivered(const std::string& task) const {
  const std::lock_guard lock(mutex_);
  if (const auto found = held_.find(task); found != held_.end()) {
    if (!found->second.loaded.empty()) return found->second.loaded.front()->pushed_as_;
    if (found->second.unloaded > 0) return 0;
  }
  if (!loaded_.empty()) return loaded_.front()->pushed_as_;
  if (unloaded_ > 0) return unloaded_ > unloaded_sequences_.size() ? 0 : unloaded_sequences_.front();
  return memory_.empty() ? first_abandoned_ : memory_.front()->pushed_as_;
}

// For a count that has fallen, the oldest events are those that have left. REQUIRES: mutex_ is held.
void EventQueue::set_unloaded(std::uint64_t count) {
  unloaded_ = count;
  while (unloaded_sequences_.size() > count) unloaded_sequences_.pop_front();
}

void EventQueue::close(std::vector<Event>* unspooled) {
  {
    const std::lock_guard lock(mutex_);
    if (std::exchange(is_closed_, true)) return;
  }
  spooler_wakes_.notify_one();
  if (thread_.joinable()) thread_.join();
  // These never become secured: a node that still has them sends them again to the next coordinator.
  const std::optional<std::uint64_t> first = first_unsecured();
  const std::lock_guard lock(mutex_);
  first_abandoned_ = first;
  if (unspooled != nullptr)
    for (const auto& entry : std::exchange(memory_, {})) {
      unspooled->push_back(entry->event);
      if (entry->sequence_ == 0) unspooled->back().has_upstream_copy = false;
    }
  // One that returned from a damaged spool has been acknowledged.
  const auto is_lost = [](const auto& entry) { return !entry->event.has_upstream_copy || entry->sequence_ == 0; };
  health_.count_lost(
      static_cast<std::uint64_t>(std::count_if(memory_.begin(), memory_.end(), is_lost)),
      spool_path_.empty() ? "still queued at shutdown" : "still queued at shutdown, and the spool could not be written");
  memory_.clear();
}

void EventQueue::run() {
  for (bool is_last = false, is_well = true; !is_last;) {
    {
      std::unique_lock lock(mutex_);
      spooler_wakes_.wait_for(lock, kSpoolDelay, [&] { return is_closed_ || (is_well && has_rows_to_read()); });
      is_last = is_closed_;
    }
    is_well = guarded("spooling events", [&] { tend(is_last); });
  }
  spool_.reset();
}

// One round of the spool thread.
void EventQueue::tend(bool is_last) {
  if (spool_ && !spool_->is_in_place()) replace_spool(std::nullopt);
  if (const SteadyTime now = std::chrono::steady_clock::now(); !is_spool_blocked_ && (is_last || now >= retry_at_)) {
    Status written = write(is_last);
    if (!written && written.error().code == ErrorCode::kCorrupt) {
      replace_spool(written.error());
      if (!is_spool_blocked_) written = write(is_last);
    }
    if (!is_spool_blocked_) health_.set_spool_error(written ? "" : written.error().message);
    if (written) {
      backoff_.reset();
    } else {
      retry_at_ = now + backoff_.next();
    }
  }
  if (!is_last) read_ahead();
}

Status EventQueue::open_spool() {
  TIDELINE_TRY(spool_, Spool::open(spool_path_, health_.name()));
  may_have_backlog_ = false;
  cursor_ = 0;
  const std::lock_guard lock(mutex_);
  set_unloaded(spool_->size());
  return {};
}

// Deletes delivered events from the spool and adds those in memory, when either is due.
Status EventQueue::write(bool is_last) {
  if (!spool_ && may_have_backlog_) TIDELINE_CHECK_OK(open_spool());
  const SteadyTime now = std::chrono::steady_clock::now();
  Entries added;
  std::vector<std::int64_t> removed;
  bool is_drained = false;
  {
    const std::lock_guard lock(mutex_);
    if (!memory_.empty() && (is_last || now - memory_.front()->queued_at_ >= kSpoolDelay))
      added.assign(memory_.begin(), memory_.end());
    if (is_last || !added.empty() || now - last_write_ >= kSpoolDelay) removed = removed_rows_;
    for (const auto& entry : added) entry->is_committing_ = true;
    is_drained = spooled() == 0 && added.empty();
  }
  if (spool_ && is_drained && (is_last || (removed.empty() && now - last_write_ >= kEmptySpoolKept))) discard_spool();
  if (added.empty() && (removed.empty() || !spool_)) return {};

  std::vector<const Event*> events;
  std::uint64_t bytes = 0;
  for (const auto& entry : added) {
    events.push_back(&entry->event);
    bytes += entry->event.line.size();
  }
  // The reserve is for deletions and for the last events.
  Status has_room = is_last || added.empty() ? Status() : check_disk_room(spool_path_, bytes);
  if (!has_room) events.clear();
  const Result<std::int64_t> first_row = [&]() -> Result<std::int64_t> {
    if (!has_room && removed.empty()) return has_room.error();
    if (!spool_) TIDELINE_CHECK_OK(open_spool());
    return spool_->commit(removed, events);
  }();
  {
    const std::lock_guard lock(mutex_);
    for (const auto& entry : added) entry->is_committing_ = false;
    if (first_row) {
      removed_rows_.erase(removed_rows_.begin(), removed_rows_.begin() + static_cast<std::ptrdiff_t>(removed.size()));
      if (has_room) file_committed(added, *first_row);
    }
  }
  // Deleting rows needs room on the disk; deleting the file does not.
  if (!first_row && is_drained) {
    discard_spool();
    return {};
  }
  if (!first_row) return first_row.error();
  last_write_ = now;
  return has_room;
}

// Moves entries from the front of memory_ to where they belong now. REQUIRES: mutex_ is held.
void EventQueue::file_committed(const Entries& entries, std::int64_t first_row) {
  std::uint64_t bytes = bytes_of(loaded_);
  for (const auto& entry : entries) {
    entry->row_ = first_row++;
    entry->sequence_ = 0;
    memory_bytes_ -= std::exchange(entry->bytes_, 0);
    if (!entry->is_removed_) memory_.pop_front();
    const bool is_full = loaded_.size() >= kBatchMax || bytes + event_bytes(entry->event) > limits_.loaded_bytes;
    const bool is_held = held_.contains(entry->event.task);
    if (unloaded_ > 0 || (!entry->is_peeked_ && !is_held && is_full)) {
      ++unloaded_;
      unloaded_sequences_.push_back(entry->pushed_as_);
      continue;
    }
    cursor_ = entry->row_;
    if (entry->is_removed_) {
      removed_rows_.push_back(entry->row_);
    } else {
      load(entry);
      bytes += is_held ? 0 : event_bytes(entry->event);
    }
  }
}

void EventQueue::read_ahead() {
  read_held();
  if (const std::lock_guard lock(mutex_); !needs_read_ahead()) return;
  Result<std::vector<SpooledEvent>> events = spool_->read(cursor_, kBatchMax, limits_.loaded_bytes / 2);
  if (!events) return replace_spool(events.error());
  const std::lock_guard lock(mutex_);
  for (SpooledEvent& spooled : *events) {
    const auto entry = std::make_shared<Entry>(std::move(spooled.event));
    cursor_ = entry->row_ = spooled.row;
    if (unloaded_ > 0 && unloaded_ == unloaded_sequences_.size()) entry->pushed_as_ = unloaded_sequences_.front();
    load(entry);
    set_unloaded(unloaded_ - std::min<std::uint64_t>(unloaded_, 1));
  }
  if (events->empty()) {
    health_.count_lost(unloaded_, "missing from the spool");
    set_unloaded(0);
  }
  consumer_wakes_->notify_one();
}

// For one task that has room.
void EventQueue::read_held() {
  std::unique_lock lock(mutex_);
  const auto found =
      std::ranges::find_if(held_, [this](const auto& one) { return one.second.unloaded > 0 && has_room(one.second); });
  if (found == held_.end()) return;
  // It cannot be released while it has unloaded events.
  auto& [task, held] = *found;
  const std::uint64_t bytes = limits_.loaded_bytes / 2 / held_.size();
  lock.unlock();
  Result<std::vector<SpooledEvent>> events = spool_->read(held.cursor, kBatchMax, bytes);
  if (!events) return replace_spool(events.error());
  lock.lock();
  if (events->empty()) health_.count_lost(std::exchange(held.unloaded, 0), "missing from the spool");
  for (SpooledEvent& spooled : *events) {
    held.cursor = spooled.row;
    if (held.unloaded == 0 || spooled.event.task != task) continue;
    held.loaded.push_back(std::make_shared<Entry>(std::move(spooled.event)));
    held.loaded.back()->row_ = spooled.row;
    --held.unloaded;
  }
}

std::vector<SpooledEvent> EventQueue::salvage_unloaded() {
  std::map<std::string, std::int64_t> cursors;
  std::int64_t first = cursor_;
  {
    const std::lock_guard lock(mutex_);
    for (const auto& [task, held] : held_)
      if (held.unloaded > 0) first = std::min(first, cursors[task] = held.cursor);
  }
  std::vector<SpooledEvent> events = spool_->salvage(first);
  std::erase_if(events, [&](const SpooledEvent& spooled) {
    const auto own = cursors.find(spooled.event.task);
    return spooled.row <= (own == cursors.end() ? cursor_ : own->second);
  });
  return events;
}

// The file is damaged, or without `damage` has been deleted. What can be read returns to memory, and from there to a new file.
void EventQueue::replace_spool(const std::optional<Error>& damage) {
  const bool was_open = spool_.has_value();
  std::vector<SpooledEvent> salvaged = was_open ? salvage_unloaded() : std::vector<SpooledEvent>();
  spool_.reset();
  may_have_backlog_ = false;
  std::string reason = fmt::format("the event spool {} was deleted and is being recreated", printable(spool_path_, 400));
  if (damage) {
    const Result<std::string> aside = sqlite::set_aside(spool_path_);
    reason = damage->message + "; " + (aside ? "it was renamed to " + printable(*aside, 400) : aside.error().message);
    is_spool_blocked_ = !aside;
    if (!aside) health_.set_spool_error(reason);
  }
  health_.warn(reason);
  if (!was_open) return health_.count_lost(1, "a damaged spool held an unknown number of events, counted as one");

  Part all;
  for (SpooledEvent& spooled : salvaged) all.push_back(std::make_shared<Entry>(std::move(spooled.event)));
  const std::lock_guard lock(mutex_);
  std::uint64_t unloaded = unloaded_;
  for (auto& [task, held] : held_) {
    loaded_.insert(loaded_.begin(), held.loaded.begin(), held.loaded.end());
    unloaded += std::exchange(held, {}).unloaded;
  }
  all.insert(all.begin(), loaded_.begin(), loaded_.end());
  all.insert(all.end(), memory_.begin(), memory_.end());
  for (const auto& entry : loaded_) entry->row_ = 0;
  memory_ = std::move(all);
  health_.count_lost(unloaded - std::min<std::uint64_t>(unloaded, salvaged.size()), reason);
  loaded_.clear();
  set_unloaded(0);
  removed_rows_.clear();
  consumer_wakes_->notify_one();
}

// REQUIRES: every event in it has been removed from the queue.
void EventQueue::discard_spool() {
  spool_->discard();
  spool_.reset();
  const std::lock_guard lock(mutex_);
  removed_rows_.clear();
}

}  // namespace tideline::answers
