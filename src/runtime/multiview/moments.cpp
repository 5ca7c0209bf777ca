#include "runtime/multiview/moments.h"

#include <filesystem>
#include <map>
#include <system_error>

#include <fmt/format.h>

#include "core/base/text.h"

namespace tideline {

Result<std::vector<std::string>> device_folders(const std::string& folder, const std::vector<std::string>& devices) {
  std::vector<std::string> folders;
  for (const std::string& device : devices) {
    folders.push_back(folder + "/" + device);
    std::error_code unread;
    if (!std::filesystem::is_directory(folders.back(), unread))
      return Error{ErrorCode::kNotFound,
                   fmt::format("[together] {} has no folder '{}' with that device's images", printable(folder, 400), device)};
  }
  return folders;
}

Result<std::vector<MomentFiles>> find_moments(const GroupModel& model, const std::vector<std::string>& folders) {
  std::map<std::string, std::vector<std::string>> found;
  for (std::size_t i = 0; i < folders.size(); ++i) {
    TIDELINE_TRY(const std::vector<std::string> files, input_files(model.devices[i], folders[i]));
    for (const std::string& file : files) {
      std::vector<std::string>& moment = found[std::filesystem::path(file).filename().string()];
      moment.resize(folders.size());
      moment[i] = file;
    }
  }
  std::vector<MomentFiles> moments;
  for (auto& [name, files] : found) moments.push_back({name, std::move(files)});
  return moments;
}

Result<Moment> read_moment(const GroupModel& model, const MomentFiles& files) {
  Moment moment;
  for (std::size_t i = 0; i < files.files.size(); ++i) {
    moment.emplace_back();
    if (files.files[i].empty()) continue;
    TIDELINE_TRY(moment.back(), read_input(model.devices[i], files.files[i]));
  }
  return moment;
}

}  // namespace tideline
