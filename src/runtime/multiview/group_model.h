// GroupModel: a model for several devices, loaded: each part as it runs on its own node, and the rules by which answers leave
// early.
//
//   TIDELINE_TRY(const GroupModel model, GroupModel::load({.model = "ddnn.onnx", .config = "ddnn.yaml"}, control));
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "core/base/control.h"
#include "models/engine/engine.h"
#include "models/load/load.h"
#include "models/model/exit_rule.h"
#include "runtime/multiview/group_parts.h"

namespace tideline {

struct GroupArguments {
  std::string model;
  // model.yaml: `input` is how a picture becomes what one device's part reads, and `gates` which exits may answer. Empty:
  // neither.
  std::string config;
  // With an input section a picture for each device, or a folder of them. Empty: the devices are not asked for anything.
  std::vector<std::string> pictures;
};

// How sure an exit must be.
struct GroupExit {
  std::string output;
  std::optional<ExitRule> rule;  // none: it answers only when nothing behind it does
  bool has_softmax = false;      // its numbers are probabilities, not scores
};

// A resource; move-only.
struct GroupModel {
  GroupParts parts;
  std::optional<InputSection> input;
  std::vector<LoadedModel> devices;  // the part of each; cut 0 is the picture
  LoadedModel behind;                // with the gates behind the first exit
  std::string device_config;         // what a model.yaml says of each device's part, and of what is behind them
  std::string behind_config;
  std::vector<GroupExit> exits;  // of all outputs, in the order in which a question meets them; the last one is the answer
  std::unique_ptr<Engine> engine;
  std::unique_ptr<Session> local;  // reads "present" and the scores

  // kInvalidArgument when the model is not made for a group, when a gate is of no exit of it, and when one input section cannot
  // serve all devices.
  static Result<GroupModel> load(const GroupArguments& arguments, const Control& control);
};

// What an exit says of each class. kCorrupt when its output is no row of float32.
Result<std::vector<double>> class_probabilities(const GroupExit& exit, const TensorView& output);

}  // namespace tideline
