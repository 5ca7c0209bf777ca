#include "runtime/multiview/moments.h"

#include <algorithm>
#include <filesystem>
#include <map>
#include <random>
#include <system_error>
#include <utility>

#include <fmt/format.h>

#include "core/base/text.h"
#include "runtime/camera/camera_moment.h"

namespace tideline {
namespace {

Tensor tensor_of(const camera::CameraMoment& moment) {
  const std::string text = camera::write_camera_moment(moment);
  Buffer bytes = Buffer::copy_of(std::as_bytes(std::span(text)));
  return {{"", DType::kUint8, {static_cast<std::int64_t>(text.size())}}, std::move(bytes)};
}

}  // namespace

Result<std::vector<std::string>> device_folders(const std::string& folder, const std::vector<std::string>& devices) {
  std::vector<std::string> folders;
  for (const std::string& device : devices) {
    folders.push_back(folder + "/" + device);
    std::error_code unread;
    if (!std::filesystem::is_directory(folders.back(), unread))
      return Error{ErrorCode::kNotFound,
                   fmt::format("{} has no folder '{}' with that device's images", printable(folder, 400), device)};
  }
  return folders;
}

Result<MomentFolder> MomentFolder::open(const GroupModel& model, const std::vector<std::string>& folders,
                                        const Control& control) {
  MomentFolder folder(model);
  std::map<std::string, Files> found;
  const auto moment_of = [&](const std::string& file) -> Files& {
    const std::string name = std::filesystem::path(file).filename().string();
    const std::vector<std::string> none(folders.size());
    return found.try_emplace(name, Files{name, none, none}).first->second;
  };
  for (std::size_t i = 0; i < folders.size(); ++i) {
    // Checked here, because a device that fails on a file is not waited for in the next request.
    std::vector<UnreadFile> unread;
    TIDELINE_TRY(const std::vector<std::string> files, readable_files(model.devices[i], folders[i], unread, control));
    for (const std::string& file : files) moment_of(file).files[i] = file;
    for (const UnreadFile& one : unread) moment_of(one.file).errors[i] = one.why;
    folder.unread_.insert(folder.unread_.end(), unread.begin(), unread.end());
  }
  for (auto& entry : found) folder.moments_.push_back(std::move(entry.second));
  return folder;
}

Result<SharedInputs> MomentFolder::read(std::uint64_t number) {
  Files& moment = moments_[number % size()];
  Moment inputs;
  for (std::size_t i = 0; i < moment.files.size(); ++i) {
    inputs.push_back(no_image());
    if (moment.files[i].empty()) continue;
    auto tensors = read_input(model_->devices[i], moment.files[i]);
    if (tensors) {
      inputs.back() = std::move(tensors->front());
      continue;
    }
    moment.errors[i] = tensors.error().message;
    unread_.push_back({std::exchange(moment.files[i], ""), moment.errors[i]});
  }
  if (std::none_of(inputs.begin(), inputs.end(), has_image))
    return Error{ErrorCode::kInvalidArgument, "no device has a usable file in this frame set"};
  return share_inputs(std::move(inputs));
}

std::shared_ptr<Source> camera_moments(const GroupChoice& choice, double rate_per_s) {
  using std::chrono::milliseconds;
  const milliseconds age_max = std::max(milliseconds(1), std::chrono::duration_cast<milliseconds>(choice.age_max));
  // Other clients may use the same cameras.
  const std::uint64_t first = (std::uint64_t{std::random_device()()} << 32) + 1;
  const auto read = [cameras = choice.cameras, age_max, first](std::uint64_t number) -> Result<SharedInputs> {
    Moment inputs;
    for (const std::string& name : cameras)
      inputs.push_back(tensor_of({.camera = name, .age_max = age_max, .number = first + number}));
    return share_inputs(std::move(inputs));
  };
  return std::make_shared<ClockSource>(SourceOptions{.rate_per_s = rate_per_s, .drop = DropRule::kOldest},
                                       std::chrono::steady_clock::now(), read);
}

Result<Tensor> same_frame_again(const Tensor& input) {
  const std::string_view text(reinterpret_cast<const char*>(input.data.data()), input.data.size());
  TIDELINE_TRY(camera::CameraMoment moment, camera::parse_camera_moment(text));
  moment.age_max = {};
  return tensor_of(moment);
}

}  // namespace tideline
