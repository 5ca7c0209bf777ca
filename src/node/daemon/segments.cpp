#include "node/daemon/segments.h"

#include <algorithm>
#include <optional>

#include <fmt/format.h>

#include "core/base/limits.h"
#include "core/platform/heap.h"
#include "core/platform/host.h"
#include "core/platform/memory_ceiling.h"
#include "models/cores/elastic_session.h"
#include "models/model/streamed.h"
#include "net/transport/transport.h"

namespace tideline {
namespace {

constexpr Bytes kBatchedPerLimit = 256;

}  // namespace

// What somebody has in use. When it goes, whoever waits for room is told.
class LoadedSegments::Loan {
 public:
  Loan(LoadedSegments& all, std::shared_ptr<SegmentInMemory> memory) : all_(all), memory_(std::move(memory)) {}
  ~Loan() {
    std::shared_ptr<SegmentInMemory> gone;
    {
      const std::lock_guard lock(all_.mutex_);
      // Unless its plan has gone meanwhile, the entry has another one, and nothing is freed here.
      gone = std::move(memory_);
      if (gone.use_count() > 1) gone.reset();
      if (!gone && all_.wait_for_room_ == 0) return;
    }
    gone.reset();
    all_.tell_of_room();
  }
  Loan(const Loan&) = delete;
  Loan& operator=(const Loan&) = delete;
  SegmentInMemory* memory() const { return memory_.get(); }

 private:
  LoadedSegments& all_;
  std::shared_ptr<SegmentInMemory> memory_;
};

std::shared_ptr<SegmentInMemory> LoadedSegments::lend(std::shared_ptr<SegmentInMemory> memory) {
  auto loan = std::make_shared<Loan>(*this, std::move(memory));
  SegmentInMemory* raw = loan->memory();
  return {std::move(loan), raw};
}

LoadedSegment::LoadedSegment(LoadedSegments& all, const Sha256& hash, const SegmentInMemory& memory, std::shared_ptr<void> kept)
    : all_(all),
      hash_(hash),
      inputs_(memory.session->inputs()),
      outputs_(memory.session->outputs()),
      has_input_steps_(memory.session->has_input_steps()),
      takes_batches_(memory.batch != nullptr),
      kept_(std::move(kept)) {}

LoadedSegment::~LoadedSegment() { all_.forget(hash_); }

Result<std::shared_ptr<SegmentInMemory>> LoadedSegment::use(SteadyTime deadline, const CancelToken& cancel) {
  return all_.bring(hash_, deadline, &cancel, true);
}

bool LoadedSegment::drop_another() { return all_.drop_one(); }

LoadedSegments::LoadedSegments(Engine& engine, SegmentStore& store, Bytes memory_max, std::shared_ptr<MemoryBudget> budget,
                               int workers)
    : engine_(engine),
      store_(store),
      memory_max_(memory_max),
      budget_(std::move(budget)),
      cores_(std::min(workers, allowed_cores())) {}

Result<std::shared_ptr<const std::string>> LoadedSegments::source_of(const Sha256& hash, Bytes bytes) {
  TIDELINE_TRY(std::string source, bytes >= kMappedBytesMin ? store_.verified_file(hash) : store_.read(hash));
  return std::make_shared<const std::string>(std::move(source));
}

Result<std::unique_ptr<Session>> LoadedSegments::open_session(const Sha256& hash, Bytes bytes, const SessionOptions& options,
                                                              const std::shared_ptr<const std::string>& source) {
  const auto load = [this, hash, bytes,
                     known = std::weak_ptr(source)](const SessionOptions& own) -> Result<std::unique_ptr<Session>> {
    std::shared_ptr<const std::string> from = known.lock();
    if (!from) {
      TIDELINE_TRY(from, source_of(hash, bytes));
    }
    return bytes >= kMappedBytesMin ? engine_.load_file(*from, own) : engine_.load(*from, own);
  };
  if (cores_ == 1) return load(options);
  using enum cores::ElasticSession::Start;
  const bool is_memory_scarce = memory_max_ > 0 || bytes >= kLargeModelBytes;
  const cores::ElasticSession::Options elastic{
      .cores = cores_, .start = is_memory_scarce ? kNarrow : kBoth, .bytes = bytes, .memory = budget_, .load = load};
  TIDELINE_TRY(std::unique_ptr<Session> session, cores::ElasticSession::open(elastic, options));
  return session;
}

bool LoadedSegments::drop_copies() {
  const std::lock_guard lock(mutex_);
  bool has_dropped = false;
  for (const auto& [hash, entry] : entries_)
    if (auto* const elastic = entry.memory ? dynamic_cast<cores::ElasticSession*>(entry.memory->session.get()) : nullptr)
      has_dropped |= elastic->drop_copy();
  return has_dropped;
}

Bytes LoadedSegments::capacity() const {
  if (memory_ceiling() > 0) return usable_memory(memory_ceiling());
  return std::min(memory_max_ > 0 ? memory_max_ : ~Bytes{0}, budget_ ? budget_->limit() : ~Bytes{0});
}

Status LoadedSegments::open(const Sha256& hash, Bytes bytes, SteadyTime deadline, SegmentInMemory& segment) {
  const SessionOptions options{.deadline = std::min(deadline, deadline_in(limits::kSegmentLoadTimeout))};
  const bool is_mapped = bytes >= kMappedBytesMin;
  TIDELINE_TRY(const auto source, source_of(hash, bytes));
  while (true) {
    auto session = open_session(hash, bytes, options, source);
    if (session) {
      segment.session = std::move(*session);
      // Plans do not count the second copy of the weights, so it must be negligible beside the limit.
      if (!is_mapped && (memory_max_ == 0 || bytes <= memory_max_ / kBatchedPerLimit))
        segment.batch = BatchSession::open(engine_, *source, *segment.session, options);
      return {};
    }
    if (session.error().code != ErrorCode::kOverloaded || memory_ceiling() == 0) return session.error();
    if (!drop_one())
      return Error{ErrorCode::kOverloaded,
                   fmt::format("loading a segment of {} would exceed --memory {}; raise it or place fewer blocks here",
                               format_bytes(bytes), format_bytes(memory_ceiling()))};
  }
}

std::shared_ptr<void> LoadedSegments::reserve(Bytes bytes) {
  // The owner first: once the bytes are counted, nothing may throw.
  struct Reservation {
    std::shared_ptr<Account> account;
    std::shared_ptr<MemoryBudget> budget;
    Bytes bytes = 0;
    ~Reservation() {
      if (budget) budget->give_back(bytes);
      const std::lock_guard lock(account->mutex);
      account->bytes -= bytes;
    }
  };
  auto reservation = std::make_shared<Reservation>();
  reservation->account = account_;
  const std::lock_guard lock(account_->mutex);
  if (memory_max_ > 0 && account_->bytes + bytes > memory_max_) return nullptr;
  if (budget_ && !budget_->take(bytes)) return nullptr;
  reservation->budget = budget_;
  account_->bytes += bytes;
  reservation->bytes = bytes;
  return reservation;
}

bool LoadedSegments::drop_one(std::shared_ptr<SegmentInMemory>& dropped) {
  Entry* oldest = nullptr;
  for (auto& [hash, entry] : entries_)
    // Ours is the only reference: under the mutex nobody can get another one.
    if (entry.memory && entry.memory.use_count() == 1 && (oldest == nullptr || entry.used < oldest->used)) oldest = &entry;
  if (oldest == nullptr) return false;
  dropped = std::move(oldest->memory);
  ++dropped_;
  return true;
}

bool LoadedSegments::drop_one() {
  if (drop_copies()) return true;
  std::shared_ptr<SegmentInMemory> dropped;
  {
    const std::lock_guard lock(mutex_);
    if (!drop_one(dropped)) return false;
  }
  dropped.reset();
  tell_of_room();
  return true;
}

Result<std::shared_ptr<void>> LoadedSegments::make_room(std::unique_lock<std::mutex>& lock, Bytes bytes, SteadyTime deadline,
                                                        const CancelToken* cancel) {
  const Bytes most = capacity();
  if (bytes > most)
    return Error{
        ErrorCode::kOverloaded,
        fmt::format("the segment needs {}, but the limit for all segments is {}; raise `memory` or place fewer blocks here",
                    format_bytes(bytes), format_bytes(most))};
  bool may_have_unused = true;
  while (true) {
    if (auto reserved = reserve(bytes)) return reserved;
    if (may_have_unused && release_unused_) {
      lock.unlock();
      may_have_unused = release_unused_();
      lock.lock();
      continue;
    }
    if (std::shared_ptr<SegmentInMemory> dropped; drop_one(dropped)) {
      // A session takes its time to go, and others need not wait for it.
      lock.unlock();
      dropped.reset();
      lock.lock();
      changed_.notify_all();
      continue;
    }
    if (cancel != nullptr && cancel->cancelled()) return Error{ErrorCode::kCancelled, "cancelled"};
    ++wait_for_room_;
    const std::cv_status waited = changed_.wait_until(lock, deadline);
    --wait_for_room_;
    may_have_unused = true;
    if (waited == std::cv_status::timeout)
      return Error{cancel == nullptr ? ErrorCode::kOverloaded : ErrorCode::kDeadlineExceeded,
                   fmt::format("the segment needs {}, which does not fit beside the segments in use within {}",
                               format_bytes(bytes), format_bytes(most))};
  }
}

Result<std::shared_ptr<SegmentInMemory>> LoadedSegments::bring(const Sha256& hash, SteadyTime deadline, const CancelToken* cancel,
                                                               bool for_request) {
  // Waiting for room must end with a cancellation too.
  std::optional<CancelToken::Watch> watch;
  if (cancel != nullptr) {
    {
      const std::lock_guard lock(mutex_);
      if (const auto known = entries_.find(hash); known != entries_.end() && known->second.memory) {
        known->second.used = ++uses_;
        return lend(known->second.memory);
      }
    }
    watch.emplace(cancel->source(), [this] {
      const std::lock_guard lock(mutex_);
      changed_.notify_all();
    });
  }
  std::unique_lock lock(mutex_);
  // The entry may be erased by another thread while this one waits: asked for anew each time.
  while (entries_.contains(hash) && entries_[hash].loading) {
    if (cancel != nullptr && cancel->cancelled()) return Error{ErrorCode::kCancelled, "cancelled"};
    if (changed_.wait_until(lock, deadline) == std::cv_status::timeout)
      return Error{ErrorCode::kDeadlineExceeded, "the deadline passed while a segment was loaded"};
  }
  if (Entry& known = entries_[hash]; known.memory) {
    known.used = ++uses_;
    return lend(known.memory);
  }
  entries_[hash].loading = true;
  struct Loading {
    LoadedSegments& segments;
    std::unique_lock<std::mutex>& lock;
    const Sha256& hash;
    std::shared_ptr<SegmentInMemory> result;
    ~Loading() {
      if (!lock.owns_lock()) lock.lock();
      Entry& entry = segments.entries_[hash];
      entry.loading = false;
      entry.memory = result;
      entry.used = ++segments.uses_;
      if (!result && entry.installed.expired()) segments.entries_.erase(hash);
      segments.changed_.notify_all();
    }
  } loading{*this, lock, hash, nullptr};
  auto segment = std::make_shared<SegmentInMemory>();
  TIDELINE_TRY(const Bytes bytes, store_.size(hash));
  TIDELINE_TRY(segment->reservation, make_room(lock, bytes, deadline, cancel));
  lock.unlock();
  TIDELINE_CHECK_OK(open(hash, bytes, deadline, *segment));
  // Loading frees several copies of the weights, which glibc would keep. A request that waits for a reload does not pay for this.
  if (!for_request) trim_heap();
  lock.lock();
  loading.result = segment;
  if (for_request) ++reloaded_;
  return lend(std::move(segment));
}

Result<std::shared_ptr<void>> LoadedSegments::set_aside(Bytes bytes, std::string_view what) {
  while (true) {
    if (auto reserved = reserve(bytes)) return reserved;
    if (!drop_one()) break;
  }
  const Bytes most = capacity();
  return Error{ErrorCode::kOverloaded,
               fmt::format("{} needs {}, which does not fit beside the segments in use within {}; reduce its size", what,
                           format_bytes(bytes), format_bytes(most))};
}

Result<std::shared_ptr<LoadedSegment>> LoadedSegments::load(const Sha256& hash) {
  {
    const std::lock_guard lock(mutex_);
    if (const auto known = entries_.find(hash); known != entries_.end())
      if (auto installed = known->second.installed.lock()) return installed;
  }
  std::shared_ptr<void> kept = store_.keep(hash);
  TIDELINE_TRY(const auto memory, bring(hash, deadline_in(limits::kSegmentLoadTimeout), nullptr, false));
  std::shared_ptr<LoadedSegment> segment;
  const std::lock_guard lock(mutex_);
  Entry& entry = entries_[hash];
  // Another caller may have been as quick.
  if (auto installed = entry.installed.lock()) return installed;
  segment = std::make_shared<LoadedSegment>(*this, hash, *memory, std::move(kept));
  entry.installed = segment;
  return segment;
}

void LoadedSegments::forget(const Sha256& hash) {
  std::shared_ptr<SegmentInMemory> gone;
  {
    const std::lock_guard lock(mutex_);
    const auto entry = entries_.find(hash);
    if (entry == entries_.end() || !entry->second.installed.expired()) return;
    gone = std::move(entry->second.memory);
    if (!entry->second.loading) entries_.erase(entry);
  }
  gone.reset();
  tell_of_room();
}

void LoadedSegments::tell_of_room() {
  // Who has just looked in vain has the mutex until it waits: so it cannot miss this.
  { const std::lock_guard lock(mutex_); }
  changed_.notify_all();
}

std::size_t LoadedSegments::count() {
  const std::lock_guard lock(mutex_);
  std::size_t loaded = 0;
  for (const auto& [hash, entry] : entries_) loaded += entry.memory ? 1 : 0;
  return loaded;
}

Bytes LoadedSegments::reserved_bytes() const {
  const std::lock_guard lock(account_->mutex);
  return account_->bytes;
}

std::uint64_t LoadedSegments::dropped() const {
  const std::lock_guard lock(mutex_);
  return dropped_;
}

std::uint64_t LoadedSegments::reloaded() const {
  const std::lock_guard lock(mutex_);
  return reloaded_;
}

}  // namespace tideline
