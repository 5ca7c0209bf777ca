// Detector: one model that finds boxes in Frigate's frames, on a cluster while that responds in time, and otherwise in this
// process. Thread-safe.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "control/api/deployment.h"
#include "control/frigate/model_setup.h"
#include "control/frigate/offload.h"
#include "control/lifecycle/model_slot.h"
#include "core/platform/temp_folder.h"
#include "net/access/node_access.h"

namespace tideline::frigate {

struct ModelPaths {
  std::string model;
  std::string config = {};       // empty: none
  bool is_config_found = false;  // by find_config(); the user named none
  WatchedFiles files() const { return {model, config}; }
  bool operator==(const ModelPaths&) const = default;
};

struct DetectorOptions {
  TaskSpec task = {};  // without its files; it applies to the cluster
  NodeAccess access = {};
  int threads = 0;      // of a local run; 0: all cores
  Millis timeout{200};  // Frigate's
};

class Detector {
 public:
  // Returns when the model runs locally; it never waits for the cluster.
  static Result<OpenedModel<Detector>> open(const ModelPaths& paths, const Variant& wanted, const DetectorOptions& options,
                                            const CancelToken& cancel);

  const std::string& model_hash() const { return local_.model_hash(); }
  const Variant& variant() const { return variant_; }
  bool serves(const Variant& wanted) const;
  bool is_offloaded() const { return offload_ && offload_->is_up(); }

  struct Found {
    std::vector<Detection> boxes;  // in pixels of the frame
    bool is_fallback = false;      // there is a cluster, and it was not used
    std::string route = {};        // as in Deployment::Answer
  };
  // REQUIRES: serves() the frame's size.
  Result<Found> detect(const Frame& frame, const CancelToken& cancel) const;

 private:
  Detector(Variant variant, std::optional<TempFolder> folder, Deployment local)
      : variant_(variant), folder_(std::move(folder)), local_(std::move(local)) {}
  Result<std::vector<Tensor>> inputs_for(const Frame& frame) const;
  Result<Millis> time_local_run(const CancelToken& cancel) const;

  const Variant variant_;
  const std::optional<TempFolder> folder_;  // of a generated model.yaml
  const Deployment local_;
  std::unique_ptr<Offload> offload_;  // null without a cluster
};

}  // namespace tideline::frigate
