#include "control/watch/handed_files.h"

#include <algorithm>
#include <array>
#include <cerrno>
#include <climits>
#include <cstring>
#include <filesystem>
#include <set>
#include <utility>

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/sendfile.h>
#include <sys/stat.h>

#include "control/site/owner.h"
#include "control/watch/site_import.h"
#include "core/base/limits.h"
#include "core/base/text.h"
#include "core/platform/files.h"
#include "models/model/data_files.h"

namespace tideline::watch {
namespace {

namespace fs = std::filesystem;

constexpr int kRootLinksMax = 8;
constexpr std::size_t kHandedPieceBytes = 1 << 20;

// What a model uses without naming it.
std::vector<fs::path> companions_of(const fs::path& model) {
  std::vector<fs::path> names;
  for (const char* extension : {".yaml", ".yml", ".onnx.yaml", ".onnx.yml", ".leakage.json", ".readings", ".onnx.origin"})
    names.push_back(fs::path(model).replace_extension(extension));
  for (const char* name : {"model.yaml", "model.yml", "config.json", "preprocessor_config.json", "vocab.json"})
    names.push_back(model.parent_path() / name);
  return names;
}

bool is_denied(const fs::path& path) { return ::faccessat(AT_FDCWD, path.c_str(), R_OK, AT_EACCESS) != 0 && errno == EACCES; }

bool needs_copy(const fs::path& path) {
  std::error_code ignored;
  const fs::path file = fs::is_directory(path, ignored) ? path / "model.onnx" : path;
  return is_denied(path) || is_denied(file) || (file.extension() == ".onnx" && is_denied(companions_of(file).front()));
}

Error not_handed(const fs::path& path, std::string_view why) {
  return {ErrorCode::kPermissionDenied,
          fmt::format("the site's owner cannot read {}, and root does not copy it, because {}: put the files where that user "
                      "can read them",
                      printable(path.native(), 400), why)};
}

// Copies one named file or folder. It opens each part of a path by itself, so nothing can be exchanged after its check.
class RootCopy {
 public:
  RootCopy(uid_t owner, fs::path into) : owner_(owner), into_(std::move(into)) {}

  // Returns the path of the copy.
  Result<std::string> take(const fs::path& path) {
    std::error_code ignored;
    const bool is_folder = fs::is_directory(path, ignored);
    folder_ = is_folder ? path : path.parent_path();
    TIDELINE_TRY(opened_, open_folder(AT_FDCWD, folder_, kRootLinksMax));
    // A model may be named after its folder.
    into_ /= fs::canonical(folder_, ignored).filename();
    TIDELINE_CHECK_OK(make_folders(into_));
    if (!is_folder) {
      TIDELINE_CHECK_OK(copy(path.filename()));
      return (into_ / path.filename()).string();
    }
    TIDELINE_TRY(std::vector<std::string> names, list_files(folder_));
    std::erase_if(names, [](const std::string& name) { return !name.ends_with(".onnx"); });
    if (std::ranges::count(names, "model.onnx") > 0) names = {"model.onnx"};
    if (names.size() != 1) return not_handed(path, "it is no model folder");
    TIDELINE_CHECK_OK(copy(names.front()));
    return into_.string();
  }

 private:
  // `links`: how many of root's own links may be followed, as where /home is one.
  Result<Descriptor> open_folder(int from, const fs::path& path, int links) const {
    Descriptor here(::openat(from, ".", O_PATH | O_CLOEXEC));
    for (const fs::path& part : path) {
      if (part.empty()) continue;
      Descriptor next(::openat(here.get(), part.c_str(), O_PATH | O_NOFOLLOW | O_CLOEXEC));
      struct stat status {};
      if (!next || ::fstat(next.get(), &status) != 0) return not_handed(folder_ / path, "it cannot be opened");
      if (status.st_uid == owner_) return not_handed(folder_ / path, "that user controls a part of its path");
      if (S_ISLNK(status.st_mode)) {
        std::array<char, PATH_MAX + 1> target{};
        if (links == 0 || status.st_uid != 0 || ::readlinkat(next.get(), "", target.data(), PATH_MAX) <= 0)
          return not_handed(folder_ / path, "its path has a link");
        TIDELINE_TRY(next, open_folder(here.get(), target.data(), links - 1));
      }
      here = std::move(next);
    }
    return here;
  }

  Status copy(const fs::path& name) {
    if (!copied_.insert(name).second) return {};
    TIDELINE_TRY(const Descriptor parent, open_folder(opened_.get(), name.parent_path(), 0));
    const Descriptor from(::openat(parent.get(), name.filename().c_str(), O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC));
    struct stat status {};
    if (!from || ::fstat(from.get(), &status) != 0 || !S_ISREG(status.st_mode) || status.st_nlink != 1)
      return not_handed(folder_ / name, "it is a link or no regular file");
    if (status.st_uid == owner_) return not_handed(folder_ / name, "that user controls it");
    TIDELINE_CHECK_OK(make_folders((into_ / name).parent_path()));
    const Descriptor to(::open((into_ / name).c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600));
    ssize_t sent = to ? 1 : -1;
    while (sent > 0) sent = ::sendfile(to.get(), from.get(), nullptr, kHandedPieceBytes);
    if (sent == 0) return copy_used_files(name);
    return Error{ErrorCode::kOverloaded,
                 fmt::format("cannot copy {} to TMPDIR: {}", printable((folder_ / name).native(), 400), std::strerror(errno))};
  }

  // Files that are damaged or missing are reported when the model is loaded.
  Status copy_used_files(const fs::path& name) {
    std::set<std::string> used;
    if (name.extension() == ".onnx") {
      for (const fs::path& companion : companions_of(name.filename())) used.insert(companion);
      if (const auto weights = data_file_names(into_ / name)) used.insert(weights->begin(), weights->end());
    } else if (name.extension() == ".yaml" || name.extension() == ".yml") {
      if (const auto text = read_file(into_ / name, limits::kYamlFileBytesMax))
        if (const auto root = parse_yaml(*text, name.native())) find_file_names(*root, used);
    }
    for (const std::string& written : used) {
      const fs::path other = (name.parent_path() / written).lexically_normal();
      // An absolute path is read with the owner's rights.
      if (written.empty() || other.is_absolute() || !site::has(folder_, other.native())) continue;
      if (std::ranges::any_of(other, [](const fs::path& part) { return part.native().starts_with('.'); }))
        return not_handed(folder_ / other, "it is hidden or outside the named folder");
      TIDELINE_CHECK_OK(copy(other));
    }
    return {};
  }

  const uid_t owner_;
  fs::path into_;
  fs::path folder_;
  Descriptor opened_;  // folder_
  std::set<fs::path> copied_;
};

// The folder itself comes last, so the owner cannot reach its content before.
Status give_folder(const std::string& folder, uid_t owner) {
  std::error_code error;
  bool is_given = true;
  for (fs::recursive_directory_iterator each(folder, error), end; !error && each != end; each.increment(error))
    is_given = is_given && ::lchown(each->path().c_str(), owner, ::getegid()) == 0;
  if (!error && is_given && ::lchown(folder.c_str(), owner, ::getegid()) == 0) return {};
  return Error{ErrorCode::kPermissionDenied, fmt::format("cannot give {} to the site's owner", printable(folder, 400))};
}

}  // namespace

Result<HandedFiles> hand_files_to_owner(const std::string& site_folder, std::vector<std::string> paths) {
  std::error_code ignored;
  const fs::path here = fs::current_path(ignored);
  std::erase_if(paths, [&](const std::string& path) { return !fs::exists(path, ignored); });
  const auto drop_readable = [&] { std::erase_if(paths, [&](const std::string& path) { return !needs_copy(here / path); }); };
  TIDELINE_TRY(const uid_t owner, site::with_owners_rights(site_folder, drop_readable));
  if (owner == 0 || paths.empty()) return HandedFiles();
  TIDELINE_TRY(TempFolder folder, TempFolder::make("tideline-files"));
  site::Texts copies;
  for (std::size_t i = 0; i < paths.size(); ++i) {
    TIDELINE_TRY(copies[paths[i]], RootCopy(owner, site::path_in(folder.path(), std::to_string(i))).take(here / paths[i]));
  }
  TIDELINE_CHECK_OK(give_folder(folder.path(), owner));
  return HandedFiles{std::make_shared<TempFolder>(std::move(folder)), std::move(copies)};
}

}  // namespace tideline::watch
