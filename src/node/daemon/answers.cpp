#include "node/daemon/answers.h"

#include <algorithm>
#include <charconv>
#include <cstring>
#include <filesystem>
#include <fstream>

#include <fmt/format.h>
#include <sys/stat.h>

#include "core/base/limits.h"
#include "core/platform/disk_room.h"
#include "core/platform/files.h"
#include "core/platform/private_folders.h"
#include "core/platform/wall_time.h"
#include "core/tensor/npy.h"
#include "node/daemon/kept_event.h"
#include "node/daemon/options.h"
#include "node/daemon/quotas.h"

namespace tideline {
namespace {

namespace fs = std::filesystem;

// Whole results are counted from 1, and never reach this.
constexpr std::uint64_t kFirstPartNumber = std::uint64_t{1} << 62U;

std::uint64_t random_part_number() {
  std::uint64_t number = 0;
  std::memcpy(&number, wire::random_session_id().bytes.data(), sizeof(number));
  return kFirstPartNumber + number % kFirstPartNumber;
}

Bytes folder_size(const fs::path& folder) {
  Bytes bytes = 0;
  std::error_code error;
  for (fs::directory_iterator file(folder, error), end; !error && file != end; file.increment(error)) {
    std::error_code unknown;
    const auto size = file->file_size(unknown);
    if (!unknown) bytes += size;
  }
  return bytes;
}

// Whether write() made it: other people's folders may have a number for a name too, and are never deleted.
bool is_answer(const fs::directory_entry& folder) {
  std::error_code unknown;
  if (!fs::is_directory(folder.symlink_status(unknown))) return false;
  return fs::is_regular_file(folder.path() / "output0.npy", unknown) || fs::is_empty(folder.path(), unknown);
}

}  // namespace

KeptAnswers::KeptAnswers(std::string folder, Bytes folder_bytes, std::string node, Bytes quota)
    : folder_(std::move(folder)), folder_bytes_(folder_bytes), node_(std::move(node)), quota_(quota), start_ms_(wall_ms()) {}

std::string KeptAnswers::path_of(std::uint64_t number) const { return fmt::format("{}/{:020}", folder_, number); }

Result<std::unique_ptr<KeptAnswers>> KeptAnswers::open(const std::string& folder, Bytes folder_bytes, const std::string& node,
                                                       std::optional<Bytes> quota) {
  std::unique_ptr<KeptAnswers> answers(new KeptAnswers(folder, folder_bytes, node, quota.value_or(default_quota(folder_bytes))));
  if (folder.empty()) return answers;
  TIDELINE_CHECK_OK(make_folders(folder));
  std::error_code error;
  for (fs::directory_iterator entry(folder, error), end; !error && entry != end; entry.increment(error)) {
    const std::string name = entry->path().filename().string();
    std::uint64_t number = 0;
    const auto [stop, wrong] = std::from_chars(name.data(), name.data() + name.size(), number);
    if (wrong != std::errc{} || stop != name.data() + name.size() || entry->path() != fs::path(answers->path_of(number)))
      continue;
    answers->last_ = std::max(answers->last_, number);
    if (folder_bytes == kNoRetention || !is_answer(*entry)) continue;
    answers->written_.push_back({number, folder_size(entry->path())});
    answers->written_bytes_ += answers->written_.back().bytes;
  }
  if (error) return Error{ErrorCode::kInvalidArgument, fmt::format("the result folder '{}': {}", folder, error.message())};
  std::sort(answers->written_.begin(), answers->written_.end(),
            [](const Written& left, const Written& right) { return left.number < right.number; });
  return answers;
}

std::vector<std::uint64_t> KeptAnswers::add_written(const Written& result) {
  if (folder_bytes_ == kNoRetention && (result.owner.empty() || quota_ == default_quota(kNoRetention))) return {};
  const std::lock_guard lock(mutex_);
  written_.push_back(result);
  written_bytes_ += result.bytes;
  Usage unlimited;
  Usage& own = result.owner.empty() ? unlimited : written_by_[result.owner];
  own.bytes += result.bytes;
  ++own.count;
  std::vector<std::uint64_t> old;
  while (true) {
    const bool is_full = written_bytes_ > folder_bytes_ || written_.size() > limits::kNodeAnswersMax;
    const bool is_over_quota =
        !result.owner.empty() && (own.bytes > quota_ || own.count > default_quota(limits::kNodeAnswersMax));
    if (!is_full && !is_over_quota) break;
    const auto newest = std::prev(written_.end());
    const auto oldest = std::find_if(written_.begin(), newest, [&](const Written& one) {
      return one.owner == result.owner || (is_full && one.owner.empty());
    });
    if (oldest == newest) break;
    written_bytes_ -= oldest->bytes;
    if (!oldest->owner.empty()) {
      own.bytes -= oldest->bytes;
      --own.count;
    }
    old.push_back(oldest->number);
    written_.erase(oldest);
  }
  return old;
}

Status KeptAnswers::write(std::uint64_t number, const TensorSet& answer, const std::string& owner) {
  const std::string path = path_of(number);
  const std::string part = path + ".part";
  const auto failed = [&](const std::string& why) {
    std::error_code ignored;
    fs::remove_all(part, ignored);
    return Error{ErrorCode::kOverloaded, "cannot write the result to the node's result folder: " + why};
  };
  if (!check_disk_room(folder_, answer.total_bytes())) return failed("the disk is full");
  std::error_code error;
  fs::remove_all(part, error);  // of a node that was killed while it wrote
  if (::mkdir(part.c_str(), is_shared_with_group(fs::path(path).parent_path()) ? 0750 : 0700) != 0)
    return failed(std::generic_category().message(errno));
  Bytes bytes = 0;
  const auto add = [&](const std::string& name, std::string_view text) {
    std::ofstream out(part + "/" + name, std::ios::binary);
    out.write(text.data(), static_cast<std::streamsize>(text.size()));
    out.close();
    bytes += text.size();
    return !out.fail();
  };
  const std::string event = kept_event_json(fmt::format("{:x}-{:x}", start_ms_, number), node_, number, wall_ms(), answer);
  if (!add("event.json", event)) return failed("disk full or permission denied");
  for (std::size_t i = 0; i < answer.size(); ++i) {
    const auto file = write_npy({&answer.about[i].spec, answer.bytes[i]});
    if (!file) return failed(file.error().message);
    if (!add(fmt::format("output{}.npy", i), *file)) return failed("disk full or permission denied");
  }
  fs::rename(part, path, error);
  if (error) return failed(error.message());
  for (const std::uint64_t gone : add_written({number, bytes, owner})) fs::remove_all(path_of(gone), error);
  return {};
}

Result<wire::Receipt> KeptAnswers::keep(const wire::SessionId& session, TensorSet answer, bool is_whole,
                                        const std::string& owner) {
  if (!owner.empty() && answer.total_bytes() > quota_)
    return Error{ErrorCode::kOverloaded, fmt::format("a result of {} exceeds the quota of '{}', {} (--identity-results-bytes)",
                                                     format_bytes(answer.total_bytes()), owner, format_bytes(quota_))};
  // In memory of its own size: what it came in may be a larger buffer on loan, or part of the engine's.
  for (std::size_t i = 0; i < answer.size(); ++i) {
    const auto own = std::make_shared<Buffer>(Buffer::copy_of(answer.bytes[i]));
    answer.bytes[i] = own->span();
    answer.about[i].owner = own;
  }
  const auto kept = std::make_shared<const TensorSet>(std::move(answer));
  wire::Receipt receipt{.is_written = is_whole && !folder_.empty()};
  {
    const std::lock_guard lock(mutex_);
    receipt.number = is_whole ? ++last_ : random_part_number();
  }
  if (receipt.is_written) TIDELINE_CHECK_OK(write(receipt.number, *kept, owner));
  // What goes is freed after the lock.
  std::vector<Entry> gone;
  const std::lock_guard lock(mutex_);
  entries_.push_back({session, receipt.number, kept, owner});
  entries_bytes_ += kept->total_bytes();
  const auto drop = [&](std::deque<Entry>::iterator entry) {
    entries_bytes_ -= entry->answer->total_bytes();
    gone.push_back(std::move(*entry));
    entries_.erase(entry);
  };
  const auto is_own = [&](const Entry& entry) { return entry.session == session; };
  if (std::count_if(entries_.begin(), entries_.end(), is_own) > static_cast<std::ptrdiff_t>(limits::kAnswersKeptPerSession))
    drop(std::find_if(entries_.begin(), entries_.end(), is_own));
  Bytes others = 0;
  for (const Entry& entry : entries_) others += entry.owner == owner ? 0 : entry.answer->total_bytes();
  Bytes limit = limits::kAnswersKeptBytes;
  if (!owner.empty()) limit = std::min(limit, others + std::min(quota_, default_quota(limit)));
  while (entries_bytes_ > limit) {
    const auto oldest = std::ranges::find(entries_, owner, &Entry::owner);
    if (oldest->number == receipt.number) break;
    drop(oldest);
  }
  return receipt;
}

std::shared_ptr<const TensorSet> KeptAnswers::find(const wire::SessionId& session, std::uint64_t number) const {
  const std::lock_guard lock(mutex_);
  for (const Entry& entry : entries_)
    if (entry.number == number && entry.session == session) return entry.answer;
  return nullptr;
}

// What goes is freed after the lock.
template <class Which>
void KeptAnswers::erase(Which which) {
  std::vector<Entry> gone;
  const std::lock_guard lock(mutex_);
  std::erase_if(entries_, [&](Entry& entry) {
    if (!which(entry)) return false;
    entries_bytes_ -= entry.answer->total_bytes();
    gone.push_back(std::move(entry));
    return true;
  });
}

std::shared_ptr<const TensorSet> KeptAnswers::take_part(const std::string& owner, std::uint64_t number) {
  std::shared_ptr<const TensorSet> part;
  erase([&](const Entry& entry) {
    const bool is_wanted = number >= kFirstPartNumber && entry.number == number && entry.owner == owner;
    if (is_wanted) part = entry.answer;
    return is_wanted;
  });
  return part;
}

void KeptAnswers::forget(const wire::SessionId& session, std::uint64_t number) {
  erase([&](const Entry& entry) { return entry.number == number && entry.session == session; });
}

void KeptAnswers::leave(const wire::SessionId& session) {
  erase([&](const Entry& entry) { return entry.session == session; });
}

}  // namespace tideline
