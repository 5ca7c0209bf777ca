#include "models/autoconfig/clues.h"

#include <algorithm>
#include <filesystem>

#include <fmt/format.h>

#include "core/base/characters.h"
#include "core/base/limits.h"
#include "core/base/text.h"
#include "models/autoconfig/known_inputs.h"
#include "models/load/real_inputs.h"
#include "models/stated/stated_model.h"

namespace tideline {
namespace {

// Keras' layers are named after their network; more of them say nothing new.
constexpr std::size_t kOpsRead = 48;

bool is_side(std::int64_t dim) { return dim == kUnknownDim || (dim > 4 && dim <= limits::kImageSideMax); }
bool is_colour(std::int64_t dim) { return dim == 1 || dim == 3; }

std::uint32_t size_of(std::int64_t dim) { return dim == kUnknownDim ? 0 : static_cast<std::uint32_t>(dim); }

// Whether a picture fits, and which way round.
bool take_picture(const TensorSpec& spec, const std::string& producer, Clues& clues) {
  const std::vector<std::int64_t>& dims = spec.shape;
  if (spec.dtype != DType::kFloat32 && spec.dtype != DType::kFloat16 && spec.dtype != DType::kUint8) return false;
  if (dims.size() != 4) return false;
  const bool first = (is_colour(dims[1]) || dims[1] == kUnknownDim) && is_side(dims[2]) && is_side(dims[3]);
  const bool last = (is_colour(dims[3]) || dims[3] == kUnknownDim) && is_side(dims[1]) && is_side(dims[2]);
  if (!first && !last) return false;
  clues.is_layout_sure = first != last || is_colour(dims[1]) != is_colour(dims[3]);
  // TensorFlow has the colours last, and its exporters leave more open than others.
  const bool is_last = last && (!first || is_colour(dims[3]) || (!is_colour(dims[1]) && producer == "tf2onnx"));
  clues.layout = is_last ? ImageLayout::kNhwc : ImageLayout::kNchw;
  const std::int64_t colours = dims[is_last ? 3 : 1];
  clues.channels = colours == 1 ? 1 : 3;
  clues.height = size_of(dims[is_last ? 1 : 2]);
  clues.width = size_of(dims[is_last ? 2 : 3]);
  clues.picture = spec;
  return true;
}

void take_stated(StatedModel stated, Clues& clues) {
  clues.labels_from = stated.labels_from + (stated.labels.empty() || stated.names_classes() ? "" : ", which are only numbers");
  clues.hub = std::move(stated.hub);
  clues.labels = std::move(stated.labels);
  clues.has_own_labels = stated.has_own_labels;
  clues.notes = std::move(stated.notes);
  if (clues.has_own_labels && !clues.hub.labels.empty() && clues.hub.labels != clues.labels)
    clues.hub_doubt = fmt::format("config.json has different labels than {}", stated.labels_from);
}

void find_outputs(const Graph& graph, Clues& clues) {
  for (const TensorId id : graph.outputs) {
    const GraphTensor* made = &graph.tensor(id);
    // These change no number. Ops are in topological order, so the walk ends.
    const auto only_moves = [](const Op& op) {
      constexpr std::array<std::string_view, 6> kTypes{"Identity", "Reshape", "Flatten", "Squeeze", "Unsqueeze", "Cast"};
      return !op.inputs.empty() && std::find(kTypes.begin(), kTypes.end(), op.type) != kTypes.end();
    };
    while (made->producer != kNoOp && only_moves(graph.op(made->producer)))
      made = &graph.tensor(graph.op(made->producer).inputs.front());
    clues.outputs.push_back({graph.tensor(id).spec, made->producer == kNoOp ? "" : graph.op(made->producer).type});
  }
  for (const Op& op : graph.ops) {
    if (op.is_dead || op.is_constant) continue;
    clues.suppresses = clues.suppresses || op.type == "NonMaxSuppression";
    clues.selects_rows = clues.selects_rows || clues.suppresses || op.type == "NonZero" || op.type == "Compress";
  }
}

void find_further_inputs(const Graph& graph, Clues& clues) {
  for (const TensorId id : graph.inputs) {
    const TensorSpec& spec = graph.tensor(id).spec;
    if (is_known_input(spec))
      clues.known_inputs.push_back(spec);
    else if (clues.picture && spec.name != clues.picture->name && affects_outputs(graph, id))
      clues.unknown_inputs.push_back(spec);
  }
}

void find_words(const Graph& graph, Clues& clues) {
  clues.words = fmt::format("{} {} {}", clues.facts.module, clues.hub.type, clues.metadata("description"));
  if (clues.facts.producer == "tf2onnx" || clues.facts.producer == "keras")
    for (std::size_t i = 0; i < std::min(kOpsRead, graph.ops.size()); ++i) clues.words += " " + graph.ops[i].name;
  const auto has_name = [&](std::string_view part) {
    return std::ranges::any_of(graph.ops, [&](const Op& op) { return op.name.find(part) != std::string::npos; }) ||
           std::ranges::any_of(graph.tensors,
                               [&](const GraphTensor& each) { return each.spec.name.find(part) != std::string::npos; });
  };
  // The backbone decides the normalisation of DEIMv2.
  if (has_name("dinov3")) clues.words += " dinov3";
  if (has_name("head.obj_preds.") || has_name("/head/obj_preds.")) clues.words += " yolox";
  // Paddle2ONNX names the ops. PP-OCR's detector and its classifier of a line's direction take images of any size.
  if (clues.picture && clues.width == 0 && clues.outputs.size() == 1 && has_name("p2o.")) {
    const DeclaredOutput& output = clues.outputs.front();
    if (output.maker == "Sigmoid" && output.spec.shape.size() == 4) clues.words += " ppocr";
    if (output.maker == "Softmax" && output.spec.shape.size() == 2 && output.spec.shape[1] == 2) clues.words += " ppocr cls";
  }
  clues.words = lower_case(clues.words);
}

void compare_sizes(const Graph& graph, Clues& clues) {
  const auto& hub = clues.hub.preparation;
  if (!hub || !clues.picture) return;
  const bool is_fixed = clues.width != 0 && clues.height != 0;
  if (is_fixed && hub->size && *hub->size != std::array{clues.width, clues.height})
    clues.hub_doubt = fmt::format("{} is for {} x {} pixels and the model takes {} x {}", hub->file, (*hub->size)[0],
                                  (*hub->size)[1], clues.width, clues.height);
  // A second input, such as a mask, has one size.
  if (clues.width == 0 && clues.height == 0 && graph.inputs.size() == 1 && clues.picture->shape.front() <= 1)
    clues.follow = hub->follow;
}

}  // namespace

bool DeclaredOutput::is_named(std::initializer_list<std::string_view> words) const {
  const std::string name = lower_case(spec.name);
  return std::ranges::any_of(words, [&](std::string_view word) { return name.find(word) != std::string::npos; });
}

bool DeclaredOutput::has_features() const {
  return maker != "Softmax" && is_named({"hidden_state", "pooler", "embed", "feature"}) && !is_named({"logit"});
}

const DeclaredOutput* Clues::output(std::string_view name) const {
  const auto found = std::find_if(outputs.begin(), outputs.end(), [&](const auto& each) { return each.spec.name == name; });
  return found == outputs.end() ? nullptr : &*found;
}

bool Clues::has_open_rows(std::string_view name) const {
  const DeclaredOutput* const declared = output(name);
  if (!picture || declared == nullptr) return false;
  const std::vector<std::int64_t>& shape = declared->spec.shape;
  if (!has_rank(shape)) return selects_rows;
  return shape.size() == 2 && shape[0] == kUnknownDim && (selects_rows || picture->shape.front() != kUnknownDim);
}

std::string_view Clues::metadata(std::string_view key) const {
  const auto found = facts.metadata.find(key);
  return found == facts.metadata.end() ? std::string_view() : std::string_view(found->second);
}

bool Clues::is_ultralytics() const { return has_ultralytics_metadata(facts.metadata); }

bool Clues::declares_rtdetr() const {
  // Older exporters write no `head`. The description is "Ultralytics NAME model trained on PATH".
  const std::string_view head = metadata("head"), description = metadata("description");
  const std::string name = lower_case(head.empty() ? description.substr(0, description.find(" model")) : head);
  return is_ultralytics() && (name.find("rtdetr") != std::string::npos || name.find("rt-detr") != std::string::npos);
}

bool Clues::takes(std::string_view known_input) const {
  return std::ranges::count(known_inputs, known_input, &TensorSpec::name) > 0;
}

Clues gather_clues(const Model& model, const std::string& path, HubFiles hub) {
  const Graph& graph = model.graph();
  Clues clues{.file = path == "-" ? "model.onnx" : std::filesystem::path(path).filename().string(), .facts = file_facts(model)};
  take_stated(stated_by(outline_of(model), std::move(hub), clues.facts.classes), clues);
  find_outputs(graph, clues);
  clues.label = own_label(model);
  for (const TensorId id : graph.inputs)
    if (take_picture(graph.tensor(id).spec, clues.facts.producer, clues)) break;
  find_further_inputs(graph, clues);
  if (clues.picture) clues.arithmetic = input_arithmetic(model, clues.picture->name);
  find_words(graph, clues);
  compare_sizes(graph, clues);
  return clues;
}

}  // namespace tideline
