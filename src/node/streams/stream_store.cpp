#include "node/streams/stream_store.h"

#include <algorithm>
#include <deque>
#include <filesystem>
#include <random>
#include <set>

#include <fmt/format.h>

#include "core/base/guard.h"
#include "core/base/text.h"
#include "core/platform/disk_room.h"
#include "core/platform/files.h"
#include "core/sqlite/database.h"
#include "node/streams/loss_marks.h"

namespace tideline::streams {
namespace {

// Numbers are reserved on the disk in blocks. A crash leaves out at most one block.
constexpr std::uint64_t kNumbersAtOnce = 64;
// What is acknowledged sooner is never written.
constexpr std::chrono::seconds kWriteAfter{1};
// A coordinator that is there asks again by then.
constexpr std::chrono::seconds kNobodyAsks{5};
// Of all streams, while the disk takes nothing.
constexpr Bytes kFreshBytesMax = Bytes{64} << 20;
// The fraction of a backlog that is dropped at once.
constexpr std::uint64_t kDropFraction = 16;
constexpr std::chrono::hours kSilenceNoted{1};
// A file that cannot be read so often in a row counts as damaged: a bad sector must not block the results behind it.
constexpr int kReadErrorsMax = 3;

// Positive where it is stored, and never 0.
std::uint64_t random_run() {
  std::random_device random;
  return ((std::uint64_t{random()} << 31U | random()) & ((std::uint64_t{1} << 62U) - 1)) | 1U;
}

Result<wire::StartStream> request_of(const StreamRecord& record) {
  return wire::decode<wire::StartStream>(std::as_bytes(std::span(record.request)), record.inputs.size());
}

std::string task_of(const StreamRecord& record) {
  const auto request = request_of(record);
  return request ? printable(request->task) : "?";
}

}  // namespace

struct StreamStore::Shelf {
  StreamRecord record;  // `stored` counts the results after `released`
  bool is_changed = false;
  bool is_redefined = false;
  bool needs_sync = false;
  std::uint64_t run = random_run();
  std::uint64_t next = 1;
  std::uint64_t released = 0;
  bool has_released_rows = false;  // that are still in the file
  bool has_grown = false;          // in the file, since the limits were last enforced
  // Results that are not in the file yet:
  struct Fresh {
    std::shared_ptr<const KeptAnswer> kept;
    SteadyTime since;
    bool is_read = false;
  };
  std::deque<Fresh> fresh;
  Extent in_memory;
  Nanos silent{0};
  LogLimit drops;

  Bytes bytes() const { return record.stored.bytes + in_memory.bytes; }
  Bytes definition_bytes() const { return record.request.size() + record.inputs.size(); }
  void push(KeptAnswer kept, SteadyTime now) {
    kept.run = run;
    kept.answer.number = next;
    fresh.push_back({std::make_shared<const KeptAnswer>(std::move(kept)), now});
    in_memory.add(fresh.back().kept->payload.size());
    ++next;
  }
  void uncount(const Fresh& one) {
    Extent extent;
    extent.add(one.kept->payload.size());
    in_memory.remove(extent);
  }
  void pop_oldest() {
    uncount(fresh.front());
    fresh.pop_front();
  }
  // The position comes from the network, and may be of a run that this store has lost in part or in whole.
  std::uint64_t number_at(const Position& position) const {
    if (position.run == run) return std::min(position.done, next - 1);
    for (const StreamRecord::Run& earlier : record.runs)
      if (earlier.id == position.run) return std::min(position.done, earlier.last);
    return 0;
  }
  void redefine() { is_changed = is_redefined = needs_sync = true; }
};

StreamStore::StreamStore(std::string path, Bytes bytes_max, std::optional<Bytes> quota, const MonotonicClock& clock)
    : path_(std::move(path)), bytes_max_(bytes_max), quota_(quota), clock_(clock), ticked_(clock.now()) {}

Result<std::unique_ptr<StreamStore>> StreamStore::open(const std::string& path, Bytes bytes_max, const MonotonicClock& clock,
                                                       std::optional<Bytes> quota) {
  std::error_code is_missing;
  const std::filesystem::path target = std::filesystem::canonical(path, is_missing);
  std::unique_ptr<StreamStore> store(new StreamStore(is_missing ? path : target.string(), bytes_max, quota, clock));
  const std::lock_guard lock(store->mutex_);
  const Status attached = store->attach();
  if (attached) return store;
  if (attached.error().code == ErrorCode::kOverloaded)
    return Error{ErrorCode::kOverloaded, "another node with the same name is using this --store folder"};
  if (attached.error().code != ErrorCode::kNotFound) return attached.error();
  store->on_write_error(attached.error());
  return store;
}

StreamStore::~StreamStore() {
  guarded("closing the result store", [&] {
    const std::lock_guard lock(mutex_);
    if (!file_ && !shelves_.empty()) (void)attach();
    for (const auto& [id, shelf] : shelves_) {
      shelf->record.reserved = shelf->next;
      shelf->record.silent = std::chrono::duration_cast<std::chrono::seconds>(shelf->silent);
      shelf->is_changed = true;
    }
    write(SteadyTime::max());
    for (const auto& [id, shelf] : shelves_) {
      if (shelf->fresh.empty()) continue;
      log(LogLevel::kWarning, fmt::format("task '{}': {} results are lost: the node is stopping and cannot store them",
                                          task_of(shelf->record), shelf->fresh.size()));
      shelf->record.lost += shelf->fresh.size();
      shelf->is_changed = true;
    }
    write(SteadyTime::min());
    for (const auto& [id, shelf] : shelves_) write_loss_mark(path_, id, shelf->is_changed ? shelf->record.lost : 0);
  });
}

StreamStore::Shelf* StreamStore::find(const Sha256& id) const {
  const auto found = shelves_.find(id);
  return found == shelves_.end() ? nullptr : found->second.get();
}

Status StreamStore::attach() {
  if (const Status made = make_folders(std::filesystem::path(path_).parent_path().string()); !made)
    return Error{ErrorCode::kNotFound, made.error().message};
  auto opened = StreamFile::open(path_);
  auto records = opened ? (*opened)->load() : Result<std::vector<StreamRecord>>(opened.error());
  if (records) {
    file_ = std::move(*opened);
    merge(std::move(*records));
    return {};
  }
  const Error& error = records.error();
  std::error_code unknown;
  // Damage to the header can make it look like another program's database.
  const bool is_foreign = error.code == ErrorCode::kInvalidArgument && std::filesystem::is_regular_file(path_, unknown);
  if (error.code != ErrorCode::kCorrupt && !is_foreign) return error;
  if (opened) opened->reset();
  recover(error);
  return {};
}

void StreamStore::merge(std::vector<StreamRecord> records) {
  for (const StreamRecord& record : records) next_place_ = std::max(next_place_, record.place + 1);
  std::erase_if(records, [&](const StreamRecord& record) {
    return std::find(forgotten_.begin(), forgotten_.end(), record.id) != forgotten_.end();
  });
  for (const auto& [id, shelf] : shelves_) {
    const auto is_same = [&id = id](const StreamRecord& record) { return record.id == id; };
    if (std::any_of(records.begin(), records.end(), is_same)) continue;
    shelf->record.place = next_place_++;
    shelf->redefine();
  }
  for (StreamRecord& record : records) adopt(std::move(record));
}

void StreamStore::adopt(StreamRecord record) {
  auto shelf = std::make_unique<Shelf>();
  shelf->next = std::max(record.reserved, record.newest() + 1);
  shelf->silent = record.silent;
  shelf->record = std::move(record);
  shelf->record.lost = std::max(shelf->record.lost, read_loss_mark(path_, shelf->record.id));
  // In old files the stored count of results may be stale.
  shelf->is_changed = true;
  if (const Shelf* const slot = find(shelf->record.id)) {
    // The stream was started while the file could not be opened: its results follow those of the file, in a new run.
    shelf->record.request = slot->record.request;
    shelf->record.inputs = slot->record.inputs;
    if (shelf->record.owner.empty()) shelf->record.owner = slot->record.owner;
    shelf->record.is_paused = slot->record.is_paused;
    shelf->record.lost = std::max(shelf->record.lost, slot->record.lost);
    shelf->silent = slot->silent;
    shelf->next = std::max(shelf->next, slot->next);
    for (const Shelf::Fresh& fresh : slot->fresh) shelf->push(*fresh.kept, fresh.since);
    shelf->record.reserved = shelf->next;
    shelf->redefine();
  }
  const Sha256 id = shelf->record.id;
  shelves_[id] = std::move(shelf);
}

void StreamStore::recover(const Error& damage) {
  // Only then are the places in memory those of the file.
  const bool is_known = file_ != nullptr && !shelves_.empty();
  file_.reset();
  read_errors_ = 0;
  std::vector<StreamFile::Salvaged> streams;
  if (is_known)
    for (const auto& [id, shelf] : shelves_) streams.push_back({.record = shelf->record, .released = shelf->released});
  const auto aside = sqlite::set_aside(path_);
  log(LogLevel::kWarning,
      fmt::format("{}; {}", damage.message, aside ? "it was renamed to " + printable(*aside, 400) : aside.error().message));
  auto salvaged = aside ? StreamFile::salvage(path_, *aside, streams) : Result<std::unique_ptr<StreamFile>>(aside.error());
  std::vector<StreamRecord> records;
  for (StreamFile::Salvaged& stream : streams) {
    if (!aside) {
      stream.missing = std::exchange(stream.record.stored, {}).count;
      stream.record.lost += stream.missing;
      stream.record.runs.clear();
    }
    log(LogLevel::kWarning, fmt::format("task '{}': {} results were recovered from the damaged store, {} are lost",
                                        task_of(stream.record), stream.record.stored.count, stream.missing));
    if (is_known)
      find(stream.record.id)->record = std::move(stream.record);
    else
      records.push_back(std::move(stream.record));
  }
  if (!is_known) merge(std::move(records));
  if (salvaged)
    file_ = std::move(*salvaged);
  else
    on_write_error(salvaged.error());
}

void StreamStore::on_read_error(const Error& error) {
  if (error.code == ErrorCode::kCorrupt || ++read_errors_ >= kReadErrorsMax) recover(error);
}

void StreamStore::on_write_error(const Error& error) {
  if (!retry_at_)
    log(LogLevel::kWarning, fmt::format("{}; results are kept in memory until the disk is writable", error.message));
  retry_at_ = clock_.now() + backoff_.next();
}

Result<std::vector<StreamStore::Stream>> StreamStore::streams(bool with_paused) {
  const std::lock_guard lock(mutex_);
  std::vector<Stream> found;
  for (const auto& [id, shelf] : shelves_) {
    if (shelf->record.is_paused && !with_paused) continue;
    auto request = request_of(shelf->record);
    if (request)
      found.push_back({std::move(*request), shelf->record.inputs, shelf->record.owner});
    else
      log(LogLevel::kWarning,
          fmt::format("a stored stream waits for its coordinator, because it cannot be read: {}", request.error().message));
  }
  return found;
}

Status StreamStore::check_quota(const Stream& stream) const {
  if (!quota_ || stream.owner.empty()) return {};
  std::vector<std::byte> message;
  TIDELINE_CHECK_OK(wire::encode(stream.request, message));
  Bytes bytes = message.size() + stream.inputs.size();
  const std::lock_guard lock(mutex_);
  for (const auto& [id, shelf] : shelves_)
    if (shelf->record.owner == stream.owner && id != stream.request.id) bytes += shelf->definition_bytes();
  if (bytes <= *quota_) return {};
  return Error{ErrorCode::kOverloaded, fmt::format("the streams of '{}' need {}, and it may store {} (--identity-results-bytes)",
                                                   stream.owner, format_bytes(bytes), format_bytes(*quota_))};
}

StreamStore::Access StreamStore::access(const Sha256& id, const std::string& caller) {
  const std::lock_guard lock(mutex_);
  Shelf* const shelf = find(id);
  if (shelf == nullptr) return Access::kNoStream;
  if (caller.empty() || shelf->record.owner == caller) return Access::kGranted;
  if (!shelf->record.owner.empty()) return Access::kDenied;
  log(LogLevel::kInfo, fmt::format("task '{}': '{}' adopts its stream, which had no owner", task_of(shelf->record), caller));
  shelf->record.owner = caller;
  shelf->redefine();
  write(SteadyTime::min());
  return Access::kGranted;
}

Status StreamStore::keep(const wire::StartStream& request, std::string_view inputs, const std::string& owner) {
  std::vector<std::byte> message;
  TIDELINE_CHECK_OK(wire::encode(request, message));
  const std::lock_guard lock(mutex_);
  Shelf* shelf = find(request.id);
  if (shelf == nullptr) {
    shelf = shelves_.emplace(request.id, std::make_unique<Shelf>()).first->second.get();
    shelf->record.place = next_place_++;
    shelf->record.id = request.id;
    shelf->record.first_run = random_run();
    shelf->record.lost = read_loss_mark(path_, request.id);
  }
  shelf->record.request.assign(reinterpret_cast<const char*>(message.data()), message.size());
  shelf->record.inputs = inputs;
  if (!owner.empty()) shelf->record.owner = owner;
  shelf->record.is_paused = false;
  shelf->redefine();
  write(SteadyTime::min());
  return {};
}

void StreamStore::pause(const Sha256& id) {
  const std::lock_guard lock(mutex_);
  Shelf* const shelf = find(id);
  if (shelf == nullptr) return;
  shelf->record.is_paused = shelf->is_changed = shelf->needs_sync = true;
  write(SteadyTime::min());
}

void StreamStore::forget(const Sha256& id) {
  const std::lock_guard lock(mutex_);
  if (shelves_.erase(id) == 0) return;
  forgotten_.push_back(id);
  write_loss_mark(path_, id, 0);
  write(SteadyTime::min());
}

std::shared_ptr<const KeptAnswer> StreamStore::add(const Sha256& id, wire::StreamAnswer answer, std::string payload) {
  const std::lock_guard lock(mutex_);
  Shelf* const shelf = find(id);
  if (shelf == nullptr) return nullptr;
  if (answer.failed > 0 && !shelf->fresh.empty() && !shelf->fresh.back().is_read && shelf->fresh.back().kept->answer.failed > 0) {
    const wire::StreamAnswer& before = shelf->fresh.back().kept->answer;
    answer.failed += before.failed;
    answer.dropped += before.dropped;
    shelf->uncount(shelf->fresh.back());
    shelf->fresh.pop_back();
  }
  if (shelf->next >= shelf->record.reserved) {
    shelf->record.reserved = shelf->next + kNumbersAtOnce;
    shelf->is_changed = shelf->needs_sync = true;
    if (!retry_at_) write(SteadyTime::min());
  }
  shelf->push({std::move(answer), std::move(payload)}, clock_.now());
  return shelf->fresh.back().kept;
}

void StreamStore::count_lost(const Sha256& id) {
  const std::lock_guard lock(mutex_);
  if (Shelf* const shelf = find(id)) {
    ++shelf->record.lost;
    shelf->is_changed = true;
  }
}

std::vector<std::shared_ptr<const KeptAnswer>> StreamStore::after(const Position& position, std::size_t count, Bytes bytes) {
  const std::lock_guard lock(mutex_);
  std::vector<std::shared_ptr<const KeptAnswer>> results;
  Shelf* const shelf = find(position.id);
  if (shelf == nullptr) return results;
  shelf->silent = Nanos(0);
  // The store has gone back, for example to a backup. The coordinator knows how far the numbers had come.
  if (position.run != shelf->run && position.done >= shelf->next && position.done < kResultNumberMax / 2)
    shelf->next = position.done + 1;
  const std::uint64_t from = std::max(shelf->number_at(position), shelf->released);
  Bytes taken = 0;
  bool is_full = false;
  const auto take = [&](std::shared_ptr<const KeptAnswer> kept) {
    taken += kept->payload.size();
    is_full = !results.empty() && (results.size() >= count || taken > bytes || kept->run != results.front()->run);
    if (!is_full) results.push_back(std::move(kept));
    return !is_full;
  };
  if (shelf->record.stored.count > 0) {
    const Status read =
        file_->read(shelf->record, from, [&](KeptAnswer kept) { return take(std::make_shared<KeptAnswer>(std::move(kept))); });
    if (!read) {
      on_read_error(read.error());
      return results;
    }
    read_errors_ = 0;
  }
  auto fresh = std::partition_point(shelf->fresh.begin(), shelf->fresh.end(),
                                    [&](const Shelf::Fresh& one) { return one.kept->answer.number <= from; });
  for (; !is_full && fresh != shelf->fresh.end() && take(fresh->kept); ++fresh) fresh->is_read = true;
  return results;
}

void StreamStore::release(const Position& position) {
  const std::lock_guard lock(mutex_);
  if (Shelf* const shelf = find(position.id)) (void)release_up_to(*shelf, shelf->number_at(position));
}

std::uint64_t StreamStore::release_up_to(Shelf& shelf, std::uint64_t number) {
  if (number <= shelf.released) return 0;
  std::uint64_t count = 0;
  if (shelf.record.stored.count > 0) {
    const auto extent = number >= shelf.record.newest() ? Result<Extent>(shelf.record.stored)
                                                        : file_->measure(shelf.record, shelf.released, number);
    if (!extent) {
      on_read_error(extent.error());
      return 0;
    }
    count = extent->count;
    shelf.record.stored.remove(*extent);
    shelf.is_changed = shelf.has_released_rows = true;
  }
  for (; !shelf.fresh.empty() && shelf.fresh.front().kept->answer.number <= number; ++count) shelf.pop_oldest();
  shelf.released = number;
  return count;
}

StreamStore::Figures StreamStore::figures(const Sha256& id) const {
  const std::lock_guard lock(mutex_);
  const Shelf* const shelf = find(id);
  if (shelf == nullptr) return {};
  return {.run = shelf->run,
          .newest =
              shelf->fresh.empty() ? std::max(shelf->released, shelf->record.newest()) : shelf->fresh.back().kept->answer.number,
          .waiting = shelf->record.stored.count + shelf->fresh.size(),
          .lost = shelf->record.lost,
          .silent = std::chrono::duration_cast<std::chrono::seconds>(shelf->silent)};
}

bool StreamStore::is_empty() const {
  const std::lock_guard lock(mutex_);
  return shelves_.empty();
}

std::vector<Sha256> StreamStore::silent_for(std::chrono::seconds time) const {
  const std::lock_guard lock(mutex_);
  std::vector<Sha256> silent;
  for (const auto& [id, shelf] : shelves_)
    if (shelf->silent >= time) silent.push_back(id);
  return silent;
}

std::uint64_t StreamStore::mark() const { return static_cast<std::uint64_t>(clock_.now().time_since_epoch().count()); }

std::uint64_t StreamStore::secured() const {
  const std::lock_guard lock(mutex_);
  // By then the node's own sinks have spooled it too.
  SteadyTime oldest = clock_.now() - kWriteAfter;
  for (const auto& [id, shelf] : shelves_) {
    const auto result = std::ranges::find(shelf->fresh, 0U, [](const Shelf::Fresh& fresh) { return fresh.kept->answer.failed; });
    if (result != shelf->fresh.end()) oldest = std::min(oldest, result->since);
  }
  return static_cast<std::uint64_t>(std::max<std::int64_t>(0, oldest.time_since_epoch().count() - 1));
}

bool StreamStore::tick() {
  const std::lock_guard lock(mutex_);
  const SteadyTime now = clock_.now();
  bool has_stored = false;
  for (const auto& [id, shelf] : shelves_) {
    shelf->silent += now - ticked_;
    const auto silent = std::chrono::duration_cast<std::chrono::seconds>(shelf->silent);
    if (silent - shelf->record.silent >= kSilenceNoted || silent < shelf->record.silent) {
      shelf->record.silent = silent;
      shelf->is_changed = true;
    }
    has_stored = has_stored || shelf->record.stored.count > 0;
  }
  ticked_ = now;
  // A deleted file can still be read, so it is replaced once its results have been fetched.
  if (file_ && !has_stored && !file_->is_in_place()) file_.reset();
  bool is_attached = false;
  if (!retry_at_ || now >= *retry_at_) {
    if (!file_) {
      const Status attached = attach();
      if (!attached) on_write_error(attached.error());
      is_attached = attached.has_value();
    }
    write(now - kWriteAfter);
  }
  make_room();
  return is_attached;
}

void StreamStore::write(SteadyTime until) {
  if (!file_) return;
  Status written = write_changes(until);
  if (!written && written.error().code == ErrorCode::kCorrupt) {
    recover(written.error());
    if (!file_) return;
    written = write_changes(until);
  }
  if (!written) {
    on_write_error(written.error());
    // Deleting results and counting losses may still be possible.
    if (until != SteadyTime::min()) (void)write_changes(SteadyTime::min());
  }
}

Status StreamStore::write_changes(SteadyTime until) {
  std::vector<StreamFile::Change> changes;
  bool sync = !forgotten_.empty();
  for (const auto& [id, shelf] : shelves_) {
    StreamFile::Change change{.stream = &shelf->record,
                              .with_definition = shelf->is_redefined,
                              .delete_up_to = shelf->has_released_rows ? shelf->released : 0,
                              .added = {}};
    // Nobody will fetch them soon, and it is one transaction either way.
    const SteadyTime before = until != SteadyTime::min() && shelf->silent > kNobodyAsks ? SteadyTime::max() : until;
    for (const Shelf::Fresh& fresh : shelf->fresh) {
      // A failure waits for the next one.
      const bool is_open = until != SteadyTime::max() && &fresh == &shelf->fresh.back() && fresh.kept->answer.failed > 0;
      if (fresh.since > before || is_open) break;
      change.added.push_back(fresh.kept);
    }
    sync = sync || shelf->needs_sync;
    if (shelf->is_changed || !change.added.empty()) changes.push_back(std::move(change));
  }
  if (changes.empty() && forgotten_.empty()) return {};
  // The reserve is for definitions, deletions and the last results.
  if (until != SteadyTime::max() && std::ranges::any_of(changes, [](const auto& change) { return !change.added.empty(); })) {
    TIDELINE_CHECK_OK(check_disk_room(path_, 0));
    if (const DiskRoom room = disk_room(path_); room.is_low() && !std::exchange(has_warned_of_disk_, true))
      log(LogLevel::kWarning, "results that no coordinator fetches will be lost: " + room.describe());
  }
  TIDELINE_CHECK_OK(file_->write(forgotten_, changes, sync));
  forgotten_.clear();
  for (const StreamFile::Change& change : changes) {
    Shelf& shelf = *find(change.stream->id);
    shelf.is_changed = shelf.is_redefined = shelf.needs_sync = shelf.has_released_rows = false;
    for (const auto& kept : change.added) {
      shelf.record.note_stored(kept->run, kept->answer.number, kept->payload.size());
      shelf.pop_oldest();
      shelf.has_grown = true;
    }
  }
  if (retry_at_ && until != SteadyTime::min()) {
    log(LogLevel::kInfo, "the result store is writable again");
    retry_at_.reset();
    backoff_.reset();
  }
  return {};
}

void StreamStore::note_dropped(Shelf& shelf, std::uint64_t count, std::string_view why) {
  shelf.record.lost += count;
  shelf.is_changed = true;
  if (shelf.drops.allow(clock_.now()))
    log(LogLevel::kWarning, fmt::format("task '{}': its oldest results are dropped ({} lost so far): {}", task_of(shelf.record),
                                        shelf.record.lost, why));
}

bool StreamStore::drop_oldest(Shelf& shelf, std::string_view why) {
  if (shelf.record.stored.count == 0) return false;
  const auto last = file_->number_after(shelf.record, shelf.released, shelf.record.stored.count / kDropFraction);
  if (!last) {
    on_read_error(last.error());
    return false;
  }
  const std::uint64_t dropped = release_up_to(shelf, *last);
  if (dropped > 0) note_dropped(shelf, dropped, why);
  return dropped > 0;
}

void StreamStore::enforce_quota(Bytes quota) {
  struct Usage {
    Bytes bytes = 0;
    Shelf* largest = nullptr;
  };
  for (bool has_dropped = true; has_dropped;) {
    std::map<std::string, Usage> owners;
    for (const auto& [id, shelf] : shelves_) {
      if (shelf->record.owner.empty()) continue;
      Usage& usage = owners[shelf->record.owner];
      usage.bytes += shelf->definition_bytes() + shelf->record.stored.bytes;
      if (usage.largest == nullptr || shelf->record.stored.bytes > usage.largest->record.stored.bytes)
        usage.largest = shelf.get();
    }
    has_dropped = std::ranges::any_of(owners, [&](const auto& owner) {
      return owner.second.bytes > quota &&
             drop_oldest(*owner.second.largest, "its owner's results exceed --identity-results-bytes");
    });
  }
}

void StreamStore::make_room() {
  if (quota_) enforce_quota(*quota_);
  std::set<std::string> growing;
  for (const auto& [id, shelf] : shelves_)
    if (std::exchange(shelf->has_grown, false)) growing.insert(shelf->record.owner);
  // The shelf with the most bytes by that measure, if all together exceed the limit. Owners that have added results come first.
  const auto over = [&](Bytes limit, const auto& bytes_of) -> Shelf* {
    const auto rank = [&](const Shelf& shelf) {
      return std::pair(quota_ && bytes_of(shelf) > 0 && growing.contains(shelf.record.owner), bytes_of(shelf));
    };
    Shelf* largest = nullptr;
    Bytes sum = 0;
    for (const auto& [id, shelf] : shelves_) {
      sum += bytes_of(*shelf);
      if (largest == nullptr || rank(*shelf) > rank(*largest)) largest = shelf.get();
    }
    return sum > limit ? largest : nullptr;
  };
  while (Shelf* const shelf = over(bytes_max_, [](const Shelf& one) { return one.record.stored.bytes; }))
    if (!drop_oldest(*shelf, "the stored results exceed --results-bytes")) return;
  while (Shelf* const shelf = retry_at_ ? over(kFreshBytesMax, [](const Shelf& one) { return one.in_memory.bytes; }) : nullptr) {
    shelf->pop_oldest();
    note_dropped(*shelf, 1, "the disk is not writable and the memory buffer is full");
  }
}

}  // namespace tideline::streams
