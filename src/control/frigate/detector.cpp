#include "control/frigate/detector.h"

#include <algorithm>
#include <array>
#include <filesystem>

#include <fmt/format.h>

#include "core/base/log.h"
#include "core/base/text.h"
#include "core/image/stored_png.h"
#include "core/platform/files.h"
#include "models/load/config_lookup.h"
#include "models/load/sample_picture.h"
#include "runtime/events/model_signature.h"

namespace tideline::frigate {
namespace {

// Half of the timeout is left for a local run, which is much slower than measured when the host is busy. If it cannot fit there,
// the request that discovers an outage is late anyway, and the cluster gets nearly all of the time.
Millis cluster_timeout(Millis timeout, Millis local_run) {
  constexpr double kUsableShare = 0.9;
  return local_run < kUsableShare * timeout / 2 ? timeout / 2 : kUsableShare * timeout;
}

Tensor size_tensor(FrameSize size) {
  const std::array<std::int64_t, 2> values{size.width, size.height};
  TensorSpec spec{"", DType::kInt64, {1, 2}};
  Buffer data = Buffer::copy_of(std::as_bytes(std::span(values)));
  return {std::move(spec), std::move(data)};
}

}  // namespace

Result<OpenedModel<Detector>> Detector::open(const ModelPaths& paths, const Variant& wanted, const DetectorOptions& options,
                                             const CancelToken& cancel) {
  const std::vector<std::string> files = files_of_model(paths.model, paths.config);
  const auto is_unchanged = [files, stamp = stamp_of_files(files)] { return stamp_of_files(files) == stamp; };
  // The deployments get a generated config, so they would not notice.
  if (const Status used = find_config(paths.model, paths.is_config_found ? "" : paths.config).noise; !used) {
    if (!options.task.cluster.empty()) return used.error();
    log(LogLevel::kWarning, used.error().message);
  }
  const auto load = [&] { return Model::load(paths.model); };
  TIDELINE_TRY(const ModelSetup setup, set_up_model(load, paths.config, wanted, cancel));
  ModelArguments model{.model = paths.model, .config = paths.config, .shapes = setup.shapes};
  std::optional<TempFolder> folder;
  if (!setup.generated_config.empty()) {
    TIDELINE_TRY(folder, TempFolder::make("tideline-detector"));
    model.config = folder->path() + "/model.yaml";
    TIDELINE_CHECK_OK(write_file_atomic(model.config, setup.generated_config));
  }
  TaskSpec task = options.task.cluster.empty() ? options.task : TaskSpec{.entry = kAtDetector};
  task.engine = local_engine(options.threads);
  task.is_shared = true;
  task.inputs.model = model;
  TIDELINE_TRY(Deployment local, open_deployment(task, {.control = {.cancel = cancel}}));
  for (std::size_t i = 0; local.image_input() && i < local.inputs().size(); ++i)
    if (const TensorSpec& spec = local.inputs()[i]; i != *local.image_input() && !is_size_input(spec))
      return Error{ErrorCode::kUnsupported, fmt::format("Frigate sends no value for the input '{}'", printable(spec.name))};
  if (options.task.choice.max_loss) {
    if (!local.image_input())
      return Error{ErrorCode::kUnsupported, "--max-loss needs a model.yaml with an `input` section: run `tideline init`"};
    if (!folder) {
      TIDELINE_TRY(folder, TempFolder::make("tideline-detector"));
    }
    // Requests are uncompressed, so the usual JPEG as the sample would hide what a codec saves.
    model.input = folder->path() + "/sample.png";
    constexpr std::uint32_t kUsualSide = 320;
    const auto [width, height] = local.signature().input->size_for(kUsualSide, kUsualSide);
    TIDELINE_CHECK_OK(write_synthetic_image(model.input, width, height));
  }
  const std::string name = printable(std::filesystem::path(paths.model).filename().string());
  for (const std::string& note : local.notes()) log(LogLevel::kInfo, fmt::format("{}: {}", name, note));

  const std::shared_ptr<Detector> detector(new Detector(setup.variant, std::move(folder), std::move(local)));
  TIDELINE_TRY(const Millis local_run, detector->time_local_run(cancel));
  const auto& [type, size] = setup.variant;
  log(LogLevel::kInfo, fmt::format("{}: loaded {}{}; {} per frame on this host; version {}", name,
                                   type ? fmt::format("as {}", to_string(*type)) : "with " + printable(paths.config, 400),
                                   size ? fmt::format(" for {} x {}", size->width, size->height) : "", format_millis(local_run),
                                   detector->model_hash()));
  if (local_run > options.timeout)
    log(LogLevel::kWarning, fmt::format("{}: this host is too slow for a timeout of {}: raise Frigate's request_timeout_ms and "
                                        "--timeout, or use a smaller model",
                                        name, format_millis(options.timeout)));
  if (!options.task.cluster.empty()) {
    task = options.task;
    task.inputs.model = model;
    detector->offload_ = std::make_unique<Offload>(std::move(task), options.access, cluster_timeout(options.timeout, local_run),
                                                   name, is_unchanged);
  }
  OpenedModel<Detector> opened{.model = detector, .version = detector->local_.model_version(), .has_labels_in_clients = true};
  // A generated model.yaml is made again.
  opened.version.files = files;
  if (local_run > options.timeout && options.task.cluster.empty())
    opened.too_slow =
        fmt::format("a frame takes {}, but --timeout is {}", format_millis(local_run), format_millis(options.timeout));
  return opened;
}

// The first run is a warm-up.
Result<Millis> Detector::time_local_run(const CancelToken& cancel) const {
  Millis fastest = Millis::max();
  for (int run = 0; run < 3; ++run) {
    TIDELINE_TRY(const Deployment::Answer answer, local_.run(local_.sample(), cancel));
    fastest = std::min(fastest, answer.latency);
  }
  return fastest;
}

bool Detector::serves(const Variant& wanted) const {
  const auto fits = [](const auto& own, const auto& other) { return !own || !other || own == other; };
  return fits(variant_.type, wanted.type) && fits(variant_.size, wanted.size);
}

Result<std::vector<Tensor>> Detector::inputs_for(const Frame& frame) const {
  std::vector<Tensor> inputs;
  if (const auto& section = local_.signature().input) {
    TIDELINE_TRY(const std::string png, encode_stored_png(to_image(frame).view()));
    TIDELINE_TRY(inputs, local_.read_bytes(png));
    const auto [width, height] = section->size_for(frame.size.width, frame.size.height);
    for (std::size_t i = 0; i < inputs.size(); ++i)
      if (i != *local_.image_input()) inputs[i] = size_tensor({width, height});
  } else {
    for (const TensorSpec& spec : local_.inputs()) {
      const auto layout = layout_of(spec.shape);
      TIDELINE_TRY(Tensor input, layout ? to_tensor(frame, *layout, spec.dtype) : size_tensor(frame.size));
      inputs.push_back(std::move(input));
    }
  }
  for (std::size_t i = 0; i < inputs.size(); ++i) inputs[i].spec.name = local_.inputs()[i].name;
  return inputs;
}

Result<Detector::Found> Detector::detect(const Frame& frame, const CancelToken& cancel) const {
  TIDELINE_TRY(const std::vector<Tensor> inputs, inputs_for(frame));
  std::optional<Deployment::Answer> answer = offload_ ? offload_->run(inputs) : std::nullopt;
  const bool is_fallback = offload_ && !answer;
  if (!answer) {
    TIDELINE_TRY(answer, local_.run(inputs, cancel));
  }
  const std::vector<Detection>* const boxes = answer->result ? boxes_of(*answer->result) : nullptr;
  if (boxes == nullptr) return Error{ErrorCode::kUnsupported, "the model's last output step returns no boxes"};
  return Found{*boxes, is_fallback, answer->route};
}

}  // namespace tideline::frigate
