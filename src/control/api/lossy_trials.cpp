#include "control/api/lossy_trials.h"

#include <algorithm>
#include <array>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "core/codec/video.h"
#include "core/platform/files.h"
#include "core/platform/host.h"
#include "models/compress/run/compress.h"
#include "models/compress/run/methods.h"
#include "models/input/input_steps.h"
#include "planning/measure/bench.h"
#include "planning/plan/image_cuts.h"
#include "runtime/camera/scaled_video.h"

namespace tideline {
namespace {

// By falling quality. A ladder ends at its first codec outside the budget.
constexpr std::array kJpegLadder{"jpeg:90", "jpeg:75", "jpeg:50", "jpeg:30"};
constexpr std::array kVideoLadder{"h264:17", "h264:23", "h264:26", "h264:29", "h264:32", "h264:35"};
// Of the budget, what a compression method may use. The rest is for the uncertainty of its agreement.
constexpr double kMethodShare = 0.8;
constexpr Bytes kHeldOutBytesMax = Bytes{512} << 20U;

std::string variant_file(const std::string& folder, const std::string& name) { return fmt::format("{}/{}.onnx", folder, name); }

std::vector<TensorView> views_of_result(const std::vector<Tensor>& tensors) {
  std::vector<TensorView> views;
  for (const Tensor& tensor : tensors) views.push_back(view(tensor));
  return views;
}

class LossyTrials {
 public:
  LossyTrials(const ModelArguments& arguments, const LoadedModel& loaded, const SceneSample& scene, double max_loss,
              const std::string& folder, const Control& control)
      : arguments_(arguments), loaded_(loaded), scene_(scene), max_loss_(max_loss), folder_(folder), control_(control) {}

  Result<LossyOptions> run() {
    const Nanos before = thread_cpu_time();
    TIDELINE_CHECK_OK(resize_frames());
    LossyOption exact;
    TIDELINE_TRY(reference_, results_of(loaded_, exact));
    found_.host = host_name();
    found_.whole_ms = Millis(thread_cpu_time() - before).count() / static_cast<double>(images_.size());
    if (std::ranges::all_of(agreements_with(reference_), &Agreement::is_empty))
      return Error{ErrorCode::kInvalidArgument,
                   "the model finds nothing in these frames, so they cannot show a loss: give a scene with its usual objects"};
    const auto encoder = encoder_.open_encoder();
    has_video_ = static_cast<bool>(encoder);
    found_.notes.push_back(encoder ? "h264 is encoded by " + *encoder : "no video: " + encoder.error().message);
    TIDELINE_CHECK_OK(try_codecs(loaded_));
    TIDELINE_TRY(const bool has_int8, try_methods({"int8"}));
    TIDELINE_TRY(const bool has_bottleneck, try_methods({"bottleneck"}));
    if (has_int8 && has_bottleneck) TIDELINE_CHECK_OK(try_methods({"bottleneck", "int8"}));
    return std::move(found_);
  }

 private:
  using Results = std::vector<std::vector<Tensor>>;

  Status resize_frames() {
    TIDELINE_TRY(const std::vector<std::string> files, input_files(loaded_, scene_.held_out.path()));
    Bytes bytes = 0;
    for (std::size_t i = 0; i < files.size() && bytes < kHeldOutBytesMax; ++i) {
      TIDELINE_CHECK_OK(control_.check());
      TIDELINE_TRY(const std::vector<Tensor> inputs, read_input(loaded_, files[i]));
      TIDELINE_TRY(const Tensor pixels, run_input_step(InputStep::kDecode, *loaded_.chain.input, view(inputs[picture_])));
      TIDELINE_TRY(Tensor resized, run_input_step(InputStep::kResize, *loaded_.chain.input, view(pixels)));
      bytes += images_.emplace_back(std::move(resized)).data.size();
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
      return weight * Millis(mark - start + of_child).count();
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
    TIDELINE_TRY(const camera::CodedFrame packet, encoder_.encode(image.spec.shape, pixels, codec.quality));
    option.encode_ms += lap_ms(packet.processor_time);
    option.bytes += weight * static_cast<double>(packet.bytes.size());
    TIDELINE_TRY(const camera::CodedFrame decoded, decoder_.decode(image.spec.shape, packet.bytes));
    option.decode_ms += lap_ms(decoded.processor_time);
    return Tensor{image.spec, Buffer::copy_of(std::as_bytes(std::span(decoded.bytes)))};
  }

  Result<Results> results_of(const LoadedModel& model, LossyOption& option) {
    SegmentBench bench(*model.engine, model.model, model.chain, &control_.cancel);
    bench.set_sample(model.sample);
    TIDELINE_CHECK_OK(bench.advance({0, kResizedCut - 1}));
    TIDELINE_TRY(SegmentBench::Tail tail, bench.load_tail(kResizedCut));
    encoder_.restart();
    const std::string title = fmt::format("{} {}", option.variant, option.codec);
    Results results;
    for (const Tensor& image : images_) {
      control_.report({"Measuring agreement", results.size(), images_.size(), title});
      std::vector<Tensor> inputs(1);
      TIDELINE_TRY(inputs[0], transmit(image, 1 / static_cast<double>(images_.size()), option));
      inputs[0].spec.name = model.chain.cuts[kResizedCut].tensors[picture_].name;
      TIDELINE_TRY(std::vector<Tensor> made, tail.run(inputs));
      std::vector<Tensor>& result = results.emplace_back();
      for (const TensorSpec& wanted : model.chain.cuts.back().tensors) {
        const auto output = std::ranges::find_if(made, [&](const Tensor& each) { return each.spec.name == wanted.name; });
        if (output == made.end()) return Error{ErrorCode::kUnsupported, "the model returns one of its inputs"};
        result.push_back({output->spec, std::move(output->data)});
      }
    }
    return results;
  }

  std::vector<Agreement> agreements_with(const Results& results) const {
    std::vector<Agreement> parts(loaded_.result_parts.begin(), loaded_.result_parts.end());
    for (Agreement& part : parts)
      for (std::size_t i = 0; i < results.size(); ++i) part.add(views_of_result(reference_[i]), views_of_result(results[i]));
    return parts;
  }

  // Records the option, and returns whether it is within the budget.
  Result<bool> judge(const LoadedModel& model, LossyOption option) {
    TIDELINE_TRY(const Results results, results_of(model, option));
    for (const Agreement& part : agreements_with(results)) {
      if (part.is_empty()) continue;
      const EstimatedShare share = part.estimate();
      option.agreement = std::min(option.agreement, share.value);
      // About one standard error of margin: of many options, the smallest that passes has usually been lucky.
      if (!((share.value + share.low) / 2 >= 1 - max_loss_)) option.is_within_budget = false;
    }
    return found_.options.emplace_back(std::move(option)).is_within_budget;
  }

  Status try_ladder(const LoadedModel& model, std::span<const char* const> ladder) {
    for (const char* codec : ladder) {
      TIDELINE_TRY(const bool holds, judge(model, {.variant = model.variant, .codec = codec, .cut = kResizedCut}));
      if (!holds) break;
    }
    return {};
  }

  Status try_codecs(const LoadedModel& model) {
    TIDELINE_CHECK_OK(try_ladder(model, kJpegLadder));
    return has_video_ ? try_ladder(model, kVideoLadder) : Status();
  }

  // Whether they give a variant within the budget.
  Result<bool> try_methods(const std::vector<std::string>& methods) {
    const std::string name = fmt::format("{}", fmt::join(methods, "-"));
    auto holds = try_variant(name, methods);
    if (holds || (holds.error().code != ErrorCode::kUnsupported && holds.error().code != ErrorCode::kInvalidArgument))
      return holds;
    found_.notes.push_back(fmt::format("no {}: {}", name, holds.error().message));
    return false;
  }

  Result<bool> try_variant(const std::string& name, const std::vector<std::string>& methods) {
    compression::Request request{.model = arguments_,
                                 .sources = {.input = scene_.fitted.path(), .test_input = scene_.held_out.path()},
                                 .max_loss = kMethodShare * max_loss_};
    TIDELINE_TRY(request.recipe, compression::parse_recipe(compression::methods(), methods, {}));
    TIDELINE_TRY(const compression::Outcome outcome, compression::compress(request, nullptr, control_));
    TIDELINE_CHECK_OK(write_file_atomic(variant_file(folder_, name), outcome.onnx));
    TIDELINE_TRY(const LoadedVariant variant, load_built_variant(arguments_, folder_, name, control_));
    LossyOption option{.variant = name};
    const std::vector<Cut>& cuts = variant.loaded->chain.cuts;
    for (std::uint32_t cut = 0; outcome.cut && cut < cuts.size() && option.codec.empty(); ++cut)
      if (std::ranges::count(cuts[cut].tensors, outcome.cut->tensor, &TensorSpec::name) > 0)
        option = {.variant = name, .codec = outcome.cut->codec, .cut = cut, .bytes = outcome.cut_bytes};
    TIDELINE_TRY(const bool holds, judge(*variant.loaded, option));
    if (holds && !outcome.cut) TIDELINE_CHECK_OK(try_codecs(*variant.loaded));
    return holds;
  }

  const ModelArguments& arguments_;
  const LoadedModel& loaded_;
  const SceneSample& scene_;
  const double max_loss_;
  const std::string& folder_;
  const Control& control_;
  const std::size_t picture_ = picture_tensor(loaded_.chain).value_or(0);
  std::vector<Tensor> images_;  // held out, at the model's size
  Results reference_;
  camera::ScaledVideo encoder_, decoder_;
  bool has_video_ = false;
  LossyOptions found_;
};

}  // namespace

Result<LossyOptions> try_lossy_options(const ModelArguments& arguments, const LoadedModel& loaded, const SceneSample& scene,
                                       double max_loss, const std::string& folder, const Control& control) {
  return LossyTrials(arguments, loaded, scene, max_loss, folder, control).run();
}

Result<LoadedVariant> load_built_variant(ModelArguments arguments, const std::string& folder, const std::string& name,
                                         const Control& control) {
  arguments.model = variant_file(folder, name);
  TIDELINE_TRY(LoadedModel loaded, load_model(arguments, control));
  loaded.variant = name;
  loaded.variants.clear();
  return LoadedVariant{name, arguments.model, 1, std::make_shared<const LoadedModel>(std::move(loaded))};
}

}  // namespace tideline
