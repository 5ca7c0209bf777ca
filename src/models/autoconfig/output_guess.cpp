#include "models/autoconfig/output_guess.h"

#include <algorithm>
#include <cmath>
#include <numeric>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "core/base/limits.h"
#include "core/base/text.h"
#include "models/autoconfig/signatures.h"
#include "models/output/floats.h"

namespace tideline {
namespace {

// Widths of feature vectors, which nobody has as a number of classes without naming them.
constexpr std::array<std::int64_t, 8> kVectorWidths{128, 256, 384, 512, 768, 1024, 1280, 2048};
constexpr std::int64_t kAlphabetMin = 37;
// A few logits may have a length of 1 by chance.
constexpr std::int64_t kUnitVectorMin = 16;
// Far below any threshold of a sink, and above the scores of most absent classes.
constexpr double kIndependentScoreMin = 0.05;

Error not_read(const Clues& clues, std::string_view what) {
  return Error{ErrorCode::kUnsupported,
               fmt::format("{} outputs {}; `tideline init` reads boxes, classes and text boxes. A model.yaml written by hand can "
                           "still describe it (docs/guides/models.md#other-layouts)",
                           printable(clues.file), what)};
}

std::string shapes_of(const std::vector<Numbers>& outputs) {
  std::vector<std::string> shapes;
  constexpr std::size_t kShapesShown = 4;
  for (const Numbers& output : outputs)
    if (shapes.size() < kShapesShown) shapes.push_back(printable(describe(output.spec)));
  if (outputs.size() > kShapesShown) shapes.push_back(fmt::format("{} more", outputs.size() - kShapesShown));
  return fmt::format("{}", fmt::join(shapes, " and "));
}

OutputStep step_of(OutputKind kind) {
  OutputStep step;
  step.kind = kind;
  return step;
}

std::string counted(std::int64_t classes) { return fmt::format("{} class{}", classes, classes == 1 ? "" : "es"); }

Error needs_a_photo(const Clues& clues, const std::vector<Numbers>& outputs) {
  return Error{ErrorCode::kUnsupported,
               fmt::format("{} found nothing in the trial run ({}), and its file does not say how it writes boxes: run `tideline "
                           "init` with --input and a photo of something that it detects, or describe it by hand "
                           "(docs/guides/models.md#other-layouts)",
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
         ((has_probabilities && takes_a_line) || clues.says("ocr") || clues.says("crnn") || !clues.metadata("character").empty());
}

// A forecast has the shape and the range of logits, so only the model's files or a normalisation can show classes.
bool has_class_evidence(const Numbers& output, std::string_view maker, double sum, const Clues& clues) {
  if (clues.hub.is_regression) return false;
  if (clues.labels.size() == output.values.size() || clues.hub.is_multi_label || maker.ends_with("Softmax")) return true;
  if (output.is_named({"forecast", "reconstr"})) return false;
  if (output.is_named({"logit", "class", "probs", "proba"})) return true;
  // Forecasts and autoencoders of scaled readings end in a sigmoid too.
  if (maker == "Sigmoid") return !clues.has_time_axis && std::ssize(output.values) != clues.compressed_width;
  // A softmax that is written out, or quantised.
  return (maker == "Div" || maker == "Normalizer" || maker == "DequantizeLinear") && std::ranges::min(output.values) >= 0 &&
         std::abs(sum - 1) < 0.01;
}

// The scores of a detector's candidates are one long row too, but another output has several values for each of them.
bool scores_candidates(const Numbers& scores, const std::vector<Numbers>& outputs, const Clues& clues) {
  return clues.picture && std::ranges::any_of(outputs, [&](const Numbers& other) {
           return other.rank() <= 3 && other.values.size() >= 4 * scores.values.size() && !has_features(other, clues) &&
                  std::ranges::count(other.spec.shape, std::ssize(scores.values)) > 0;
         });
}

OutputGuess unknown_layout(const std::vector<Numbers>& outputs, const Clues& clues) {
  OutputGuess unknown =
      raw_outputs(kNumericModel, fmt::format("no known format of boxes or classes accounts for {}", shapes_of(outputs)));
  if (clues.picture)
    unknown.notes.back() += ". For a detector, write the `output` section by hand (docs/guides/models.md#other-layouts)";
  unknown.is_unknown = true;
  return unknown;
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
  // A few logits may all lie between 0 and 1 for one picture, and even add up to 1.
  const bool is_linear = maker == "Gemm" || maker == "MatMul", is_named_logits = output.spec.name == "logits";
  if (adds_up ? is_linear && is_named_logits : !is_activated && (is_linear || is_named_logits)) are_scores = false;
  const bool has_labels = std::cmp_equal(classes, clues.labels.size());
  if (!has_labels && !are_scores && is_embedding(output, clues)) return embedding(printable(describe(output.spec)));
  // scikit-learn's classifiers list their classes or name their probabilities; a transformer's row may add up to 1 as well.
  const bool has_probabilities = adds_up && (is_activated || (declared != nullptr && declared->is_named({"prob"})));
  if (maker.ends_with("Regressor") || (clues.facts.producer == "skl2onnx" && clues.labels.empty() && !has_probabilities))
    return raw_outputs(kNumericModel, "the model is no classifier: name their numbers under `values`");
  if (clues.takes_readings && !has_class_evidence(output, maker, sum, clues))
    return raw_outputs(kNumericModel,
                       fmt::format("nothing shows that they are classes: name their numbers under `values`, or for a classifier "
                                   "write `output: {{steps: [{}{{topk: {{k: 1}}}}]}}`",
                                   is_activated ? "" : "softmax, "));
  const bool is_declared = clues.is_ultralytics() || (!clues.hub.type.empty() && clues.hub_doubt.empty());
  // Of sound or tokens. No training drives a logit so far.
  constexpr float kLogitMax = 200;
  const bool is_named = has_labels || is_declared || (declared != nullptr && declared->is_named({"logit", "class", "score"}));
  if (!is_named && !clues.picture && std::ranges::any_of(output.values, [](float value) { return value > kLogitMax; }))
    return raw_outputs(kNumericModel, "the numbers are too large for logits: name them under `values`");
  OutputGuess made{.what = fmt::format("a classifier of {}", counted(classes)), .classes = classes};
  // Logits do not show whether one class excludes the others.
  made.is_sure = are_scores ? adds_up || is_activated : is_declared;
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
  // Any number of independent classes may apply at once, so their score selects them.
  if (const bool are_independent = are_scores ? !adds_up || maker == "Sigmoid" : clues.hub.is_multi_label;
      are_independent && classes > kClassesShown) {
    best.k = static_cast<std::uint32_t>(std::min<std::int64_t>(limits::kTopkMax, classes));
    best.score = kIndependentScoreMin;
  }
  made.section.steps.push_back(best);
  if (are_scores)
    made.why = adds_up ? "the output is probabilities that add up to 1" : "the output is an independent score for each class";
  else if (clues.hub.is_multi_label)
    made.why = "the output is logits, and config.json says that several classes may apply";
  else
    made.why = made.is_sure ? "the output is logits (values before a softmax)"
                            : "the output is logits; where several classes may apply at once, write `sigmoid` for `softmax`";
  if (clues.takes_readings && maker == "Sigmoid" && !is_named) {
    made.is_sure = false;
    made.notes.emplace_back(
        "only a final sigmoid suggests classes: for a forecast of scaled readings, delete the `output` section");
  }
  if (clues.hub.is_regression) {
    made.is_sure = false;
    made.why = "config.json declares a regression: delete the output section to get its values instead of classes";
  }
  if (clues.outputs.size() > 1) made.section.tensors = {output.spec.name};
  return account_for_outputs(std::move(made), clues);
}

bool is_map(const Numbers& output) { return output.rank() == 4 && output.dim(0) > 4 && output.dim(1) > 4; }

// Without an axis of channels, a map has the rank of a detector's rows.
bool is_flat_map(const Numbers& output, const Clues& clues, std::uint32_t width, std::uint32_t height) {
  if (!clues.picture || output.rank() != 3) return false;
  return (output.dim(0) == width && output.dim(1) == height) || clues.metadata("task") == "semantic" ||
         clues.metadata("task") == "depth";
}

OutputGuess raw_map(const std::vector<Numbers>& outputs) {
  OutputGuess map = raw_outputs("a model with values for each pixel",
                                fmt::format("no step reads masks, depth maps or heat maps ({})", shapes_of(outputs)));
  map.is_unknown = true;
  return map;
}

OutputGuess map_of(const Numbers& output, const std::vector<Numbers>& outputs, const Clues& clues, std::uint32_t height) {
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
  // A coarser grid, or one of several outputs, may be a detector's head before decoding.
  return output.dim(1) * 8 < height || outputs.size() > 1 ? unknown_layout(outputs, clues) : raw_map(outputs);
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
                  "with the step `ctc` (docs/guides/models.md)",
                  printable(clues.file), clues.metadata("character").empty() ? " and with its --characters" : "")};
}

Result<OutputGuess> guess_output(const std::vector<Tensor>& outputs, const Clues& clues, std::uint32_t width,
                                 std::uint32_t height, const ShiftedRun& shifted) {
  const TrialOutputs trial{numbers_of(outputs), clues, width, height, shifted};
  const std::vector<Numbers>& numbers = trial.outputs;
  // Only the metadata tells an angle from the score of one more class.
  if (clues.metadata("task") == "obb" && std::ranges::count(numbers, std::size_t{3}, &Numbers::rank) > 0)
    return not_read(clues, "oriented boxes, which no step of the output section reads");
  if (!numbers.empty() &&
      std::ranges::all_of(numbers, [&](const Numbers& one) { return is_flat_map(one, clues, width, height); }))
    return raw_map(numbers);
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
  // A softmax over all values of a row leaves no coordinates in it.
  if (numbers.size() == 1 && clues.outputs.size() == 1 && clues.outputs.front().maker == "Softmax") has_boxes = false;
  const Recognition boxes = has_boxes ? recognise_detector(outputs, trial) : Recognition();
  if (boxes.detector) return *boxes.detector;
  if (!boxes.objection.empty()) {
    OutputGuess unknown = unknown_layout(numbers, clues);
    unknown.notes.push_back(
        fmt::format("the outputs resemble known boxes, but {}. `tideline init` with --input and a photo of "
                    "something that the model detects gives the most evidence",
                    boxes.objection));
    return unknown;
  }
  const auto is_of_candidates = [&](const Numbers& output) {
    return classes_in(output) > 0 && scores_candidates(output, numbers, clues);
  };
  if (best && numbers[*best].values.size() != clues.labels.size() && std::ranges::any_of(numbers, is_of_candidates)) best.reset();
  if (!best && std::ranges::all_of(numbers, [&](const Numbers& output) { return has_features(output, clues); }))
    return embedding(shapes_of(numbers));
  if (!best && numbers.size() == 1 && has_characters(numbers.front(), clues)) return reads_text(clues);
  // Beside other outputs a row of numbers may be the scores of boxes.
  const bool may_be_boxes = (!best || numbers.size() > 1) && !std::ranges::all_of(numbers, is_map);
  if (may_be_boxes && boxes.best_fit != BoxFit::kRefused) {
    if (!clues.unknown_inputs.empty()) return unknown_layout(numbers, clues);
    if (boxes.best_fit == BoxFit::kNoEvidence) return needs_a_photo(clues, numbers);
    if (!best)
      return not_read(clues, fmt::format("{}, for which every known format gives boxes outside the image or in its corner",
                                         shapes_of(numbers)));
  }
  if (best) return classes_of(numbers, *best, classes_in(numbers[*best]), clues);
  if (std::count_if(numbers.begin(), numbers.end(), is_map) == 1)
    for (const Numbers& output : numbers)
      if (is_map(output)) return map_of(output, numbers, clues, height);
  if (boxes.classes_despite_labels > 0 && clues.has_own_labels)
    return Error{
        ErrorCode::kUnsupported,
        fmt::format("{} outputs boxes of {} ({}), but {} has {} names: export it again with the names of its classes, or "
                    "describe it by hand (docs/guides/models.md#other-layouts)",
                    printable(clues.file), counted(boxes.classes_despite_labels), shapes_of(numbers), clues.labels_from,
                    clues.labels.size())};
  // Its preprocessing depends on the task.
  if (clues.is_ultralytics() && clues.metadata("task") != "semantic" && clues.metadata("task") != "depth")
    return not_read(clues, fmt::format("{}, which matches no known format of boxes or classes", shapes_of(numbers)));
  return unknown_layout(numbers, clues);
}

}  // namespace tideline
