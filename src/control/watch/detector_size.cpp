#include "control/watch/detector_size.h"

#include <algorithm>
#include <charconv>
#include <filesystem>
#include <span>
#include <utility>

#include <fmt/format.h>

#include "control/watch/fleet_text.h"
#include "control/watch/model_choice.h"
#include "control/watch/site_import.h"
#include "core/base/limits.h"
#include "core/base/text.h"
#include "core/image/image.h"
#include "core/platform/command_folder.h"
#include "core/platform/files.h"
#include "core/platform/private_file.h"
#include "core/yaml_edit/yaml_edit.h"
#include "models/load/unsplit.h"
#include "models/model/hub_origin.h"
#include "models/model/resized_model.h"
#include "planning/profile/core_speeds.h"
#include "runtime/camera/camera.h"

namespace tideline::watch {
namespace {

// YOLOX's coarsest stride, the side that it was trained at, and half of that.
constexpr std::uint32_t kSideStep = 32, kFullSide = 640, kSmallestSide = 320;
// A visit needs two results, and its first frame may wait for a third run. That leaves time to report it within 2 s.
constexpr double kRunsPerVisit = 3;
constexpr Millis kDetectorRunMax{500};
// Of the scale that a camera would have in an input of its own shape.
constexpr double kShapeScaleMin = 0.9;
// Longer than the usual interval between key frames.
constexpr std::chrono::seconds kLaterCamerasWait{5};
constexpr std::chrono::milliseconds kLaterCamerasPoll{20};

std::uint32_t longer_side(DetectorSize size) { return std::max(size.width, size.height); }

// As the model gets it, after EXIF's rotation.
Result<DetectorSize> frame_size_of(const std::string& image) {
  const auto bytes = std::as_bytes(std::span(image));
  TIDELINE_TRY(const ImageInfo info, image_info(bytes));
  constexpr int kFirstTurnedOrientation = 5;
  return exif_orientation(bytes) >= kFirstTurnedOrientation ? DetectorSize{info.height, info.width}
                                                            : DetectorSize{info.width, info.height};
}

Result<DetectorSize> configured_size(const std::string& config) {
  TIDELINE_TRY(const ModelConfig parsed, parse_model_config(config, kConfigFile));
  if (!parsed.input || parsed.input->width == 0) return Error{ErrorCode::kUnsupported, "the detector has no fixed input size"};
  return DetectorSize{parsed.input->width, parsed.input->height};
}

struct DetectorFiles {
  std::string model;
  std::string config;
};

Result<DetectorFiles> resized_files(const std::string& model_file, const std::string& config, DetectorSize size) {
  DetectorFiles files;
  TIDELINE_TRY(files.model, read_file(model_file, kDefaultDetectorBytesMax));
  TIDELINE_TRY(files.model, with_image_size(files.model, size));
  TIDELINE_TRY(files.config, edit_yaml(config, kConfigFile, {"input", "size"}, fmt::format("[{}, {}]", size.width, size.height)));
  return files;
}

// An export with its size in a constant fails in the engine, and one with another grid fails in the step that decodes boxes.
Status try_detector(const ModelArguments& arguments, const Control& control) {
  TIDELINE_TRY(const LoadedModel loaded, load_model(arguments, control));
  TIDELINE_TRY(Unsplit whole, Unsplit::load(loaded));
  TIDELINE_CHECK_OK(whole.run(loaded.sample, control.cancel));
  return {};
}

Error failed_trial(const Error& cause, DetectorSize size) {
  return with_context(cause, fmt::format("the detector does not run at {} x {} pixels", size.width, size.height));
}

Result<Site> with_detector_size(Site site, DetectorSize size, const std::string& parent, const Control& control) {
  const std::string folder = site::path_in(parent, fmt::format("{}x{}", size.width, size.height));
  const ModelArguments copy{.model = site::path_in(folder, std::filesystem::path(site.model).filename().string()),
                            .config = site::path_in(folder, kConfigFile),
                            .input = site::path_in(folder, kSampleFile)};
  TIDELINE_TRY(const DetectorFiles files, resized_files(site.model, site.files.at(kConfigFile), size));
  TIDELINE_CHECK_OK(make_folders(folder));
  TIDELINE_CHECK_OK(write_file_atomic(copy.model, files.model));
  TIDELINE_CHECK_OK(write_file_atomic(copy.config, files.config));
  TIDELINE_CHECK_OK(write_private_file(copy.input, site.files.at(kSampleFile)));
  if (const auto origin = read_hub_origin(site.model))
    TIDELINE_CHECK_OK(write_file_atomic(hub_origin_file(copy.model), write_hub_origin(*origin)));
  if (const Status runs = try_detector(copy, control); !runs) return failed_trial(runs.error(), size);
  site.model = copy.model;
  site.files[kConfigFile] = files.config;
  return site;
}

std::string size_note(DetectorSize size, std::string_view reason) {
  const std::string chosen = fmt::format("the detector's input is {} x {} pixels{}", size.width, size.height, reason);
  if (longer_side(size) >= kFullSide) return chosen + "; --detector-size changes it";
  return fmt::format("{}. For distant objects, use --detector-size {}", chosen, kFullSide);
}

// Null if the site has none.
const fleet::FleetModel* default_detector_in(const fleet::Fleet& fleet, const site::Settings& settings) {
  const auto found = std::ranges::find_if(fleet.models, [&](const fleet::FleetModel& model) {
    return is_default_detector_name(value_of(settings.origins, origin_key(model.name)));
  });
  return found == fleet.models.end() ? nullptr : &*found;
}

// A camera is closed at its first trouble, so it neither delays the start nor repeats a refused login.
TaskFrames first_frames(std::span<const Source> sources, const Control& control) {
  std::map<std::string, std::unique_ptr<camera::Camera>> awaited;
  for (const Source& source : sources)
    if (auto opened = camera::Camera::open({.address = source.address, .logs = false})) awaited[source.task] = std::move(*opened);
  TaskFrames frames;
  const SteadyTime deadline = std::chrono::steady_clock::now() + kLaterCamerasWait;
  while (!awaited.empty() && std::chrono::steady_clock::now() < deadline && !control.cancel.wait_for(kLaterCamerasPoll))
    std::erase_if(awaited, [&](const auto& entry) {
      const auto state = entry.second->state();
      auto frame = entry.second->take();
      if (frame) frames[entry.first] = std::move(frame->bytes);
      return frame || state.has_ended || !state.trouble.empty();
    });
  return frames;
}

std::vector<std::string> shape_notes(const std::string& config, const TaskFrames& frames, const std::string& folder) {
  const auto input = configured_size(config);
  if (!input) return {};
  std::vector<std::string> notes;
  DetectorSize common = *input;
  for (const auto& [task, image] : frames) {
    const auto frame = frame_size_of(image);
    if (!frame) continue;
    const double scale = std::min(1.0 * input->width / frame->width, 1.0 * input->height / frame->height) * longer_side(*frame) /
                         longer_side(*input);
    if (scale >= kShapeScaleMin) continue;
    notes.push_back(
        fmt::format("{} has another shape ({} x {}) than the detector's input ({} x {}), so objects are found only up to about "
                    "{:.0f} % of the distance",
                    task, frame->width, frame->height, input->width, input->height, 100 * scale));
    const DetectorSize own = size_for_frame(*frame, longer_side(*input));
    common = {std::max(common.width, own.width), std::max(common.height, own.height)};
  }
  if (!notes.empty())
    notes.push_back(fmt::format("a larger input avoids that, but makes every run slower: {} --detector-size {}x{}",
                                folder.empty() ? "add" : "tideline watch --site " + suggested_word(folder), common.width,
                                common.height));
  return notes;
}

}  // namespace

Result<DetectorSize> parse_detector_size(std::string_view text) {
  const auto read_side = [](std::string_view digits, std::uint32_t& side) {
    const auto [end, error] = std::from_chars(digits.data(), digits.data() + digits.size(), side);
    return error == std::errc() && end == digits.data() + digits.size() && side > 0 && side % kSideStep == 0;
  };
  DetectorSize size;
  const std::size_t cross = text.find('x');
  if (read_side(text.substr(0, cross), size.width) &&
      (cross == std::string_view::npos || read_side(text.substr(cross + 1), size.height)) && longer_side(size) >= kSmallestSide &&
      longer_side(size) <= kFullSide)
    return size;
  return Error{ErrorCode::kInvalidArgument,
               fmt::format("expected the longer side from {} to {}, or WIDTHxHEIGHT, in multiples of {}; found '{}'",
                           kSmallestSide, kFullSide, kSideStep, printable(text))};
}

DetectorSize size_for_frame(DetectorSize frame, std::uint32_t side) {
  const std::uint64_t step = std::uint64_t{kSideStep} * longer_side(frame);
  const auto scaled = [&](std::uint64_t pixels) {
    return static_cast<std::uint32_t>((pixels * side + step - 1) / step) * kSideStep;
  };
  return {scaled(frame.width), scaled(frame.height)};
}

DetectorSize size_for_speed(DetectorSize frame, DetectorSize measured, Millis run) {
  const Millis per_pixel = run / (measured.width * measured.height);
  DetectorSize size = measured;
  while (longer_side(size) > kSmallestSide && per_pixel * (size.width * size.height) > kDetectorRunMax)
    size = size_for_frame(frame, longer_side(size) - kSideStep);
  return size;
}

Millis run_for_visits(Millis lone, Millis busy, int workers, Millis frame_period) {
  return lone <= frame_period ? lone : std::max(lone, (busy + (kRunsPerVisit - 1) * busy / workers) / kRunsPerVisit);
}

Millis quickest_run(const fleet::Fleet& fleet, const fleet::FleetProfiles& profiles) {
  const fleet::FleetTask& task = fleet.tasks.front();
  Millis quickest = Millis::max();
  for (std::size_t node = 0; node < fleet.cluster.nodes.size(); ++node) {
    const Profile* const profile = profiles.of_task(task)[node];
    if (profile == nullptr) continue;
    const auto run = [&](const Profile& times) {
      return fleet.cluster.nodes[node].slowdown * segment_time(times, 0, static_cast<std::uint32_t>(times.blocks.size()) - 1);
    };
    quickest = std::min(quickest, run_for_visits(run(for_lone_request(*profile)), run(under_full_load(*profile)),
                                                 profile->speeds ? profile->speeds->cores : 1, Millis(1e3 / task.rate_hz)));
  }
  return quickest;
}

Result<std::string> fit_detector(Site& site, const DetectorFit& fit, const Control& control) {
  TIDELINE_TRY(const DetectorSize frame, frame_size_of(site.files.at(kSampleFile)));
  if (fit.wanted.width > 0) {
    const DetectorSize size = fit.wanted.height > 0 ? fit.wanted : size_for_frame(frame, fit.wanted.width);
    TIDELINE_TRY(site, with_detector_size(site, size, fit.folder, control));
    return size_note(size, "");
  }
  const auto original = configured_size(site.files.at(kConfigFile));
  DetectorSize size = size_for_frame(frame, original ? longer_side(*original) : kFullSide);
  std::string reason = ", for the camera's aspect ratio";
  auto resized = with_detector_size(site, size, fit.folder, control);
  if (resized) {
    TIDELINE_TRY(const Millis run, fit.measure(*resized));
    if (const DetectorSize smaller = size_for_speed(frame, size, run); smaller != size) {
      reason = fmt::format(", because at {} x {} it takes {:.1f} s to detect a visit", size.width, size.height,
                           kRunsPerVisit * run.count() / 1e3);
      size = smaller;
      resized = with_detector_size(site, size, fit.folder, control);
    }
  }
  TIDELINE_CHECK_OK(control.check());
  if (!resized) return "using the detector's original size: " + printable(resized.error().message, 300);
  site = std::move(*resized);
  return size_note(size, reason);
}

Status resize_site_detector(site::FolderEdit& edit, DetectorSize wanted, const Control& control, EditedSite& edited) {
  TIDELINE_TRY(const StoredSite stored, StoredSite::open(edit));
  const fleet::FleetModel* const model = default_detector_in(stored.fleet, stored.settings);
  const Error absent{ErrorCode::kInvalidArgument,
                     "--detector-size needs a site with its own copy of the default detector and its model.yaml"};
  if (model == nullptr) return absent;
  const auto model_name = edit.name_of(model->file), config_name = edit.name_of(model->config);
  if (!model_name || !config_name) return absent;
  TIDELINE_TRY(const std::string sample, read_file(model->input, limits::kImageFileBytesMax));
  TIDELINE_TRY(const DetectorSize frame, frame_size_of(sample));
  const DetectorSize size = wanted.height > 0 ? wanted : size_for_frame(frame, wanted.width);
  TIDELINE_TRY(const std::string config, read_file(model->config, limits::kYamlFileBytesMax));
  TIDELINE_TRY(const DetectorFiles files, resized_files(model->file, config, size));
  if (files.config == config && fingerprint(files.model) == file_fingerprint(model->file)) return {};
  TIDELINE_CHECK_OK(edit.write(*model_name, files.model));
  TIDELINE_CHECK_OK(edit.write(*config_name, files.config));
  const ModelArguments staged{.model = edit.staged(model->file), .config = edit.staged(model->config), .input = model->input};
  if (const Status runs = try_detector(staged, control); !runs) return failed_trial(edit.with_final_paths(runs.error()), size);
  edited.notes.push_back(size_note(size, ""));
  for (const fleet::FleetTask& task : stored.fleet.tasks)
    if (&stored.fleet.models[task.model] == model) edited.tasks.push_back(task.name);
  return {};
}

bool cameras_share_shape(const Site& site, const Control& control) {
  if (site.sources.size() == 1) return true;
  std::vector<DetectorSize> sizes;
  for (const auto& [task, image] : first_frames(site.sources, control))
    if (const auto frame = frame_size_of(image)) sizes.push_back(size_for_frame(*frame, kFullSide));
  return sizes.size() == site.sources.size() && std::ranges::adjacent_find(sizes, std::not_equal_to<>()) == sizes.end();
}

std::vector<std::string> shape_warnings(const Site& site, const std::string& folder, const Control& control) {
  if (site.sources.empty()) return {};
  return shape_notes(site.files.at(kConfigFile), first_frames(std::span(site.sources).subspan(1), control), folder);
}

Result<std::vector<std::string>> shape_warnings(const site::FolderEdit& edit, TaskFrames frames) {
  if (frames.empty()) return std::vector<std::string>();
  TIDELINE_TRY(const StoredSite stored, StoredSite::open(edit));
  const fleet::FleetModel* const model = default_detector_in(stored.fleet, stored.settings);
  if (model == nullptr || !edit.name_of(model->config)) return std::vector<std::string>();
  for (const fleet::FleetTask& task : stored.fleet.tasks)
    if (&stored.fleet.models[task.model] != model) frames.erase(task.name);
  TIDELINE_TRY(const std::string config, read_file(model->config, limits::kYamlFileBytesMax));
  return shape_notes(config, frames, edit.folder());
}

std::string full_size_offer(const std::string& folder, const fleet::Fleet& fleet) {
  const auto settings = site::read_settings(folder);
  const fleet::FleetModel* const model = settings ? default_detector_in(fleet, *settings) : nullptr;
  if (model == nullptr) return {};
  const auto config = read_file(model->config, limits::kYamlFileBytesMax);
  const auto size = config ? configured_size(*config) : config.error();
  if (!size || longer_side(*size) >= kFullSide) return {};
  return fmt::format(
      "the detector's input is {} x {} pixels. With a server, the full size finds more distant objects, but sends more bytes "
      "and is slower during an outage: tideline watch --site {} --detector-size {}",
      size->width, size->height, suggested_word(folder), kFullSide);
}

}  // namespace tideline::watch
