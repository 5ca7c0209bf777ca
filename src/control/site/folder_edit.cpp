#include "control/site/folder_edit.h"

#include <cerrno>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <utility>

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/sendfile.h>
#include <unistd.h>

#include "control/site/folder.h"
#include "core/base/log.h"
#include "core/base/text.h"
#include "core/platform/descriptor.h"
#include "core/platform/files.h"
#include "core/platform/private_file.h"
#include "net/authority/folder.h"

namespace tideline::site {
namespace {

constexpr std::size_t kEditPieceBytes = 1 << 20;
// An edit holds the lock while models are profiled and the site reloads.
constexpr std::chrono::minutes kOtherEditsWait{30};

std::string backup_of(const std::string& path) { return path + ".before-edit"; }

Error edit_failure(const std::string& path, const std::error_code& error) {
  return {ErrorCode::kInvalidArgument, fmt::format("cannot change {}: {}", printable(path, 400), error.message())};
}

bool have_equal_content(const std::string& first, const std::string& second) {
  std::ifstream one(first, std::ios::binary), other(second, std::ios::binary);
  if (!one || !other) return false;
  std::string left(kEditPieceBytes, '\0'), right = left;
  while (one && other) {
    one.read(left.data(), kEditPieceBytes);
    other.read(right.data(), kEditPieceBytes);
    if (one.gcount() != other.gcount() || left != right) return false;
  }
  return one.eof() && other.eof();
}

}  // namespace

FolderEdit::FolderEdit(std::string folder) : folder_(std::move(folder)) {}
FolderEdit::~FolderEdit() { undo(); }

Result<std::unique_ptr<FolderEdit>> FolderEdit::begin(const std::string& folder, const CancelToken& cancel) {
  TIDELINE_TRY(authority::FolderLock lock,
               authority::FolderLock::take(folder, std::chrono::steady_clock::now() + kOtherEditsWait, cancel));
  std::unique_ptr<FolderEdit> edit(new FolderEdit(folder));
  edit->lock_ = std::make_unique<authority::FolderLock>(std::move(lock));
  return edit;
}

Status FolderEdit::prepare(const std::string& name) {
  const std::string path = path_in(folder_, name);
  if (had_file_.contains(path)) return {};
  std::error_code error;
  std::filesystem::path parent = folder_;
  for (const std::filesystem::path& part : std::filesystem::path(name).parent_path()) {
    if (std::filesystem::create_directory(parent /= part, error)) new_folders_.push_back(parent.string());
    if (error) return edit_failure(path, error);
  }
  const bool has_file = has(folder_, name);
  if (has_file) {
    // One that is there is left from an edit that was killed.
    std::filesystem::remove(backup_of(path), error);
    std::filesystem::create_hard_link(path, backup_of(path), error);
    if (error) std::filesystem::copy_file(path, backup_of(path), error);
    if (error) return edit_failure(path, error);
  }
  had_file_[path] = has_file;
  return {};
}

Status FolderEdit::write(const std::string& name, const std::string& content) {
  const std::string path = path_in(folder_, name);
  if (const auto present = read_file(path, content.size()); present && *present == content) return {};
  TIDELINE_CHECK_OK(prepare(name));
  return write_private_file(path, content);
}

Status FolderEdit::copy(const std::string& name, const std::string& original) {
  const std::string path = path_in(folder_, name), partial = path + ".partial";
  if (have_equal_content(path, original)) return {};
  TIDELINE_CHECK_OK(prepare(name));
  const Descriptor to(::open(partial.c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_NOFOLLOW | O_CLOEXEC, 0600));
  const Descriptor from(::open(original.c_str(), O_RDONLY | O_CLOEXEC));
  ssize_t sent = from && to ? 1 : -1;
  while (sent > 0) sent = ::sendfile(to.get(), from.get(), nullptr, kEditPieceBytes);
  if (sent == 0 && ::fsync(to.get()) == 0 && ::rename(partial.c_str(), path.c_str()) == 0) return {};
  Error error{ErrorCode::kInvalidArgument,
              fmt::format("cannot copy {} to {}: {}", printable(original, 400), printable(path, 400), std::strerror(errno))};
  ::unlink(partial.c_str());
  return error;
}

Status FolderEdit::remove(const std::string& name) {
  if (!has(folder_, name)) return {};
  TIDELINE_CHECK_OK(prepare(name));
  std::error_code error;
  std::filesystem::remove(path_in(folder_, name), error);
  return error ? Status(edit_failure(path_in(folder_, name), error)) : Status();
}

void FolderEdit::commit() {
  for (const auto& [path, had_file] : std::exchange(had_file_, {}))
    if (had_file) ::unlink(backup_of(path).c_str());
  new_folders_.clear();
  lock_.reset();
}

void FolderEdit::undo() {
  for (const auto& [path, had_file] : std::exchange(had_file_, {})) {
    if (!had_file)
      ::unlink(path.c_str());
    else if (::rename(backup_of(path).c_str(), path.c_str()) == 0)
      ::unlink(backup_of(path).c_str());  // A rename keeps both names if the file was never replaced.
    else
      log(LogLevel::kWarning, fmt::format("cannot restore {}: {}", printable(backup_of(path), 400), std::strerror(errno)));
  }
  for (; !new_folders_.empty(); new_folders_.pop_back()) ::rmdir(new_folders_.back().c_str());
  lock_.reset();
}

}  // namespace tideline::site
