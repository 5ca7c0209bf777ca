#include "core/platform/user_folder.h"

#include <algorithm>
#include <array>
#include <cerrno>
#include <filesystem>
#include <utility>

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <fmt/format.h>

#include "core/base/characters.h"
#include "core/base/text.h"
#include "core/platform/descriptor.h"

namespace tideline {
namespace {

namespace fs = std::filesystem;

// In small letters: Windows and macOS do not tell them from capitals.
constexpr std::array<std::string_view, 11> kComputersNames{
    "__macosx",   "thumbs.db",   "ehthumbs.db", "desktop.ini", "$recycle.bin", "system volume information",
    "lost+found", "__pycache__", "@eadir",      "#recycle",    "icon\r"};

using FileId = std::pair<dev_t, ino_t>;

class Listing {
 public:
  explicit Listing(const ListOptions& options) : options_(options) {}

  // `prefix`: of names, empty or with a slash at its end.
  Status add(const fs::path& folder, const std::string& prefix, std::size_t depth) {
    struct stat self {};
    (void)::stat(folder.c_str(), &self);
    open_.emplace_back(self.st_dev, self.st_ino);
    std::error_code status;
    std::vector<UserEntry> here;
    for (auto it = fs::directory_iterator(folder, status); !status && it != fs::directory_iterator(); it.increment(status)) {
      std::string name = it->path().filename().string();
      if (is_left_by_computer(name)) continue;
      struct stat entry {};
      // A link to nothing is no file.
      if (::stat(it->path().c_str(), &entry) != 0) continue;
      const bool is_folder = S_ISDIR(entry.st_mode);
      const bool is_around = std::find(open_.begin(), open_.end(), FileId(entry.st_dev, entry.st_ino)) != open_.end();
      if ((is_folder && !is_around) || S_ISREG(entry.st_mode)) here.push_back({std::move(name), is_folder});
      if (here.size() + found_.size() > options_.entries_max)
        return Error{ErrorCode::kInvalidArgument,
                     fmt::format("'{}' has more than {} entries", printable(folder.string()), options_.entries_max)};
    }
    if (status)
      return Error{ErrorCode::kNotFound, fmt::format("cannot list '{}': {}", printable(folder.string()), status.message())};
    std::sort(here.begin(), here.end(), [](const UserEntry& a, const UserEntry& b) { return a.name < b.name; });
    for (const UserEntry& entry : here) {
      found_.push_back({prefix + entry.name, entry.is_folder});
      if (options_.check) TIDELINE_CHECK_OK(options_.check(found_.back().name));
      if (entry.is_folder && depth < options_.depth)
        TIDELINE_CHECK_OK(add(folder / entry.name, prefix + entry.name + "/", depth + 1));
    }
    open_.pop_back();
    return {};
  }

  std::vector<UserEntry> take() { return std::move(found_); }

 private:
  const ListOptions& options_;
  std::vector<FileId> open_;  // the folders around what is listed
  std::vector<UserEntry> found_;
};

}  // namespace

bool is_left_by_computer(std::string_view name) {
  const std::string small = lower_case(name);
  return name.starts_with('.') || name.starts_with("~$") ||
         std::find(kComputersNames.begin(), kComputersNames.end(), small) != kComputersNames.end();
}

Result<std::vector<UserEntry>> list_user_folder(const std::string& folder, const ListOptions& options) {
  Listing listing(options);
  TIDELINE_CHECK_OK(listing.add(folder, "", 1));
  return listing.take();
}

std::string first_bytes(const std::string& path, std::size_t count) {
  const Descriptor file(::open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK));
  std::string bytes(count, '\0');
  std::size_t done = 0;
  while (file && done < count) {
    const ssize_t got = ::read(file.get(), bytes.data() + done, count - done);
    if (got < 0 && errno == EINTR) continue;
    if (got <= 0) break;
    done += static_cast<std::size_t>(got);
  }
  bytes.resize(done);
  return bytes;
}

}  // namespace tideline
