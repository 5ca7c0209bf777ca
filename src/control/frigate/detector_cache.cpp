#include "control/frigate/detector_cache.h"

#include <algorithm>
#include <filesystem>

#include "core/base/text.h"

namespace tideline::frigate {
namespace {

// Bounds memory. One Frigate uses one model.
constexpr std::size_t kDetectorsMax = 8;
constexpr std::size_t kFailuresMax = 64;
// A variant that has failed is retried for this long after the last request for it.
constexpr std::chrono::seconds kFailureKept{10};

}  // namespace

DetectorCache::Entry::Entry(ModelPaths model, Variant variant)
    : paths(std::move(model)),
      wanted(variant),
      slot(printable(std::filesystem::path(paths.model).filename().string()), account_version_folder(paths.model)) {}

DetectorCache::Entries DetectorCache::entries() const {
  const std::lock_guard lock(mutex_);
  return entries_;
}

std::shared_ptr<DetectorCache::Entry> DetectorCache::find(const ModelPaths& paths, const Variant& wanted) const {
  std::shared_ptr<Entry> failed;
  const std::lock_guard lock(mutex_);
  for (const auto& entry : entries_) {
    if (entry->paths != paths) continue;
    const auto detector = entry->slot.get();
    if (detector && (*detector)->serves(wanted)) return entry;
    if (!detector && entry->wanted == wanted) failed = entry;
  }
  return failed;
}

Result<std::shared_ptr<Detector>> DetectorCache::get(const ModelPaths& paths, const Variant& wanted) {
  std::shared_ptr<Entry> entry = find(paths, wanted);
  if (!entry) {
    const std::lock_guard loading(load_mutex_);
    entry = find(paths, wanted);
    if (!entry) entry = add(paths, wanted);
  }
  entry->used_at = std::chrono::steady_clock::now();
  return entry->slot.get();
}

void DetectorCache::load(Entry& entry, const CancelToken& cancel) const {
  // Connected clients go on sending the same type and size.
  const auto running = entry.slot.get();
  const Variant wanted = running ? (*running)->variant() : entry.wanted;
  (void)entry.slot.load(entry.paths.files(), [&](const WatchedFiles& from) {
    return Detector::open({from.model, from.config, entry.paths.is_config_found}, wanted, options_, cancel);
  });
}

std::shared_ptr<DetectorCache::Entry> DetectorCache::add(const ModelPaths& paths, const Variant& wanted) {
  auto entry = std::make_shared<Entry>(paths, wanted);
  load(*entry, cancel_);
  Entries all = entries();
  all.push_back(entry);
  keep(std::move(all));
  return entry;
}

void DetectorCache::keep(Entries kept) {
  for (const bool is_loaded : {true, false}) {
    Entries alike = kept;
    std::erase_if(alike, [&](const auto& entry) { return entry->slot.get().has_value() != is_loaded; });
    while (alike.size() > (is_loaded ? kDetectorsMax : kFailuresMax)) {
      const auto oldest = std::ranges::min_element(alike, {}, [](const auto& entry) { return entry->used_at.load(); });
      std::erase(kept, *oldest);
      alike.erase(oldest);
    }
  }
  // Destroying a detector waits for its threads, so it happens after the unlock.
  const std::lock_guard lock(mutex_);
  entries_.swap(kept);
}

Status DetectorCache::refresh(const ModelPaths& paths) {
  const std::lock_guard loading(load_mutex_);
  const auto is_outdated = [&](const auto& entry) {
    return entry->paths.model == paths.model && !entry->slot.is_current(paths.files());
  };
  if (std::ranges::none_of(entries(), [&](const auto& entry) { return entry->paths == paths && !is_outdated(entry); })) {
    const auto entry = std::make_shared<Entry>(paths, Variant());
    load(*entry, cancel_);
    TIDELINE_CHECK_OK(entry->slot.get());
    Entries all = entries();
    std::erase_if(all, is_outdated);
    all.push_back(entry);
    keep(std::move(all));
  }
  return {};
}

bool DetectorCache::has(const ModelPaths& paths) const {
  const auto entry = find(paths, {});
  return entry && entry->slot.get();
}

Status DetectorCache::reconcile(const CancelToken& stop) {
  const std::lock_guard loading(load_mutex_);
  Entries all = entries();
  const SteadyTime now = std::chrono::steady_clock::now();
  std::erase_if(all, [&](const auto& entry) { return !entry->slot.get() && now - entry->used_at.load() > kFailureKept; });
  for (const auto& entry : all)
    if (entry->slot.is_due(entry->paths.files())) load(*entry, stop);
  keep(std::move(all));
  return {};
}

std::set<std::pair<std::string, std::string>> DetectorCache::versions() const {
  std::set<std::pair<std::string, std::string>> all;
  for (const auto& entry : entries())
    if (const auto detector = entry->slot.get())
      all.emplace(std::filesystem::path(entry->paths.model).filename(), (*detector)->model_hash());
  return all;
}

std::size_t DetectorCache::offloaded() const {
  return static_cast<std::size_t>(std::ranges::count_if(entries(), [](const auto& entry) {
    const auto detector = entry->slot.get();
    return detector && (*detector)->is_offloaded();
  }));
}

}  // namespace tideline::frigate
