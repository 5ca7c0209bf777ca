// DetectorCache: the detectors in memory. A handshake does not tell the model's type and size, so it loads the likeliest variant,
// and a request that needs another one loads that. Thread-safe; loads run one at a time and do not delay loaded detectors.
// Each follows its files in the background, as ModelSlot describes.
#pragma once

#include <atomic>
#include <memory>
#include <mutex>
#include <set>
#include <vector>

#include "control/frigate/detector.h"

namespace tideline::frigate {

class DetectorCache {
 public:
  DetectorCache(DetectorOptions options, CancelToken cancel) : options_(std::move(options)), cancel_(std::move(cancel)) {
    (void)reconciler_.check_now();
  }

  // A failure is repeated until a retry in the background succeeds, since Frigate asks many times a second.
  Result<std::shared_ptr<Detector>> get(const ModelPaths& paths, const Variant& wanted);
  // For a handshake: loads the files as they are now, whatever their variant, and then forgets their earlier versions.
  Status refresh(const ModelPaths& paths);
  // Whether some version is loaded.
  bool has(const ModelPaths& paths) const;
  std::size_t offloaded() const;
  // Of the loaded detectors: the name of the model's file, and its version.
  std::set<std::pair<std::string, std::string>> versions() const;

 private:
  struct Entry {
    Entry(ModelPaths model, Variant variant);
    const ModelPaths paths;
    const Variant wanted;
    ModelSlot<Detector> slot;
    std::atomic<SteadyTime> used_at = std::chrono::steady_clock::now();
  };
  using Entries = std::vector<std::shared_ptr<Entry>>;
  Entries entries() const;
  // One that serves the variant, or else one that has failed to, or null.
  std::shared_ptr<Entry> find(const ModelPaths& paths, const Variant& wanted) const;
  Status reconcile(const CancelToken& stop);
  // With load_mutex_:
  void load(Entry& entry, const CancelToken& cancel) const;
  std::shared_ptr<Entry> add(const ModelPaths& paths, const Variant& wanted);
  // Replaces the entries, without the least recently used beyond the limits.
  void keep(Entries kept);

  const DetectorOptions options_;
  const CancelToken cancel_;
  std::mutex load_mutex_;  // before mutex_
  mutable std::mutex mutex_;
  Entries entries_;  // written with both
  HealthMonitor reconciler_{[this](const CancelToken& stop) { return reconcile(stop); }, {.period = std::chrono::seconds(1)}};
};

}  // namespace tideline::frigate
