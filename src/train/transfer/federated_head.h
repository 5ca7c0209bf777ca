// The coordinator's part of `--new-head --cluster`: federated averaging of a linear head over the nodes of a cluster. The trunk
// goes to each node once; images and their features stay there.
#pragma once

#include <string>
#include <vector>

#include "train/strategy/summary.h"
#include "train/transfer/image_features.h"
#include "train/transfer/new_head.h"
#include "train/transfer/trunk.h"

namespace tideline::train {

struct FederatedHead {
  std::string onnx;  // as of make_head()
  Standardiser standardiser;
  std::vector<std::string> classes;  // the folders of all nodes that were there at the start, and `test_classes`
  Summary summary;                   // of all nodes
  NewHead::Federation federation;
};

// Errors as hire_workers() and run_training(); kCancelled.
Result<FederatedHead> train_federated_head(const Trunk& trunk, const InputSection& section,
                                           const std::vector<std::string>& test_classes, const NewHeadRequest& request,
                                           const Control& control);

}  // namespace tideline::train
