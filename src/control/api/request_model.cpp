#include "control/api/request_model.h"

#include <algorithm>
#include <array>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "core/base/text.h"
#include "core/platform/files.h"
#include "core/platform/host.h"
#include "core/tensor/npy.h"
#include "core/tensor/strings.h"
#include "models/engine/probe.h"
#include "models/load/block_names.h"
#include "models/load/configured.h"
#include "models/load/cut_width.h"
#include "models/load/inputs.h"
#include "models/load/sample_picture.h"
#include "models/load/signal_input.h"
#include "models/model/graph_hash.h"
#include "models/model/open_chain.h"
#include "models/output/output_steps.h"

namespace tideline {
namespace {

// For every open dimension but the batch, in the order in which they are tried: common image sides and sequence lengths.
constexpr std::array<std::int64_t, 4> kImageSizes = {224, 256, 32, 1};
constexpr std::array<std::int64_t, 4> kSequenceSizes = {128, 32, 8, 1};
constexpr std::uint32_t kSyntheticImageWidth = 640, kSyntheticImageHeight = 360;

bool is_open(const TensorSpec& spec) {
  return std::ranges::any_of(spec.shape, [](std::int64_t dim) { return dim < 0; });
}

std::vector<TensorSpec> graph_specs(const Graph& graph, const std::vector<TensorId>& ids) {
  std::vector<TensorSpec> specs;
  for (const TensorId id : ids) specs.push_back(graph.tensor(id).spec);
  return specs;
}

// Each of `measured` as the graph declares it.
std::vector<TensorSpec> as_declared(std::vector<TensorSpec> measured, const Graph& graph, const std::vector<TensorId>& ids) {
  for (TensorSpec& spec : measured)
    for (const TensorId id : ids)
      if (graph.tensor(id).spec.name == spec.name) spec.shape = graph.tensor(id).spec.shape;
  return measured;
}

// The inputs with open dimensions, except the one that an input section fills.
std::vector<TensorSpec> open_inputs(const Graph& graph, const std::optional<InputSection>& section) {
  std::vector<TensorSpec> specs = graph_specs(graph, graph.inputs);
  std::erase_if(specs, [&](const TensorSpec& spec) {
    return !is_open(spec) || (section && (section->tensor.empty() || section->tensor == spec.name));
  });
  return specs;
}

std::string shape_argument(const TensorSpec& spec) {
  std::vector<std::string> dims;
  for (const std::int64_t dim : spec.shape) dims.push_back(dim < 0 ? "?" : std::to_string(dim));
  return fmt::format("{}={}", spec.name, fmt::join(dims, ","));
}

// Writes seeded values for `open` into `folder`, and adds them to `arguments`. Returns their description.
Result<std::string> add_seeded_values(const std::vector<TensorSpec>& open, std::int64_t size, const Configured& configured,
                                      const std::string& folder, ModelArguments& arguments) {
  ModelOptions options = configured.model_options();
  for (const TensorSpec& spec : open) {
    std::vector<std::int64_t>& shape = options.shapes[spec.name] = spec.shape;
    for (std::size_t i = 0; i < shape.size(); ++i)
      if (shape[i] == kUnknownDim) shape[i] = i == 0 ? 1 : size;
  }
  TIDELINE_TRY(const Model model, read_model(arguments.model, options));
  std::vector<std::string> others;
  for (const TensorSpec& spec : graph_specs(model.graph(), model.graph().inputs))
    if (std::ranges::find(open, spec.name, &TensorSpec::name) == open.end()) others.push_back(spec.name);
  TIDELINE_TRY(const std::vector<Tensor> values, seeded_inputs(model, 1, others));
  std::vector<std::string> described;
  for (const Tensor& value : values) {
    const std::string path = fmt::format("{}/{}.npy", folder, described.size());
    TIDELINE_TRY(const std::string npy, write_npy(view(value)));
    TIDELINE_CHECK_OK(write_file_atomic(path, npy));
    arguments.values.push_back(fmt::format("{}={}", value.spec.name, path));
    described.push_back(fmt::format("{} = {}", printable(value.spec.name), describe(value.spec)));
  }
  return fmt::format("{}", fmt::join(described, ", "));
}

Result<RequestModel> load_with_usual_sizes(const ModelArguments& arguments, const Configured& configured,
                                           const std::vector<TensorSpec>& open, TempFolder folder, const Control& control) {
  const bool has_image = std::ranges::any_of(open, [](const TensorSpec& spec) { return spec.shape.size() > 3; });
  const bool has_only_batches = std::ranges::all_of(
      open, [](const TensorSpec& spec) { return std::count(spec.shape.begin() + 1, spec.shape.end(), kUnknownDim) == 0; });
  std::optional<Error> first;
  for (const std::int64_t size : has_image ? kImageSizes : kSequenceSizes) {
    ModelArguments tried = arguments;
    TIDELINE_TRY(const std::string sizes, add_seeded_values(open, size, configured, folder.path(), tried));
    Result<LoadedModel> loaded = load_model(tried, control);
    if (loaded) {
      // Values that are given by name would be the same in every request.
      std::erase_if(loaded->named_inputs,
                    [&](const std::string& name) { return std::ranges::find(open, name, &TensorSpec::name) != open.end(); });
      return RequestModel{std::move(*loaded), std::move(tried), std::move(folder),
                          fmt::format("planned for {}; give a sample to plan for other sizes", sizes)};
    }
    if (loaded.error().code == ErrorCode::kCancelled) return loaded.error();
    if (!first) {
      first = loaded.error();
      first->message += fmt::format(" (tried with {}; give a sample input that the model accepts)", sizes);
    }
    if (has_only_batches) break;
  }
  return *first;
}

Result<RequestModel> load_with_open_sizes(ModelArguments arguments, const Configured& configured, const Control& control) {
  const auto load_as_given = [&](std::optional<TempFolder> folder) -> Result<RequestModel> {
    TIDELINE_TRY(LoadedModel loaded, load_model(arguments, control));
    return RequestModel{std::move(loaded), std::move(arguments), std::move(folder)};
  };
  std::vector<TensorSpec> open;
  {
    TIDELINE_TRY(const Model model, read_model(arguments.model, configured.model_options()));
    TIDELINE_CHECK_OK(check_input_types(model));
    open = open_inputs(model.graph(), configured.section);
    // Loading settles the sizes of windows, state and constants.
    const std::vector<std::string> fixed = configured.fixed_inputs();
    std::erase_if(open, [&](const TensorSpec& spec) {
      return std::ranges::count(fixed, spec.name) > 0 ||
             (configured.signal && (configured.signal->tensor.empty() || configured.signal->tensor == spec.name));
    });
  }
  const bool has_values = !arguments.input.empty() && (is_folder(arguments.input) || !configured.signal) &&
                          (is_folder(arguments.input) || is_array_file(arguments.input));
  for (const TensorSpec& spec : open) {
    if (has_rank(spec.shape))
      arguments.shapes.push_back(shape_argument(spec));
    else if (!has_values)
      return Error{ErrorCode::kInvalidArgument,
                   fmt::format("the model does not declare the rank of input '{}': give a sample input", printable(spec.name))};
  }
  const bool needs_image = configured.section && arguments.input.empty();
  const bool needs_values = !open.empty() && !has_values;
  if (!needs_image && !needs_values) return load_as_given({});
  TIDELINE_TRY(TempFolder folder, TempFolder::make("tideline-sample"));
  if (needs_image) {
    arguments.input = folder.path() + "/sample.jpg";
    TIDELINE_CHECK_OK(write_synthetic_image(arguments.input, kSyntheticImageWidth, kSyntheticImageHeight));
  }
  if (!needs_values) return load_as_given(std::move(folder));
  return load_with_usual_sizes(arguments, configured, open, std::move(folder), control);
}

bool has_named_cuts(const LoadedModel& loaded, const std::vector<std::string>& cuts) {
  return std::ranges::all_of(
      cuts, [&](const std::string& cut) { return find_block(loaded.model.graph(), loaded.chain, cut).has_value(); });
}

// `plan` and `profile` cut a model at the sizes of its sample. `fixed` loads it as they do.
Status take_planned_blocks(const ModelArguments& fixed, const std::vector<std::string>& cuts, bool splits, LoadedModel& open,
                           const Control& control) {
  const std::vector<Sha256>& known = fixed.known_chains;
  const bool has_blocks = known.empty() ? has_named_cuts(open, cuts) || (!fixed.cut_width && width_for_layers(open, cuts))
                                        : std::ranges::count(known, open.chain.sha256) > 0;
  // Exits and caches refer to the tensors of the present cuts.
  const bool is_optional = splits && known.empty() && cuts.empty();
  if ((has_blocks && !is_optional) || !open.exits.empty() || !open.gates.empty()) return {};
  Result<LoadedModel> planned = load_model(fixed, control);
  if (!planned) return control.check();
  const Graph& graph = planned->model.graph();
  const bool is_meant = known.empty() ? has_named_cuts(*planned, cuts) : is_known_chain(graph, planned->chain, known);
  // The file may have been replaced between the two loads.
  const bool is_same = planned->chain.model_sha256 == open.chain.model_sha256 &&
                       std::ranges::equal(graph.ops, open.model.graph().ops, {}, &Op::name, &Op::name);
  if (!is_meant || !is_same || planned->chain.sha256 == open.chain.sha256) return {};
  Result<Chain> carried = open_chain(open.model.graph(), std::move(planned->chain));
  if (!carried) return is_optional ? Status() : carried.error();
  open.chain = std::move(*carried);
  open.cut_width = planned->cut_width;
  open.width_note = std::move(planned->width_note);
  return {};
}

}  // namespace

Result<RequestModel> load_request_model(ModelArguments arguments, bool keeps_open, const Control& control,
                                        const std::vector<std::string>& cuts, bool splits) {
  // Standard input can be read only once.
  if ((!arguments.input.empty() && !keeps_open) || arguments.model == "-" || arguments.config == "-") {
    TIDELINE_TRY(LoadedModel loaded, load_model(arguments, control));
    return RequestModel{std::move(loaded), std::move(arguments)};
  }
  TIDELINE_TRY(const Configured configured, configure(arguments));
  TIDELINE_TRY(RequestModel model, load_with_open_sizes(arguments, configured, control));
  if (model.arguments.shapes == arguments.shapes) return model;
  ModelArguments fixed = model.arguments;
  fixed.shapes = std::move(arguments.shapes);
  TIDELINE_CHECK_OK(take_planned_blocks(fixed, cuts, splits, model.loaded, control));
  return model;
}

Result<std::vector<std::string>> free_sampled_inputs(const ModelArguments& arguments, LoadedModel& loaded) {
  std::vector<std::string> freed;
  if (loaded.chain.input_cut() > 0 || !is_folder(arguments.input) || arguments.config == "-") return freed;
  TIDELINE_TRY(const Configured configured, configure(arguments));
  const std::vector<std::string> fixed = configured.fixed_inputs();
  for (const TensorSpec& input : loaded.chain.cuts.front().tensors)
    if (std::ranges::count(fixed, input.name) == 0 && std::erase(loaded.named_inputs, input.name) > 0)
      freed.push_back(input.name);
  return freed;
}

Result<RequestModel> load_uncut_model(const ModelArguments& arguments) {
  TIDELINE_TRY(const Configured configured, configure(arguments));
  TIDELINE_TRY(Model model, read_model(arguments.model, configured.model_options()));
  TIDELINE_TRY(std::unique_ptr<Engine> engine, make_engine({.threads = arguments.threads}));
  const Graph& graph = model.graph();
  Chain chain;
  chain.model_name = model.name();
  chain.model_sha256 = model.sha256();
  chain.blocks.emplace_back();
  chain.cuts = {{.tensors = graph_specs(graph, graph.inputs)}, {.tensors = graph_specs(graph, graph.outputs)}};
  std::vector<std::string> open;
  for (const TensorSpec& spec : open_inputs(graph, std::nullopt)) open.push_back(spec.name);
  TIDELINE_TRY(std::vector<Tensor> sample, seeded_inputs(model, 1, open));
  for (std::size_t i = 0; i < graph.inputs.size(); ++i) {
    Tensor zeros{chain.cuts[0].tensors[i], {}};
    if (!is_open(zeros.spec)) continue;
    for (std::int64_t& dim : zeros.spec.shape) dim = dim < 0 ? 1 : dim;
    TIDELINE_TRY(const Bytes bytes, least_byte_size(zeros.spec.dtype, zeros.spec.shape));
    if (bytes > memory_share_bytes())
      return Error{ErrorCode::kOverloaded, fmt::format("the input {} does not fit into memory", describe(zeros.spec))};
    zeros.data = Buffer(bytes);
    std::ranges::fill(zeros.data.span(), std::byte{0});
    sample.insert(sample.begin() + static_cast<std::ptrdiff_t>(i), std::move(zeros));
  }
  RequestModel uncut{{std::move(engine), std::move(model), std::move(chain), std::move(sample), {}, {}}, arguments};
  uncut.loaded.version = version_of(arguments, configured, uncut.loaded.model.sha256(), {});
  return uncut;
}

std::vector<TensorSpec> request_inputs(const LoadedModel& loaded) {
  const Graph& graph = loaded.model.graph();
  std::vector<TensorSpec> specs = as_declared(loaded.chain.cuts.front().tensors, graph, graph.inputs);
  if (const auto image = picture_tensor(loaded.chain))
    specs[*image] = {loaded.chain.cuts[kInputSteps].tensors[*image].name, DType::kUint8, {kUnknownDim}};
  if (const auto signal = signal_tensor(loaded.chain)) {
    specs[*signal].name = loaded.chain.signal->tensor;
    if (loaded.chain.signal->is_sound()) specs[*signal].shape = {kUnknownDim};
  }
  return specs;
}

bool has_open_inputs(const LoadedModel& loaded) { return !open_inputs(loaded.model.graph(), loaded.chain.input).empty(); }

std::vector<TensorSpec> request_outputs(const LoadedModel& loaded) {
  const Chain& chain = loaded.chain;
  const Graph& graph = loaded.model.graph();
  std::vector<TensorSpec> specs = as_declared(chain.cuts[chain.output_cut()].tensors, graph, graph.outputs);
  const std::vector<TensorSpec> state(specs.end() - std::ssize(chain.state), specs.end());
  if (!chain.output_steps.empty()) specs.resize(specs.size() - state.size());
  for (const OutputStep& step : chain.output_steps) {
    Result<std::vector<TensorSpec>> made = output_step_specs(step, specs, OpenSizes::kUnknown);
    if (!made) break;
    specs = std::move(*made);
    if (&step != &chain.output_steps.back()) continue;
    for (std::size_t i = 0; i < specs.size(); ++i) specs[i].name = chain.cuts.back().tensors[i].name;
    specs.insert(specs.end(), state.begin(), state.end());
    return specs;
  }
  if (chain.output_steps.empty()) return specs;
  // The declared shapes are too vague for a step: only the ranks of the probe run are known.
  specs = chain.cuts.back().tensors;
  for (TensorSpec& spec : specs) std::ranges::fill(spec.shape, kUnknownDim);
  return specs;
}

}  // namespace tideline
