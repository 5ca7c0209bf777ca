// What a Model holds. Internal to model/.
#pragma once

#include <mutex>
#include <string>
#include <utility>
#include <vector>

#include "core/platform/byte_source.h"
#include "models/model/graph_build.h"
#include "models/model/hub_origin.h"
#include "models/model/model.h"
#include "models/model/own_label.h"

namespace tideline {

struct Model::Impl {
  std::string name;
  // Computed on first use: many callers need only the graph, and hashing reads all weights.
  std::once_flag hashed;
  Sha256 sha256;
  onnx::ModelProto proto;                            // checked, normalised, with the dynamic inputs fixed
  std::vector<onnx::ValueInfoProto> default_inputs;  // as the file declares them
  BuiltGraph built;
  std::optional<OwnLabel> label;
  std::vector<std::string> classes;  // as the file's ops list them
  // What the sizes of this run have changed in `proto`: inputs as the file declares them, and nodes by their place.
  google::protobuf::RepeatedPtrField<onnx::ValueInfoProto> declared_inputs;
  std::vector<std::pair<int, onnx::NodeProto>> folded;
  ByteSource stored;        // has the data of stored tensors (stored_tensors.h); empty: all are in `proto`
  bool is_private = false;  // after move_weights_to_file()
  std::optional<HubOrigin> hub_origin;

  // For copy_model(), which must copy each member above.
  static Model into_model(std::unique_ptr<Impl> impl) { return Model(std::move(impl)); }
};

}  // namespace tideline
