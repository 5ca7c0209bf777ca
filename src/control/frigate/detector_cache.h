// DetectorCache: the detectors in memory. A handshake does not tell the model's type and size, so it loads the likeliest variant,
// and a request that needs another one loads that. Thread-safe; loads run one at a time and do not delay loaded detectors.
#pragma once

#include <deque>
#include <memory>
#include <mutex>
#include <optional>
#include <string>

#include "control/frigate/detector.h"

namespace tideline::frigate {

class DetectorCache {
 public:
  DetectorCache(DetectorOptions options, CancelToken cancel) : options_(std::move(options)), cancel_(std::move(cancel)) {}

  // A failure is repeated for some seconds without another attempt, since Frigate asks many times a second.
  Result<std::shared_ptr<Detector>> get(const ModelPaths& paths, const Variant& wanted);
  // For a handshake: waits for a running load, forgets what was loaded from earlier versions of the files, and loads the model.
  Status refresh(const ModelPaths& paths);
  std::size_t offloaded() const;

 private:
  struct Entry {
    ModelPaths paths;
    std::string version;  // of the files
    Variant wanted;
    Result<std::shared_ptr<Detector>> detector;
    SteadyTime at;  // of the last use, or of the failure
  };
  std::optional<Result<std::shared_ptr<Detector>>> find(const ModelPaths& paths, const Variant& wanted);
  // With load_mutex_.
  Result<std::shared_ptr<Detector>> load(const ModelPaths& paths, const Variant& wanted);

  const DetectorOptions options_;
  const CancelToken cancel_;
  std::mutex load_mutex_;  // before mutex_
  mutable std::mutex mutex_;
  // Guarded by mutex_:
  std::deque<Entry> loaded_;
  std::deque<Entry> failed_;
};

}  // namespace tideline::frigate
