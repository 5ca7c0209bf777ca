#include "control/frigate/detector_cache.h"

#include <algorithm>
#include <filesystem>

#include <fmt/format.h>

namespace tideline::frigate {
namespace {

// Bounds memory. One Frigate uses one model.
constexpr std::size_t kDetectorsMax = 8;
constexpr std::size_t kFailuresMax = 64;
constexpr std::chrono::seconds kFailureKept{10};

std::string version_of(const ModelPaths& paths) {
  std::string version;
  for (const std::string& path : {paths.model, paths.config}) {
    std::error_code ignored;
    version += fmt::format("{} {} ", std::filesystem::file_size(path, ignored),
                           std::filesystem::last_write_time(path, ignored).time_since_epoch().count());
  }
  return version;
}

}  // namespace

std::optional<Result<std::shared_ptr<Detector>>> DetectorCache::find(const ModelPaths& paths, const Variant& wanted) {
  const SteadyTime now = std::chrono::steady_clock::now();
  const std::lock_guard lock(mutex_);
  for (Entry& entry : loaded_) {
    if (entry.paths != paths || !(*entry.detector)->serves(wanted)) continue;
    entry.at = now;
    return entry.detector;
  }
  for (const Entry& entry : failed_)
    if (entry.paths == paths && entry.wanted == wanted && now - entry.at < kFailureKept) return entry.detector;
  return std::nullopt;
}

Result<std::shared_ptr<Detector>> DetectorCache::get(const ModelPaths& paths, const Variant& wanted) {
  if (auto known = find(paths, wanted)) return std::move(*known);
  const std::lock_guard loading(load_mutex_);
  return load(paths, wanted);
}

Result<std::shared_ptr<Detector>> DetectorCache::load(const ModelPaths& paths, const Variant& wanted) {
  if (auto known = find(paths, wanted)) return std::move(*known);
  std::string version = version_of(paths);
  auto detector = Detector::open(paths, wanted, options_, cancel_);
  // Destroying a detector waits for its threads, so it happens after the unlock.
  std::optional<Entry> evicted;
  const std::lock_guard lock(mutex_);
  std::deque<Entry>& entries = detector ? loaded_ : failed_;
  if (entries.size() == (detector ? kDetectorsMax : kFailuresMax)) {
    const auto oldest = std::ranges::min_element(entries, {}, &Entry::at);
    evicted.emplace(std::move(*oldest));
    entries.erase(oldest);
  }
  entries.push_back({paths, std::move(version), wanted, detector, std::chrono::steady_clock::now()});
  return detector;
}

Status DetectorCache::refresh(const ModelPaths& paths) {
  const std::lock_guard loading(load_mutex_);
  const std::string version = version_of(paths);
  const auto is_outdated = [&](const Entry& entry) { return entry.paths.model == paths.model && entry.version != version; };
  {
    std::deque<Entry> until_unlocked;
    const std::lock_guard lock(mutex_);
    until_unlocked = loaded_;
    std::erase_if(loaded_, is_outdated);
    std::erase_if(failed_, is_outdated);
  }
  const auto detector = load(paths, {});
  return detector ? Status() : detector.error();
}

std::size_t DetectorCache::offloaded() const {
  const std::lock_guard lock(mutex_);
  return static_cast<std::size_t>(
      std::ranges::count_if(loaded_, [](const Entry& entry) { return (*entry.detector)->is_offloaded(); }));
}

}  // namespace tideline::frigate
