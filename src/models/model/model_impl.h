// What a Model holds. Internal to model/.
#pragma once

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "models/model/graph_build.h"
#include "models/model/model.h"
#include "models/model/own_label.h"

namespace tideline {

class WeightStore;

struct Model::Impl {
  std::string name;
  Sha256 sha256;
  onnx::ModelProto proto;                            // checked, normalised, with the dynamic inputs fixed
  std::vector<onnx::ValueInfoProto> default_inputs;  // as the file declares them
  BuiltGraph built;
  std::optional<OwnLabel> label;
  std::vector<std::string> classes;  // as the file's ops list them
  // What the sizes of this run have changed in `proto`: inputs as the file declares them, and nodes by their place.
  google::protobuf::RepeatedPtrField<onnx::ValueInfoProto> declared_inputs;
  std::vector<std::pair<int, onnx::NodeProto>> folded;
  std::shared_ptr<const WeightStore> stored_weights;  // null: all are in `proto`
};

}  // namespace tideline
