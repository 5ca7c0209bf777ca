#include "models/load/load.h"

#include <algorithm>
#include <charconv>
#include <filesystem>
#include <map>

#include <fmt/ranges.h>

#include "core/base/error_reason.h"
#include "core/base/limits.h"
#include "core/base/text.h"
#include "core/platform/files.h"
#include "core/platform/source.h"
#include "core/tensor/npy.h"
#include "models/engine/probe.h"
#include "models/hub/reference.h"
#include "models/input/input_steps.h"
#include "models/input/picture_batch.h"
#include "models/load/answer_checks.h"
#include "models/load/characters.h"
#include "models/load/configured.h"
#include "models/load/cut_width.h"
#include "models/load/exit_gates.h"
#include "models/load/false_sizes.h"
#include "models/load/fixed_inputs.h"
#include "models/load/inputs.h"
#include "models/load/measured_weights.h"
#include "models/load/multi_view.h"
#include "models/load/open_constants.h"
#include "models/load/raw_inputs.h"
#include "models/load/result_parts.h"
#include "models/load/signal_input.h"
#include "models/load/signal_sample.h"
#include "models/model/file_facts.h"
#include "models/model/graph_hash.h"
#include "models/model/model_config.h"
#include "models/model/open_chain.h"
#include "models/model/own_label.h"
#include "models/model/quantised_groups.h"
#include "models/model/streamed.h"
#include "models/output/labels.h"
#include "models/signal/signal_steps.h"
#include "models/stated/alphabet.h"
#include "models/stated/stated_input.h"

namespace tideline {
namespace {

using Shapes = decltype(Configured::shapes);

Error bad_shape(const std::string& text) {
  return Error{ErrorCode::kInvalidArgument, "--shape is NAME=1,3,224,224 (whole numbers), not " + printable(text)};
}

// Names may hold '=' and ':', so the last '=' separates.
Status parse_shape(const std::string& text, Shapes& shapes) {
  const std::size_t equals = text.rfind('=');
  if (equals == std::string::npos || equals == 0 || equals + 1 == text.size()) return bad_shape(text);
  std::vector<std::int64_t> dims;
  for (const std::string& part : split(text.substr(equals + 1), ',')) {
    if (part == "?") {
      dims.push_back(kUnknownDim);
      continue;
    }
    std::int64_t dim = 0;
    const auto [end, code] = std::from_chars(part.data(), part.data() + part.size(), dim);
    if (code != std::errc() || end != part.data() + part.size() || dim < 0) return bad_shape(text);
    dims.push_back(dim);
  }
  shapes[text.substr(0, equals)] = std::move(dims);
  return {};
}

// The model's input that the section prepares.
Result<const TensorSpec*> image_input(const Model& model, const InputSection& section) {
  const Graph& graph = model.graph();
  for (const TensorId id : graph.inputs) {
    const TensorSpec& spec = graph.tensor(id).spec;
    if (spec.name == section.tensor || (section.tensor.empty() && graph.inputs.size() == 1)) return &spec;
  }
  if (is_multi_view(graph)) return multi_view_refusal();
  return Error{ErrorCode::kInvalidArgument,
               section.tensor.empty()
                   ? "the model has several inputs: name the image's in the input section (tensor: NAME)"
                   : "the input section's tensor " + printable(section.tensor) + " is not an input of the model"};
}

// As many as the section takes, from the first file on, and from the beginning again.
std::vector<std::string> first_batch(const InputSection& section, const std::vector<std::string>& files) {
  std::vector<std::string> batch;
  while (batch.size() < section.batch) batch.push_back(files[batch.size() % files.size()]);
  return batch;
}

struct Sample {
  Buffer file;  // of a batch: packed
  std::uint32_t width = 0;
  std::uint32_t height = 0;
  Bytes pixel_bytes = 0;
};

TensorSpec encoded_spec(std::size_t bytes) { return {"", DType::kUint8, {static_cast<std::int64_t>(bytes)}}; }

// What cut 0 carries of these files: the one, or a batch.
Result<Buffer> read_pictures(const InputSection& section, const std::vector<std::string>& paths) {
  std::vector<std::string> files;
  for (const std::string& path : paths) {
    TIDELINE_TRY(std::string bytes, read_file(path, limits::kImageFileBytesMax));
    files.push_back(std::move(bytes));
  }
  if (section.batch == 1) return Buffer::copy_of(std::as_bytes(std::span(files[0])));
  std::vector<PackedPicture> pictures;
  for (const std::string& file : files) pictures.push_back({.bytes = std::as_bytes(std::span(file))});
  return pack_pictures(pictures);
}

Status check_picture(InputSection section, const std::string& path) {
  TIDELINE_TRY(const std::string bytes, read_file(path, limits::kImageFileBytesMax));
  const TensorSpec spec = encoded_spec(bytes.size());
  section.batch = 1;
  const auto pixels = run_input_step(InputStep::kDecode, section, {&spec, std::as_bytes(std::span(bytes))});
  return pixels ? Status() : with_context(pixels.error(), printable(path, 400));
}

// Of a folder's pictures those that a sample needs: one damaged picture is no reason to refuse the others.
Result<std::vector<std::string>> sound_pictures(const InputSection& section, const std::vector<std::string>& paths) {
  if (paths.size() == 1) return paths;
  std::vector<std::string> sound;
  std::optional<Error> first;
  for (const std::string& path : paths) {
    if (sound.size() == section.batch) break;
    if (Status checked = check_picture(section, path); checked)
      sound.push_back(path);
    else if (!first)
      first = std::move(checked).error();
  }
  if (sound.empty() && first) return std::move(*first);
  return sound;
}

Result<Sample> read_sample(const InputSection& section, const std::vector<std::string>& given) {
  if (given.empty() || given[0].empty()) {
    return Error{ErrorCode::kInvalidArgument, "the input section needs a sample image: give one with --input FILE",
                 ErrorReason::kSampleMissing};
  }
  TIDELINE_TRY(const std::vector<std::string> paths, sound_pictures(section, given));
  Sample sample;
  TIDELINE_TRY(sample.file, read_pictures(section, first_batch(section, paths)));
  const TensorSpec spec = encoded_spec(sample.file.size());
  auto pixels = run_input_step(InputStep::kDecode, section, {&spec, sample.file.span()});
  if (!pixels) return with_context(std::move(pixels).error(), paths[0]);
  sample.pixel_bytes = pixels->data.size();
  if (section.batch > 1) return sample;
  sample.height = static_cast<std::uint32_t>(pixels->spec.shape[0]);
  sample.width = static_cast<std::uint32_t>(pixels->spec.shape[1]);
  return sample;
}

Tensor copy_of(const Tensor& tensor) { return {tensor.spec, Buffer::copy_of(tensor.data.span())}; }

// What the model sees of the picture.
Result<Tensor> picture_value(InputSection section, const Sample& image, DType dtype) {
  if (dtype == DType::kFloat16 || dtype == DType::kUint8) section.dtype = dtype;
  const TensorSpec spec = encoded_spec(image.file.size());
  TIDELINE_TRY(const Tensor pixels, run_input_step(InputStep::kDecode, section, {&spec, image.file.span()}));
  TIDELINE_TRY(const Tensor resized, run_input_step(InputStep::kResize, section, view(pixels)));
  return run_input_step(InputStep::kNormalize, section, view(resized));
}

// A value for each of the model's inputs: what was given, the picture through its steps, numbers from a seed for the rest.
Result<std::vector<Tensor>> probe_inputs(const Model& model, const GivenInputs& given, const std::optional<InputSection>& section,
                                         const std::optional<Sample>& image, std::vector<std::string>& made_up) {
  const bool follows = section && section->follow && image;
  // What has a value needs no numbers, and its sizes may be open.
  std::vector<std::string> known;
  for (const auto& [name, value] : given.values) known.push_back(name);
  if (follows && !given.values.contains(section->tensor)) known.push_back(section->tensor);
  TIDELINE_TRY(std::vector<Tensor> seeded, seeded_inputs(model, 1, known));
  auto next = seeded.begin();
  std::vector<Tensor> values;
  for (const TensorId id : model.graph().inputs) {
    const TensorSpec& spec = model.graph().tensor(id).spec;
    const bool is_picture = section && section->tensor == spec.name && image;
    if (const auto found = given.values.find(spec.name); found != given.values.end()) {
      values.push_back(copy_of(found->second));
    } else if (follows && is_picture) {
      TIDELINE_TRY(Tensor picture, picture_value(*section, *image, spec.dtype));
      values.push_back(std::move(picture));
    } else {
      values.push_back(std::move(*next++));
      if (!is_picture) {
        made_up.push_back(spec.name);
        continue;
      }
      TIDELINE_TRY(Tensor picture, picture_value(*section, *image, spec.dtype));
      // A section that does not fit the input is make_chain's to explain.
      if (picture.spec == spec) values.back() = std::move(picture);
    }
  }
  return values;
}

Result<std::vector<Tensor>> sample_of(const Chain& chain, const std::vector<Tensor>& values, std::optional<Sample> image,
                                      const std::optional<SignalSample>& window) {
  const auto encoded = picture_tensor(chain);
  std::vector<Tensor> sample;
  for (std::size_t i = 0; i < chain.cuts[0].tensors.size(); ++i) {
    const TensorSpec& spec = chain.cuts[0].tensors[i];
    if (encoded == i && image) {
      TensorSpec file_spec = encoded_spec(image->file.size());
      file_spec.name = spec.name;
      sample.push_back({std::move(file_spec), std::move(image->file)});
      continue;
    }
    if (signal_tensor(chain) == i) {
      sample.push_back({spec, Buffer::copy_of(window->request.data.span())});
      continue;
    }
    const auto found = std::find_if(values.begin(), values.end(), [&](const Tensor& t) { return t.spec.name == spec.name; });
    if (found == values.end()) return Error{ErrorCode::kInternal, "no value for the input " + printable(spec.name)};
    sample.push_back(copy_of(*found));
  }
  return sample;
}

// The values that the user gave for inputs with defaults, and the sizes of the others where the model leaves them open. What
// requests differ in stays open, by what they are or by --shape. Beside an image, an input without a value gets the image's
// batch.
Status settle(Model& model, const GivenInputs& given, const Shapes& asked, const std::optional<InputSection>& section) {
  std::map<std::string, std::vector<std::int64_t>> shapes;
  for (const TensorId id : model.graph().inputs) {
    const TensorSpec& spec = model.graph().tensor(id).spec;
    if (!section || spec.name == section->tensor || given.values.contains(spec.name) || asked.contains(spec.name)) continue;
    if (std::ranges::count(spec.shape, kUnknownDim) == 1 && spec.shape.front() == kUnknownDim)
      (shapes[spec.name] = spec.shape).front() = section->batch;
  }
  for (const auto& [name, value] : given.values) {
    const Graph& graph = model.graph();
    const bool has_default = std::any_of(graph.default_inputs.begin(), graph.default_inputs.end(),
                                         [&, &wanted = name](TensorId id) { return graph.tensor(id).spec.name == wanted; });
    if (has_default) {
      TIDELINE_CHECK_OK(model.set_default(value));
    } else {
      const auto open = given.open.find(name);
      std::vector<std::int64_t>& shape = shapes[name] = open != given.open.end() ? open->second : value.spec.shape;
      if (const auto wanted = asked.find(name); wanted != asked.end())
        for (std::size_t d = 0; d < std::min(shape.size(), wanted->second.size()); ++d)
          if (wanted->second[d] == kUnknownDim) shape[d] = kUnknownDim;
    }
  }
  return shapes.empty() ? Status() : model.fix_shapes(shapes);
}

Error with_made_up(Error error, const std::vector<std::string>& made_up) {
  if (error.code != ErrorCode::kCancelled && error.code != ErrorCode::kUnsupported && !made_up.empty())
    error.message += fmt::format(" (synthetic values were used for {}: give real ones with --input NAME=FILE.npy)",
                                 printable(fmt::format("{}", fmt::join(made_up, ", ")), 200));
  return error;
}

// A file that a configuration names lies beside it.
std::string beside(const std::string& config, const std::string& file) {
  return (std::filesystem::path(config).parent_path() / file).string();
}

Status read_labels(const std::string& config, OutputSection& output) {
  if (output.labels_file.empty()) return {};
  const std::string path = beside(config, output.labels_file);
  if (is_recogniser(output.steps)) {
    TIDELINE_TRY(output.labels, read_characters(path));
    return {};
  }
  TIDELINE_TRY(const std::string text, read_file(path, limits::kConfigFileBytesMax));
  TIDELINE_TRY(output.labels, parse_labels(text, printable(path, 400)));
  return {};
}

HubFiles hub_files_of(const ModelArguments& arguments) {
  const std::string& model = arguments.original.empty() ? arguments.model : arguments.original;
  return model.empty() ? HubFiles() : read_hub_files(model);
}

Result<std::string> completed_text(const ModelArguments& arguments, const std::string& yaml, std::string_view onnx) {
  const std::string name(source_name(arguments.config));
  if (onnx.empty() && arguments.model == kStandardInput)
    return Error{ErrorCode::kInvalidArgument, fmt::format("{} has `from_model`: give the model as a file", printable(name, 400))};
  const auto outline = onnx.empty() ? read_outline(arguments.model) : parse_outline(onnx);
  // Loading the model says better what is wrong with it.
  if (!outline) return yaml;
  return with_stated_input(yaml, name, stated_input(*outline, stated_by(*outline, hub_files_of(arguments))));
}

// For callers that do not load the model. Loading decides again, by the weights that it has read, and reports any mistake.
void take_stated_names(const ModelArguments& arguments, Configured& configured) {
  std::error_code ignored;
  if (!configured.output || configured.lists_labels || !has_classes(configured.output->steps) ||
      !std::filesystem::is_regular_file(arguments.model, ignored))
    return;
  const auto outline = read_outline(arguments.model);
  if (!outline) return;
  auto names = class_names_of(*configured.output, stated_by(*outline, hub_files_of(arguments)), kUnknownDim, {});
  if (names) configured.output->labels = std::move(names->labels);
}

ListOrigin origin_of_list(const Model& model, const ModelArguments& arguments, const Configured& configured) {
  // A derived model has the list of its original, with which check_variant() compares it.
  const bool is_for_these =
      !arguments.original.empty() || (configured.weights && configured.lists_labels &&
                                      has_measured_weights(*configured.weights, model.sha256(), arguments.model));
  return {std::string(source_name(arguments.config)), configured.text, model.sha256(), is_for_these};
}

// `own`: the classes of the model's own label.
Result<ClassNames> settle_class_names(const Model& model, const Chain& chain, const ModelArguments& arguments,
                                      const Configured& configured, const std::vector<std::string>& own) {
  if (!configured.output) return ClassNames();
  OutputSection output = *configured.output;
  if (!has_classes(output.steps) || !arguments.needs_labels) return ClassNames{.labels = std::move(output.labels)};
  if (!configured.lists_labels) output.labels.clear();
  const StatedModel stated =
      own.empty() ? stated_by(outline_of(model), hub_files_of(arguments), file_facts(model).classes) : stated_by({}, {}, own);
  if (!arguments.original.empty() && stated.labels.empty()) output.renamed.clear();
  return class_names_of(output, stated, class_count_of(chain), origin_of_list(model, arguments, configured));
}

Status settle_alphabet(const Model& model, const ModelArguments& arguments, Configured& configured) {
  const StatedModel stated{.labels = stated_alphabet(hub_files_of(arguments)), .labels_from = "vocab.json beside the model"};
  TIDELINE_TRY(ClassNames names,
               class_names_of(*configured.output, stated, kUnknownDim, origin_of_list(model, arguments, configured)));
  configured.output->labels = std::move(names.labels);
  return {};
}

Status configure_variants(const ModelArguments& arguments, std::vector<VariantSection> variants, Configured& configured) {
  if (!variants.empty() && arguments.config == kStandardInput)
    return Error{ErrorCode::kInvalidArgument, "the paths of `variants` are relative to model.yaml: give --config as a file"};
  if (arguments.variant.empty()) {
    for (VariantSection& variant : variants) variant.model = beside(arguments.config, variant.model);
    configured.variants = std::move(variants);
    return {};
  }
  const auto own = std::ranges::find(variants, arguments.variant, &VariantSection::name);
  if (own == variants.end())
    return Error{ErrorCode::kNotFound,
                 fmt::format("{} has no variant '{}'", printable(arguments.config, 400), printable(arguments.variant))};
  configured.accuracy = own->accuracy;
  return {};
}

}  // namespace

std::vector<std::string> Configured::exit_names() const {
  std::vector<std::string> names;
  for (const ExitSection& exit : exits) names.push_back(exit.output);
  for (const GateSection& gate : gates)
    if (const auto* exit = std::get_if<ExitGate>(&gate);
        exit && std::find(names.begin(), names.end(), exit->output) == names.end())
      names.push_back(exit->output);
  return names;
}

std::vector<std::string> Configured::fixed_inputs() const {
  std::vector<std::string> names;
  for (const StateSection& entry : state) names.push_back(entry.input);
  for (const ConstantSection& constant : constants) names.push_back(constant.input);
  return names;
}

ModelOptions Configured::model_options() const {
  std::vector<std::string> state_outputs;
  for (const StateSection& entry : state) state_outputs.push_back(entry.output);
  return {.shapes = shapes,
          .input = section,
          .outputs = output ? output->tensors : std::vector<std::string>(),
          .exits = exit_names(),
          .state_outputs = std::move(state_outputs),
          .noise = noise};
}

Result<Configured> configure(const ModelArguments& arguments, std::string_view onnx) {
  Configured configured;
  if (!arguments.config.empty()) {
    TIDELINE_TRY(configured.text, read_source(arguments.config, limits::kYamlFileBytesMax));
    TIDELINE_TRY(ModelConfig config, parse_model_config(configured.text, source_name(arguments.config)));
    if (!taken_from_model(configured.text).empty() && (!onnx.empty() || !arguments.model.empty())) {
      TIDELINE_TRY(configured.text, completed_text(arguments, configured.text, onnx));
      TIDELINE_TRY(config, parse_model_config(configured.text, source_name(arguments.config)));
    }
    configured.weights = config.weights;
    configured.section = std::move(config.input);
    configured.signal = std::move(config.signal);
    configured.state = std::move(config.state);
    configured.constants = std::move(config.constants);
    configured.noise = std::move(config.noise);
    configured.output = std::move(config.output);
    configured.accuracy = config.accuracy;
    configured.exits = std::move(config.exits);
    configured.gates = std::move(config.gates);
    configured.named_values = std::move(config.named_values);
    configured.results = std::move(config.results);
    TIDELINE_CHECK_OK(configure_variants(arguments, std::move(config.variants), configured));
    for (GateSection& gate : configured.gates)
      if (auto* model = std::get_if<ModelGate>(&gate)) {
        if (!hub::is_reference(model->file)) model->file = beside(arguments.config, model->file);
        if (!model->config.empty()) model->config = beside(arguments.config, model->config);
      }
    if (configured.output && arguments.needs_labels) TIDELINE_CHECK_OK(read_labels(arguments.config, *configured.output));
    configured.lists_labels = configured.output && !configured.output->labels.empty();
    if (arguments.needs_labels) take_stated_names(arguments, configured);
    for (TensorSpec& spec : config.shapes) configured.shapes[spec.name] = std::move(spec.shape);
  }
  for (const std::string& shape : arguments.shapes) TIDELINE_CHECK_OK(parse_shape(shape, configured.shapes));
  return configured;
}

namespace {

// As one of the profiles and plans that are at hand has it. Where none fits: as wide as asked, or a single tensor.
Result<Chain> cut_as_known(const Model& model, ChainOptions& options, const ModelArguments& arguments) {
  std::optional<Chain> narrow;
  const std::uint32_t first = arguments.cut_width.value_or(1),
                      last = arguments.cut_width.value_or(chosen_width_max(model, options));
  for (const auto make : {make_chain, make_ungrouped_chain})
    for (options.cut_width = first; options.cut_width <= last; ++options.cut_width) {
      TIDELINE_TRY(Chain chain, make(model.graph(), model.sha256(), options));
      if (is_known_chain(model.graph(), chain, arguments.known_chains)) return chain;
      if (!narrow) narrow = std::move(chain);
    }
  options.cut_width = first;
  return std::move(*narrow);
}

Result<Chain> cut(const Model& model, ChainOptions& options, const ModelArguments& arguments, std::string& note) {
  if (arguments.is_ungrouped) {
    options.cut_width = arguments.cut_width.value_or(1);
    return make_ungrouped_chain(model.graph(), model.sha256(), options);
  }
  if (!arguments.known_chains.empty()) return cut_as_known(model, options, arguments);
  if (!arguments.cut_width) return cut_by_work(model, options, note);
  options.cut_width = *arguments.cut_width;
  return make_chain(model.graph(), model.sha256(), options);
}

constexpr std::string_view kReading = "Reading the model";
constexpr std::size_t kReadingSteps = 3;

enum class ConstantSizes : std::uint8_t { kOfRequest, kOne };

Result<LoadedModel> load(Model model, Configured configured, const ModelArguments& arguments, const Control& control,
                         ConstantSizes constants = ConstantSizes::kOfRequest) {
  if (!taken_from_model(configured.text).empty())
    return Error{ErrorCode::kOverloaded, "the model's file changed while it was read; try again"};
  std::optional<InputSection> section = std::move(configured.section);
  // Reading a large model takes seconds.
  TIDELINE_CHECK_OK(control.check());
  control.report({kReading, 1, kReadingSteps, "running it once"});
  TIDELINE_TRY(std::unique_ptr<Engine> engine, make_engine({.threads = arguments.threads}));
  ChainOptions options{.exits = configured.exit_names()};
  if (configured.output) options.output_steps = configured.output->steps;
  const std::vector<std::string> own_classes = own_class_names(model, options.output_steps);
  TIDELINE_CHECK_OK(rank_by_own_label(model, options.output_steps));
  if (section) {
    TIDELINE_TRY(const TensorSpec* spec, image_input(model, *section));
    section->tensor = spec->name;
  }
  options.state = configured.state;
  for (const ConstantSection& constant : configured.constants) options.constants.push_back(constant.input);
  const std::vector<std::string> fixed = configured.fixed_inputs();
  if (section && std::ranges::count(fixed, section->tensor) > 0)
    return Error{ErrorCode::kInvalidArgument, "the input section's tensor is also listed under `state` or `constants`"};
  if (configured.signal) {
    TIDELINE_TRY(options.signal, fit_to_graph(*configured.signal, model.graph(), fixed));
  }
  TIDELINE_TRY(GivenInputs given, gather_inputs(arguments, model, section ? &*section : nullptr,
                                                options.signal ? &*options.signal : nullptr, fixed));
  // A given value keeps its shape. That is also how a node gets the constants of the client that it profiles for.
  std::vector<std::string> to_size;
  for (const std::string& name : options.constants)
    if (constants == ConstantSizes::kOfRequest && !given.values.contains(name)) to_size.push_back(name);
  TIDELINE_CHECK_OK(add_fixed_inputs(model.graph(), configured, given));
  TIDELINE_CHECK_OK(size_constants(model, configured, to_size, given));
  std::vector<std::string> made_up;
  std::optional<SignalSample> window;
  if (options.signal) {
    if (given.pictures.empty() && !given.picture.empty()) given.pictures = {given.picture};
    TIDELINE_TRY(window, signal_sample(*options.signal, given.pictures));
    options.sample_file_bytes = window->request.data.size();
    options.sample_pixel_bytes = window->decoded_bytes;
    given.values.emplace(options.signal->tensor, std::move(window->prepared));
    if (given.pictures.empty()) made_up.push_back(options.signal->tensor);
  }
  TIDELINE_CHECK_OK(settle(model, given, configured.shapes, section));
  std::optional<Sample> image;
  // Before anything is run: what the model sees has no size yet.
  if (section && section->follow && given.picture.empty() && !given.values.contains(section->tensor))
    return Error{ErrorCode::kInvalidArgument, "the model's sizes depend on the image: give one with --input FILE",
                 ErrorReason::kSampleMissing};
  // An input that is given as .npy replaces the whole section.
  if (section && !given.values.contains(section->tensor)) {
    options.input = section;
    if (arguments.needs_sample || !given.picture.empty()) {
      TIDELINE_TRY(image, read_sample(*section, given.pictures.empty() ? std::vector{given.picture} : given.pictures));
      options.sample_file_bytes = image->file.size();
      options.sample_pixel_bytes = image->pixel_bytes;
      options.sample_width = image->width;
      options.sample_height = image->height;
    }
  }
  TIDELINE_TRY(const std::vector<Tensor> values, probe_inputs(model, given, section, image, made_up));
  if (Status probed = probe_shapes(*engine, model, values, {.cancel = &control.cancel}); !probed)
    return with_made_up(std::move(probed).error(), made_up);
  TIDELINE_CHECK_OK(check_state(model.graph(), configured.state));
  control.report({kReading, 2, kReadingSteps, "finding its cuts"});
  std::string width_note;
  TIDELINE_TRY(Chain chain, cut(model, options, arguments, width_note));
  // Only now, so that blocks and hashes are those that stored plans have.
  TIDELINE_TRY(const bool had_false_sizes, open_false_sizes(*engine, model, values, control.cancel));
  if (had_false_sizes) {
    TIDELINE_TRY(chain, open_chain(model.graph(), std::move(chain)));
  }
  TIDELINE_CHECK_OK(check_defaults_obey_noise(model.graph(), chain, arguments, fixed));
  if (is_recogniser(chain.output_steps) && arguments.needs_labels) {
    TIDELINE_CHECK_OK(settle_alphabet(model, arguments, configured));
    TIDELINE_CHECK_OK(settle_characters(model, chain, configured.output->labels));
  }
  TIDELINE_TRY(ClassNames names, settle_class_names(model, chain, arguments, configured, own_classes));
  TIDELINE_TRY(std::string labels_note, check_labels(chain, names.labels));
  if (labels_note.empty()) labels_note = names.note;
  ModelVersion version = arguments.needs_labels ? version_of(arguments, configured, model.sha256(), names) : ModelVersion();
  TIDELINE_CHECK_OK(check_value_sections(configured.named_values, chain.cuts.back().tensors));
  TIDELINE_TRY(ResultParts result_parts, find_result_parts(model.graph(), chain, configured));
  std::vector<LoadedExit> exits;
  for (const ExitSection& exit : configured.exits) {
    TIDELINE_TRY(Chain exit_chain, make_exit_chain(model.graph(), chain, options, exit.output));
    exits.push_back({.accuracy = exit.accuracy, .chain = std::move(exit_chain)});
  }
  std::vector<LoadedGate> exit_gates;
  for (const GateSection& gate : configured.gates)
    if (const auto* exit = std::get_if<ExitGate>(&gate)) {
      TIDELINE_TRY(Chain exit_chain, make_exit_chain(model.graph(), chain, options, exit->output));
      TIDELINE_TRY(LoadedGate loaded, load_gate(model.graph(), *exit, std::move(exit_chain)));
      exit_gates.push_back(std::move(loaded));
    }
  std::vector<Tensor> sample;
  if (arguments.needs_sample || image || !options.input) {
    TIDELINE_TRY(sample, sample_of(chain, values, std::move(image), window));
  }
  std::vector<LoadedVariant> variants;
  for (const VariantSection& variant : configured.variants) variants.push_back({variant.name, variant.model, variant.accuracy});
  return LoadedModel{std::move(engine),
                     std::move(model),
                     std::move(chain),
                     std::move(sample),
                     std::move(made_up),
                     given.named,
                     std::move(names.labels),
                     configured.accuracy,
                     std::move(exits),
                     std::move(labels_note),
                     std::move(configured.gates),
                     std::move(exit_gates),
                     options.cut_width,
                     std::move(width_note),
                     std::move(variants),
                     arguments.variant,
                     std::move(configured.named_values),
                     std::move(result_parts),
                     std::move(version)};
}

bool fits_known_chains(const LoadedModel& loaded, const std::vector<Sha256>& known) {
  const auto fits = [&](const Chain& chain) { return is_known_chain(loaded.model.graph(), chain, known); };
  return known.empty() || fits(loaded.chain) || std::ranges::any_of(loaded.exits, fits, &LoadedExit::chain);
}

}  // namespace

// In its place the steps put the model's input.
std::optional<std::size_t> picture_tensor(const Chain& chain) {
  if (!chain.input || chain.blocks.empty() || !chain.blocks[0].step) return std::nullopt;
  for (std::size_t i = 0; i < chain.cuts[0].tensors.size(); ++i) {
    if (chain.cuts[0].tensors[i].name != chain.cuts[kInputSteps].tensors[i].name) return i;
  }
  return std::nullopt;
}

Result<Model> read_model(const std::string& path, const ModelOptions& options) {
  if (path != "-") return Model::load(path, options);
  TIDELINE_TRY(const std::string onnx, read_source(path, limits::kModelFileBytesMax));
  return Model::parse(onnx, source_name(path), "", options);
}

std::vector<TensorView> LoadedModel::sample_views() const {
  std::vector<TensorView> views;
  for (const Tensor& tensor : sample) views.push_back(view(tensor));
  return views;
}

Result<LoadedModel> load_model(const ModelArguments& arguments, const Control& control) {
  if (arguments.model == kStandardInput) {
    TIDELINE_TRY(const std::string onnx, read_source(arguments.model, limits::kModelFileBytesMax));
    return load_model_bytes(onnx, source_name(arguments.model), arguments, control);
  }
  TIDELINE_TRY(Configured configured, configure(arguments));
  return load_configured(std::move(configured), arguments, control);
}

Result<LoadedModel> load_configured(Configured configured, const ModelArguments& arguments, const Control& control) {
  control.report({kReading, 0, kReadingSteps, ""});
  TIDELINE_TRY(Model model, read_model(arguments.model, configured.model_options()));
  if (configured.constants.empty() || arguments.model == "-")
    return load(std::move(model), std::move(configured), arguments, control);
  Result<LoadedModel> loaded = load(std::move(model), configured, arguments, control);
  if (loaded && fits_known_chains(*loaded, arguments.known_chains)) return loaded;
  // Stored plans and profiles may have 1 for a constant's open dimensions. They need this, and so does a model that gives
  // one name to unrelated dimensions.
  TIDELINE_CHECK_OK(control.check());
  TIDELINE_TRY(Model again, read_model(arguments.model, configured.model_options()));
  Result<LoadedModel> released = load(std::move(again), std::move(configured), arguments, control, ConstantSizes::kOne);
  if (released && fits_known_chains(*released, arguments.known_chains)) return released;
  return loaded;
}

Result<LoadedModel> load_model_bytes(std::string_view onnx, std::string_view name, const ModelArguments& arguments,
                                     const Control& control) {
  ModelArguments without_file = arguments;
  without_file.model = "-";
  if (arguments.original.empty() && arguments.model != "-") without_file.original = arguments.model;
  TIDELINE_TRY(Configured configured, configure(without_file, onnx));
  control.report({kReading, 0, kReadingSteps, ""});
  TIDELINE_TRY(Model model, Model::parse(onnx, name, "", configured.model_options()));
  return load(std::move(model), std::move(configured), without_file, control);
}

Result<const Chain*> chain_to(const LoadedModel& loaded, const std::string& exit) {
  if (exit.empty()) return &loaded.chain;
  std::vector<std::string_view> names;
  for (const LoadedExit& known : loaded.exits) {
    if (known.chain.exit->output == exit) return &known.chain;
    names.push_back(known.chain.exit->output);
  }
  return Error{ErrorCode::kInvalidArgument,
               fmt::format("the plan takes the exit '{}', {}", printable(exit),
                           names.empty() ? "but no exits are given: name them in the model.yaml of --config"
                                         : fmt::format("but the exits of model.yaml are: {}",
                                                       printable(fmt::format("{}", fmt::join(names, ", ")), 400)))};
}

Status leave_by(LoadedModel& loaded, const std::string& exit) {
  TIDELINE_TRY(const Chain* chain, chain_to(loaded, exit));
  if (chain != &loaded.chain) loaded.chain = *chain;
  return {};
}

std::optional<std::string> width_hint(const LoadedModel& loaded) {
  if (!loaded.width_note.empty()) return loaded.width_note;
  const auto wider = wider_cuts(loaded.model.graph(), loaded.chain, chain_options_of(loaded));
  if (!wider) return std::nullopt;
  return fmt::format("--cut-width {} gives {} blocks instead of {}", wider->width, wider->blocks, loaded.chain.blocks.size());
}

namespace {

// Of a model without an input section: what a request may have for each tensor of cut 0, sizes that stay open among it.
std::vector<TensorSpec> declared_inputs(const LoadedModel& loaded) {
  const Graph& graph = loaded.model.graph();
  std::vector<TensorSpec> specs = loaded.chain.cuts[0].tensors;
  for (TensorSpec& spec : specs)
    for (const TensorId id : graph.inputs)
      if (graph.tensor(id).spec.name == spec.name) spec = graph.tensor(id).spec;
  return specs;
}

// Those that no request has in common.
std::vector<std::size_t> own_inputs(const LoadedModel& loaded) {
  std::vector<std::size_t> own;
  const std::vector<TensorSpec>& specs = loaded.chain.cuts[0].tensors;
  for (std::size_t i = 0; i < specs.size(); ++i)
    if (std::find(loaded.named_inputs.begin(), loaded.named_inputs.end(), specs[i].name) == loaded.named_inputs.end())
      own.push_back(i);
  return own;
}

}  // namespace

std::vector<std::vector<std::string>> requests_of(const LoadedModel& loaded, const std::vector<std::string>& files) {
  const std::size_t batch = picture_tensor(loaded.chain) ? loaded.chain.input->batch : 1;
  std::vector<std::vector<std::string>> requests;
  for (std::size_t first = 0; first < files.size(); first += batch) {
    requests.emplace_back();
    for (std::size_t i = 0; i < batch; ++i) requests.back().push_back(files[(first + i) % files.size()]);
  }
  return requests;
}

Result<std::vector<Tensor>> read_inputs(const LoadedModel& loaded, const std::vector<std::string>& files) {
  const auto encoded = picture_tensor(loaded.chain);
  if (!encoded || loaded.chain.input->batch == 1) return read_input(loaded, files.at(0));
  std::vector<Tensor> tensors;
  for (const Tensor& tensor : loaded.sample) tensors.push_back(copy_of(tensor));
  TIDELINE_TRY(tensors[*encoded].data, read_pictures(*loaded.chain.input, first_batch(*loaded.chain.input, files)));
  tensors[*encoded].spec.shape = {static_cast<std::int64_t>(tensors[*encoded].data.size())};
  return tensors;
}

Result<std::vector<Tensor>> read_input_bytes(const LoadedModel& loaded, std::string_view bytes, const std::string& name) {
  std::vector<Tensor> tensors;
  for (const Tensor& tensor : loaded.sample) tensors.push_back(copy_of(tensor));
  if (const auto encoded = picture_tensor(loaded.chain)) {
    Tensor& image = tensors[*encoded];
    const std::span<const std::byte> file = std::as_bytes(std::span(bytes));
    const std::uint32_t batch = loaded.chain.input->batch;
    image.data = batch == 1 ? Buffer::copy_of(file) : pack_pictures(std::vector<PackedPicture>(batch, {.bytes = file}));
    image.spec.shape = {static_cast<std::int64_t>(image.data.size())};
    return tensors;
  }
  if (const auto signal = signal_tensor(loaded.chain)) {
    TIDELINE_TRY(tensors[*signal], parse_signal_file(*loaded.chain.signal, bytes, name));
    tensors[*signal].spec.name = loaded.sample[*signal].spec.name;
    return tensors;
  }
  const std::vector<std::size_t> own = own_inputs(loaded);
  if (own.size() > 1)
    return Error{ErrorCode::kInvalidArgument, fmt::format("the model has {} inputs: give a folder with one NAME.npy for each, or "
                                                          "--input NAME=FILE",
                                                          tensors.size())};
  if (own.empty()) return tensors;
  TIDELINE_TRY(tensors[own[0]], parse_value(bytes, declared_inputs(loaded)[own[0]], name));
  TIDELINE_CHECK_OK(fit_constants(loaded, tensors));
  return tensors;
}

Result<std::vector<Tensor>> read_input(const LoadedModel& loaded, const std::string& path) {
  if (const auto signal = signal_tensor(loaded.chain)) {
    TIDELINE_TRY(const std::string bytes, read_file(path, limits::kModelFileBytesMax));
    TIDELINE_TRY(std::vector<Tensor> tensors, read_input_bytes(loaded, bytes, path));
    // Here the error can name the file, and nothing has been sent yet.
    const auto checked = run_signal_step(loaded.chain.signal->steps().front(), *loaded.chain.signal, view(tensors[*signal]));
    if (!checked) return with_context(checked.error(), printable(path, 400));
    return tensors;
  }
  const bool is_picture = picture_tensor(loaded.chain).has_value();
  // A folder of NAME.npy is one request. Where it is the only one, load_model has read it.
  if (!is_picture && is_folder(path)) {
    std::vector<Tensor> tensors;
    for (const Tensor& tensor : loaded.sample) tensors.push_back(copy_of(tensor));
    const std::vector<TensorSpec> specs = declared_inputs(loaded);
    for (const std::size_t i : own_inputs(loaded)) {
      const std::string file = find_input_file(path, specs[i].name);
      if (file.empty())
        return Error{ErrorCode::kNotFound,
                     fmt::format("{} has no {}", printable(path, 400), printable(input_file_name(specs[i].name)))};
      TIDELINE_TRY(tensors[i], read_value(file, specs[i]));
    }
    TIDELINE_CHECK_OK(fit_constants(loaded, tensors));
    return tensors;
  }
  if (!is_picture && !is_array_file(path)) return no_array(path);
  TIDELINE_TRY(const std::string bytes, read_file(path, is_picture ? limits::kImageFileBytesMax : limits::kModelFileBytesMax));
  return read_input_bytes(loaded, bytes, path);
}

Result<std::vector<std::string>> input_files(const LoadedModel& loaded, const std::string& path) {
  if (!is_folder(path)) return std::vector<std::string>{path};
  const bool has_steps = loaded.chain.input_cut() > 0;
  const std::vector<std::size_t> own = own_inputs(loaded);
  // A folder of NAME.npy for all inputs is one request.
  if (!has_steps && own.empty()) return std::vector<std::string>{path};
  StreamFiles found;
  if (has_steps || own.size() == 1) {
    TIDELINE_TRY(found, stream_files(path, loaded));
  }
  if (!has_steps) {
    std::vector<std::string> names;
    for (const std::size_t i : own) names.push_back(loaded.chain.cuts[0].tensors[i].name);
    TIDELINE_TRY(const std::vector<std::string> folders, request_folders(path, names));
    found.files.insert(found.files.end(), folders.begin(), folders.end());
  }
  if (found.files.empty())
    return Error{ErrorCode::kNotFound, "the folder " + printable(path, 400) + " has no inputs for this model"};
  return std::move(found.files);
}

Result<std::vector<std::string>> readable_files(const LoadedModel& loaded, const std::string& path,
                                                std::vector<UnreadFile>& unread, const Control& control) {
  TIDELINE_TRY(const std::vector<std::string> files, input_files(loaded, path));
  if (files.size() == 1) return files;
  const bool has_pictures = picture_tensor(loaded.chain).has_value();
  std::vector<std::string> readable;
  std::optional<Error> first;
  for (const std::string& file : files) {
    TIDELINE_CHECK_OK(control.check());
    Status checked;
    if (has_pictures)
      checked = check_picture(*loaded.chain.input, file);
    else if (const auto value = read_input(loaded, file); !value)
      checked = value.error();
    if (checked) {
      readable.push_back(file);
      continue;
    }
    unread.push_back({file, checked.error().message});
    if (!first) first = std::move(checked).error();
  }
  if (readable.empty()) return std::move(*first);
  return readable;
}

}  // namespace tideline
