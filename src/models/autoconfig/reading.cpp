#include "models/autoconfig/reading.h"

#include <algorithm>
#include <map>
#include <optional>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "core/base/text.h"
#include "core/platform/command_folder.h"
#include "models/autoconfig/aspect_ratio.h"
#include "models/autoconfig/clues.h"
#include "models/autoconfig/first_run.h"
#include "models/autoconfig/known_inputs.h"
#include "models/autoconfig/known_labels.h"
#include "models/autoconfig/label_guess.h"
#include "models/autoconfig/output_guess.h"
#include "models/autoconfig/preparation.h"
#include "models/autoconfig/signal_guess.h"
#include "models/output/score_margin.h"
#include "models/stated/stated_input.h"

namespace tideline {
namespace {

using Size = std::array<std::uint32_t, 2>;  // width, height

// PaddleOCR's own numbers for whole pages.
constexpr FollowSize kTextPicture{.shortest = 736, .multiple = 32, .longest = 1600};

// Empty where no output has this type, or all have.
std::vector<std::string> outputs_without(const Model& model, DType dtype) {
  std::vector<std::string> names;
  for (const TensorId id : model.graph().outputs)
    if (const TensorSpec& spec = model.graph().tensor(id).spec; spec.dtype != dtype) names.push_back(spec.name);
  if (names.size() == model.graph().outputs.size()) names.clear();
  return names;
}

bool has_steps(const Reading& reading) { return reading.config.output && !reading.config.output->steps.empty(); }

// Of a camera's usual frame, where sizes follow the picture.
Size usual_size(const FollowSize& follow) {
  const auto [width, height] = InputSection{.follow = follow}.size_for(4, 3);
  return {width, height};
}

// The likeliest first; a model whose file leaves its sizes open may still work with one alone.
std::vector<Size> sizes_to_try(const Clues& clues, bool is_classifier) {
  std::vector<Size> sizes;
  const auto add = [&](Size size) {
    if (clues.width != 0) size[0] = clues.width;
    if (clues.height != 0) size[1] = clues.height;
    if (std::find(sizes.begin(), sizes.end(), size) == sizes.end()) sizes.push_back(size);
  };
  if (clues.width != 0 && clues.height != 0) return {{clues.width, clues.height}};
  if (const auto said = stated_size(clues.facts.metadata)) add(*said);
  if (clues.hub.preparation && clues.hub.preparation->follow) add(usual_size(*clues.hub.preparation->follow));
  if (clues.hub.preparation && clues.hub.preparation->size) add(*clues.hub.preparation->size);
  if (clues.says("ppocr") && clues.says("cls")) add({192, 48});
  for (const std::uint32_t side :
       is_classifier ? std::array{224U, 256U, 299U, 384U, 128U, 640U} : std::array{640U, 512U, 416U, 320U, 300U, 224U})
    add({side, side});
  return sizes;
}

// Integer inputs [batch, length] of any length, as language models have them.
bool takes_tokens(const Graph& graph) {
  return !graph.inputs.empty() && std::ranges::all_of(graph.inputs, [&](TensorId id) {
    const TensorSpec& spec = graph.tensor(id).spec;
    return (spec.dtype == DType::kInt64 || spec.dtype == DType::kInt32) && spec.shape.size() == 2 && spec.shape[1] == kUnknownDim;
  });
}

bool answers_one_row(const Clues& clues) {
  if (clues.outputs.size() != 1) return false;
  const TensorSpec& spec = clues.outputs.front().spec;
  return has_rank(spec.shape) && spec.shape.size() == 2 && !(clues.selects_rows && clues.has_open_rows(spec.name));
}

std::vector<ConstantSection> known_constants(const Clues& clues, const Size& size) {
  std::vector<ConstantSection> constants;
  for (const TensorSpec& input : clues.known_inputs) constants.push_back(*known_constant(input, size[0], size[1]));
  return constants;
}

void describe_first_input(const Graph& graph, Clues& clues) {
  if (graph.inputs.empty()) return;
  const std::vector<std::int64_t>& shape = graph.tensor(graph.inputs.front()).spec.shape;
  clues.has_time_axis = shape.size() > 2;
  const auto is_narrower_layer = [&](const GraphTensor& weight) {
    if (weight.weight_elements == 0 || weight.spec.shape.size() != 2) return false;
    const std::int64_t width = std::ranges::min(weight.spec.shape);
    return width > 1 && width < shape.back();
  };
  if (!shape.empty() && std::ranges::any_of(graph.tensors, is_narrower_layer)) clues.compressed_width = shape.back();
}

class Reader {
 public:
  Reader(const std::string& path, const ReadingOptions& options, const CancelToken& cancel)
      : path_(path), given_(options), cancel_(cancel) {}

  Result<Reading> read() {
    ModelOptions options{.shapes = given_.shapes};
    TIDELINE_TRY(Model model, Model::load(path_, options));
    options.outputs = left_outputs_ = outputs_without(model, DType::kString);
    tensor_outputs_ = outputs_without(model, DType::kUndefined);
    TIDELINE_TRY(engine_, make_engine({.threads = given_.threads}));
    const HubFiles hub = read_hub_files(path_);
    auto reading = read_with(model, options, hub);
    // Labels of another model make a detector's outputs look unknown.
    const bool may_misfit = reading ? is_unknown_ && !hub.labels.empty() : reading.error().code == ErrorCode::kUnsupported;
    if (!may_misfit || clues_.hub.names().empty()) return reading;
    // A folder may hold several models and the files of one.
    auto alone = read_with(model, options, {});
    if (reading && !(alone && has_steps(*alone))) return reading;
    if (!alone) return alone;
    alone->notes.push_back(foreign_files_note(hub, "the model's outputs do not fit"));
    return alone;
  }

 private:
  Result<Reading> read_with(const Model& model, const ModelOptions& options, HubFiles hub) {
    clues_ = gather_clues(model, path_, std::move(hub));
    clues_.words += " " + given_.family;
    if (given_.needs_fixed_size) clues_.follow.reset();
    reading_ = {.model = clues_.file, .notes = clues_.notes};
    // Paddle's layout detectors and classifiers list their classes under the same key.
    if (clues_.picture && clues_.outputs.size() == 1 && clues_.outputs.front().spec.shape.size() == 3 &&
        !clues_.metadata("character").empty())
      return reads_text(clues_);
    if (given_.aspect_ratio > 0 && !has_dynamic_size())
      return Error{ErrorCode::kInvalidArgument,
                   fmt::format("--aspect needs an image input with dynamic width and height, but the inputs of {} are {}",
                               printable(clues_.file), inputs_of(model))};
    // One array is a sample only of a model with one input.
    if (takes_tokens(model.graph()) && given_.shapes.empty() && (given_.photo.empty() || model.graph().inputs.size() > 1))
      return read_token_model(model, options);
    if (clues_.hub.blank && !clues_.picture && given_.photo.empty() && given_.shapes.empty() && model.has_open_shapes())
      return Error{ErrorCode::kInvalidArgument,
                   fmt::format("config.json declares {} a speech recogniser: give a recording, as in --input clip.wav",
                               printable(clues_.file))};
    // An array may hold a greyscale image.
    const SampleKind kind = sample_kind(given_.photo);
    const bool takes_images = clues_.picture && (kind == SampleKind::kImage || kind == SampleKind::kArray);
    clues_.takes_readings = !takes_images && kind != SampleKind::kSound && !takes_tokens(model.graph());
    describe_first_input(model.graph(), clues_);
    if (kind != SampleKind::kImage) return read_signal_model(model, options);
    return clues_.picture ? read_picture_model(model, options) : read_array_model(model, options);
  }

  Result<Reading> read_picture_model(const Model& first, ModelOptions options) {
    // As for `constants`, open dimensions of further inputs are 1.
    for (const TensorId id : first.graph().inputs)
      if (TensorSpec spec = first.graph().tensor(id).spec;
          spec.name != clues_.picture->name && has_rank(spec.shape) && !spec.shape.empty()) {
        std::replace(spec.shape.begin(), is_known_input(spec) ? spec.shape.end() : spec.shape.begin() + 1, kUnknownDim,
                     std::int64_t{1});
        options.shapes.try_emplace(spec.name, spec.shape);
      }
    const bool is_classifier = answers_one_row(clues_) || std::ranges::all_of(clues_.outputs, &DeclaredOutput::has_features);
    // A detector has to see the whole photo to find what is on it.
    const OutputGuess detector{.finds_boxes = true};
    std::optional<Error> why;
    for (const Size& size : sizes_to_try(clues_, is_classifier)) {
      if (clues_.follow && size != usual_size(*clues_.follow)) clues_.follow.reset();
      options.input = guess_preparation(clues_, size[0], size[1], is_classifier ? nullptr : &detector).input;
      auto outputs = run(options);
      if (outputs && given_.aspect_ratio > 0) return settle_with_aspect_ratio(options, size);
      if (outputs) {
        const Reading unsettled = reading_;
        TIDELINE_TRY(Reading reading, settle(*outputs, size));
        reading_ = unsettled;
        return without_padding(options, size, std::move(reading));
      }
      if (outputs.error().code == ErrorCode::kCancelled) return std::move(outputs).error();
      if (!why) why = std::move(outputs).error();
    }
    return std::move(*why);
  }

  bool has_dynamic_size() const { return clues_.picture && clues_.width == 0 && clues_.height == 0; }

  struct Trial {
    Size size;
    std::vector<Tensor> outputs;
  };

  // At the first size with this aspect ratio that the model accepts.
  Result<Trial> run_with_aspect_ratio(ModelOptions options, const Size& usual, double aspect_ratio) {
    std::optional<Error> why;
    for (const Size& size : sizes_with_aspect_ratio(usual, aspect_ratio)) {
      options.input->width = size[0];
      options.input->height = size[1];
      auto outputs = run(options);
      if (outputs) return Trial{size, std::move(*outputs)};
      if (outputs.error().code == ErrorCode::kCancelled) return std::move(outputs).error();
      if (!why)
        why = with_context(std::move(outputs).error(), fmt::format("--aspect: the model fails at {} x {}", size[0], size[1]));
    }
    return std::move(*why);
  }

  Result<Reading> settle_with_aspect_ratio(const ModelOptions& options, const Size& usual) {
    TIDELINE_TRY(const Trial trial, run_with_aspect_ratio(options, usual, given_.aspect_ratio));
    TIDELINE_TRY(Reading reading, settle(trial.outputs, trial.size));
    if (reading.config.input->follow)
      return Error{ErrorCode::kInvalidArgument, "--aspect: the input size of this model already follows each image"};
    for (Remark& remark : reading.remarks)
      if (remark.setting == "size") remark.why = fmt::format("{} x {}, fitted to --aspect", usual[0], usual[1]);
    return reading;
  }

  // The image keeps its scale in a smaller input. `usual` stays where the model does not pad, or fails at another size.
  Result<Reading> without_padding(const ModelOptions& options, const Size& size, Reading usual) {
    const InputSection& input = *usual.config.input;
    if (!given_.has_photo_shape || given_.photo.empty() || !has_dynamic_size() || input.follow ||
        input.resize != ResizeMode::kLetterbox || !has_steps(usual) || sample_kind(given_.photo) != SampleKind::kImage)
      return usual;
    TIDELINE_TRY(const double aspect_ratio, aspect_ratio_of(given_.photo));
    const auto trial = run_with_aspect_ratio(options, size, aspect_ratio);
    if (!trial && trial.error().code == ErrorCode::kCancelled) return trial.error();
    if (!trial || trial->size[0] * trial->size[1] >= size[0] * size[1] || !given_.has_photo_shape()) return usual;
    Result<Reading> fitted = settle(trial->outputs, trial->size);
    if (!fitted || !has_steps(*fitted)) return usual;
    for (Remark& remark : fitted->remarks)
      if (remark.setting == "size")
        remark.why =
            fmt::format("{} x {}, fitted to the image. For images of all shapes, use `init --aspect 1:1`", size[0], size[1]);
    return fitted;
  }

  // Inputs without a value get synthetic ones: the outputs only show a layout, and are never reported.
  Result<std::vector<Tensor>> run(const ModelOptions& options, std::vector<Tensor> inputs = {}) {
    TIDELINE_TRY(const Model model, Model::load(path_, options));
    if (options.input) {
      TIDELINE_TRY(inputs, constant_inputs(model, known_constants(clues_, {options.input->width, options.input->height})));
      TIDELINE_TRY(Tensor picture, prepared_picture(*options.input, given_.photo));
      picture.spec.name = options.input->tensor;
      inputs.push_back(std::move(picture));
    }
    last_options_ = options;
    last_inputs_ = std::move(inputs);
    return run_once(*engine_, model, last_inputs_, cancel_);
  }

  // The last run again, with each row of its image rotated to the right. REQUIRES: that run had an image.
  Result<std::vector<Tensor>> run_shifted(std::uint32_t pixels) const {
    std::vector<Tensor> inputs;
    inputs.reserve(last_inputs_.size());
    for (const Tensor& input : last_inputs_) inputs.push_back({input.spec, Buffer::copy_of(input.data.span())});
    const InputSection& section = *last_options_.input;
    Tensor& image = inputs.back();
    const std::size_t pixel_bytes =
        element_bytes(image.spec.dtype) * (section.layout == ImageLayout::kNhwc ? section.channel_count() : 1);
    const std::size_t row_bytes = pixel_bytes * section.width;
    for (std::size_t at = 0; at + row_bytes <= image.data.size(); at += row_bytes) {
      std::byte* const row = image.data.data() + at;
      std::rotate(row, row + row_bytes - pixel_bytes * pixels, row + row_bytes);
    }
    TIDELINE_TRY(const Model model, Model::load(path_, last_options_));
    return run_once(*engine_, model, inputs, cancel_);
  }

  // Of the last run, as a one-hot row. Fails if it is none of the classes that the file lists.
  Result<Tensor> run_for_label() {
    ModelOptions options = last_options_;
    options.outputs = {clues_.label->output};
    TIDELINE_TRY(Model model, Model::load(path_, options));
    TIDELINE_CHECK_OK(rank_by_own_label(model, {{.kind = OutputKind::kArgmax}}));
    TIDELINE_TRY(std::vector<Tensor> outputs, run_once(*engine_, model, last_inputs_, cancel_));
    return std::move(outputs.front());
  }

  // `outputs`: of the last run. A model's own label comes before what its numbers look like; a detector's is that of each box.
  Result<OutputGuess> guess_result(const std::vector<Tensor>& outputs, const Size& size = {}) {
    std::map<std::uint32_t, std::vector<Tensor>> shifted_outputs;
    const auto shifted = [&](std::uint32_t pixels) -> const std::vector<Tensor>& {
      if (const auto known = shifted_outputs.find(pixels); known != shifted_outputs.end()) return known->second;
      auto again = run_shifted(pixels);
      return shifted_outputs[pixels] = again ? std::move(*again) : std::vector<Tensor>();
    };
    auto guess = guess_output(outputs, clues_, size[0], size[1], last_options_.input ? ShiftedRun(shifted) : ShiftedRun());
    if (!clues_.label || (clues_.picture && (!guess || guess->finds_boxes))) return guess;
    const auto label = run_for_label();
    if (label) return guess_by_label(outputs, *label, clues_);
    if (label.error().code == ErrorCode::kCancelled) return label.error();
    return raw_outputs("a classifier", fmt::format("the label '{}' could not be matched with the classes in the file",
                                                   printable(clues_.label->output)));
  }

  Result<Reading> settle(const std::vector<Tensor>& outputs, const Size& size) {
    TIDELINE_TRY(OutputGuess guess, guess_result(outputs, size));
    const HubFiles& hub = clues_.hub;
    if (guess.finds_boxes && hub.preparation && hub.preparation->resize == ResizeMode::kCrop)
      return Error{ErrorCode::kUnsupported, fmt::format("{} is a detector, but {} crops images as for a classifier",
                                                        printable(clues_.file), hub.preparation->file)};
    if (!hub.labels.empty() && guess.classes > 0 && std::cmp_not_equal(guess.classes, hub.labels.size())) {
      clues_.hub_doubt = fmt::format("config.json has {} labels and the model {} classes", hub.labels.size(), guess.classes);
      TIDELINE_TRY(guess, guess_result(outputs, size));
    }
    // A centre crop would hide a part of the image from a model that may be a detector.
    const OutputGuess detector{.finds_boxes = true};
    const OutputGuess* const prepared_for = guess.is_unknown ? &detector : &guess;
    Preparation prepared = guess_preparation(clues_, size[0], size[1], prepared_for);
    OutputStep no_step;
    OutputStep& step = guess.section.steps.empty() ? no_step : guess.section.steps.front();
    std::optional<FollowSize> follow = clues_.follow;
    if (step.kind == OutputKind::kTextBoxes && clues_.width == 0 && clues_.height == 0) follow = kTextPicture;
    // Grids and priors are of one size.
    if (follow && (step.is_relative || step.size[0] == 0)) {
      const auto let_follow = [&](InputSection& input) {
        input.width = input.height = 0;
        input.follow = follow;
        input.crop.reset();
        input.crop_rounding = CropRounding::kDown;
      };
      let_follow(prepared.input);
      for (OtherWay& way : prepared.others) let_follow(way.input);
      if (step.is_relative) step.size = {follow->shortest, follow->shortest};
    } else if (follow) {
      clues_.follow.reset();
      prepared = guess_preparation(clues_, size[0], size[1], prepared_for);
    }
    reading_.config.input = std::move(prepared.input);
    reading_.remarks = std::move(prepared.remarks);
    reading_.others = std::move(prepared.others);
    reading_.guesses_normalisation = prepared.guesses_normalisation;
    if (given_.shapes.contains(clues_.picture->name))
      for (Remark& remark : reading_.remarks)
        if (remark.setting == "size") remark.why = "given with --shape";
    set_constants(size, guess);
    return take(std::move(guess));
  }

  void set_constants(const Size& size, const OutputGuess& guess) {
    for (const TensorSpec& input : clues_.unknown_inputs) reading_.missing_inputs.push_back(input.name);
    for (ConstantSection& constant : known_constants(clues_, size)) {
      // In other models than detectors, a size or a scale may mean something else.
      if (guess.finds_boxes || constant.input == "pixel_mask")
        reading_.config.constants.push_back(std::move(constant));
      else
        reading_.missing_inputs.push_back(constant.input);
    }
    if (!reading_.config.constants.empty())
      reading_.remarks.push_back({"constants", guess.is_sure ? Certainty::kSure : Certainty::kGuessed,
                                  "these inputs describe the resized image; change them together with `size`", ""});
  }

  // Rows, as scikit-learn's models take them. The trial has one; the file leaves their number open.
  Result<Reading> read_array_model(const Model& first, ModelOptions options) {
    for (const TensorId id : first.graph().inputs) {
      const TensorSpec& spec = first.graph().tensor(id).spec;
      if (!has_rank(spec.shape) || std::find(spec.shape.begin(), spec.shape.end(), kUnknownDim) == spec.shape.end()) continue;
      std::vector<std::int64_t> shape = spec.shape;
      if (shape.front() == kUnknownDim) shape.front() = 1;
      if (std::find(shape.begin(), shape.end(), kUnknownDim) != shape.end()) continue;
      options.shapes[spec.name] = std::move(shape);
    }
    if (!given_.photo.empty())
      return Error{ErrorCode::kUnsupported,
                   fmt::format("{} has no image input: its inputs are {}", printable(clues_.file), inputs_of(first))};
    TIDELINE_TRY(const std::vector<Tensor> outputs, run(options));
    TIDELINE_TRY(OutputGuess guess, guess_result(outputs));
    return take(std::move(guess));
  }

  // Writes no shapes, so that sentences keep their own lengths.
  Result<Reading> read_token_model(const Model& first, ModelOptions options) {
    if (!given_.photo.empty())
      return Error{ErrorCode::kUnsupported,
                   fmt::format("{} takes tokens ({}), which one file cannot hold: run `tideline init` without --input",
                               printable(clues_.file), inputs_of(first))};
    // Differs from the number of labels, so that a score for each token is not taken for one of each class.
    const std::int64_t length = clues_.labels.size() == 11 ? 13 : 11;
    for (const TensorId id : first.graph().inputs) {
      const TensorSpec& spec = first.graph().tensor(id).spec;
      options.shapes[spec.name] = {std::max<std::int64_t>(1, spec.shape[0]), length};
    }
    TIDELINE_TRY(const std::vector<Tensor> outputs, run(options));
    if (auto guess = guess_result(outputs); guess && guess->classes > 0 && (clues_.label || guess->classes != length))
      return take(std::move(*guess));
    reading_.what = "a language model with numeric results";
    reading_.notes.emplace_back("results are the model's outputs as they are, so it also runs without a model.yaml");
    return std::move(reading_);
  }

  // With a sample that is no image. Outputs that are neither classes nor boxes stay as they are.
  Result<Reading> read_signal_model(const Model& first, ModelOptions options) {
    if (clues_.picture && clues_.channels == 3 && clues_.is_layout_sure)
      return Error{ErrorCode::kInvalidArgument, fmt::format("{} takes images: give a photo as --input", printable(clues_.file))};
    clues_.picture.reset();
    TIDELINE_TRY(TrialInputs trial, guess_signal(first.graph(), clues_, given_.photo, reading_));
    options.shapes = std::move(trial.shapes);
    if (!reading_.config.signal) TIDELINE_CHECK_OK(fix_required_sizes(first.graph(), options, trial.values.front().spec));
    TIDELINE_TRY(std::vector<Tensor> outputs, run(options, std::move(trial.values)));
    // The other inputs of a table's classifier are columns, which may have the shape of its score.
    if (!clues_.label || clues_.label->is_index) guess_state(trial.others, outputs, reading_);
    std::erase_if(clues_.outputs, [&](const DeclaredOutput& output) {
      return std::ranges::count(reading_.config.state, output.spec.name, &StateSection::output) > 0;
    });
    if (auto transcript = guess_transcript(outputs, clues_, reading_)) return take(std::move(*transcript));
    if (auto guess = guess_result(outputs); guess && !guess->finds_boxes && !guess->is_unknown) return take(std::move(*guess));
    return take({.what = "a model with numeric results",
                 .notes = {"results are the model's outputs as they are: name their numbers under `values`"}});
  }

  // Open dimensions stay open, except where the file does not declare a size that the model needs: it then fails with sizes
  // other than the sample's.
  Status fix_required_sizes(const Graph& graph, ModelOptions options, const TensorSpec& sample) {
    const auto input = std::ranges::find_if(graph.inputs, [&](TensorId id) { return graph.tensor(id).spec.name == sample.name; });
    if (input == graph.inputs.end() || given_.shapes.contains(sample.name)) return {};
    const std::vector<std::int64_t>& declared = graph.tensor(*input).spec.shape;
    std::vector<std::int64_t> fixed = sample.shape;
    if (has_rank(declared)) {
      std::vector<std::int64_t>& other = options.shapes[sample.name];
      for (std::size_t i = 1; i < other.size(); ++i) other[i] *= declared[i] == kUnknownDim ? 2 : 1;
      if (other == sample.shape) return {};
      const auto outputs = run(options);
      if (outputs) return {};
      if (outputs.error().code == ErrorCode::kCancelled) return outputs.error();
    }
    if (fixed.size() > 1 && declared.front() < 0) fixed.front() = kUnknownDim;
    reading_.config.shapes.push_back({sample.name, DType::kUndefined, std::move(fixed)});
    return {};
  }

  static std::string inputs_of(const Model& model) {
    std::vector<std::string> inputs;
    for (const TensorId id : model.graph().inputs)
      inputs.push_back(printable(describe(model.graph().tensor(id).spec)) + " '" + printable(model.graph().tensor(id).spec.name) +
                       "'");
    return fmt::format("{}", fmt::join(inputs, ", "));
  }

  void add_given_shapes() {
    for (const auto& [name, shape] : given_.shapes)
      if (!clues_.picture || name != clues_.picture->name) reading_.config.shapes.push_back({name, DType::kUndefined, shape});
    if (!reading_.config.shapes.empty())
      reading_.remarks.push_back(
          {"shapes", Certainty::kSure, "given with --shape, or sizes of the sample that the model needs", ""});
  }

  Result<Reading> take(OutputGuess guess) {
    add_given_shapes();
    for (const std::string& name : reading_.missing_inputs)
      reading_.notes.push_back(
          fmt::format("the model also takes '{0}', and runs on real data only with a value for it: write "
                      "`constants: {{{0}: VALUE}}`, or give `run` --input {0}=FILE.npy",
                      printable(name)));
    reading_.what = std::move(guess.what);
    is_unknown_ = guess.is_unknown;
    if (guess.section.steps.empty()) return keep_outputs_raw(guess);
    if (guess.section.tensors.empty()) guess.section.tensors = left_outputs_;
    if (clues_.is_ultralytics()) {
      const std::string maker = printable(clues_.metadata("description"), 80);
      reading_.what +=
          maker.empty() ? ", as Ultralytics exports it" : fmt::format(" ({})", maker.substr(0, maker.find_last_not_of(' ') + 1));
    }
    if (!guess.section.tensors.empty())
      reading_.remarks.push_back({"tensors", Certainty::kSure, "the outputs that are read, in this order", ""});
    reading_.remarks.push_back({"steps", guess.is_sure ? Certainty::kSure : Certainty::kGuessed, std::move(guess.why),
                                guess.is_sure ? "" : "check the result on a photo of your own"});
    set_labels(guess);
    TIDELINE_CHECK_OK(set_known_labels(guess));
    reading_.config.output = std::move(guess.section);
    if (has_steps(reading_))
      for (OutputStep& step : reading_.config.output->steps)
        if (step.kind == OutputKind::kBoxes) step.score_margin = kUsualScoreMargin;
    reading_.notes.insert(reading_.notes.end(), guess.notes.begin(), guess.notes.end());
    return std::move(reading_);
  }

  Reading keep_outputs_raw(const OutputGuess& guess) {
    reading_.notes.insert(reading_.notes.end(), guess.notes.begin(), guess.notes.end());
    if (!tensor_outputs_.empty() && reading_.config.state.empty()) {
      reading_.config.output = OutputSection{.tensors = tensor_outputs_};
      reading_.remarks.push_back({"tensors", Certainty::kSure, "the other outputs are sequences or maps", ""});
    }
    return std::move(reading_);
  }

  void set_labels(OutputGuess& guess) {
    if (guess.section.steps.front().kind == OutputKind::kTextBoxes) return;
    if (guess.section.steps.back().kind == OutputKind::kCtc) {
      reading_.remarks.push_back({"labels", Certainty::kSure, "vocab.json beside the model, without the blank", ""});
      return;
    }
    const auto known = static_cast<std::int64_t>(clues_.labels.size());
    if (known > 0 && (guess.classes == 0 || guess.classes == known)) {
      guess.section.labels = clues_.labels;
      // Finished boxes do not show how many classes there are.
      if (clues_.has_own_labels || clues_.hub_doubt.empty())
        reading_.remarks.push_back({"labels", Certainty::kSure, clues_.labels_from, ""});
      else
        reading_.remarks.push_back({"labels", Certainty::kGuessed, clues_.labels_from + ", but " + clues_.hub_doubt,
                                    "check that the files beside the model belong to it"});
      return;
    }
    if (known > 0)
      reading_.notes.push_back(fmt::format("{} has {} labels, and the model {} classes: the labels are left out",
                                           clues_.labels_from, known, guess.classes));
    if (given_.labels.empty())
      reading_.notes.emplace_back(
          "the file has no class names, so classes are numbers: write `labels` in the output section, or run `tideline init` "
          "with "
          "--labels coco, voc or imagenet for a model of that data set");
  }

  Status set_known_labels(OutputGuess& guess) {
    if (given_.labels.empty()) return {};
    const auto refused = [&](std::string_view why) {
      return Error{ErrorCode::kInvalidArgument,
                   fmt::format("--labels {}: {} {}", printable(given_.labels), printable(clues_.file), why)};
    };
    if (!guess.section.labels.empty()) return given_.family.empty() ? refused("names its classes itself") : Status();
    if (guess.section.steps.front().kind == OutputKind::kTextBoxes) return refused("has no classes");
    std::int64_t classes = guess.classes;
    // Finished boxes do not show how many classes there are. These two families keep the gaps in COCO's numbers.
    const bool has_gaps = guess.family == Family::kTorchvision || guess.family == Family::kTensorflow;
    if (classes == 0) classes = given_.labels == "voc" ? 20 : given_.labels == "imagenet" ? 1000 : has_gaps ? 90 : 80;
    guess.section.labels = known_labels(given_.labels, classes);
    if (guess.section.labels.empty()) return refused(fmt::format("has {} classes, which that data set has not", classes));
    reading_.remarks.push_back({"labels", Certainty::kSure, "given with --labels " + given_.labels, ""});
    return {};
  }

  const std::string& path_;
  const ReadingOptions& given_;
  const CancelToken& cancel_;
  Clues clues_;
  std::vector<std::string> left_outputs_;    // where some are texts
  std::vector<std::string> tensor_outputs_;  // where some are no tensors
  std::unique_ptr<Engine> engine_;
  ModelOptions last_options_;
  std::vector<Tensor> last_inputs_;
  bool is_unknown_ = false;  // OutputGuess::is_unknown of the reading
  Reading reading_;
};

}  // namespace

Result<Reading> read_a_model(const std::string& path, const ReadingOptions& options, const CancelToken& cancel) {
  TIDELINE_TRY(Reading reading, Reader(path, options, cancel).read());
  if (!options.labels.empty() && !has_steps(reading))
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("--labels: {} is {}, without classes", printable(reading.model), printable(reading.what))};
  return reading;
}

Status check_normalisation_is_known(const Reading& reading, const std::string& path) {
  if (!reading.guesses_normalisation) return {};
  const auto remark = std::ranges::find(reading.remarks, "mean", &Remark::setting);
  const Error error{ErrorCode::kInvalidArgument,
                    fmt::format("the normalisation of {} is not known, and a wrong one gives wrong results (the guess: {})",
                                printable(reading.model, 200), printable(remark->why, 400))};
  const std::string command = "tideline init " + shell_word(printable(path, 400));
  return with_fix(error,
                  has_steps(reading)
                      ? fmt::format("run `{0} --data DIR` to measure it on a few labelled images, or `{0}` and check `mean` "
                                    "and `std` in the file that it writes",
                                    command)
                      : fmt::format("run `{}`, and check `mean` and `std` in the file that it writes", command));
}

Reading imagenet_classifier(const std::string& file, std::int64_t classes) {
  constexpr std::uint32_t kSide = 224;
  const Clues clues{.picture = TensorSpec{"", DType::kFloat32, {1, 3, kSide, kSide}}, .width = kSide, .height = kSide};
  Reading reading{.model = file, .what = fmt::format("a classifier of {} classes", classes)};
  reading.config.input = guess_preparation(clues, kSide, kSide, nullptr).input;
  reading.config.output =
      OutputSection{.steps = {{.kind = OutputKind::kTopk, .k = static_cast<std::uint32_t>(std::min(classes, kClassesShown))}}};
  reading.remarks.push_back({"mean", Certainty::kSure, "as for the ImageNet weights of torchvision and timm", ""});
  return reading;
}

}  // namespace tideline
