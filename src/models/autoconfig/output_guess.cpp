#include "models/autoconfig/output_guess.h"

#include <algorithm>
#include <cmath>
#include <numeric>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "core/base/text.h"
#include "models/autoconfig/box_fit.h"
#include "models/autoconfig/box_guess.h"
#include "models/autoconfig/known_labels.h"
#include "models/output/floats.h"
#include "models/output/output_steps.h"

namespace tideline {
namespace {

// Widths of feature vectors, which nobody has as a number of classes without naming them.
constexpr std::array<std::int64_t, 8> kVectorWidths{128, 256, 384, 512, 768, 1024, 1280, 2048};
constexpr std::int64_t kAlphabetMin = 37;
// A few logits may have a length of 1 by chance.
constexpr std::int64_t kUnitVectorMin = 16;

Error not_read(const Clues& clues, std::string_view what) {
  return Error{ErrorCode::kUnsupported,
               fmt::format("{} outputs {}; `tideline init` reads boxes, classes and text boxes. A model.yaml written by hand can "
                           "still preprocess its images (docs/formats/model.md)",
                           printable(clues.file), what)};
}

std::string shapes_of(const std::vector<Numbers>& outputs) {
  std::vector<std::string> shapes;
  for (const Numbers& output : outputs) shapes.push_back(printable(describe(output.spec)));
  return fmt::format("{}", fmt::join(shapes, " and "));
}

// What the numbers cannot be told from: the exporter's word for it.
std::optional<Error> refused_by_name(const Clues& clues) {
  const std::string_view task = clues.metadata("task");
  if (task == "obb") return not_read(clues, "oriented boxes, which no step of the output section reads");
  if (task == "semantic") return not_read(clues, "a class for each pixel (a semantic segmentation)");
  if (task == "depth") return not_read(clues, "a depth for each pixel");
  return std::nullopt;
}

OutputStep step_of(OutputKind kind) {
  OutputStep step;
  step.kind = kind;
  return step;
}

std::string counted(std::int64_t classes) { return fmt::format("{} class{}", classes, classes == 1 ? "" : "es"); }

struct Judged {
  BoxGuess guess;
  BoxFit fit = BoxFit::kRefused;
  std::int64_t classes = 0;  // 0: the numbers do not say
};

// The readings that the output steps and the labels accept, the likeliest first.
std::vector<Judged> judge_boxes(const std::vector<Tensor>& outputs, const std::vector<Numbers>& numbers, const Clues& clues,
                                std::uint32_t width, std::uint32_t height) {
  std::vector<Judged> accepted;
  for (BoxGuess& guess : likely_boxes(numbers, clues, width, height)) {
    std::vector<TensorView> views;
    std::vector<TensorSpec> specs;
    for (const std::size_t i : guess.outputs) {
      views.push_back(view(outputs[i]));
      specs.push_back(outputs[i].spec);
    }
    if (!output_step_specs(guess.step, specs, OpenSizes::kLargest)) continue;
    const auto found = class_count(guess.step, specs);
    const std::int64_t classes = found && *found != kUnknownDim ? *found : 0;
    if (!clues.labels.empty() && classes > 0 && std::cmp_not_equal(classes, clues.labels.size())) continue;
    const BoxFit fit = fit_of_boxes(guess.step, views, width, height);
    if (fit != BoxFit::kRefused) accepted.push_back({std::move(guess), fit, classes});
  }
  return accepted;
}

// What is declared, unless the numbers contradict it; else what explains them; else what the layout or the declaration alone
// says.
const Judged* best_of(const std::vector<Judged>& accepted) {
  const auto rank = [](const Judged& each) {
    const bool is_declared = each.guess.basis == BoxGuess::Basis::kDeclared;
    if (each.fit == BoxFit::kImplausible) return is_declared ? 1 : 0;
    if (is_declared) return each.fit == BoxFit::kExplains ? 5 : 4;
    if (each.fit == BoxFit::kExplains) return 3;
    return each.guess.basis == BoxGuess::Basis::kLayout ? 2 : 0;
  };
  const auto best =
      std::max_element(accepted.begin(), accepted.end(), [&](const auto& a, const auto& b) { return rank(a) < rank(b); });
  return best == accepted.end() || rank(*best) == 0 ? nullptr : &*best;
}

OutputGuess boxes_of(const Judged& judged, const std::vector<Tensor>& outputs, const Clues& clues) {
  const BoxGuess& guess = judged.guess;
  const std::int64_t classes = judged.classes > 0 ? judged.classes : static_cast<std::int64_t>(clues.labels.size());
  OutputGuess made{
      .classes = judged.classes, .family = guess.family, .why = guess.why, .notes = guess.notes, .finds_boxes = true};
  made.what = classes > 0 ? fmt::format("a detector of {}", counted(classes)) : "a detector";
  if (outputs.size() > guess.outputs.size() || !std::is_sorted(guess.outputs.begin(), guess.outputs.end()))
    for (const std::size_t i : guess.outputs) made.section.tensors.push_back(outputs[i].spec.name);
  made.section.steps.push_back(guess.step);
  if (guess.overlap) {
    OutputStep nms = step_of(OutputKind::kNms);
    nms.iou = 0.45;
    made.section.steps.push_back(nms);
  }
  const bool is_declared = guess.basis == BoxGuess::Basis::kDeclared;
  made.is_sure = is_declared && judged.fit != BoxFit::kImplausible;
  if (judged.fit == BoxFit::kImplausible) made.why += "; but the boxes of the trial run lie outside the image or in its corner";
  if (judged.fit == BoxFit::kNoEvidence && !is_declared) made.why += "; by the shapes alone, since the trial run found nothing";
  return made;
}

Error needs_a_photo(const Clues& clues, const std::vector<Numbers>& outputs) {
  return Error{ErrorCode::kUnsupported,
               fmt::format("{} found nothing in the trial run ({}), and its file does not say how it writes boxes: run `tideline "
                           "init` with --input and a photo of something that it detects",
                           printable(clues.file), shapes_of(outputs))};
}

// [1, classes], [1, classes, 1, 1] and [1, 1, 1, classes].
std::int64_t classes_in(const Numbers& output) {
  if (output.values.empty() || output.rank() == 0 || output.rank() > 4) return 0;
  std::int64_t most = 1, product = 1;
  for (const std::int64_t dim : output.spec.shape) {
    most = std::max(most, dim);
    product *= dim;
  }
  return most == product && most > 1 ? most : 0;
}

std::int64_t axis_of(const Numbers& output) {
  for (std::size_t i = 0; i < output.rank(); ++i)
    if (output.spec.shape[i] > 1) return i + 1 == output.rank() ? -1 : static_cast<std::int64_t>(i);
  return -1;
}

constexpr const char* kNumericModel = "a model with numeric results";

OutputGuess embedding(std::string_view outputs) {
  return raw_outputs("an embedding model", fmt::format("features ({}) have no classes", outputs));
}

bool is_embedding(const Numbers& output, const Clues& clues) {
  const std::int64_t width = std::ssize(output.values);
  if (clues.says("embed") || clues.says("arcface") || clues.says("facenet")) return true;
  if (!clues.labels.empty()) return false;
  const double squares = std::inner_product(output.values.begin(), output.values.end(), output.values.begin(), 0.0);
  const bool has_unit_length = width >= kUnitVectorMin && std::abs(squares - 1) < 1e-3;
  return has_unit_length || std::ranges::count(kVectorWidths, width) > 0 ||
         std::ranges::count(clues.hub.feature_widths, width) > 0;
}

// By its name, or tokens as wide as config.json says.
bool has_features(const Numbers& output, const Clues& clues) {
  const DeclaredOutput* const declared = clues.output(output.spec.name);
  return (declared != nullptr && declared->has_features()) ||
         (output.rank() == 3 && std::ranges::count(clues.hub.feature_widths, output.dim(0)) > 0);
}

// A transformer's hidden states and a detector's candidates have the shape of a recogniser's output too.
bool has_characters(const Numbers& output, const Clues& clues) {
  const DeclaredOutput* const declared = clues.output(output.spec.name);
  const bool has_probabilities = declared != nullptr && declared->maker.ends_with("Softmax");
  const bool takes_a_line = clues.width == 0 || clues.width >= 2 * clues.height;
  return clues.picture && output.rank() == 3 && output.dim(0) >= kAlphabetMin &&
         ((has_probabilities && takes_a_line) || clues.says("ocr") || clues.says("crnn"));
}

OutputGuess classes_of(const std::vector<Numbers>& outputs, std::size_t at, std::int64_t classes, const Clues& clues) {
  const Numbers& output = outputs[at];
  // Such as the labels of a classifier with several targets.
  if (output.spec.dtype != DType::kFloat32 && output.spec.dtype != DType::kFloat16)
    return raw_outputs(kNumericModel, fmt::format("steps read scores of float32 or float16, and '{}' is {}",
                                                  printable(output.spec.name), describe(output.spec)));
  double sum = 0;
  bool are_scores = true;
  for (const float value : output.values) {
    sum += value;
    are_scores = are_scores && value >= -1e-4F && value <= 1.0001F;
  }
  const bool adds_up = are_scores && std::abs(sum - 1) < 0.01;
  const DeclaredOutput* const declared = clues.output(output.spec.name);
  const std::string maker = declared != nullptr ? declared->maker : "";
  const bool is_activated = maker == "Softmax" || maker == "Sigmoid";
  // A few logits may all lie between 0 and 1 for one picture.
  if (!is_activated && !adds_up && (output.spec.name == "logits" || maker == "Gemm" || maker == "MatMul")) are_scores = false;
  const bool has_labels = std::cmp_equal(classes, clues.labels.size());
  if (!has_labels && !are_scores && is_embedding(output, clues)) return embedding(printable(describe(output.spec)));
  // scikit-learn's classifiers list their classes or name their probabilities; a transformer's row may add up to 1 as well.
  const bool has_probabilities = adds_up && (is_activated || (declared != nullptr && declared->is_named({"prob"})));
  if (maker.ends_with("Regressor") || (clues.facts.producer == "skl2onnx" && clues.labels.empty() && !has_probabilities))
    return raw_outputs(kNumericModel, "the model is no classifier: name their numbers under `values`");
  const bool is_declared = clues.is_ultralytics() || (!clues.hub.type.empty() && clues.hub_doubt.empty());
  // No training drives a logit so far.
  constexpr float kLogitMax = 200;
  const bool is_named = has_labels || is_declared || (declared != nullptr && declared->is_named({"logit", "class", "score"}));
  if (!is_named && !clues.picture && std::ranges::any_of(output.values, [](float value) { return value > kLogitMax; }))
    return raw_outputs(kNumericModel, "the numbers are too large for logits: name them under `values`");
  OutputGuess made{.what = fmt::format("a classifier of {}", counted(classes)), .classes = classes};
  // Logits do not show whether one class excludes the others; those of ImageNet do.
  made.is_sure = are_scores ? adds_up || is_activated : is_declared || !classifier_labels(classes).labels.empty();
  if (!are_scores && clues.hub.is_multi_label) {
    made.section.steps.push_back(step_of(OutputKind::kSigmoid));
  } else if (!are_scores) {
    OutputStep softmax = step_of(OutputKind::kSoftmax);
    softmax.axis = axis_of(output);
    made.section.steps.push_back(softmax);
  }
  OutputStep best = step_of(OutputKind::kTopk);
  best.axis = axis_of(output);
  best.k = static_cast<std::uint32_t>(std::min<std::int64_t>(kClassesShown, classes));
  made.section.steps.push_back(best);
  if (are_scores)
    made.why = adds_up ? "the output is probabilities that add up to 1" : "the output is an independent score for each class";
  else if (clues.hub.is_multi_label)
    made.why = "the output is logits, and config.json says that several classes may apply";
  else
    made.why = made.is_sure ? "the output is logits (values before a softmax)"
                            : "the output is logits; where several classes may apply at once, write `sigmoid` for `softmax`";
  if (clues.hub.is_regression) {
    made.is_sure = false;
    made.why = "config.json declares a regression: delete the output section to get its values instead of classes";
  }
  if (clues.outputs.size() > 1) made.section.tensors = {output.spec.name};
  return account_for_outputs(std::move(made), clues);
}

bool is_map(const Numbers& output) { return output.rank() == 4 && output.dim(0) > 4 && output.dim(1) > 4; }

Result<OutputGuess> map_of(const Numbers& output, const Clues& clues) {
  const std::int64_t layers = output.spec.shape[1];
  const bool are_scores =
      std::all_of(output.values.begin(), output.values.end(), [](float value) { return value >= 0 && value <= 1; });
  const bool is_ocr = clues.says("ocr") || clues.says("dbnet") || clues.says("text") || clues.says("paddle") ||
                      clues.facts.metadata.contains("character");
  if (layers == 1 && are_scores && is_ocr) {
    OutputStep texts = step_of(OutputKind::kTextBoxes);
    texts.value = 0.3;
    texts.score = 0.5;
    OutputGuess made{.what = "a text detector",
                     .family = Family::kPaddle,
                     .why = "a map of probabilities, as PP-OCR has it",
                     .finds_boxes = true};
    made.section.steps.push_back(texts);
    return made;
  }
  return not_read(clues, layers == 1 ? "an image with one number for each pixel (a mask, or depths)"
                                     : fmt::format("{} numbers for each pixel (a segmentation)", layers));
}

}  // namespace

OutputGuess raw_outputs(std::string what, std::string_view why) {
  return {.what = std::move(what), .notes = {fmt::format("results are the model's outputs as they are, because {}", why)}};
}

OutputGuess account_for_outputs(OutputGuess guess, const Clues& clues) {
  if (guess.section.tensors.empty()) return guess;
  const std::string& read = guess.section.tensors.front();
  const auto is_of_label = [&](const std::string& name) {
    return clues.label && (name == clues.label->output || name == clues.label->scores);
  };
  std::vector<std::string> unread;
  for (const DeclaredOutput& output : clues.outputs) {
    const TensorSpec& spec = output.spec;
    if (spec.name == read || (is_of_label(read) && is_of_label(spec.name))) continue;
    const bool is_label = spec.dtype == DType::kString || (is_whole(spec.dtype) && output.is_named({"label", "class", "pred"}));
    const std::int64_t width = is_float(spec.dtype) && spec.shape.size() == 2 ? spec.shape[1] : 0;
    const bool has_scores = output.maker == "Softmax" || output.is_named({"logit", "prob", "class"});
    // Early exits, and logits beside their probabilities, have the same classes again.
    const bool is_other_head = width != guess.classes && ((width > 1 && has_scores) || (width > 0 && output.maker == "Sigmoid"));
    if (is_label || is_other_head)
      return raw_outputs(
          "a classifier with several outputs",
          fmt::format("the steps would read '{}' and drop the classes in '{}'", printable(read), printable(spec.name)));
    unread.push_back(spec.name);
  }
  if (!unread.empty())
    guess.notes.push_back(fmt::format("not read: '{}'; remove the `output` section to get all outputs as they are",
                                      printable(fmt::format("{}", fmt::join(unread, "', '")), 200)));
  return guess;
}

Error reads_text(const Clues& clues) {
  return Error{
      ErrorCode::kUnsupported,
      fmt::format("{} reads a line of text: give it to `run` as --reader, together with a text detector{}, or write a model.yaml "
                  "with the step `ctc` (docs/guides/text-models.md)",
                  printable(clues.file), clues.metadata("character").empty() ? " and with its --characters" : "")};
}

Result<OutputGuess> guess_output(const std::vector<Tensor>& outputs, const Clues& clues, std::uint32_t width,
                                 std::uint32_t height) {
  if (auto refused = refused_by_name(clues)) return std::move(*refused);
  const std::vector<Numbers> numbers = numbers_of(outputs);
  // A classifier's answer has one long side; of several such outputs the one with as many classes as there are names.
  std::optional<std::size_t> best;
  bool has_boxes = clues.picture.has_value();
  for (std::size_t i = 0; i < numbers.size(); ++i) {
    const std::int64_t classes = classes_in(numbers[i]);
    if (classes == 0) continue;
    // One row of a list of boxes looks like classes, and so do the scores beside the boxes.
    const bool has_open_rows = clues.has_open_rows(numbers[i].spec.name);
    if (clues.suppresses || (has_open_rows && clues.selects_rows)) continue;
    if (numbers[i].rank() <= 2 && !has_open_rows) has_boxes = has_boxes && numbers.size() > 1;
    const bool fits = std::cmp_equal(classes, clues.labels.size());
    const DeclaredOutput* const declared = clues.output(numbers[i].spec.name);
    if (fits || (!best && (declared == nullptr || !declared->has_features()))) best = i;
  }
  const std::vector<Judged> accepted = has_boxes ? judge_boxes(outputs, numbers, clues, width, height) : std::vector<Judged>();
  if (const Judged* const boxes = best_of(accepted)) return boxes_of(*boxes, outputs, clues);
  if (!best && std::ranges::all_of(numbers, [&](const Numbers& output) { return has_features(output, clues); }))
    return embedding(shapes_of(numbers));
  if (!best && numbers.size() == 1 && has_characters(numbers.front(), clues)) return reads_text(clues);
  // Beside other outputs a row of numbers may be the scores of boxes.
  const bool may_be_boxes = !best || numbers.size() > 1;
  if (may_be_boxes && !accepted.empty()) {
    if (std::any_of(accepted.begin(), accepted.end(), [](const Judged& each) { return each.fit == BoxFit::kNoEvidence; }))
      return needs_a_photo(clues, numbers);
    if (!best)
      return not_read(clues, fmt::format("{}, for which every known format gives boxes outside the image or in its corner",
                                         shapes_of(numbers)));
  }
  if (best) return classes_of(numbers, *best, classes_in(numbers[*best]), clues);
  if (std::count_if(numbers.begin(), numbers.end(), is_map) == 1)
    for (const Numbers& output : numbers)
      if (is_map(output)) return map_of(output, clues);
  // Its preprocessing depends on the task.
  if (clues.is_ultralytics())
    return not_read(clues, fmt::format("{}, which matches no known format of boxes or classes", shapes_of(numbers)));
  OutputGuess unknown =
      raw_outputs(kNumericModel, fmt::format("no known format of boxes or classes matches {}", shapes_of(numbers)));
  unknown.is_unknown = true;
  return unknown;
}

}  // namespace tideline
