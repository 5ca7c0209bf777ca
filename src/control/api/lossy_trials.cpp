#include "control/api/lossy_trials.h"

#include <algorithm>
#include <cmath>
#include <functional>
#include <map>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "control/api/following_trial.h"
#include "control/api/lossy_store.h"
#include "control/api/quick_trials.h"
#include "control/api/unfitted_options.h"
#include "core/base/frozen_costs.h"
#include "core/base/quantities.h"
#include "core/codec/code_stream.h"
#include "core/codec/video.h"
#include "core/platform/files.h"
#include "core/platform/host.h"
#include "core/platform/wall_time.h"
#include "models/compress/run/compress.h"
#include "models/compress/run/level_search.h"
#include "models/compress/run/methods.h"
#include "models/input/input_steps.h"
#include "models/load/sample_picture.h"
#include "planning/measure/bench.h"
#include "planning/measure/nominal_times.h"
#include "planning/plan/image_cuts.h"
#include "runtime/camera/scaled_video.h"
#include "runtime/gating/following.h"

namespace tideline {
namespace {

// The codecs of one kind, by falling quality. Bisection finds the last one within the budget: four or five trials for sixteen.
struct CodecLadder {
  std::vector<std::string> codecs;
  bool is_video = false;
};

// In the order in which they are tried: video saves most, so it comes first.
std::vector<CodecLadder> codec_ladders() {
  return {
      // One step saves an eighth of the bytes.
      {{"h264:qp18", "h264:qp20", "h264:qp22", "h264:qp24", "h264:qp26", "h264:qp28", "h264:qp30", "h264:qp32", "h264:qp33",
        "h264:qp34", "h264:qp35", "h264:qp36", "h264:qp37", "h264:qp38", "h264:qp40", "h264:qp42"},
       true},
      {{"jpeg:90", "jpeg:75", "jpeg:50", "jpeg:30"}, false},
  };
}

// The smallest code that a bottleneck has reached, in bytes for each pixel of the model's input: 0.7 kB for SSDLite, at only 90 %
// agreement (docs/internals/model-compression.md).
constexpr double kBottleneckBytesMin = 0.0078;
// A link that has this many times an option's mean bytes also carries its busy moments.
constexpr double kAmpleLinkFactor = 2;
constexpr Bytes kHeldOutBytesMax = Bytes{512} << 20U;
// Held-out frames in which the original finds something.
constexpr std::uint64_t kEvidenceFramesMin = 20;
// Streams are also measured on every so many frames.
constexpr std::size_t kSparseStep = 4;

// Without a margin of its own, a detector gets the usual one, so that the fit can tell whether that would help.
Chain chain_to_judge(const LoadedModel& model) {
  Chain chain = model.chain;
  for (OutputStep& step : chain.output_steps)
    if (step.kind == OutputKind::kBoxes && step.score_margin == 0) step.score_margin = kUsualScoreMargin;
  chain.output_steps = with_weak_boxes(chain.output_steps);
  return chain;
}

bool is_video_option(const LossyOption& option) { return names_scaled_video(option.codec); }

// Up to the cut `end`, or else to the results.
Result<SegmentBench::Tail> load_behind_resize(const LoadedModel& model, SegmentBench& bench, std::uint32_t end = 0) {
  bench.set_sample(model.sample);
  TIDELINE_CHECK_OK(bench.advance({0, kResizedCut - 1}));
  return end == 0 ? bench.load_tail(kResizedCut) : bench.load_blocks({kResizedCut, end - 1});
}

// Of frames at a `kSparseStep`th of the rate, as in LossyOption.
double growth_of(double bytes, double sparse_bytes) {
  return std::clamp(std::log(sparse_bytes / bytes) / std::log(kSparseStep), 0.0, 1.0);
}

// The mean size of the packets of every `step`th code, without the key frame. REQUIRES: more than `step` streamable codes.
double streamed_bytes(const std::vector<Tensor>& codes, std::size_t step) {
  CodeStream stream;
  double bytes = 0, packets = 0;
  for (std::size_t i = 0; i < codes.size(); i += step) {
    const auto packet = stream.encode(codes[i].spec.shape, codes[i].data.span());
    if (i == 0) continue;
    bytes += static_cast<double>(packet ? packet->size() : codes[i].data.size());
    ++packets;
  }
  return bytes / packets;
}

// Variants are built from the files, and a task keeps the model that it has loaded. Adds a note if they differ.
bool has_same_files(const LossBudget& budget, const ModelArguments& arguments, LossyOptions& found, const Control& control) {
  const auto now = load_camera_model(arguments, control);
  if (now && now->chain.model_sha256 == budget.loaded->chain.model_sha256 && has_config_of(*now, *budget.loaded)) return true;
  found.notes.emplace_back("no int8 or bottleneck: the model's files have changed since it was loaded");
  return false;
}

// For a model whose inputs are neither coded nor followed, so that only a quicker form of it can save anything.
class QuickModelsFit final : public LossyFit {
 public:
  QuickModelsFit(LossBudget budget, RequestSample sample, Control control)
      : budget_(std::move(budget)), sample_(std::move(sample)), control_(std::move(control)) {
    found_ = {.folder = budget_.folder, .is_complete = false};
  }

  Status try_quick_options() override { return {}; }
  Status try_slow_options() override {
    if (budget_.builds_variants && has_same_files(budget_, budget_.arguments, found_, control_))
      TIDELINE_CHECK_OK(try_quick_models(budget_, budget_.arguments, sample_, found_, control_));
    found_.fitted_ms = wall_ms();
    found_.is_complete = true;
    return control_.check();
  }
  const LossyOptions& found() const override { return found_; }

 private:
  const LossBudget budget_;
  const RequestSample sample_;
  const Control control_;
  LossyOptions found_;
};

class LossyTrials final : public LossyFit {
 public:
  LossyTrials(LossBudget budget, SceneSample scene, Control control, Offer offer)
      : budget_(std::move(budget)), scene_(std::move(scene)), control_(std::move(control)), offer_(std::move(offer)) {
    if (arguments_.input.empty()) arguments_.input = scene_.fitted.path();
    found_ = {.rate_hz = scene_.rate_hz, .folder = budget_.folder, .is_complete = false};
  }

  Status try_quick_options() override {
    TIDELINE_CHECK_OK(run_original());
    if (try_following("", reference_)) {
      TIDELINE_CHECK_OK(offer());
    } else if (!found_.following.empty()) {
      found_.notes.push_back(refusal_text(found_.following.back()));
    }
    choose_ladders();
    // Once one has passed, the task can wait for the others.
    while (!untried_.empty() && passed_.empty()) TIDELINE_CHECK_OK(try_next_ladder());
    note_margin();
    // The second stage may have to wait for those of other cameras.
    images_.clear();
    flow_frames_.clear();
    video_.emplace();
    return {};
  }

  Status try_slow_options() override {
    TIDELINE_CHECK_OK(resize_frames());
    while (!untried_.empty()) TIDELINE_CHECK_OK(try_next_ladder());
    if (budget_.builds_variants) TIDELINE_CHECK_OK(try_variants());
    found_.fitted_ms = wall_ms();
    found_.is_complete = true;
    return {};
  }

  const LossyOptions& found() const override { return found_; }

 private:
  using Ladder = std::vector<std::string>;
  struct VideoEnds {
    camera::ScaledVideo encoder, decoder;
  };
  // Takes the result of a frame, and returns whether to go on.
  using OnResult = std::function<bool(std::size_t frame, std::vector<Tensor> result)>;

  SceneAgreement no_evidence() const { return {loaded_.result_parts, budget_.threshold(), images_.size()}; }

  // Nothing unless the model is a detector that has no margin and could use one.
  std::optional<SceneAgreement> no_evidence_with_margin() const {
    const std::optional<BoxThreshold> threshold = budget_.threshold();
    const bool is_detector = std::ranges::count(loaded_.chain.output_steps, OutputKind::kBoxes, &OutputStep::kind) > 0;
    if (!is_detector || !threshold || threshold->margin > 0 || !budget_.returns_results) return std::nullopt;
    return SceneAgreement(loaded_.result_parts, threshold->with_margin(kUsualScoreMargin), images_.size());
  }

  void note_margin() {
    if (flickering_)
      found_.notes.push_back(
          fmt::format("{} is refused only because scores flicker around the threshold; it has {:.1f} % agreement with "
                      "`score_margin: {}` in the "
                      "`boxes` step of model.yaml",
                      option_name(*flickering_), 100 * flickering_->agreement, kUsualScoreMargin));
  }

  Status run_original() {
    const Nanos before = thread_cpu_time();
    TIDELINE_CHECK_OK(resize_frames());
    LossyOption exact;
    SceneAgreement own = no_evidence();
    TIDELINE_CHECK_OK(run_frames(loaded_, exact, [&](std::size_t, std::vector<Tensor> result) {
      own.add(result, result);
      reference_.push_back(std::move(result));
      return true;
    }));
    note_whole_time(loaded_, (thread_cpu_time() - before) / images_.size(), found_);
    return check_evidence(own, images_.size());
  }

  Status resize_frames() {
    TIDELINE_TRY(const std::vector<std::string> files, input_files(loaded_, scene_.held_out.path()));
    Bytes bytes = 0;
    for (std::size_t i = 0; i < files.size() && bytes < kHeldOutBytesMax; ++i) {
      TIDELINE_CHECK_OK(control_.check());
      TIDELINE_TRY(const std::vector<Tensor> inputs, read_input(loaded_, files[i]));
      TIDELINE_TRY(const Tensor pixels, run_input_step(InputStep::kDecode, *loaded_.chain.input, view(inputs[picture_])));
      TIDELINE_TRY(Tensor resized, run_input_step(InputStep::kResize, *loaded_.chain.input, view(pixels)));
      bytes += images_.emplace_back(std::move(resized)).data.size();
      if (!follows_) continue;
      TIDELINE_TRY(flow_frames_.emplace_back(), flow_frame_of(*loaded_.chain.input, view(inputs[picture_])));
    }
    return {};
  }

  // The image as it arrives. Its bytes and times are added to the option's with `weight`.
  Result<Tensor> transmit(const Tensor& image, double weight, LossyOption& option) {
    if (!is_image_codec(option.codec)) return Tensor{image.spec, Buffer::copy_of(image.data.span())};
    TIDELINE_TRY(const Codec codec, find_hop_codec(option.codec));
    Nanos mark = thread_cpu_time();
    const auto lap_ms = [&](Nanos of_child) {
      const Nanos start = std::exchange(mark, thread_cpu_time());
      return weight * measured_or_frozen<Millis>(mark - start + of_child, nominal_coding_time(image.data.size())).count();
    };
    if (!is_scaled_video(codec)) {
      TIDELINE_TRY(const Buffer encoded, encode(codec, view(image)));
      option.encode_ms += lap_ms({});
      option.bytes += weight * static_cast<double>(encoded.size());
      auto decoded = decode(encoded.span(), "");
      option.decode_ms += lap_ms({});
      return decoded;
    }
    const std::string_view pixels(reinterpret_cast<const char*>(image.data.data()), image.data.size());
    TIDELINE_TRY(const camera::CodedFrame packet, video_->encoder.encode(image.spec.shape, pixels, codec.quality));
    option.encode_ms += lap_ms(packet.processor_time);
    option.bytes += weight * static_cast<double>(packet.bytes.size());
    TIDELINE_TRY(const camera::CodedFrame decoded, video_->decoder.decode(image.spec.shape, packet.bytes));
    option.decode_ms += lap_ms(decoded.processor_time);
    return Tensor{image.spec, Buffer::copy_of(std::as_bytes(std::span(decoded.bytes)))};
  }

  // A stream has its key frame and its first sharpening only once. They get frames of their own, played backwards to the first.
  Status lead_in(LossyOption& option) {
    if (!is_video_option(option)) return {};
    video_->encoder.restart();
    const std::size_t last = images_.size() - 1;
    for (std::size_t i = camera::kSharpeningFrames + 1; i > 0; --i)
      TIDELINE_CHECK_OK(transmit(images_[std::min(i, last)], 0, option));
    return {};
  }

  Status run_frames(const LoadedModel& model, LossyOption& option, const OnResult& take) {
    const Chain chain = chain_to_judge(model);
    SegmentBench bench(*model.engine, model.model, chain, &control_.cancel);
    TIDELINE_TRY(SegmentBench::Tail tail, load_behind_resize(model, bench));
    TIDELINE_CHECK_OK(lead_in(option));
    const std::string title = fmt::format("{} {}", option.variant, option.codec);
    for (std::size_t i = 0; i < images_.size(); ++i) {
      TIDELINE_CHECK_OK(control_.check());
      control_.report({"Measuring agreement", i, images_.size(), title});
      std::vector<Tensor> inputs(1);
      TIDELINE_TRY(inputs[0], transmit(images_[i], 1 / static_cast<double>(images_.size()), option));
      inputs[0].spec.name = model.chain.cuts[kResizedCut].tensors[picture_].name;
      TIDELINE_TRY(std::vector<Tensor> made, tail.run(inputs));
      std::vector<Tensor> result;
      for (const TensorSpec& wanted : model.chain.cuts.back().tensors) {
        const auto output = std::ranges::find_if(made, [&](const Tensor& each) { return each.spec.name == wanted.name; });
        if (output == made.end()) return Error{ErrorCode::kUnsupported, "the model returns one of its inputs"};
        result.push_back({output->spec, std::move(output->data)});
      }
      if (!take(i, std::move(result))) break;
    }
    return {};
  }

  // Returns whether some following of that option's results is within the budget.
  bool try_following(const std::string& option, const FrameResults& results) {
    // A trial that has ended early has too few.
    if (!follows_ || results.size() != flow_frames_.size()) return false;
    const FollowingTrial trial{flow_frames_,    scene_.rate_hz, reference_, no_evidence(), budget_.threshold()->score,
                               budget_.max_loss};
    return found_.following.emplace_back(trial.run(option, results)).is_within_budget;
  }

  // Keeps the results if they can be followed.
  Result<SceneAgreement> measure(const LoadedModel& model, LossyOption& option, FrameResults& results) {
    SceneAgreement agreement = no_evidence();
    // One example is enough, and a trial that goes on for it costs time.
    std::optional<SceneAgreement> tolerant =
        flickering_ || !is_image_codec(option.codec) ? std::nullopt : no_evidence_with_margin();
    TIDELINE_CHECK_OK(run_frames(model, option, [&](std::size_t frame, std::vector<Tensor> result) {
      agreement.add(reference_[frame], result);
      if (tolerant) tolerant->add(reference_[frame], result);
      if (follows_) results.push_back(std::move(result));
      return frame + 1 < kTrialFramesMin || !agreement.is_outside(budget_.max_loss) ||
             (tolerant && !tolerant->is_outside(budget_.max_loss));
    }));
    if (tolerant && tolerant->is_within(budget_.max_loss) && !agreement.is_within(budget_.max_loss))
      flickering_ = {.variant = option.variant, .codec = option.codec, .agreement = tolerant->overall()};
    return agreement;
  }

  // Returns whether it is within the budget.
  bool record(LossyOption option, const SceneAgreement& agreement) {
    return found_.options.emplace_back(judged(std::move(option), agreement, budget_)).is_within_budget;
  }

  // Measures the growth of a video. REQUIRES: its trial has just reached the last frame, from which this goes back.
  Status measure_stream(LossyOption& option) {
    if (!is_video_option(option)) return {};
    LossyOption sparse{.codec = option.codec};
    const std::size_t last = images_.size() - 1, steps = last / kSparseStep;
    for (std::size_t step = 1; step <= steps; ++step)
      TIDELINE_CHECK_OK(transmit(images_[last - step * kSparseStep], 1 / static_cast<double>(steps), sparse));
    option.growth = growth_of(option.bytes, sparse.bytes);
    return {};
  }

  // The method has coded each frame alone, whereas nodes send a stream.
  Status measure_code_stream(const LoadedModel& variant, const std::string& tensor, LossyOption& option) {
    SegmentBench bench(*variant.engine, variant.model, variant.chain, &control_.cancel);
    TIDELINE_TRY(SegmentBench::Tail head, load_behind_resize(variant, bench, option.cut));
    std::vector<Tensor> codes, inputs(1);
    for (const Tensor& image : images_) {
      TIDELINE_CHECK_OK(control_.check());
      inputs[0] = {image.spec, Buffer::copy_of(image.data.span())};
      inputs[0].spec.name = variant.chain.cuts[kResizedCut].tensors[picture_].name;
      TIDELINE_TRY(std::vector<Tensor> made, head.run(inputs));
      for (Tensor& each : made)
        if (each.spec.name == tensor && is_streamable_code(each.spec.dtype, each.spec.shape)) codes.push_back(std::move(each));
    }
    if (codes.size() <= kSparseStep) return {};
    option.bytes = streamed_bytes(codes, 1);
    option.growth = growth_of(option.bytes, streamed_bytes(codes, kSparseStep));
    return {};
  }

  Status offer() {
    found_.fitted_ms = wall_ms();
    return offer_ ? offer_(found_) : Status();
  }

  // Returns the ladder down to its last codec within the budget. `file`: the option that `model` is.
  Result<Ladder> try_ladder(const LoadedModel& model, const LossyOption& file, Ladder ladder) {
    std::size_t within = 0;
    TIDELINE_CHECK_OK(compression::search_levels(ladder.size(), ladder.size() / 2, [&](std::size_t level) -> Result<bool> {
      LossyOption option{.variant = file.variant, .codec = ladder[level], .cut = kResizedCut, .sha256 = file.sha256};
      FrameResults results;
      TIDELINE_TRY(const SceneAgreement agreement, measure(model, option, results));
      if (!record(std::move(option), agreement)) return true;
      within = level + 1;
      TIDELINE_CHECK_OK(measure_stream(found_.options.back()));
      try_following(option_name(found_.options.back()), results);
      TIDELINE_CHECK_OK(offer());
      return false;
    }));
    ladder.resize(within);
    return ladder;
  }

  void choose_ladders() {
    if (budget_.kept_blocks > 0 || !budget_.has_links) return;
    untried_ = codec_ladders();
    if (budget_.steers_video()) {
      // Variants are still combined with it.
      passed_.push_back({kSteeredVideo});
    } else if (budget_.tries_video) {
      const auto encoder = video_->encoder.open_encoder();
      found_.notes.push_back(encoder ? "h264 is encoded by " + *encoder : "no video: " + encoder.error().message);
      if (encoder) return;
    }
    std::erase_if(untried_, [](const CodecLadder& ladder) { return ladder.is_video; });
  }

  Status try_next_ladder() {
    TIDELINE_TRY(Ladder within, try_ladder(loaded_, {}, untried_.front().codecs));
    untried_.erase(untried_.begin());
    if (!within.empty()) passed_.push_back(std::move(within));
    return {};
  }

  // A bottleneck computes more on the source than an image codec, so it can only win with fewer bytes on a link that lacks room.
  // Empty if it might.
  std::string why_no_bottleneck() const {
    const LossyOption* best = nullptr;
    const LossyOptions usable = with_unfitted_options(budget_, found_);
    for (const LossyOption& option : usable.options)
      if (option.is_within_budget && is_image_codec(option.codec) && (best == nullptr || option.bytes < best->bytes))
        best = &option;
    if (best == nullptr) return "";
    const std::string sent =
        fmt::format("{} takes {} a frame", option_name(*best), format_bytes(static_cast<Bytes>(best->bytes)));
    const std::vector<std::int64_t>& shape = images_.front().spec.shape;
    if (best->bytes <= kBottleneckBytesMin * static_cast<double>(shape[0] * shape[1])) return sent + ", which it would not beat";
    return kAmpleLinkFactor * best->bytes <= budget_.link_bytes ? sent + ", and the links have room for that" : "";
  }

  Status try_int8() {
    TIDELINE_TRY(const RequestSample requests, sample_requests(scene_, loaded_));
    TIDELINE_TRY(const std::optional<Int8Variant> int8, try_quick_models(budget_, arguments_, requests, found_, control_));
    if (int8) try_following(option_name(int8->option), int8->results);
    if (int8 || found_.first_stage) TIDELINE_CHECK_OK(offer());
    has_fast_int8_ = int8 && int8->is_quicker;
    if (!int8 || !has_fast_int8_ || passed_.empty()) return {};
    TIDELINE_TRY(const LoadedModel variant, load_model_bytes(int8->onnx, "int8.onnx", arguments_, control_));
    for (const Ladder& ladder : passed_) TIDELINE_CHECK_OK(try_ladder(variant, int8->option, ladder));
    return {};
  }

  Status try_variants() {
    if (!has_same_files(budget_, arguments_, found_, control_)) return control_.check();
    TIDELINE_CHECK_OK(try_int8());
    if (!budget_.has_links) return {};
    if (const std::string why = why_no_bottleneck(); !why.empty()) {
      found_.notes.push_back("no bottleneck: " + why);
      return {};
    }
    TIDELINE_TRY(const bool has_bottleneck, try_methods({"bottleneck"}));
    if (has_fast_int8_ && has_bottleneck) TIDELINE_CHECK_OK(try_methods({"bottleneck", "int8"}));
    return {};
  }

  // Plans count the kept blocks of a bottleneck as those of the original.
  Status check_kept_blocks(const LoadedModel& variant, std::uint32_t bottleneck) const {
    const std::uint32_t kept = budget_.kept_blocks;
    if (kept == 0) return {};
    if (kept <= std::min(bottleneck, loaded_.chain.block_count()) &&
        variant.chain.cuts[kept].tensors == loaded_.chain.cuts[kept].tensors)
      return {};
    return Error{ErrorCode::kUnsupported, fmt::format("it changes the {} blocks that stay on the source", kept)};
  }

  // Whether they give a variant within the budget.
  Result<bool> try_methods(const std::vector<std::string>& methods) {
    const std::string name = fmt::format("{}", fmt::join(methods, "-"));
    auto holds = try_variant(name, methods);
    if (holds || (holds.error().code != ErrorCode::kUnsupported && holds.error().code != ErrorCode::kInvalidArgument))
      return holds;
    const Error& why = holds.error();
    found_.notes.push_back(with_fix({why.code, fmt::format("no {}: {}", name, cause_of(why))}, why.fix).message);
    return false;
  }

  Result<bool> try_variant(const std::string& name, const std::vector<std::string>& methods) {
    const auto load = [&](std::string_view onnx) { return load_model_bytes(onnx, name + ".onnx", arguments_, control_); };
    LossyOption option{.variant = name};
    std::map<std::string, SceneAgreement> levels;  // by the hash of the file
    std::map<std::string, FrameResults> results;   // the same
    compression::Request request{.model = arguments_,
                                 .sources = {.input = scene_.fitted.path(), .test_input = scene_.few_held_out.path()},
                                 .max_loss = budget_.max_loss};
    request.accepts = [&](std::string_view onnx, double limit) -> Result<bool> {
      TIDELINE_TRY(const LoadedModel level, load(onnx));
      const std::string hash = sha256(onnx).hex();
      TIDELINE_TRY(const SceneAgreement agreement, measure(level, option, results[hash] = FrameResults()));
      levels.insert_or_assign(hash, agreement);
      // A method before the last gets a part of the budget, which so few frames could not prove. It is more than an equal
      // part, because two methods mostly lose the same uncertain boxes.
      return agreement.is_within(budget_.max_loss) && agreement.overall() >= 1 - (limit + budget_.max_loss) / 2;
    };
    std::vector<std::string> settings;
    if (budget_.kept_blocks > 0 && methods.front() == "bottleneck") settings.emplace_back("bottleneck.background=0");
    TIDELINE_TRY(request.recipe, compression::parse_recipe(compression::methods(), methods, settings));
    TIDELINE_TRY(const compression::Outcome outcome, compression::compress(request, nullptr, control_));
    if (outcome.applied.size() < methods.size()) return false;
    option.sha256 = sha256(outcome.onnx).hex();
    TIDELINE_TRY(const LoadedModel variant, load(outcome.onnx));
    const std::vector<Cut>& cuts = variant.chain.cuts;
    for (std::uint32_t cut = 0; outcome.cut && cut < cuts.size() && option.codec.empty(); ++cut)
      if (std::ranges::count(cuts[cut].tensors, outcome.cut->tensor, &TensorSpec::name) > 0)
        option = {.variant = name, .codec = outcome.cut->codec, .cut = cut, .bytes = outcome.cut_bytes, .sha256 = option.sha256};
    if (outcome.cut) TIDELINE_CHECK_OK(check_kept_blocks(variant, option.cut));
    if (!option.codec.empty()) TIDELINE_CHECK_OK(measure_code_stream(variant, outcome.cut->tensor, option));
    if (!record(option, levels.at(option.sha256))) return false;
    TIDELINE_CHECK_OK(write_file_atomic(variant_file(budget_.folder, option), outcome.onnx));
    try_following(option_name(option), results.at(option.sha256));
    TIDELINE_CHECK_OK(offer());
    return true;
  }

  const LossBudget budget_;
  const SceneSample scene_;
  const Control control_;
  const Offer offer_;
  ModelArguments arguments_ = budget_.arguments;
  const LoadedModel& loaded_ = *budget_.loaded;
  const std::size_t picture_ = picture_tensor(loaded_.chain).value_or(0);
  std::vector<Tensor> images_;  // held out, at the model's size
  const bool follows_ = !budget_.starts_unfitted() && budget_.tries_following && budget_.returns_results && scene_.rate_hz > 0 &&
                        can_follow(loaded_.chain);
  std::vector<BoxFollower::Frame> flow_frames_;  // the same, if it follows
  FrameResults reference_;
  std::optional<VideoEnds> video_{VideoEnds()};  // replaced to end their processes
  std::vector<CodecLadder> untried_;
  std::vector<Ladder> passed_;  // within the budget for the original
  bool has_fast_int8_ = false;
  std::optional<LossyOption> flickering_;  // it has failed, and would pass with the usual margin
  LossyOptions found_;
};

}  // namespace

bool has_config_of(const LoadedModel& model, const LoadedModel& original) {
  return model.chain.input == original.chain.input && model.chain.output_steps == original.chain.output_steps &&
         model.gates == original.gates;
}

Status check_evidence(const SceneAgreement& own, std::size_t frames) {
  if (own.frames() >= kEvidenceFramesMin) return {};
  return Error{
      ErrorCode::kInvalidArgument,
      fmt::format(
          "the model finds nothing in {} of {} frames, so they cannot show a loss: it needs a scene with its usual objects",
          frames - own.frames(), frames)};
}

void note_whole_time(const LoadedModel& loaded, Millis measured, LossyOptions& found) {
  found.host = host_of_costs(host_name());
  found.whole_ms = measured_or_frozen(measured, nominal_time(loaded.chain, 0, loaded.chain.block_count() - 1)).count();
}

LossyOption judged(LossyOption option, const SceneAgreement& agreement, const LossBudget& budget) {
  const MeasuredAgreement measured = measured_agreement("", agreement, budget.loaded->labels);
  option.agreement = measured.overall;
  option.strict = measured.strict;
  option.is_within_budget = agreement.is_within(budget.max_loss);
  if (measured.of_worst_class < 1 - budget.max_loss)
    option.failed_class = fmt::format("{}: {:.1f} %", measured.worst_class, 100 * measured.of_worst_class);
  return option;
}

Bytes LossBudget::image_bytes() const { return picture_tensor(loaded->chain) ? loaded->chain.cuts[kResizedCut].bytes : 0; }

Result<std::unique_ptr<LossyFit>> LossyFit::open(LossBudget budget, SceneFrames frames, Control control, Offer offer) {
  const bool may_follow = budget.tries_following && !budget.starts_unfitted() && can_follow(budget.loaded->chain);
  if (!picture_tensor(budget.loaded->chain) || (!budget.has_links && !may_follow)) {
    TIDELINE_TRY(RequestSample sample, sample_requests(std::move(frames), *budget.loaded));
    TIDELINE_CHECK_OK(make_lossy_folder(budget.folder));
    return std::unique_ptr<LossyFit>(std::make_unique<QuickModelsFit>(std::move(budget), std::move(sample), std::move(control)));
  }
  TIDELINE_TRY(SceneSample scene, sample_scene(std::move(frames)));
  TIDELINE_CHECK_OK(make_lossy_folder(budget.folder));
  return std::unique_ptr<LossyFit>(
      std::make_unique<LossyTrials>(std::move(budget), std::move(scene), std::move(control), std::move(offer)));
}

Result<LossyOptions> try_lossy_options(const LossBudget& budget, SceneFrames frames, const Control& control) {
  TIDELINE_TRY(const auto fit, LossyFit::open(budget, std::move(frames), control, nullptr));
  TIDELINE_CHECK_OK(fit->try_quick_options());
  TIDELINE_CHECK_OK(fit->try_slow_options());
  return fit->found();
}

}  // namespace tideline
