#include "models/model/chain.h"

#include <algorithm>
#include <array>
#include <limits>
#include <set>
#include <unordered_map>
#include <unordered_set>
#include <utility>

#include <fmt/format.h>

#include "core/base/check.h"
#include "core/base/error_reason.h"
#include "core/base/limits.h"
#include "core/base/text.h"
#include "models/model/exits.h"
#include "models/model/inner_cuts.h"
#include "models/model/noise_op.h"
#include "models/model/order.h"
#include "models/model/quantised_groups.h"
#include "models/model/ranking_blocks.h"
#include "models/model/weights.h"
#include "models/output/boxes.h"
#include "models/output/output_steps.h"
#include "models/signal/signal_steps.h"

namespace tideline {
namespace {

Error chain_error(ErrorCode code, std::string message) { return Error{code, std::move(message)}; }

TensorSpec measured_spec(const GraphTensor& tensor) { return {tensor.spec.name, tensor.spec.dtype, tensor.measured_shape}; }

bool can_travel(const GraphTensor& tensor) { return tensor.is_measured && element_bytes(tensor.spec.dtype) > 0; }

// Why the tensors cannot travel in one message; empty when they can.
std::string too_much(const Graph& graph, const auto& ids) {
  Bytes bytes = 0;
  Bytes names = 0;
  Bytes shapes = 0;
  for (const TensorId id : ids) {
    bytes += graph.tensor(id).bytes;
    names += graph.tensor(id).spec.name.size();
    shapes += 13 + 8 * graph.tensor(id).measured_shape.size();  // in RUN and RESULT (docs/internals/protocol.md)
  }
  if (ids.size() > limits::kFrameTensorsMax)
    return fmt::format("are {} tensors; at most {} can be sent together", ids.size(), limits::kFrameTensorsMax);
  if (bytes > limits::kFramePayloadBytesMax)
    return fmt::format("have {}; at most {} can be sent together", format_bytes(bytes),
                       format_bytes(limits::kFramePayloadBytesMax));
  if (names > limits::kCutNameBytesMax)
    return fmt::format("have names of {} in total; the limit is {}", format_bytes(names), format_bytes(limits::kCutNameBytesMax));
  if (shapes > limits::kCutShapeBytesMax)
    return fmt::format("have shapes of {} in total; the limit is {}", format_bytes(shapes),
                       format_bytes(limits::kCutShapeBytesMax));
  return "";
}

Status check_ends(const Graph& graph) {
  constexpr std::string_view kOutput = "output";
  constexpr std::string_view kNameAnother = "; name the output that you want in the output section of model.yaml";
  const auto check = [&](const std::vector<TensorId>& ids, std::string_view what) -> Status {
    for (const TensorId id : ids) {
      const GraphTensor& tensor = graph.tensor(id);
      if (!tensor.is_measured)
        return chain_error(ErrorCode::kUnsupported,
                           fmt::format("{} '{}' is a sequence, a map, an optional value or a tensor of an unsupported type; only "
                                       "numeric, boolean and string tensors can be sent between nodes{}",
                                       what, printable(tensor.spec.name), ids.size() > 1 && what == kOutput ? kNameAnother : ""));
    }
    return {};
  };
  TIDELINE_CHECK_OK(check(graph.inputs, "input"));
  TIDELINE_CHECK_OK(check(graph.outputs, "output"));
  for (const auto& [ids, what] : {std::pair(&graph.inputs, "inputs"), std::pair(&graph.outputs, "outputs")})
    if (const std::string why = too_much(graph, *ids); !why.empty())
      return chain_error(ErrorCode::kUnsupported, fmt::format("the model's {} {}", what, why));
  return {};
}

// Takes an order of ops and knows what crosses after each.
class LiveTensors {
 public:
  LiveTensors(const Graph& graph, const std::vector<OpId>& order) : graph_(graph), last_reader_(graph.tensors.size(), 0) {
    for (std::size_t i = 0; i < order.size(); ++i)
      for (const TensorId input : graph.op(order[i]).inputs) last_reader_[index(input)] = i + 1;
    for (const TensorId output : graph.outputs) last_reader_[index(output)] = kForEver;
    for (const TensorId input : graph.inputs)
      if (last_reader_[index(input)] > 0) enter(input);
  }
  // REQUIRES: positions come in order, from 1.
  void take(std::size_t position, OpId id) {
    for (const TensorId output : graph_.op(id).outputs)
      if (last_reader_[index(output)] > position) enter(output);
    for (const TensorId input : graph_.op(id).inputs)
      if (last_reader_[index(input)] == position) leave(input);
  }
  const std::set<TensorId>& crossing() const { return crossing_; }
  bool can_all_travel() const { return stuck_ == 0; }
  // The position of the op that reads it last; 0: none.
  std::size_t last_reader(TensorId id) const { return last_reader_[index(id)]; }

 private:
  static constexpr std::size_t kForEver = std::numeric_limits<std::size_t>::max();
  void enter(TensorId id) {
    if (graph_.tensor(id).is_constant || !crossing_.insert(id).second) return;
    if (!can_travel(graph_.tensor(id))) ++stuck_;
  }
  void leave(TensorId id) {
    if (crossing_.erase(id) > 0 && !can_travel(graph_.tensor(id))) --stuck_;
  }
  const Graph& graph_;
  std::vector<std::size_t> last_reader_;
  std::set<TensorId> crossing_;
  std::size_t stuck_ = 0;
};

// State and constants cross most cuts of a model, which would leave it none if they counted towards the width.
std::vector<TensorId> uncounted_tensors(const Graph& graph, const std::vector<StateSection>& state,
                                        const std::vector<std::string>& constants) {
  std::set<std::string_view> names(constants.begin(), constants.end());
  for (const StateSection& entry : state) names.insert({entry.input, entry.output});
  std::vector<TensorId> found;
  for (const std::vector<TensorId>* ids : {&graph.inputs, &graph.outputs})
    std::ranges::copy_if(*ids, std::back_inserter(found),
                         [&](TensorId id) { return names.contains(graph.tensor(id).spec.name); });
  return found;
}

// How many of the first ops lie before each cut of an order of ops, the last one at its end included. Calls `each(position,
// live)`.
void for_each_cut(const Graph& graph, const QuantisedGroups& groups, const std::vector<OpId>& order, std::uint32_t width,
                  const std::vector<TensorId>& uncounted, const auto& each) {
  LiveTensors live(graph, order);
  // The only dead ops of an order are the DequantizeLinear ops that begin a group.
  const auto splits_group = [&](OpId last) {
    return graph.op(last).is_dead || std::ranges::any_of(live.crossing(), [&](TensorId id) { return groups.is_inside(id); });
  };
  for (std::size_t position = 1; position <= order.size(); ++position) {
    live.take(position, order[position - 1]);
    const auto free =
        static_cast<std::size_t>(std::ranges::count_if(uncounted, [&](TensorId id) { return live.crossing().contains(id); }));
    if (position == order.size() || (live.crossing().size() <= width + free && live.can_all_travel() &&
                                     !splits_group(order[position - 1]) && too_much(graph, live.crossing()).empty()))
      each(position, live);
  }
}

// The widest that is chosen for an ordinary model.
constexpr std::uint32_t kUsualWidthMax = 4;

struct Cutting {
  std::vector<OpId> order;
  std::vector<TensorId> uncounted;
};

Cutting cutting_of(const Graph& graph, const QuantisedGroups& groups, const ChainOptions& options, std::uint32_t width,
                   bool counts_ends) {
  if (counts_ends)
    return {groups.gather(cutting_order(graph, width + static_cast<std::uint32_t>(options.state.size()))),
            uncounted_tensors(graph, options.state, options.constants)};
  std::set<TensorId> ends(graph.inputs.begin(), graph.inputs.end());
  ends.insert(graph.outputs.begin(), graph.outputs.end());
  return {groups.gather(cutting_order(graph, width, false)), {ends.begin(), ends.end()}};
}

// Other models keep the blocks that their stored plans and profiles name. Counting ops makes this independent of the sample.
bool ends_prevent_cuts(const Graph& graph, const QuantisedGroups& groups, const ChainOptions& options) {
  if (!has_many_ends(graph) || graph.noise || !options.output_steps.empty() || !options.state.empty()) return false;
  const std::uint32_t width = std::max(options.cut_width, kUsualWidthMax);
  const Cutting counted = cutting_of(graph, groups, options, width, true);
  std::size_t begin = 0, largest = 0;
  for_each_cut(graph, groups, counted.order, width, counted.uncounted, [&](std::size_t position, const LiveTensors&) {
    largest = std::max(largest, position - std::exchange(begin, position));
  });
  return 2 * largest > counted.order.size();
}

Cut cut_of(const Graph& graph, const auto& ids) {
  Cut cut;
  for (const TensorId id : ids) {
    cut.tensors.push_back(measured_spec(graph.tensor(id)));
    cut.bytes += graph.tensor(id).bytes;
  }
  return cut;
}

class Maker {
 public:
  Maker(const Graph& graph, const ChainOptions& options) : graph_(graph), options_(options), weights_(graph) {}

  // With groups, `graph_` is their integer_graph().
  Result<Chain> make(const Sha256& model_sha256, const QuantisedGroups& groups, bool always_counts_ends = false) {
    if (options_.cut_width < 1 || options_.cut_width > limits::kFrameTensorsMax)
      return chain_error(ErrorCode::kInvalidArgument,
                         fmt::format("the cut width is {}; it must be 1 to {}", options_.cut_width, limits::kFrameTensorsMax));
    TIDELINE_CHECK_OK(check_ends(graph_));
    const Cutting cutting = cutting_of(graph_, groups, options_, options_.cut_width,
                                       always_counts_ends || !ends_prevent_cuts(graph_, groups, options_));
    if (cutting.order.empty())
      return chain_error(ErrorCode::kUnsupported,
                         "no op lies between the model's inputs and outputs, so there is nothing to place");
    chain_.model_name = graph_.name;
    chain_.model_sha256 = model_sha256;
    chain_.input = options_.input;
    chain_.signal = options_.signal;
    chain_.state = options_.state;
    chain_.cuts.push_back(cut_of(graph_, graph_.inputs));
    if (options_.input) TIDELINE_CHECK_OK(add_input_steps());
    if (options_.signal) TIDELINE_CHECK_OK(add_signal_steps());
    add_blocks(cutting.order, cutting.uncounted, groups);
    TIDELINE_CHECK_OK(add_output_steps());
    TIDELINE_CHECK_OK(find_noise());
    chain_.sha256 = identity();
    chain_.structure_sha256 = structure();
    return std::move(chain_);
  }

  // `plain` is the chain of without_ranking(graph_); the result has its blocks and hashes. Nothing where what the ranking adds to
  // a cut cannot be sent, or would bypass the noise.
  std::optional<Chain> make_ranked(const Chain& plain) {
    const std::vector<std::vector<OpId>> blocks = ops_with_ranking(graph_, plain);
    std::vector<OpId> order;
    for (const std::vector<OpId>& ops : blocks) order.insert(order.end(), ops.begin(), ops.end());
    chain_ = plain;
    chain_.blocks.resize(plain.input_cut());
    chain_.cuts.resize(plain.input_cut() + 1);
    LiveTensors live(graph_, order);
    std::size_t position = 0;
    for (std::uint32_t k = plain.input_cut(); k < plain.output_cut(); ++k) {
      const std::size_t begin = position;
      for (const OpId id : blocks[k]) live.take(++position, id);
      if (!check_inner(live)) return std::nullopt;
      add_block(order, begin, position, live);
      chain_.blocks.back().name = plain.blocks[k].name;
      chain_.cuts.push_back(position == order.size() ? cut_of(graph_, graph_.outputs) : cut_of(graph_, live.crossing()));
      if (k + 1 == plain.noise_cut && chain_.cuts.back().tensors != plain.cuts[k + 1].tensors) return std::nullopt;
    }
    if (!add_output_steps()) return std::nullopt;
    return std::move(chain_);
  }

  // `graph_` is trunk_of() the chain.
  Result<Chain> make_finer(const Chain& chain, const InnerCuts& cuts) {
    TIDELINE_TRY(const CutOrder cut, order_by(graph_, ops_of(chain), cuts));
    chain_ = chain;
    chain_.blocks.clear();
    chain_.cuts.assign(1, chain.cuts[0]);
    chain_.inner_cuts = cuts;
    LiveTensors live(graph_, cut.order);
    std::size_t begin = 0, position = 0;
    for (std::uint32_t k = 0; k < chain.block_count(); ++k) {
      const Block& whole = chain.blocks[k];
      const std::size_t end = position + whole.ops.size();
      const std::unordered_set<OpId> own(whole.ops.begin(), whole.ops.end());
      while (position < end) {
        if (!own.contains(cut.order[position]))
          return chain_error(ErrorCode::kInvalidArgument, "a cut lies across several blocks of the model");
        live.take(position + 1, cut.order[position]);
        ++position;
        if (position == end || !cut.ends.contains(position)) continue;
        TIDELINE_CHECK_OK(check_inner(live));
        add_block(cut.order, begin, position, live);
        chain_.cuts.push_back(cut_of(graph_, live.crossing()));
        begin = position;
      }
      if (begin + whole.ops.size() == end)
        chain_.blocks.push_back(whole);
      else
        add_block(cut.order, begin, end, live);
      chain_.cuts.push_back(chain.cuts[k + 1]);
      begin = end;
    }
    TIDELINE_CHECK_OK(find_noise());
    chain_.sha256 = identity();
    chain_.structure_sha256 = structure();
    return std::move(chain_);
  }

  // `graph_` is for_outputs() of the exit.
  Result<Chain> make_exit(const Chain& trunk) {
    TIDELINE_CHECK_OK(check_ends(graph_));
    const std::string& output = graph_.tensor(graph_.outputs.front()).spec.name;
    const Attachment at = attach(graph_, trunk);
    // Its head would release the same input a second time, or without noise.
    if (at.after < trunk.noise_cut)
      return chain_error(ErrorCode::kInvalidArgument,
                         fmt::format("the exit '{}' branches off in front of the first cut behind the noise: remove the exit, or "
                                     "move the noise to an earlier block",
                                     printable(output)));
    chain_.noise = trunk.noise;
    chain_.noise_cut = trunk.noise_cut;
    chain_.model_name = trunk.model_name;
    chain_.model_sha256 = trunk.model_sha256;
    chain_.input = trunk.input;
    chain_.signal = trunk.signal;
    chain_.exit = ChainExit{.output = output, .after = at.after};
    chain_.blocks.assign(trunk.blocks.begin(), trunk.blocks.begin() + at.after);
    chain_.cuts.assign(trunk.cuts.begin(), trunk.cuts.begin() + at.after + 1);
    if (at.head.empty()) {
      if (at.after == trunk.input_cut())
        return chain_error(ErrorCode::kInvalidArgument,
                           fmt::format("the exit '{}' is an input that the model passes through unchanged", printable(output)));
      chain_.cuts.back() = cut_of(graph_, graph_.outputs);
    } else {
      add_block(at.head, 0, at.head.size(), LiveTensors(graph_, at.head));
      chain_.cuts.push_back(cut_of(graph_, graph_.outputs));
    }
    if (Status steps = add_output_steps(); !steps)
      return chain_error(ErrorCode::kInvalidArgument, fmt::format("the output section does not fit the exit '{}': {}",
                                                                  printable(output), steps.error().message));
    chain_.sha256 = identity();
    chain_.structure_sha256 = structure();
    return std::move(chain_);
  }

 private:
  Result<std::size_t> image_input() const {
    const InputSection& section = *options_.input;
    std::vector<std::string_view> names;
    for (std::size_t i = 0; i < graph_.inputs.size(); ++i) {
      const std::string& name = graph_.tensor(graph_.inputs[i]).spec.name;
      if (name == section.tensor || (section.tensor.empty() && graph_.inputs.size() == 1)) return i;
      names.push_back(name);
    }
    if (section.tensor.empty())
      return chain_error(ErrorCode::kInvalidArgument,
                         fmt::format("the model has {} inputs; set input.tensor to the one that takes the image: {}",
                                     names.size(), printable(fmt::format("{}", fmt::join(names, ", ")))));
    return chain_error(ErrorCode::kInvalidArgument,
                       fmt::format("input.tensor is '{}', but the model's inputs are: {}", printable(section.tensor),
                                   printable(fmt::format("{}", fmt::join(names, ", ")))));
  }

  // Whether the model's input is what the section can make, with what to do when it is not.
  static Status check_image(const InputSection& section, const std::vector<std::int64_t>& shape, const TensorSpec& input) {
    const auto refused = [&](std::string_view why) {
      return chain_error(ErrorCode::kInvalidArgument,
                         fmt::format("the model's input '{}' is {}; {}", printable(input.name), describe(input), why));
    };
    if (input.dtype != DType::kFloat32 && input.dtype != DType::kFloat16 && input.dtype != DType::kUint8)
      return refused("images become float32, float16 or uint8: give this input as .npy");
    if (input.shape.size() == 4 && input.shape[0] != section.batch)
      return refused(fmt::format("a request carries {} image{}: set batch in the input section", section.batch,
                                 section.batch == 1 ? "" : "s"));
    const InputSection plain;
    if (input.dtype == DType::kUint8 && (section.mean != plain.mean || section.std != plain.std))
      return refused("bytes are not normalised: remove mean and std from the input section");
    if (input.shape != shape)
      return refused(
          fmt::format("the input section produces {}: set size, channels and layout", describe({"", input.dtype, shape})));
    return {};
  }

  // A name that no tensor of the model or of an earlier cut has.
  std::string free_name(std::string name) const {
    const auto taken = [&] {
      for (const Cut& cut : chain_.cuts)
        for (const TensorSpec& spec : cut.tensors)
          if (spec.name == name) return true;
      return std::any_of(graph_.tensors.begin(), graph_.tensors.end(),
                         [&](const GraphTensor& tensor) { return tensor.spec.name == name; });
    };
    while (taken()) name += '_';
    return name;
  }

  Status check_follow(const InputSection& section, const TensorSpec& declared) const {
    if (options_.sample_width == 0 || options_.sample_height == 0)
      return Error{ErrorCode::kInvalidArgument, "the model's sizes depend on the image: give one with --input FILE",
                   ErrorReason::kSampleMissing};
    const std::size_t side = section.layout == ImageLayout::kNchw ? 2 : 1;
    if (declared.shape.size() == 4 && declared.shape[side] == kUnknownDim && declared.shape[side + 1] == kUnknownDim) return {};
    const FollowSize& follow = *section.follow;
    // check_image() compares the sides that are fixed.
    if (follow.is_line() && declared.shape.size() == 4 &&
        (declared.shape[side + 1] == kUnknownDim || follow.min_width == follow.longest))
      return {};
    return chain_error(ErrorCode::kInvalidArgument,
                       fmt::format("size follows the image, but the model's input '{}' is {}: set size to [width, height], or "
                                   "export the model with a dynamic width and height (and give no --shape)",
                                   printable(declared.name), describe(declared)));
  }

  Status add_input_steps() {
    const InputSection& section = *options_.input;
    TIDELINE_TRY(const std::size_t image, image_input());
    const TensorSpec model_input = chain_.cuts.front().tensors[image];
    if (section.follow) TIDELINE_CHECK_OK(check_follow(section, graph_.tensor(graph_.inputs[image]).spec));
    const InputSection::Size size = section.size_for(options_.sample_width, options_.sample_height);
    const InputSection::Size seen = section.padded_size_for(options_.sample_width, options_.sample_height);
    const std::int64_t channels = section.channel_count();
    const std::vector<std::int64_t> shape = section.layout == ImageLayout::kNchw
                                                ? std::vector<std::int64_t>{section.batch, channels, seen.height, seen.width}
                                                : std::vector<std::int64_t>{section.batch, seen.height, seen.width, channels};
    TIDELINE_CHECK_OK(check_image(section, shape, model_input));
    chain_.input->dtype = model_input.dtype;
    const std::int64_t width = options_.sample_width > 0 ? options_.sample_width : size.width;
    const std::int64_t height = options_.sample_height > 0 ? options_.sample_height : size.height;
    std::array<TensorSpec, kInputSteps> before{
        TensorSpec{free_name("image"), DType::kUint8, {static_cast<std::int64_t>(options_.sample_file_bytes)}},
        TensorSpec{free_name("image.pixels"), DType::kUint8, {height, width, channels}},
        TensorSpec{free_name("image.resized"), DType::kUint8, {size.height, size.width, channels}}};
    if (section.batch > 1) {
      before[1].shape = {static_cast<std::int64_t>(options_.sample_pixel_bytes)};
      before[2].shape.insert(before[2].shape.begin(), section.batch);
    }
    const Cut last = std::move(chain_.cuts.front());
    chain_.cuts.clear();
    for (const TensorSpec& spec : before) {
      TIDELINE_TRY(const Bytes bytes, byte_size(spec.dtype, spec.shape));
      Cut cut = last;
      cut.bytes = cut.bytes - graph_.tensor(graph_.inputs[image]).bytes + bytes;
      cut.tensors[image] = spec;
      chain_.cuts.push_back(std::move(cut));
    }
    chain_.cuts.push_back(last);
    for (std::uint32_t k = 0; k < kInputSteps; ++k) add_step(static_cast<InputStep>(k), image);
    return {};
  }

  // Two FLOPs for each value that is normalised, eight for each that is resized (a linear mix of four); decoding is no matter of
  // FLOPs and counts none.
  void add_step(InputStep step, std::size_t image) {
    const auto k = static_cast<std::size_t>(step);
    const auto bytes = [&](std::size_t cut) {
      const TensorSpec& spec = chain_.cuts[cut].tensors[image];
      const auto size = byte_size(spec.dtype, spec.shape);
      return size ? *size : Bytes{0};
    };
    const std::uint64_t values = bytes(2);  // one of each pixel's channel
    chain_.blocks.push_back({.name = std::string(to_string(step)),
                             .step = step,
                             .flops = step == InputStep::kDecode   ? 0
                                      : step == InputStep::kResize ? 8 * values
                                                                   : 2 * values,
                             .activation_bytes = bytes(k) + bytes(k + 1)});
  }

  Status add_signal_steps() {
    const SignalSection& section = *options_.signal;
    const Cut last = std::move(chain_.cuts.front());
    chain_.cuts.clear();
    const auto input = std::ranges::find(last.tensors, TensorSpec{section.tensor, section.dtype, section.shape});
    if (input == last.tensors.end())
      return chain_error(ErrorCode::kInvalidArgument, "the input section was not fitted to this model");
    const auto position = static_cast<std::size_t>(input - last.tensors.begin());
    const Bytes others = last.bytes - graph_.tensor(graph_.inputs[position]).bytes;
    const std::vector<InputStep> steps = section.steps();
    for (const InputStep step : steps) {
      TensorSpec spec = signal_step_input(step, section);
      spec.name = free_name(spec.name);
      const Bytes of_sample = step == InputStep::kResample ? options_.sample_file_bytes : options_.sample_pixel_bytes;
      if (reads_any_length(step) && of_sample > 0)
        spec.shape = {static_cast<std::int64_t>(of_sample / element_bytes(spec.dtype))};
      TIDELINE_TRY(const Bytes bytes, byte_size(spec.dtype, spec.shape));
      Cut& cut = chain_.cuts.emplace_back(last);
      cut.bytes = others + bytes;
      cut.tensors[position] = std::move(spec);
    }
    chain_.cuts.push_back(last);
    for (std::size_t k = 0; k < steps.size(); ++k)
      chain_.blocks.push_back({.name = std::string(to_string(steps[k])),
                               .step = steps[k],
                               .flops = signal_step_flops(steps[k], section),
                               .activation_bytes = chain_.cuts[k].bytes + chain_.cuts[k + 1].bytes - 2 * others});
    return {};
  }

  // A network that finishes its own boxes returns no more of them than the rows that its outputs declare.
  OutputStep with_declared_rows(OutputStep step) const {
    if (step.kind != OutputKind::kBoxes || step.format != BoxFormat::kDetections) return step;
    const std::vector<bool> varies = sized_by_values();
    std::vector<TensorSpec> declared;
    for (const TensorId id : std::span(graph_.outputs).first(graph_.outputs.size() - chain_.state.size())) {
      if (varies[index(id)]) return step;
      declared.push_back(graph_.tensor(id).spec);
    }
    if (const auto heads = head_shape(step, declared); heads && heads->rows > 0)
      step.candidates = static_cast<std::uint32_t>(std::min<std::int64_t>(step.candidates, heads->rows));
    return step;
  }

  Status add_output_steps() {
    chain_.output_steps = options_.output_steps;
    if (chain_.output_steps.empty()) return {};
    for (const TensorId id : graph_.outputs)
      if (std::find(graph_.inputs.begin(), graph_.inputs.end(), id) != graph_.inputs.end())
        return chain_error(
            ErrorCode::kInvalidArgument,
            fmt::format(
                "the output section reads '{}', an input that the model passes through unchanged; remove it from output.tensors",
                printable(graph_.tensor(id).spec.name)));
    // The shapes of a cut are part of the chain's identity, so only its bytes count the declared rows.
    const std::size_t results = graph_.outputs.size() - chain_.state.size();
    const Cut state = cut_of(graph_, std::span(graph_.outputs).subspan(results));
    Cut before = cut_of(graph_, std::span(graph_.outputs).first(results));
    std::vector<TensorSpec> largest = before.tensors;
    for (std::uint32_t k = 0; k < chain_.output_steps.size(); ++k) {
      const OutputStep step = with_nominal_counts(chain_.output_steps[k]);
      TIDELINE_TRY(std::vector<TensorSpec> made, output_step_specs(step, before.tensors, OpenSizes::kLargest));
      TIDELINE_TRY(largest, output_step_specs(with_declared_rows(step), largest, OpenSizes::kLargest));
      Cut cut;
      std::uint64_t values = 0;
      for (const TensorSpec& spec : before.tensors) {
        TIDELINE_TRY(const Bytes bytes, byte_size(spec.dtype, spec.shape));
        values += bytes / element_bytes(spec.dtype);
      }
      for (std::size_t i = 0; i < made.size(); ++i) {
        made[i].name = free_name(std::string(output_name(step.kind, i)));
        TIDELINE_TRY(const Bytes bytes, byte_size(largest[i].dtype, largest[i].shape));
        cut.bytes += bytes;
      }
      cut.tensors = std::move(made);
      chain_.blocks.push_back({.name = std::string(to_string(step.kind)),
                               .output_step = k,
                               .flops = output_step_flops(step.kind, values),
                               .activation_bytes = before.bytes + cut.bytes});
      before = cut;
      cut.tensors.insert(cut.tensors.end(), state.tensors.begin(), state.tensors.end());
      cut.bytes += state.bytes;
      chain_.cuts.push_back(std::move(cut));
    }
    return {};
  }

  void add_blocks(const std::vector<OpId>& order, const std::vector<TensorId>& uncounted, const QuantisedGroups& groups) {
    std::size_t begin = 0;
    for_each_cut(graph_, groups, order, options_.cut_width, uncounted, [&](std::size_t position, const LiveTensors& live) {
      add_block(order, begin, position, live);
      chain_.cuts.push_back(position == order.size() ? cut_of(graph_, graph_.outputs) : cut_of(graph_, live.crossing()));
      begin = position;
    });
  }

  Status find_noise() {
    chain_.noise = graph_.noise;
    if (!chain_.noise) return {};
    const std::vector<bool> varies = sized_by_values();
    for (std::uint32_t k = 0; k < chain_.block_count(); ++k)
      for (const OpId id : chain_.blocks[k].ops) {
        if (!is_noise_op(graph_.op(id))) continue;
        if (std::ranges::any_of(graph_.op(id).inputs, [&](TensorId input) { return varies[index(input)]; }))
          return chain_error(ErrorCode::kInvalidArgument,
                             "noise: the size of the features depends on their values, and noise cannot hide a size: name an "
                             "earlier block");
        chain_.noise_cut = k + 1;
        return {};
      }
    return chain_error(ErrorCode::kInvalidArgument, "noise: the model's result does not depend on the block under `after`");
  }

  Status check_inner(const LiveTensors& live) const {
    if (!live.can_all_travel())
      return chain_error(ErrorCode::kUnsupported, "a value that cannot be sent between nodes crosses a cut inside a block");
    if (const std::string why = too_much(graph_, live.crossing()); !why.empty())
      return chain_error(ErrorCode::kUnsupported, "the tensors of a cut inside a block " + why);
    return {};
  }

  void add_block(const std::vector<OpId>& order, std::size_t begin, std::size_t end, const LiveTensors& live) {
    Block block;
    block.ops.assign(order.begin() + static_cast<std::ptrdiff_t>(begin), order.begin() + static_cast<std::ptrdiff_t>(end));
    block.name = graph_.op(block.ops.back()).name;
    for (const OpId id : block.ops)
      if (__builtin_add_overflow(block.flops, graph_.op(id).flops, &block.flops))
        block.flops = std::numeric_limits<std::uint64_t>::max();
    block.parameter_bytes = weights_.loaded_bytes(block.ops);
    block.activation_bytes = activation_bytes(order, begin, end, live);
    chain_.blocks.push_back(std::move(block));
  }

  // What the block reads is held by the caller all the while, what it makes for later too; the rest until its last reader.
  Bytes activation_bytes(const std::vector<OpId>& order, std::size_t begin, std::size_t end, const LiveTensors& live) const {
    std::set<TensorId> made;
    std::set<TensorId> read;
    Bytes alive = 0;
    for (std::size_t i = begin; i < end; ++i) {
      for (const TensorId id : graph_.op(order[i]).inputs)
        if (!graph_.tensor(id).is_constant && !made.contains(id) && read.insert(id).second) alive += graph_.tensor(id).bytes;
      made.insert(graph_.op(order[i]).outputs.begin(), graph_.op(order[i]).outputs.end());
    }
    Bytes peak = alive;
    for (std::size_t i = begin; i < end; ++i) {
      for (const TensorId id : graph_.op(order[i]).outputs) alive += graph_.tensor(id).bytes;
      peak = std::max(peak, alive);
      for (const TensorId id : graph_.op(order[i]).outputs)
        if (live.last_reader(id) == 0) alive -= graph_.tensor(id).bytes;
      for (const TensorId id : graph_.op(order[i]).inputs)
        if (made.contains(id) && live.last_reader(id) == i + 1) alive -= graph_.tensor(id).bytes;
    }
    return peak;
  }

  std::string input_text() const {
    return chain_.input ? write_input_section(*chain_.input) : chain_.signal ? write_signal_steps(*chain_.signal) : "";
  }

  // Lengths in front, so that no two lists give the same bytes.
  static void add_to(Sha256Stream& hash, std::string_view text) {
    hash.update(fmt::format("{}:", text.size()));
    hash.update(text);
  }

  // By tensor: whether its size may depend on what the sample shows, as the number of detected boxes does.
  std::vector<bool> sized_by_values() const {
    std::vector<bool> varies(graph_.tensors.size());
    for (const Op& op : graph_.ops) {
      const bool selects = op.type == "NonMaxSuppression" || op.type == "NonZero" || op.type == "Compress" || op.type == "Unique";
      if ((selects && !op.is_constant) ||
          std::any_of(op.inputs.begin(), op.inputs.end(), [&](TensorId id) { return varies[index(id)]; }))
        for (const TensorId id : op.outputs) varies[index(id)] = true;
    }
    return varies;
  }

  // Names and the values of weights leave the time of a run as it is; a tensor is the number of its first appearance. Sizes that
  // depend on the sample are left out, so that a profile holds for every frame.
  Sha256 structure() const {
    const std::vector<bool> varies = sized_by_values();
    Sha256Stream hash;
    std::unordered_map<std::uint32_t, std::size_t> numbers;
    const auto add_tensor = [&](TensorId id) {
      const GraphTensor& tensor = graph_.tensor(id);
      const std::size_t number = numbers.emplace(static_cast<std::uint32_t>(id), numbers.size()).first->second;
      add_to(hash, fmt::format("{} {} {} {}", number, tensor.is_constant ? "constant" : "value", tensor.weight_bytes,
                               varies[index(id)] ? std::string(to_string(tensor.spec.dtype)) : describe(measured_spec(tensor))));
    };
    add_to(hash, "tideline structure 1");
    add_to(hash, chain_.input ? write_input_structure(*chain_.input) : input_text());
    for (const TensorId id : graph_.inputs) add_tensor(id);
    for (const Block& block : chain_.blocks) {
      add_to(hash, fmt::format("block {}", block.ops.size()));
      for (const OpId id : block.ops) {
        const Op& op = graph_.op(id);
        const bool has_fixed_work = op.outputs.empty() || !varies[index(op.outputs.front())];
        add_to(hash, fmt::format("{} {} {} {} {} {}", op.domain, op.type, has_fixed_work ? op.flops : 0, op.parameter_bytes,
                                 op.inputs.size(), op.outputs.size()));
        for (const TensorId input : op.inputs) add_tensor(input);
        for (const TensorId output : op.outputs) add_tensor(output);
      }
    }
    for (const TensorId id : graph_.outputs) add_tensor(id);
    if (!chain_.output_steps.empty()) add_to(hash, write_output_steps(with_nominal_counts(chain_.output_steps)));
    if (chain_.noise) add_to(hash, write_noise_section(*chain_.noise));
    return hash.finish();
  }

  // Of arrays whose sizes differ between requests, as texts have them: what is the same in all of them, so that one profile and
  // one plan are for all.
  bool leaves_sizes_open() const {
    return !chain_.input && std::any_of(graph_.inputs.begin(), graph_.inputs.end(), [&](TensorId id) {
      const std::vector<std::int64_t>& shape = graph_.tensor(id).spec.shape;
      return has_rank(shape) && std::find(shape.begin(), shape.end(), kUnknownDim) != shape.end();
    });
  }

  Sha256 identity() const {
    std::unordered_map<std::string_view, const TensorSpec*> open;
    if (leaves_sizes_open())
      for (const GraphTensor& tensor : graph_.tensors) open.emplace(tensor.spec.name, &tensor.spec);
    const auto described = [&](const TensorSpec& measured) {
      const auto found = open.find(measured.name);
      return describe(found == open.end() ? measured : *found->second);
    };
    Sha256Stream hash;
    const auto add = [&](std::string_view text) { add_to(hash, text); };
    add("tideline chain 1");
    add(chain_.model_sha256.hex());
    add(input_text());
    for (const TensorId id : graph_.inputs) add(described(measured_spec(graph_.tensor(id))));
    for (std::size_t k = chain_.input_cut(); k < chain_.cuts.size(); ++k) {
      add(fmt::format("{}", chain_.cuts[k].tensors.size()));
      for (const TensorSpec& spec : chain_.cuts[k].tensors) {
        add(spec.name);
        // Behind the noise, the number of boxes differs from one run to the next.
        if (!chain_.noise || k <= chain_.noise_cut) add(described(spec));
      }
    }
    for (const Block& block : chain_.blocks) add(block.name);
    if (!chain_.output_steps.empty()) add(write_output_steps(with_nominal_counts(chain_.output_steps)));
    if (chain_.noise) add(write_noise_section(*chain_.noise));
    if (chain_.exit) add(fmt::format("exit after {}", chain_.exit->after));
    return hash.finish();
  }

  const Graph& graph_;
  const ChainOptions& options_;
  WeightCounter weights_;
  Chain chain_;
};

// A hint is worth its line when there is much to gain.
constexpr std::size_t kManyTimes = 2;
constexpr std::size_t kManyMore = 4;

Result<Chain> make_grouped(const Graph& graph, const Sha256& model_sha256, const ChainOptions& options) {
  const QuantisedGroups groups(graph);
  if (const std::optional<Graph> unranked = groups.empty() ? without_ranking(graph) : std::nullopt)
    if (const Result<Chain> plain = Maker(*unranked, options).make(model_sha256, groups))
      if (std::optional<Chain> ranked = Maker(graph, options).make_ranked(*plain)) return std::move(*ranked);
  return Maker(groups.empty() ? graph : groups.integer_graph(), options).make(model_sha256, groups);
}

}  // namespace

std::optional<WiderCuts> wider_cuts(const Graph& whole, const Chain& chain, const ChainOptions& options) {
  Graph trunk = options.exits.empty() ? whole : for_outputs(whole, outputs_without(whole, options.exits));
  if (std::optional<Graph> unranked = without_ranking(trunk)) trunk = std::move(*unranked);
  const QuantisedGroups groups(trunk);
  const Graph& graph = groups.empty() ? trunk : groups.integer_graph();
  const std::size_t steps = chain.input_cut() + chain.output_steps.size();
  const std::size_t now = chain.blocks.size() - steps;
  ChainOptions full = options;
  full.state = chain.state;
  full.output_steps = chain.output_steps;
  const bool counts_ends = !ends_prevent_cuts(graph, groups, full);
  std::vector<WiderCuts> widths;
  for (std::uint32_t width = options.cut_width + 1; width <= kUsualWidthMax; ++width) {
    std::size_t blocks = 0;
    const Cutting cutting = cutting_of(graph, groups, full, width, counts_ends);
    for_each_cut(graph, groups, cutting.order, width, cutting.uncounted, [&](std::size_t, const LiveTensors&) { ++blocks; });
    if (blocks >= kManyTimes * now && blocks >= now + kManyMore) widths.push_back({width, blocks + steps});
  }
  if (widths.empty()) return std::nullopt;
  const auto most =
      std::max_element(widths.begin(), widths.end(), [](const auto& a, const auto& b) { return a.blocks < b.blocks; });
  // The narrowest that comes near: every tensor more is one more to send.
  for (const WiderCuts& one : widths)
    if (10 * one.blocks >= 9 * most->blocks) return one;
  return *most;
}

bool has_many_ends(const Graph& graph) { return graph.outputs.size() > kUsualWidthMax; }

bool takes_any_size(const Graph& graph, const Chain& chain) {
  const auto is_open = [&](TensorId id) { return std::ranges::count(graph.tensor(id).spec.shape, kUnknownDim) > 0; };
  const auto is_text = [&](TensorId id) { return graph.tensor(id).spec.dtype == DType::kString; };
  return chain.input_cut() == 0 && std::ranges::any_of(graph.inputs, is_open) && std::ranges::none_of(graph.inputs, is_text);
}

Result<Chain> make_chain(const Graph& graph, const Sha256& model_sha256, const ChainOptions& options) {
  TIDELINE_CHECK_OK(check_noise_op(graph, options.constants, ShapeOps::kCount));
  if (options.exits.empty()) return make_grouped(graph, model_sha256, options);
  return make_grouped(for_outputs(graph, outputs_without(graph, options.exits)), model_sha256, options);
}

Result<Chain> make_ungrouped_chain(const Graph& graph, const Sha256& model_sha256, const ChainOptions& options) {
  TIDELINE_CHECK_OK(check_noise_op(graph, options.constants, ShapeOps::kCount));
  const Graph trunk = for_outputs(graph, outputs_without(graph, options.exits));
  return Maker(trunk, options).make(model_sha256, {}, true);
}

Result<Chain> with_cuts(const Graph& graph, const Chain& chain, const InnerCuts& cuts) {
  TIDELINE_CHECK(!chain.exit && chain.inner_cuts.empty());
  const Graph trunk = trunk_of(graph, chain);
  const ChainOptions options;
  return Maker(trunk, options).make_finer(chain, cuts);
}

Result<Chain> make_exit_chain(const Graph& graph, const Chain& trunk, const ChainOptions& options, const std::string& exit) {
  TIDELINE_TRY(const TensorId output, output_named(graph, exit));
  const Graph ending = for_outputs(graph, {output});
  return Maker(ending, options).make_exit(trunk);
}

}  // namespace tideline
