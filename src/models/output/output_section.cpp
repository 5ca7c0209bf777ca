#include "models/output/output_section.h"

#include <algorithm>
#include <cmath>
#include <span>

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <nlohmann/json.hpp>

#include "core/base/limits.h"
#include "core/base/text.h"
#include "models/output/labels.h"
#include "models/output/step_size.h"

namespace tideline {
namespace {

// The words of the file format; the position is the enumerator's number.
constexpr std::array<std::string_view, 9> kKinds{"sigmoid", "softmax", "argmax",     "topk", "threshold",
                                                 "boxes",   "nms",     "text_boxes", "ctc"};
constexpr std::array<std::string_view, 8> kFormats{"yolov2", "yolov3", "yolov5", "yolox", "yolov8", "rows", "ssd", "detections"};
constexpr std::array<std::string_view, 3> kScores{"softmax", "sigmoid", "none"};
constexpr std::array<std::string_view, 3> kBackgrounds{"none", "first", "last"};
constexpr std::array<std::string_view, 11> kColumns{"x1", "y1", "x2", "y2", "cx", "cy", "w", "h", "score", "class", "-"};
constexpr std::array<std::string_view, 3> kPriorKinds{"min", "max", "ratios"};
constexpr std::array<std::string_view, 4> kClips{"none", "corners", "centre", "size"};
constexpr std::array<std::string_view, 2> kLayouts{"nchw", "nhwc"};

Result<std::size_t> read_word(const YamlNode& node, std::span<const std::string_view> words) {
  TIDELINE_TRY(const std::string word, node.text());
  const auto found = std::find(words.begin(), words.end(), word);
  if (found == words.end()) return node.error(fmt::format("expected {}, found '{}'", fmt::join(words, ", "), printable(word)));
  return static_cast<std::size_t>(found - words.begin());
}

Result<double> read_number(const YamlNode& node, double min, double max) {
  TIDELINE_TRY(const double value, node.number());
  if (value < min || value > max) return node.error(fmt::format("expected {:g} to {:g}", min, max));
  return value;
}

Status read_optional(const YamlNode& node, double min, double max, double& value) {
  if (!node.present()) return {};
  TIDELINE_TRY(value, read_number(node, min, max));
  return {};
}

Result<std::uint32_t> read_count(const YamlNode& node, std::size_t max) {
  TIDELINE_TRY(const std::int64_t value, node.integer());
  if (value < 1 || static_cast<std::uint64_t>(value) > max) return node.error(fmt::format("expected 1 to {}", max));
  return static_cast<std::uint32_t>(value);
}

Status read_optional_count(const YamlNode& node, std::size_t max, std::uint32_t& value) {
  if (!node.present()) return {};
  TIDELINE_TRY(value, read_count(node, max));
  return {};
}

Status read_axis(YamlMap& map, std::int64_t& axis) {
  const YamlNode node = map.optional("axis");
  TIDELINE_TRY(axis, node.integer_or(-1));
  constexpr auto kRankMax = static_cast<std::int64_t>(limits::kTensorRankMax);
  if (axis < -kRankMax || axis >= kRankMax) return node.error("no tensor has that many dimensions; -1 is the last");
  return {};
}

Result<std::vector<double>> read_numbers(const YamlNode& node, double min, double max, std::size_t count_max) {
  TIDELINE_TRY(const std::vector<YamlNode> items, node.list());
  if (items.size() > count_max) return node.error(fmt::format("more than {} numbers", count_max));
  std::vector<double> values;
  for (const YamlNode& item : items) {
    TIDELINE_TRY(const double value, read_number(item, min, max));
    values.push_back(value);
  }
  return values;
}

Result<std::array<std::uint32_t, 2>> read_size(const YamlNode& node, std::size_t max) {
  TIDELINE_TRY(const std::vector<YamlNode> sides, node.list());
  if (sides.size() != 2) return node.error(fmt::format("expected [width, height], found {} numbers", sides.size()));
  std::array<std::uint32_t, 2> size{};
  for (std::size_t i = 0; i < 2; ++i) {
    TIDELINE_TRY(size[i], read_count(sides[i], max));
  }
  return size;
}

Status read_step_size(YamlMap& map, const StepSize& input, OutputStep& step) {
  // Grids and priors cannot follow the picture.
  const bool has_default = input.size[0] > 0 && (step.is_relative || !input.follows_picture);
  const YamlNode node = has_default ? map.optional("size") : map.required("size");
  if (has_default && !node.present()) {
    step.size = input.size;
    return {};
  }
  TIDELINE_TRY(step.size, read_size(node, limits::kImageSideMax));
  if (!has_default || input.follows_picture || step.size == input.size) return {};
  return node.error(fmt::format("[{}] differs from input.size [{}], which would scale every box wrongly: remove this size",
                                fmt::join(step.size, ", "), fmt::join(input.size, ", ")));
}

// A list of [width, height].
Status read_pairs(const YamlNode& node, std::vector<std::array<double, 2>>& pairs) {
  TIDELINE_TRY(const std::vector<YamlNode> items, node.list());
  if (items.empty() || items.size() > limits::kBoxAnchorsMax)
    return node.error(fmt::format("expected 1 to {} boxes, each [width, height]", limits::kBoxAnchorsMax));
  for (const YamlNode& item : items) {
    TIDELINE_TRY(const std::vector<double> sides, read_numbers(item, limits::kBoxLengthMin, limits::kBoxLengthMax, 2));
    if (sides.size() != 2) return item.error("expected [width, height] in pixels of the model's input");
    pairs.push_back({sides[0], sides[1]});
  }
  return {};
}

// For each tensor a list of [width, height].
Status read_anchors(const YamlNode& node, OutputStep& step) {
  TIDELINE_TRY(const std::vector<YamlNode> heads, node.list());
  if (heads.empty() || heads.size() > limits::kOutputTensorsMax)
    return node.error(fmt::format("expected 1 to {} lists of anchors, one for each tensor", limits::kOutputTensorsMax));
  for (const YamlNode& head : heads) TIDELINE_CHECK_OK(read_pairs(head, step.anchors.emplace_back()));
  return {};
}

Status read_strides(const YamlNode& node, OutputStep& step) {
  TIDELINE_TRY(step.strides, read_numbers(node, limits::kBoxLengthMin, limits::kBoxLengthMax, limits::kOutputTensorsMax));
  if (step.strides.empty()) return node.error("expected one number for each scale");
  return {};
}

// Several words, as the numbers of their enumerators.
template <typename Enum>
Status read_words(const YamlNode& node, std::span<const std::string_view> words, std::size_t count_max,
                  std::vector<Enum>& found) {
  if (!node.present()) return {};
  TIDELINE_TRY(const std::vector<YamlNode> items, node.list());
  if (items.empty() || items.size() > count_max) return node.error(fmt::format("expected 1 to {} words", count_max));
  for (const YamlNode& item : items) {
    TIDELINE_TRY(const std::size_t word, read_word(item, words));
    found.push_back(static_cast<Enum>(word));
  }
  return {};
}

template <typename Enum>
Status read_optional_word(const YamlNode& node, std::span<const std::string_view> words, Enum& value) {
  if (!node.present()) return {};
  TIDELINE_TRY(const std::size_t word, read_word(node, words));
  value = static_cast<Enum>(word);
  return {};
}

// `step: 16`, or `step: [16, 12]`.
Status read_prior_step(const YamlNode& node, PriorMap& prior) {
  if (!node.present()) return {};
  std::vector<double> steps;
  if (node.list()) {
    TIDELINE_TRY(steps, read_numbers(node, limits::kBoxLengthMin, limits::kBoxLengthMax, 2));
  } else {
    TIDELINE_TRY(const double step, read_number(node, limits::kBoxLengthMin, limits::kBoxLengthMax));
    steps = {step, step};
  }
  if (steps.size() != 2) return node.error("expected the pixels from one cell to the next: one number, or [across, down]");
  prior.step = {steps[0], steps[1]};
  return {};
}

// `clip: true` is what SSD's own code does.
Status read_clip(const YamlNode& node, PriorMap& prior) {
  if (!node.present()) return {};
  if (const auto yes = node.boolean_or(false)) {
    prior.clip = *yes ? PriorClip::kCorners : PriorClip::kNone;
    return {};
  }
  return read_optional_word(node, kClips, prior.clip);
}

Status read_prior_sizes(YamlMap& map, PriorMap& prior) {
  const YamlNode sizes = map.optional("sizes");
  const YamlNode min = sizes.present() ? map.optional("min") : map.required("min");
  const YamlNode max = map.optional("max");
  const YamlNode ratios = map.optional("ratios");
  const YamlNode order = map.optional("order");
  if (sizes.present()) {
    for (const YamlNode* other : {&min, &max, &ratios, &order})
      if (other->present()) return other->error("'sizes' names every prior of a cell: remove min, max, ratios and order");
    return read_pairs(sizes, prior.sizes);
  }
  TIDELINE_TRY(prior.min, read_number(min, limits::kBoxLengthMin, limits::kBoxLengthMax));
  TIDELINE_CHECK_OK(read_optional(max, limits::kBoxLengthMin, limits::kBoxLengthMax, prior.max));
  if (ratios.present()) {
    TIDELINE_TRY(prior.ratios, read_numbers(ratios, 1e-2, 1e2, limits::kBoxAnchorsMax));
  }
  TIDELINE_CHECK_OK(read_words(order, kPriorKinds, kPriorKinds.size(), prior.order));
  if (!order.present()) return {};
  const auto has = [&](PriorKind kind) { return std::count(prior.order.begin(), prior.order.end(), kind) == 1; };
  if (!has(PriorKind::kMin) || (prior.max > 0 && !has(PriorKind::kMax)) || (!prior.ratios.empty() && !has(PriorKind::kRatios)))
    return order.error("expected each of min, max and ratios once, in the order in which the network has a cell's priors");
  return {};
}

Status read_priors(const YamlNode& node, OutputStep& step) {
  TIDELINE_TRY(const std::vector<YamlNode> maps, node.list());
  if (maps.empty() || maps.size() > limits::kOutputTensorsMax)
    return node.error(fmt::format("expected 1 to {} feature maps", limits::kOutputTensorsMax));
  std::uint64_t count = 0;
  for (const YamlNode& each : maps) {
    TIDELINE_TRY(YamlMap map, each.map());
    PriorMap prior;
    TIDELINE_TRY(prior.cells, read_size(map.required("cells"), limits::kImageSideMax));
    TIDELINE_CHECK_OK(read_prior_sizes(map, prior));
    TIDELINE_CHECK_OK(read_prior_step(map.optional("step"), prior));
    TIDELINE_CHECK_OK(read_clip(map.optional("clip"), prior));
    TIDELINE_CHECK_OK(map.finish());
    count += std::uint64_t{prior.cells[0]} * prior.cells[1] * prior.priors_of_a_cell();
    if (count > limits::kBoxPriorsMax) return each.error(fmt::format("there are more than {} priors", limits::kBoxPriorsMax));
    step.priors.push_back(std::move(prior));
  }
  return {};
}

Status read_ssd(YamlMap& map, const StepSize& input, OutputStep& step) {
  step.scores = ScoreRule::kSoftmax;
  TIDELINE_CHECK_OK(read_step_size(map, input, step));
  TIDELINE_CHECK_OK(read_priors(map.required("priors"), step));
  if (const YamlNode node = map.optional("variances"); node.present()) {
    TIDELINE_TRY(const std::vector<double> variances, read_numbers(node, 1e-6, 1e3, 2));
    if (variances.size() != 2) return node.error("expected two numbers: of the centre and of the size");
    step.variances = {variances[0], variances[1]};
  }
  return read_optional_word(map.optional("scores"), kScores, step.scores);
}

// Each way of saying where a box is, once; a score; a class where there is one.
Status check_columns(const YamlNode& node, const std::vector<BoxColumn>& columns) {
  if (columns.empty()) return {};
  using enum BoxColumn;
  const auto count = [&](BoxColumn column) { return std::count(columns.begin(), columns.end(), column); };
  const auto has_all = [&](std::initializer_list<BoxColumn> all) {
    return std::all_of(all.begin(), all.end(), [&](BoxColumn column) { return count(column) == 1; });
  };
  const auto has_none = [&](std::initializer_list<BoxColumn> all) {
    return std::all_of(all.begin(), all.end(), [&](BoxColumn column) { return count(column) == 0; });
  };
  const bool corners = has_all({kX1, kY1, kX2, kY2}) && has_none({kCx, kCy, kWidth, kHeight});
  const bool centre = has_all({kCx, kCy, kWidth, kHeight}) && has_none({kX1, kY1, kX2, kY2});
  if ((!corners && !centre) || count(kScore) != 1 || count(kClass) > 1)
    return node.error(
        "expected x1, y1, x2, y2 (or cx, cy, w, h) and score once each, class at most once, and '-' for the others");
  return {};
}

// What finished places and scores may be: the formats without anchors or priors.
Status read_rows(YamlMap& map, const StepSize& input, OutputStep& step) {
  const bool is_finished = step.format == BoxFormat::kDetections;
  TIDELINE_TRY(step.is_relative, map.optional("relative").boolean_or(false));
  if (step.is_relative) {
    TIDELINE_CHECK_OK(read_step_size(map, input, step));
  } else if (const YamlNode size = map.optional("size"); size.present()) {
    return size.error("the size applies only to coordinates from 0 to 1: set `relative: true`, or remove it");
  }
  const YamlNode background = map.optional("background");
  TIDELINE_CHECK_OK(read_optional_word(background, kBackgrounds, step.background));
  if (is_finished) {
    if (step.background == Background::kLast)
      return background.error("final boxes already have a class each: use 'first' only when classes are counted from 1");
    const YamlNode columns = map.optional("columns");
    TIDELINE_CHECK_OK(read_words(columns, kColumns, limits::kBoxAnchorsMax, step.columns));
    return check_columns(columns, step.columns);
  }
  TIDELINE_TRY(step.has_corners, map.optional("corners").boolean_or(false));
  TIDELINE_CHECK_OK(read_optional_word(map.optional("scores"), kScores, step.scores));
  TIDELINE_CHECK_OK(read_optional_count(map.optional("classes"), limits::kBoxClassesMax, step.classes));
  if (step.format == BoxFormat::kRows) {
    TIDELINE_TRY(step.has_objectness, map.optional("objectness").boolean_or(true));
  }
  return {};
}

Status read_boxes(YamlMap& map, const StepSize& input, OutputStep& step) {
  TIDELINE_TRY(const std::size_t format, read_word(map.required("format"), kFormats));
  step.format = static_cast<BoxFormat>(format);
  TIDELINE_TRY(step.score, read_number(map.required("score"), 0, 1));
  TIDELINE_CHECK_OK(read_optional(map.optional("score_margin"), 0, 0.5, step.score_margin));
  TIDELINE_CHECK_OK(read_optional_count(map.optional("candidates"), limits::kBoxCandidatesMax, step.candidates));
  if (step.format != BoxFormat::kDetections) {
    TIDELINE_TRY(step.every_class, map.optional("every_class").boolean_or(step.format == BoxFormat::kSsd));
  }
  switch (step.format) {
    case BoxFormat::kSsd: return read_ssd(map, input, step);
    case BoxFormat::kYolov8:
    case BoxFormat::kRows:
    case BoxFormat::kDetections: return read_rows(map, input, step);
    case BoxFormat::kYolox: {
      TIDELINE_CHECK_OK(read_strides(map.required("strides"), step));
      return read_step_size(map, input, step);
    }
    case BoxFormat::kYolov2:
    case BoxFormat::kYolov3:
    case BoxFormat::kYolov5: break;
  }
  TIDELINE_CHECK_OK(read_anchors(map.required("anchors"), step));
  const YamlNode strides = map.required("strides");
  TIDELINE_CHECK_OK(read_strides(strides, step));
  if (step.strides.size() != step.anchors.size())
    return strides.error(fmt::format("expected one for each of the {} lists of anchors", step.anchors.size()));
  return read_optional_word(map.optional("layout"), kLayouts, step.is_nhwc);
}

Status read_text_boxes(YamlMap& map, OutputStep& step) {
  step.value = 0.3;
  step.score = 0.6;
  TIDELINE_CHECK_OK(read_optional(map.optional("value"), 0, 1, step.value));
  TIDELINE_CHECK_OK(read_optional(map.optional("score"), 0, 1, step.score));
  TIDELINE_CHECK_OK(read_optional(map.optional("unclip"), 0, 100, step.unclip));
  TIDELINE_CHECK_OK(read_optional(map.optional("side"), 0, limits::kBoxLengthMax, step.side));
  return read_optional_count(map.optional("boxes"), limits::kBoxesMax, step.boxes);
}

Status read_blank(YamlMap& map, OutputStep& step) {
  const YamlNode blank = map.optional("blank");
  TIDELINE_TRY(const std::string word, blank.text_or("first"));
  if (word != "first" && word != "last") return blank.error(fmt::format("expected first, last, found '{}'", printable(word)));
  step.background = word == "first" ? Background::kFirst : Background::kLast;
  return {};
}

Status read_fields(YamlMap& map, const StepSize& input, OutputStep& step) {
  switch (step.kind) {
    case OutputKind::kSigmoid: break;
    case OutputKind::kSoftmax:
    case OutputKind::kArgmax: TIDELINE_CHECK_OK(read_axis(map, step.axis)); break;
    case OutputKind::kTopk: {
      TIDELINE_TRY(step.k, read_count(map.required("k"), limits::kTopkMax));
      TIDELINE_CHECK_OK(read_optional(map.optional("score"), 0, 1, step.score));
      TIDELINE_CHECK_OK(read_axis(map, step.axis));
      break;
    }
    case OutputKind::kThreshold: {
      TIDELINE_TRY(step.value, map.required("value").number());
      break;
    }
    case OutputKind::kBoxes: TIDELINE_CHECK_OK(read_boxes(map, input, step)); break;
    case OutputKind::kNms: {
      TIDELINE_TRY(step.iou, read_number(map.required("iou"), 0, 1));
      TIDELINE_CHECK_OK(read_optional(map.optional("label_iou"), 0, 1, step.label_iou));
      TIDELINE_CHECK_OK(read_optional_count(map.optional("boxes"), limits::kBoxesMax, step.boxes));
      break;
    }
    case OutputKind::kTextBoxes: TIDELINE_CHECK_OK(read_text_boxes(map, step)); break;
    case OutputKind::kCtc: TIDELINE_CHECK_OK(read_blank(map, step)); break;
  }
  return map.finish();
}

// `softmax`, or `softmax: {axis: 1}`.
Result<OutputStep> read_step(const YamlNode& node, const StepSize& input) {
  const auto map = node.map();
  if (!map) {
    TIDELINE_TRY(const std::size_t kind, read_word(node, kKinds));
    OutputStep step{.kind = static_cast<OutputKind>(kind)};
    // What has to be said is missing: its reader says so with the key's name.
    if (step.kind == OutputKind::kSigmoid || step.kind == OutputKind::kSoftmax || step.kind == OutputKind::kArgmax) return step;
    if (step.kind != OutputKind::kTextBoxes && step.kind != OutputKind::kCtc)
      return node.error(fmt::format("'{0}' needs its settings: write `- {0}: {{...}}`", kKinds[kind]));
    TIDELINE_TRY(const YamlNode empty, parse_yaml("{}", kKinds[kind]));
    TIDELINE_TRY(YamlMap fields, empty.map());
    TIDELINE_CHECK_OK(read_fields(fields, input, step));
    return step;
  }
  const auto entries = map->entries();
  if (entries.size() != 1)
    return node.error(fmt::format("a step is one of {}, found {} keys", fmt::join(kKinds, ", "), entries.size()));
  const auto& [word, value] = entries.front();
  const auto kind = std::find(kKinds.begin(), kKinds.end(), word);
  if (kind == kKinds.end())
    return value.error(fmt::format("a step is one of {}, found '{}'", fmt::join(kKinds, ", "), printable(word)));
  OutputStep step{.kind = static_cast<OutputKind>(kind - kKinds.begin())};
  TIDELINE_TRY(YamlMap fields, value.map());
  TIDELINE_CHECK_OK(read_fields(fields, input, step));
  return step;
}

// What a step reads must be what the one before makes: one sentence here, instead of one behind a loaded model.
std::string find_misfit(const OutputStep& before, OutputKind kind) {
  const bool makes_boxes =
      before.kind == OutputKind::kBoxes || before.kind == OutputKind::kNms || before.kind == OutputKind::kTextBoxes;
  if (kind == OutputKind::kNms)
    return before.kind == OutputKind::kBoxes ? "" : "'nms' reads the output of 'boxes': put it directly after 'boxes'";
  if (makes_boxes || before.kind == OutputKind::kArgmax || before.kind == OutputKind::kThreshold ||
      before.kind == OutputKind::kTopk || before.kind == OutputKind::kCtc)
    return fmt::format("no step may follow '{}' (except 'nms' after 'boxes')", to_string(before.kind));
  return "";
}

Result<std::vector<OutputStep>> read_steps(const YamlNode& node, const StepSize& input) {
  TIDELINE_TRY(const std::vector<YamlNode> items, node.list());
  if (items.empty() || items.size() > limits::kOutputStepsMax)
    return node.error(fmt::format("expected 1 to {} steps", limits::kOutputStepsMax));
  std::vector<OutputStep> steps;
  for (const YamlNode& item : items) {
    TIDELINE_TRY(OutputStep step, read_step(item, input));
    if (!steps.empty()) {
      if (const std::string misfit = find_misfit(steps.back(), step.kind); !misfit.empty()) return item.error(misfit);
    }
    steps.push_back(std::move(step));
  }
  return steps;
}

Result<std::string> read_name(const YamlNode& node) {
  TIDELINE_TRY(std::string name, node.text());
  if (name.empty() || name.size() > limits::kNameBytesMax) return node.error("the name of an output is missing or too long");
  return name;
}

}  // namespace

std::string_view to_string(OutputKind kind) {
  const auto index = static_cast<std::size_t>(kind);
  return index < kKinds.size() ? kKinds[index] : "unknown";
}

std::string_view to_string(BoxFormat format) {
  const auto index = static_cast<std::size_t>(format);
  return index < kFormats.size() ? kFormats[index] : "unknown";
}

std::size_t boxes_max_of(const OutputStep& step) {
  const std::size_t wanted = step.kind == OutputKind::kBoxes ? step.candidates : step.boxes;
  return wanted > 0 ? wanted : limits::kBoxesMax;
}

OutputStep with_nominal_counts(OutputStep step) {
  if (step.kind == OutputKind::kBoxes && step.candidates == 0) step.candidates = 1000;
  if ((step.kind == OutputKind::kNms || step.kind == OutputKind::kTextBoxes) && step.boxes == 0) step.boxes = 100;
  return step;
}

std::vector<OutputStep> with_nominal_counts(std::vector<OutputStep> steps) {
  for (OutputStep& step : steps) step = with_nominal_counts(std::move(step));
  return steps;
}

Result<OutputSection> read_output_section(const YamlNode& node) { return read_output_section(node, {}); }

Result<OutputSection> read_output_section(const YamlNode& node, const StepSize& input) {
  TIDELINE_TRY(YamlMap map, node.map());
  OutputSection section;
  const YamlNode tensor = map.optional("tensor");
  const YamlNode tensors = map.optional("tensors");
  const YamlNode steps = tensor.present() || tensors.present() ? map.optional("steps") : map.required("steps");
  const YamlNode labels = map.optional("labels");
  const YamlNode rename = map.optional("rename");
  TIDELINE_CHECK_OK(map.finish());
  if (tensor.present() && tensors.present()) return tensors.error("give 'tensor' or 'tensors', not both");
  if (tensor.present()) {
    TIDELINE_TRY(std::string name, read_name(tensor));
    section.tensors.push_back(std::move(name));
  }
  if (tensors.present()) {
    TIDELINE_TRY(const std::vector<YamlNode> names, tensors.list());
    if (names.empty() || names.size() > limits::kOutputTensorsMax)
      return tensors.error(fmt::format("expected 1 to {} names", limits::kOutputTensorsMax));
    for (const YamlNode& each : names) {
      TIDELINE_TRY(std::string name, read_name(each));
      if (std::find(section.tensors.begin(), section.tensors.end(), name) != section.tensors.end())
        return each.error(fmt::format("'{}' is named twice", printable(name)));
      section.tensors.push_back(std::move(name));
    }
  }
  if (rename.present()) {
    if (labels.present() || !steps.present()) return rename.error("it needs `steps`, and cannot be combined with `labels`");
    TIDELINE_TRY(const YamlMap names, rename.map());
    for (const auto& [stated, own] : names.entries()) {
      TIDELINE_TRY(const std::string name, own.text());
      if (name.empty() || name.size() > limits::kLabelBytesMax || terminal_safe(name) != name)
        return own.error(fmt::format("expected a name of 1 to {} bytes without control characters", limits::kLabelBytesMax));
      section.renamed[stated] = name;
    }
  }
  if (!steps.present()) {
    if (labels.present()) return labels.error("labels name the classes that a step chooses: add `steps`, or remove them");
    return section;
  }
  TIDELINE_TRY(section.steps, read_steps(steps, input));
  if (const auto file = labels.text_or("")) {
    section.labels_file = *file;
    if (labels.present() && file->empty()) return labels.error("expected the name of a file or a list");
  } else {
    TIDELINE_TRY(section.labels, read_labels(labels));
  }
  return section;
}

namespace {

using nlohmann::json;

template <typename Enum>
json words_of(const std::vector<Enum>& values, std::span<const std::string_view> words) {
  json list = json::array();
  for (const Enum value : values) list.push_back(words[static_cast<std::size_t>(value)]);
  return list;
}

json write_prior(const PriorMap& prior) {
  json map{{"cells", prior.cells}};
  if (prior.sizes.empty()) map["min"] = prior.min;
  if (prior.max > 0) map["max"] = prior.max;
  if (!prior.ratios.empty()) map["ratios"] = prior.ratios;
  if (!prior.sizes.empty()) map["sizes"] = prior.sizes;
  if (!prior.order.empty()) map["order"] = words_of(prior.order, kPriorKinds);
  if (prior.step[0] > 0) map["step"] = prior.step;
  if (prior.clip != PriorClip::kNone) map["clip"] = kClips[static_cast<std::size_t>(prior.clip)];
  return map;
}

// Stored segments and plans are known by these bytes, so a key with its default value is left out.
json write_boxes(const OutputStep& step) {
  json fields{{"format", to_string(step.format)}, {"score", step.score}};
  if (step.candidates > 0) fields["candidates"] = step.candidates;
  const bool is_finished = step.format == BoxFormat::kDetections;
  if (!is_finished) fields["every_class"] = step.every_class;
  if (!step.anchors.empty()) fields["anchors"] = step.anchors;
  if (!step.strides.empty()) fields["strides"] = step.strides;
  if (step.size[0] > 0) fields["size"] = step.size;
  if (step.is_nhwc) fields["layout"] = "nhwc";
  if (step.is_relative) fields["relative"] = true;
  if (step.background != Background::kNone) fields["background"] = kBackgrounds[static_cast<std::size_t>(step.background)];
  if (step.has_corners) fields["corners"] = true;
  if (!step.has_objectness) fields["objectness"] = false;
  if (step.classes > 0) fields["classes"] = step.classes;
  if (!step.columns.empty()) fields["columns"] = words_of(step.columns, kColumns);
  if (step.format != BoxFormat::kSsd) {
    if (step.scores != ScoreRule::kAsTheyAre) fields["scores"] = kScores[static_cast<std::size_t>(step.scores)];
    return fields;
  }
  fields["variances"] = step.variances;
  fields["scores"] = kScores[static_cast<std::size_t>(step.scores)];
  for (const PriorMap& prior : step.priors) fields["priors"].push_back(write_prior(prior));
  return fields;
}

json write_fields(const OutputStep& step) {
  json fields = json::object();
  switch (step.kind) {
    case OutputKind::kSigmoid: break;
    case OutputKind::kSoftmax:
    case OutputKind::kArgmax: return {{"axis", step.axis}};
    case OutputKind::kTopk:
      fields["k"] = step.k;
      if (step.axis != -1) fields["axis"] = step.axis;
      if (step.score > 0) fields["score"] = step.score;
      return fields;
    case OutputKind::kThreshold: return {{"value", step.value}};
    case OutputKind::kNms:
      fields["iou"] = step.iou;
      if (step.label_iou != kSameObjectIou) fields["label_iou"] = step.label_iou;
      break;
    case OutputKind::kTextBoxes:
      fields = {{"value", step.value}, {"score", step.score}, {"unclip", step.unclip}, {"side", step.side}};
      break;
    case OutputKind::kBoxes: return write_boxes(step);
    case OutputKind::kCtc: return {{"blank", step.background == Background::kLast ? "last" : "first"}};
  }
  if (step.boxes > 0) fields["boxes"] = step.boxes;
  return fields;
}

}  // namespace

std::string write_output_steps(const std::vector<OutputStep>& steps) {
  json list = json::array();
  for (const OutputStep& step : steps) list.push_back({{std::string(to_string(step.kind)), write_fields(step)}});
  return list.dump();
}

Result<std::vector<OutputStep>> parse_output_steps(std::string_view json) {
  TIDELINE_TRY(const YamlNode root, parse_yaml(json, "output steps"));
  TIDELINE_TRY(std::vector<OutputStep> steps, read_steps(root, {}));
  for (OutputStep& step : steps) step.score_margin = 0;
  return steps;
}

}  // namespace tideline
