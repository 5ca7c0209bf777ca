#include "node/daemon/segment_store.h"

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <condition_variable>
#include <cstring>
#include <deque>
#include <filesystem>
#include <optional>
#include <set>
#include <utility>

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <fmt/format.h>

#include "core/base/error_reason.h"
#include "core/base/limits.h"
#include "core/platform/files.h"
#include "net/client/divided_file.h"
#include "node/daemon/quotas.h"

namespace tideline {
namespace {

namespace fs = std::filesystem;

constexpr std::string_view kPartialEnd = ".partial";
// From time to time the system is asked to begin writing, so that the final sync does not wait for everything.
constexpr std::uint64_t kWriteBehindBytes = std::uint64_t{8} << 20;
// Whoever has just pushed a segment, or heard that it is here, has this long to install it.
constexpr std::chrono::milliseconds kSpared = limits::kUploadExpiry;
// For a chunk that another has overtaken. Within limits::kTransferTimeout, so that the sender hears where the upload stands.
constexpr std::chrono::seconds kOvertakenWaitMax{20};
constexpr std::chrono::milliseconds kOvertakenPoll{100};

// Whose upload the file of that name is: 64 hexadecimal digits, then, in all stores but the first release's, a process and a
// number, then ".partial". Nothing for other people's files, which may end so too.
std::optional<Sha256> hash_of_partial(std::string_view name) {
  constexpr std::size_t kHashDigits = 64;
  if (name.size() < kHashDigits + kPartialEnd.size() || !name.ends_with(kPartialEnd)) return std::nullopt;
  const auto hash = parse_sha256(name.substr(0, kHashDigits));
  if (!hash || hash->hex() != name.substr(0, kHashDigits)) return std::nullopt;
  std::string_view owner = name.substr(kHashDigits, name.size() - kHashDigits - kPartialEnd.size());
  if (owner.empty()) return *hash;
  const auto take_digits = [&owner] {
    const std::size_t digits = std::min(owner.find_first_not_of("0123456789"), owner.size());
    owner.remove_prefix(digits);
    return digits > 0;
  };
  const auto take = [&owner](char c) {
    const bool is_there = owner.starts_with(c);
    if (is_there) owner.remove_prefix(1);
    return is_there;
  };
  if (take('.') && take_digits() && take('-') && take_digits() && owner.empty()) return *hash;
  return std::nullopt;
}

// Of everything but the files in `uploads`, which count as what they promise.
SegmentStore::Use use_of(const std::string& folder, const std::set<std::string>& uploads) {
  SegmentStore::Use use;
  std::error_code status;
  for (auto it = fs::directory_iterator(folder, status); !status && it != fs::directory_iterator(); it.increment(status)) {
    if (uploads.contains(it->path().native())) continue;
    if (!it->path().native().ends_with(kPartialEnd)) ++use.segments;
    std::error_code unknown;
    const auto size = it->file_size(unknown);
    if (!unknown) use.bytes += size;
  }
  return use;
}

// A regular file, opened without following a link and without waiting for a pipe's other end; nothing otherwise.
Descriptor open_regular(const std::string& path, int flags) {
  Descriptor file(::open(path.c_str(), flags | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC, 0600));
  struct stat status {};
  if (file && (::fstat(file.get(), &status) != 0 || !S_ISREG(status.st_mode))) file.reset();
  return file;
}

// A JPEG, a PNG, an array or a recording. No segment or model begins like these.
bool is_sample_file(const std::string& path) {
  const Descriptor file = open_regular(path, O_RDONLY);
  std::string head(12, '\0');
  if (!file || ::read(file.get(), head.data(), head.size()) < 0) return false;
  return head.starts_with("\xff\xd8\xff") || head.starts_with("\x89PNG\r\n") || head.starts_with("\x93NUMPY") ||
         (head.starts_with("RIFF") && head.ends_with("WAVE"));
}

// A new file of that name, whatever had it before.
Descriptor create(const std::string& path) {
  ::unlink(path.c_str());
  Descriptor file(::open(path.c_str(), O_RDWR | O_APPEND | O_CREAT | O_EXCL | O_CLOEXEC, 0600));
  if (file) ::flock(file.get(), LOCK_EX | LOCK_NB);
  return file;
}

// How long ago the file was written or used.
std::chrono::seconds age_of(const struct stat& status) { return std::chrono::seconds(::time(nullptr) - status.st_mtim.tv_sec); }

Error full(int reason) {
  return {ErrorCode::kOverloaded, fmt::format("cannot add to the segment folder: {}", std::strerror(reason)),
          ErrorReason::kStoreFull};
}

// Adds the whole file to `stream`; says how many bytes that were.
Result<std::uint64_t> hash_file(int file, Sha256Stream& stream) {
  std::string chunk(1u << 20, '\0');
  std::uint64_t offset = 0;
  while (true) {
    const ssize_t got = ::pread(file, chunk.data(), chunk.size(), static_cast<off_t>(offset));
    if (got < 0 && errno == EINTR) continue;
    if (got < 0) return Error{ErrorCode::kInternal, fmt::format("cannot read a segment: {}", std::strerror(errno))};
    if (got == 0) return offset;
    stream.update(std::string_view(chunk).substr(0, static_cast<std::size_t>(got)));
    offset += static_cast<std::uint64_t>(got);
  }
}

}  // namespace

// What a file was when its bytes were last looked at: any change shows in one of these.
struct SegmentStore::Verified {
  dev_t device = 0;
  ino_t inode = 0;
  off_t size = 0;
  std::int64_t changed_s = 0;
  std::int64_t changed_ns = 0;
  bool operator==(const Verified&) const = default;

  static std::optional<Verified> of(int file) {
    struct stat status {};
    if (::fstat(file, &status) != 0) return std::nullopt;
    return Verified{status.st_dev, status.st_ino, status.st_size, status.st_ctim.tv_sec, status.st_ctim.tv_nsec};
  }
};

// One upload. Its file is locked as long as it is somebody's, so that no other process takes it for an orphan.
struct SegmentStore::Partial {
  std::string path;
  Sha256 hash;
  // Guarded by the store's mutex_:
  std::optional<wire::SessionId> session;  // absent: an orphan
  std::uint64_t total = 0;                 // of an orphan: its size
  std::string owner;                       // also of an orphan, unless it was found at the start
  SteadyTime touched{};
  bool is_fetch = false;
  // So many at its start may be another identity's, which no hash of a piece may be tested against.
  std::atomic<std::uint64_t> foreign_bytes{0};

  struct Offered {
    PieceLists::Entry entry;
    std::optional<PieceLists::Place> source;
    std::uint64_t end() const { return entry.offset + entry.piece.bytes; }
  };
  std::mutex mutex;
  // Guarded by mutex, which is never waited for with the store's mutex_ held:
  Descriptor file;
  std::unique_ptr<Sha256Stream> stream;  // of everything in the file; absent: to be made from the file
  std::uint64_t bytes = 0;
  bool adopted = false;  // others have written a part of it
  bool dropped = false;
  std::deque<Offered> offered;  // that are not complete yet
  std::condition_variable grown;
};

SegmentStore::SegmentStore(std::string folder, Bytes bytes_max, Bytes quota, const MonotonicClock& clock)
    : folder_(std::move(folder)),
      bytes_max_(bytes_max),
      quota_(quota),
      clock_(clock),
      lists_(folder_),
      users_(::open(folder_.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC)),
      owners_(folder_) {
  if (users_) ::flock(users_.get(), LOCK_SH);
}

SegmentStore::~SegmentStore() = default;

Result<std::unique_ptr<SegmentStore>> SegmentStore::open(const std::string& folder, Bytes bytes_max, const MonotonicClock& clock,
                                                         std::optional<Bytes> quota) {
  TIDELINE_CHECK_OK(make_folders(folder));
  std::unique_ptr<SegmentStore> store(new SegmentStore(folder, bytes_max, quota.value_or(default_quota(bytes_max)), clock));
  store->find_orphans();
  store->drop_samples();
  return store;
}

void SegmentStore::drop_samples() {
  const bool is_alone = users_ && ::flock(users_.get(), LOCK_EX | LOCK_NB) == 0;
  if (users_) ::flock(users_.get(), LOCK_SH);
  if (!is_alone) return;
  for (const auto& partial : std::vector(partials_))
    if (is_sample_file(partial->path)) drop(partial);
  const auto names = list_files(folder_);
  if (!names) return;
  for (const std::string& name : *names) {
    const auto hash = parse_sha256(fs::path(name).stem().native());
    if (!hash || !is_sample_file(path(*hash)) || ::unlink(path(*hash).c_str()) != 0) continue;
    owners_.set(*hash, {});
    lists_.remove(path(*hash));
  }
}

void SegmentStore::find_orphans() {
  std::error_code status;
  std::vector<std::pair<fs::file_time_type, fs::path>> found;
  for (auto it = fs::directory_iterator(folder_, status); !status && it != fs::directory_iterator(); it.increment(status)) {
    if (!hash_of_partial(it->path().filename().native())) continue;
    std::error_code unknown;
    found.emplace_back(fs::last_write_time(it->path(), unknown), it->path());
  }
  std::sort(found.rbegin(), found.rend());
  for (const auto& [time, path] : found) {
    const auto hash = hash_of_partial(path.filename().native());
    Descriptor file = open_regular(path.native(), O_RDWR);
    struct stat size {};
    const bool taken = file && ::flock(file.get(), LOCK_EX | LOCK_NB) != 0;
    if (taken) continue;
    if (!file || ::fstat(file.get(), &size) != 0 || size.st_size == 0 || partials_.size() >= limits::kStoreUploadsMax) {
      ::unlink(path.c_str());
      continue;
    }
    auto partial = std::make_shared<Partial>();
    partial->path = path.native();
    partial->hash = *hash;
    partial->total = partial->bytes = static_cast<std::uint64_t>(size.st_size);
    partial->touched = clock_.now();
    partial->adopted = true;
    partials_.push_back(std::move(partial));
  }
}

bool SegmentStore::has(const Sha256& hash) const {
  const Descriptor file = open_regular(path(hash), O_RDONLY);
  if (!file) return false;
  struct stat status {};
  // That it is wanted is remembered in the file's time, so that it outlives this process.
  if (::fstat(file.get(), &status) == 0 && age_of(status) > limits::kUploadIdle) touch(hash, file.get());
  const auto now = Verified::of(file.get());
  if (!now) return false;
  {
    const std::lock_guard lock(verified_mutex_);
    if (const auto known = verified_.find(hash); known != verified_.end() && known->second == *now) return true;
  }
  Sha256Stream stream;
  if (!hash_file(file.get(), stream)) return false;
  if (stream.finish() != hash) {
    ::unlink(path(hash).c_str());
    return false;
  }
  const std::lock_guard lock(verified_mutex_);
  verified_[hash] = *now;
  return true;
}

void SegmentStore::touch(const Sha256& hash, int file) const {
  const std::lock_guard lock(verified_mutex_);
  const auto known = verified_.find(hash);
  const bool is_verified = known != verified_.end() && Verified::of(file) == known->second;
  if (::futimens(file, nullptr) != 0 || !is_verified) return;
  if (const auto now = Verified::of(file)) known->second = *now;
}

std::shared_ptr<void> SegmentStore::keep(const Sha256& hash) {
  const std::lock_guard lock(mutex_);
  std::erase_if(kept_, [](const auto& kept) { return kept.second.expired(); });
  std::shared_ptr<void> mine = kept_[hash].lock();
  if (!mine) kept_[hash] = mine = std::make_shared<char>();
  return mine;
}

Result<Bytes> SegmentStore::size(const Sha256& hash) const {
  std::error_code status;
  const auto bytes = fs::file_size(path(hash), status);
  if (!status) return static_cast<Bytes>(bytes);
  return Error{ErrorCode::kNotFound, fmt::format("segment {} is not here; push it again", hash.hex().substr(0, 12)),
               ErrorReason::kLostOnNode};
}

std::size_t SegmentStore::count() const {
  std::size_t whole = 0;
  std::error_code status;
  for (auto it = fs::directory_iterator(folder_, status); !status && it != fs::directory_iterator(); it.increment(status))
    if (it->path().extension() == ".segment") ++whole;
  return whole;
}

Result<std::string> SegmentStore::read(const Sha256& hash) const {
  const Error missing{ErrorCode::kNotFound, fmt::format("segment {} is not here; push it again", hash.hex().substr(0, 12)),
                      ErrorReason::kLostOnNode};
  if (!open_regular(path(hash), O_RDONLY)) return missing;
  auto bytes = read_file(path(hash), limits::kSegmentBytesMax);
  if (!bytes) return missing;
  if (sha256(*bytes) == hash) return bytes;
  ::unlink(path(hash).c_str());
  return Error{ErrorCode::kCorrupt,
               fmt::format("segment {} was damaged on disk and has been deleted; push it again", hash.hex().substr(0, 12))};
}

Result<std::string> SegmentStore::verified_file(const Sha256& hash) const {
  if (has(hash)) return path(hash);
  return Error{ErrorCode::kNotFound, fmt::format("segment {} is not here; push it again", hash.hex().substr(0, 12)),
               ErrorReason::kLostOnNode};
}

Status SegmentStore::copy_to(const Sha256& hash, const std::string& file) const {
  TIDELINE_TRY(const std::string source, verified_file(hash));
  std::error_code status;
  if (fs::copy_file(source, file, status)) return {};
  return full(status.value());
}

void SegmentStore::drop(const std::shared_ptr<Partial>& partial) {
  ::unlink(partial->path.c_str());
  lists_.remove(partial->path);
  std::erase(partials_, partial);
}

SegmentStore::Use SegmentStore::drop_segments(const Use& wanted, const std::string& owner) {
  // The lock is shared again whether or not it could be had alone.
  const bool is_alone = users_ && ::flock(users_.get(), LOCK_EX | LOCK_NB) == 0;
  if (users_) ::flock(users_.get(), LOCK_SH);
  Use gone;
  if (!is_alone) return gone;
  struct Spare {
    std::chrono::seconds age;
    Sha256 hash;
    Bytes bytes;
  };
  std::vector<Spare> spare;
  std::error_code error;
  for (auto it = fs::directory_iterator(folder_, error); !error && it != fs::directory_iterator(); it.increment(error)) {
    const auto hash = parse_sha256(it->path().stem().native());
    struct stat status {};
    if (!hash || it->path() != path(*hash) || ::lstat(it->path().c_str(), &status) != 0) continue;
    if (age_of(status) <= kSpared && !lists_.is_public(path(*hash))) continue;
    if (const auto kept = kept_.find(*hash); kept != kept_.end() && !kept->second.expired()) continue;
    if (!owner.empty() && !owners_.is_owner(*hash, owner)) continue;
    spare.push_back({age_of(status), *hash, static_cast<Bytes>(status.st_size)});
  }
  std::sort(spare.begin(), spare.end(), [](const Spare& a, const Spare& b) { return a.age > b.age; });
  for (const Spare& segment : spare) {
    if (gone.bytes >= wanted.bytes && gone.segments >= wanted.segments) break;
    if (::unlink(path(segment.hash).c_str()) != 0) continue;
    owners_.set(segment.hash, {});
    lists_.remove(path(segment.hash));
    gone.bytes += segment.bytes;
    ++gone.segments;
  }
  return gone;
}

bool SegmentStore::drop_if_abandoned(const std::shared_ptr<Partial>& partial) {
  if (partial->session && !partial->is_fetch && clock_.now() - partial->touched < limits::kUploadIdle) return false;
  const std::unique_lock idle(partial->mutex, std::try_to_lock);
  if (!idle.owns_lock()) return false;
  partial->dropped = true;
  partial->file.reset();
  drop(partial);
  return true;
}

bool SegmentStore::free_disk(const Partial& for_this) {
  const std::lock_guard lock(mutex_);
  for (const auto& partial : std::vector(partials_))
    if (partial.get() != &for_this && drop_if_abandoned(partial)) return true;
  return drop_segments({.segments = 1}).segments > 0;
}

void SegmentStore::drop_expired() {
  const SteadyTime now = clock_.now();
  for (const auto& partial : std::vector(partials_)) {
    if (now - partial->touched < limits::kUploadExpiry) continue;
    const std::unique_lock idle(partial->mutex, std::try_to_lock);
    if (!idle.owns_lock()) continue;
    partial->dropped = true;
    drop(partial);
  }
}

std::shared_ptr<SegmentStore::Partial> SegmentStore::find(const wire::SessionId& session, const std::string& owner,
                                                          const Sha256& hash) {
  std::shared_ptr<Partial> orphan;
  for (const auto& partial : partials_) {
    if (partial->hash != hash) continue;
    if (partial->session == session) return partial;
    if (!partial->session && (partial->owner.empty() || partial->owner == owner)) orphan = partial;
  }
  return orphan;
}

std::uint64_t SegmentStore::resume_at(const wire::SessionId& session, const Sha256& hash, const std::string& owner) {
  std::shared_ptr<Partial> partial;
  {
    const std::lock_guard lock(mutex_);
    drop_expired();
    partial = find(session, owner, hash);
  }
  if (!partial) return 0;
  const std::lock_guard lock(partial->mutex);
  return partial->dropped ? 0 : partial->bytes;
}

SegmentStore::Use SegmentStore::use_by(const std::string& owner) {
  Use use;
  for (const Sha256& hash : owners_.segments_of(owner)) {
    if (const auto bytes = size(hash)) {
      use.bytes += *bytes;
      ++use.segments;
    } else {
      owners_.set(hash, {});
    }
  }
  return use;
}

Status SegmentStore::make_room_in_quota(const std::string& owner, Bytes total) {
  constexpr std::size_t kSegmentsMax = default_quota(limits::kNodeSegmentsMax);
  constexpr std::size_t kUploadsMax = default_quota(limits::kStoreUploadsMax);
  Use wanted = use_by(owner);
  wanted.bytes += total;
  ++wanted.segments;
  std::vector<std::shared_ptr<Partial>> uploads;
  std::ranges::copy_if(partials_, std::back_inserter(uploads), [&](const auto& partial) { return partial->owner == owner; });
  for (const auto& partial : uploads) wanted.bytes += partial->total;
  std::size_t upload_count = uploads.size() + 1;
  if (total <= quota_) {
    for (const auto& partial : uploads) {
      if ((wanted.bytes <= quota_ && upload_count <= kUploadsMax) || !drop_if_abandoned(partial)) continue;
      wanted.bytes -= partial->total;
      --upload_count;
    }
    const Use excess{.bytes = std::max(wanted.bytes, quota_) - quota_,
                     .segments = std::max(wanted.segments, kSegmentsMax) - kSegmentsMax};
    if (excess.bytes > 0 || excess.segments > 0) {
      const Use gone = drop_segments(excess, owner);
      wanted.bytes -= std::min(gone.bytes, wanted.bytes - total);
      wanted.segments -= std::min(gone.segments, wanted.segments);
    }
  }
  if (wanted.bytes > quota_)
    return Error{ErrorCode::kOverloaded,
                 fmt::format("a segment of {} does not fit: '{}' stores {} and may store {} (--identity-store-bytes)",
                             format_bytes(total), owner, format_bytes(wanted.bytes - total), format_bytes(quota_)),
                 ErrorReason::kStoreFull};
  if (wanted.segments > kSegmentsMax || upload_count > kUploadsMax)
    return Error{ErrorCode::kOverloaded,
                 fmt::format("'{}' has reached the limit of {} segments or {} concurrent uploads; try again later", owner,
                             kSegmentsMax, kUploadsMax),
                 ErrorReason::kUploadsBusy};
  return {};
}

// Room for an upload of `total` bytes, first by deleting segments that nobody needs, then by ending other uploads: those that
// nobody owns or that have been silent first, then those of whoever holds more than this session would.
Status SegmentStore::make_room(const wire::SessionId& session, const std::string& owner, Bytes total) {
  if (!owner.empty()) TIDELINE_CHECK_OK(make_room_in_quota(owner, total));
  std::set<std::string> uploads;
  Bytes under_way = total;
  for (const auto& partial : partials_) {
    uploads.insert(partial->path);
    under_way += partial->total;
  }
  Use use = use_of(folder_, uploads);
  const Use too_much{.bytes = std::max(use.bytes + under_way, bytes_max_) - bytes_max_,
                     .segments = std::max(use.segments + 1, limits::kNodeSegmentsMax) - limits::kNodeSegmentsMax};
  if (total <= bytes_max_ && (too_much.bytes > 0 || too_much.segments > 0)) {
    const Use gone = drop_segments(too_much);
    use.bytes -= std::min(gone.bytes, use.bytes);
    use.segments -= std::min(gone.segments, use.segments);
  }
  if (use.segments >= limits::kNodeSegmentsMax)
    return Error{
        ErrorCode::kOverloaded,
        fmt::format("the node holds the maximum of {} segments and none can be evicted yet: delete some in its --store folder",
                    use.segments),
        ErrorReason::kStoreFull};
  const Error no_room{ErrorCode::kOverloaded,
                      fmt::format("a segment of {} does not fit: the folder may hold {} (--store-bytes)", format_bytes(total),
                                  format_bytes(bytes_max_)),
                      ErrorReason::kStoreFull};
  if (total > bytes_max_ || use.bytes > bytes_max_ - total) return no_room;
  const SteadyTime now = clock_.now();
  while (true) {
    Bytes promised = 0;
    std::size_t own = 0;
    std::map<wire::SessionId, std::pair<Bytes, std::size_t>> held;
    for (const auto& partial : partials_) {
      promised += partial->total;
      if (!partial->session) continue;
      auto& [bytes, count] = held[*partial->session];
      bytes += partial->total;
      ++count;
      own += partial->session == session ? 1 : 0;
    }
    const bool bytes_fit = promised <= bytes_max_ - use.bytes - total;
    const bool own_fit = own < limits::kStoreUploadsPerSessionMax;
    if (bytes_fit && own_fit && partials_.size() < limits::kStoreUploadsMax) return {};
    const auto& [own_bytes, own_count] = held[session];
    // Smaller is given up earlier; the last rank never is.
    const auto rank = [&, own_bytes = own_bytes, own_count = own_count](const Partial& partial) {
      if (partial.session != session && !own_fit) return 3;  // would not help
      if (!partial.session) return 0;
      if (partial.is_fetch || now - partial.touched >= limits::kUploadIdle) return 1;
      if (partial.session == session || partial.owner != owner) return 3;
      const auto& [bytes, count] = held[*partial.session];
      return bytes > own_bytes + total || count > own_count + 1 ? 2 : 3;
    };
    std::vector<std::pair<std::pair<int, SteadyTime>, std::shared_ptr<Partial>>> candidates;
    for (const auto& partial : partials_)
      if (const int r = rank(*partial); r < 3) candidates.push_back({{r, partial->touched}, partial});
    std::sort(candidates.begin(), candidates.end(), [](const auto& a, const auto& b) { return a.first < b.first; });
    bool dropped = false;
    for (const auto& [order, partial] : candidates) {
      const std::unique_lock idle(partial->mutex, std::try_to_lock);
      if (!idle.owns_lock()) continue;
      partial->dropped = dropped = true;
      drop(partial);
      break;
    }
    if (dropped) continue;
    if (!bytes_fit) return no_room;
    return Error{ErrorCode::kOverloaded,
                 fmt::format("the limit of {} concurrent uploads is reached: finish them or try again later",
                             own_fit ? partials_.size() : own),
                 ErrorReason::kUploadsBusy};
  }
}

Result<std::shared_ptr<SegmentStore::Partial>> SegmentStore::begin(const wire::SessionId& session, const std::string& owner,
                                                                   const Sha256& hash, std::uint64_t total) {
  TIDELINE_CHECK_OK(make_room(session, owner, total));
  auto partial = std::make_shared<Partial>();
  partial->path = fmt::format("{}/{}.{}-{}{}", folder_, hash.hex(), ::getpid(), next_partial_++, kPartialEnd);
  partial->hash = hash;
  partial->session = session;
  partial->owner = owner;
  partial->total = total;
  partial->stream = std::make_unique<Sha256Stream>();
  // An earlier process with the same id may have left one.
  lists_.remove(partial->path);
  partial->file = create(partial->path);
  // Somebody may have deleted the folder.
  if (!partial->file && errno == ENOENT && make_folders(folder_)) partial->file = create(partial->path);
  if (!partial->file)
    return Error{ErrorCode::kOverloaded, fmt::format("cannot write to the segment folder: {}", std::strerror(errno)),
                 ErrorReason::kStoreFull};
  partials_.push_back(partial);
  return partial;
}

Status SegmentStore::append(Partial& partial, std::span<const std::byte> piece) {
  const std::uint64_t before = partial.bytes;
  std::span<const std::byte> left = piece;
  while (!left.empty()) {
    const ssize_t written = ::write(partial.file.get(), left.data(), left.size());
    if (written < 0 && errno == EINTR) continue;
    if (written < 0) {
      const int reason = errno;
      // The next try starts where this piece did.
      if (::ftruncate(partial.file.get(), static_cast<off_t>(before)) != 0) partial.dropped = true;
      return full(reason);
    }
    left = left.subspan(static_cast<std::size_t>(written));
  }
  partial.stream->update({reinterpret_cast<const char*>(piece.data()), piece.size()});
  partial.bytes += piece.size();
  if (before / kWriteBehindBytes != partial.bytes / kWriteBehindBytes)
    (void)::sync_file_range(partial.file.get(), 0, 0, SYNC_FILE_RANGE_WRITE);
  return {};
}

void SegmentStore::forget(const std::shared_ptr<Partial>& partial) {
  partial->dropped = true;
  const std::lock_guard lock(mutex_);
  drop(partial);
}

Status SegmentStore::append_or_evict(const std::shared_ptr<Partial>& partial, std::span<const std::byte> piece) {
  Status appended = append(*partial, piece);
  while (!appended && !partial->dropped && free_disk(*partial)) appended = append(*partial, piece);
  if (!appended && (partial->bytes == 0 || partial->dropped)) forget(partial);
  return appended;
}

Result<SegmentStore::Upload> SegmentStore::with_upload(const wire::SessionId& session, const std::string& owner,
                                                       const Sha256& hash, std::uint64_t total, bool may_begin,
                                                       const Step& step) {
  if (has(hash)) return Upload{total, true};
  if (total == 0 || total > limits::kSegmentBytesMax)
    return Error{ErrorCode::kInvalidArgument, fmt::format("a segment of {} is outside 1 B to {}", format_bytes(total),
                                                          format_bytes(limits::kSegmentBytesMax))};

  std::shared_ptr<Partial> partial;
  bool adopt = false;
  {
    const std::lock_guard lock(mutex_);
    drop_expired();
    partial = find(session, owner, hash);
    if (!partial && may_begin) {
      TIDELINE_TRY(partial, begin(session, owner, hash, total));
    }
    if (!partial) return Upload{0, false};
    if (!partial->session) {
      // Its promise was not remembered: the new one counts. Without it among the orphans, room is made beside it.
      adopt = true;
      std::erase(partials_, partial);
      const Status room = total >= partial->total ? make_room(session, owner, total) : Status();
      partials_.push_back(partial);
      TIDELINE_CHECK_OK(room);
      if (partial->owner != owner) partial->foreign_bytes = partial->total;
      partial->session = session;
      partial->owner = owner;
      partial->total = total;
    } else if (partial->total != total) {
      return Error{ErrorCode::kInvalidArgument, fmt::format("the segment was announced as {}, but is now {}",
                                                            format_bytes(partial->total), format_bytes(total))};
    }
    partial->touched = clock_.now();
  }

  const std::unique_lock own(partial->mutex);
  if (partial->dropped) return Upload{0, false};
  if (adopt && !partial->file) {
    partial->file = open_regular(partial->path, O_RDWR | O_APPEND);
    if (partial->file && ::flock(partial->file.get(), LOCK_EX | LOCK_NB) != 0) partial->file.reset();
  }
  struct stat status {};
  // Deleted, or changed by somebody else: begin anew.
  if (!partial->file || ::fstat(partial->file.get(), &status) != 0 || status.st_nlink == 0 ||
      static_cast<std::uint64_t>(status.st_size) != partial->bytes || partial->bytes > total) {
    forget(partial);
    return Upload{0, false};
  }
  if (!partial->stream) {
    partial->stream = std::make_unique<Sha256Stream>();
    const auto before = hash_file(partial->file.get(), *partial->stream);
    if (!before || *before != partial->bytes) {
      forget(partial);
      return Upload{0, false};
    }
  }
  auto result = step(partial);
  partial->grown.notify_all();
  return result;
}

Result<SegmentStore::Upload> SegmentStore::put(const wire::SessionId& session, const Sha256& hash, std::uint64_t total,
                                               std::uint64_t offset, std::span<const std::byte> piece, const std::string& owner) {
  if (total > 0 && (offset > total || piece.size() > total - offset))
    return Error{ErrorCode::kCorrupt, "a chunk extends past the end of its segment"};
  return with_upload(session, owner, hash, total, offset == 0, [&](const std::shared_ptr<Partial>& partial) -> Result<Upload> {
    if (offset != partial->bytes) return Upload{partial->bytes, false};
    TIDELINE_CHECK_OK(append_or_evict(partial, piece));
    return advance(partial, total, owner);
  });
}

Result<wire::PiecesHeld> SegmentStore::offer(const wire::SessionId& session, const wire::OfferPieces& offer,
                                             const std::string& owner) {
  wire::PiecesHeld reply;
  const auto step = [&](const std::shared_ptr<Partial>& partial) -> Result<Upload> {
    partial->offered.clear();
    if (offer.offset > partial->bytes) return Upload{partial->bytes, false};
    auto sources = lists_.find(owner, offer.pieces);
    std::uint64_t offset = offer.offset;
    for (std::size_t i = 0; i < offer.pieces.size(); offset += offer.pieces[i++].bytes)
      if (offset + offer.pieces[i].bytes > partial->bytes)
        partial->offered.push_back({{offset, offer.pieces[i]}, std::move(sources[i])});
    TIDELINE_TRY(const Upload upload, advance(partial, offer.total_bytes, owner));
    if (partial->dropped || partial->offered.empty()) return upload;
    reply.held.assign(offer.pieces.size() - partial->offered.size(), 1);
    for (const Partial::Offered& piece : partial->offered) reply.held.push_back(piece.source ? 1 : 0);
    return upload;
  };
  TIDELINE_TRY(const Upload upload, with_upload(session, owner, offer.hash, offer.total_bytes, offer.offset == 0, step));
  reply.have_bytes = upload.have_bytes;
  reply.complete = upload.complete;
  return reply;
}

void SegmentStore::await_offset(const wire::SessionId& session, const Sha256& hash, std::uint64_t offset,
                                const std::function<bool()>& gives_up) {
  std::shared_ptr<Partial> partial;
  {
    const std::lock_guard lock(mutex_);
    const auto own =
        std::ranges::find_if(partials_, [&](const auto& one) { return one->session == session && one->hash == hash; });
    if (own == partials_.end()) return;
    partial = *own;
  }
  const SteadyTime until = std::chrono::steady_clock::now() + kOvertakenWaitMax;
  std::unique_lock own(partial->mutex);
  // Once another upload has completed the segment, the missing chunk is no longer appended.
  while (!partial->dropped && partial->bytes < offset && !partial->offered.empty() && offset < partial->offered.back().end() &&
         std::chrono::steady_clock::now() < until && !gives_up() && !has(hash))
    partial->grown.wait_for(own, kOvertakenPoll);
}

Result<SegmentStore::Upload> SegmentStore::advance(const std::shared_ptr<Partial>& partial, std::uint64_t total,
                                                   const std::string& owner) {
  std::vector<PieceLists::Entry> verified;
  for (auto& offered = partial->offered; !offered.empty(); offered.pop_front()) {
    const Partial::Offered& next = offered.front();
    bool is_verified = false;
    if (next.source && partial->bytes < next.end()) {
      const auto held = lists_.read(*next.source, next.entry.piece);
      if (!held) {
        // The chunks that are in flight behind it need not wait: the sender offers again.
        offered.clear();
        break;
      }
      is_verified = partial->bytes == next.entry.offset;
      TIDELINE_CHECK_OK(append_or_evict(partial, std::as_bytes(std::span(*held)).subspan(partial->bytes - next.entry.offset)));
    }
    if (partial->bytes < next.end()) break;
    if (next.entry.offset < partial->foreign_bytes) continue;
    if (!is_verified && !lists_.read({partial->path, next.entry.offset}, next.entry.piece)) {
      struct stat status {};
      const bool is_deleted = ::fstat(partial->file.get(), &status) == 0 && status.st_nlink == 0;
      forget(partial);
      if (partial->adopted || is_deleted) return Upload{0, false};
      return Error{ErrorCode::kCorrupt, "a piece does not have the hash that was offered; the upload was dropped"};
    }
    verified.push_back(next.entry);
  }
  lists_.add(partial->path, owner, verified);
  if (partial->bytes < total) return Upload{partial->bytes, false};
  return finish(partial, total);
}

Result<SegmentStore::Upload> SegmentStore::finish(const std::shared_ptr<Partial>& partial, std::uint64_t total) {
  const Sha256 found = partial->stream->finish();
  partial->dropped = true;
  Status stored;
  bool again = false;
  if (found != partial->hash && partial->adopted) {
    again = true;
  } else if (found != partial->hash) {
    stored = Error{ErrorCode::kCorrupt, fmt::format("the pushed bytes have hash {}, not {}; they were dropped",
                                                    found.hex().substr(0, 12), partial->hash.hex().substr(0, 12))};
  } else if (::fsync(partial->file.get()) != 0) {
    stored = full(errno);
  } else {
    const std::string name = path(partial->hash);
    int renamed = ::rename(partial->path.c_str(), name.c_str());
    if (renamed != 0 && errno == EISDIR && ::rmdir(name.c_str()) == 0) renamed = ::rename(partial->path.c_str(), name.c_str());
    if (renamed != 0 && errno == ENOENT) {
      again = true;  // the folder was deleted meanwhile
    } else if (renamed != 0) {
      stored = Error{ErrorCode::kOverloaded, fmt::format("cannot rename the finished segment: {}", std::strerror(errno)),
                     ErrorReason::kStoreFull};
    } else {
      lists_.rename(partial->path, name);
      stored = sync_folder(folder_);
    }
  }
  {
    const std::lock_guard lock(mutex_);
    if (stored && !again) owners_.set(partial->hash, partial->owner);
    drop(partial);
  }
  TIDELINE_CHECK_OK(stored);
  if (again) return Upload{0, false};
  if (const auto now = Verified::of(partial->file.get())) {
    const std::lock_guard lock(verified_mutex_);
    verified_[partial->hash] = *now;
  }
  return Upload{total, true};
}

Status SegmentStore::add_public(const Sha256& hash, std::uint64_t total, const std::string& owner,
                                const std::function<Status(const Receiver&)>& produce) {
  std::shared_ptr<Partial> partial;
  {
    const std::lock_guard lock(mutex_);
    TIDELINE_TRY(partial, begin(wire::random_session_id(), owner, hash, total));
    partial->is_fetch = true;
    partial->touched = clock_.now();
  }
  const Error displaced{ErrorCode::kOverloaded, "an upload needed the room of the fetched file", ErrorReason::kStoreFull};
  const Status produced = produce([&](std::string_view bytes) -> Status {
    const std::lock_guard own(partial->mutex);
    if (partial->dropped) return displaced;
    if (bytes.size() > total - partial->bytes) return Error{ErrorCode::kCorrupt, "the file is larger than announced"};
    TIDELINE_CHECK_OK(append_or_evict(partial, std::as_bytes(std::span(bytes))));
    const std::lock_guard lock(mutex_);
    partial->touched = clock_.now();
    return {};
  });
  const std::lock_guard own(partial->mutex);
  if (!produced || partial->dropped) {
    forget(partial);
    return produced ? displaced : produced.error();
  }
  TIDELINE_TRY(const Upload stored, finish(partial, total));
  return stored.complete ? list_as_public(hash) : full(ENOENT);
}

Status SegmentStore::list_as_public(const Sha256& hash) {
  TIDELINE_TRY(const ByteSource file, ByteSource::open(path(hash), limits::kModelFileBytesMax));
  TIDELINE_TRY(const DividedFile divided, DividedFile::divide(file, {}));
  lists_.remove(path(hash));
  for (std::uint64_t offset = 0; offset < file.size();) {
    TIDELINE_TRY(const std::vector<wire::Piece> pieces, divided.describe(offset, wire::kOfferedPiecesMax));
    std::vector<PieceLists::Entry> entries;
    for (const wire::Piece& piece : pieces) entries.push_back({std::exchange(offset, offset + piece.bytes), piece});
    lists_.add(path(hash), PieceLists::kPublic, entries);
  }
  return lists_.is_public(path(hash)) ? Status() : full(ENOSPC);
}

void SegmentStore::leave(const wire::SessionId& session) {
  std::vector<std::shared_ptr<Partial>> left;
  {
    const std::lock_guard lock(mutex_);
    for (const auto& partial : partials_)
      if (partial->session == session) left.push_back(partial);
  }
  for (const auto& partial : left) {
    const std::lock_guard own(partial->mutex);
    partial->adopted = true;
    partial->offered.clear();
    const std::lock_guard lock(mutex_);
    partial->session.reset();
    partial->total = std::max<std::uint64_t>(1, partial->bytes);
  }
}

}  // namespace tideline
