#include "control/site/folder_edit.h"

#include <cerrno>
#include <filesystem>
#include <fstream>
#include <utility>
#include <vector>

#include <fmt/format.h>
#include <sys/stat.h>
#include <unistd.h>

#include "control/site/folder.h"
#include "core/base/limits.h"
#include "core/base/text.h"
#include "core/platform/file_stamp.h"
#include "core/platform/files.h"
#include "core/platform/private_copy.h"
#include "core/platform/private_file.h"
#include "core/platform/private_folders.h"
#include "net/authority/folder.h"

namespace tideline::site {
namespace {

namespace fs = std::filesystem;

constexpr std::size_t kEditPieceBytes = 1 << 20;
// An edit holds the lock while models are profiled and the site reloads.
constexpr std::chrono::minutes kOtherEditsWait{30};

// A stage is renamed to commit or to withdraw it, so only one of the two can happen. The number is the layout's version.
constexpr std::string_view kStagePrefix = ".edit-staged-";
constexpr const char* kCommittedStage = ".edit-committed-1";
// Its parts: the view, an empty file for each removed one, and the file_stamp() of each original.
constexpr const char *kStagedFiles = "files", *kStagedRemovals = "removed", *kStagedStamps = "stamps";
// The view again, at its absolute path among links to the rest of the file system, so that ".." leads where it finally will.
constexpr const char* kStagedRoot = "root";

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

// The entries of that type at any depth, relative to `root`, parents first. Links are not followed.
Result<std::vector<fs::path>> entries_beneath(const fs::path& root, fs::file_type type) {
  std::vector<fs::path> names;
  std::error_code error;
  for (fs::recursive_directory_iterator each(root, error), end; !error && each != end; each.increment(error))
    if (each->symlink_status(error).type() == type) names.push_back(each->path().lexically_relative(root));
  if (error && error != std::errc::no_such_file_or_directory) return edit_failure(root, error);
  return names;
}

// Turns `copy` into a folder with a link to each entry of `original`.
Status link_entries(const fs::path& original, const fs::path& copy) {
  std::error_code error, absent;
  if (fs::is_directory(fs::symlink_status(copy, absent))) return {};
  fs::remove(copy, absent);
  fs::create_directory(copy, error);
  for (fs::directory_iterator each(fs::absolute(original, absent), absent), end; !error && !absent && each != end;
       each.increment(absent))
    if (const fs::path name = each->path().filename(); !name.native().starts_with(kStagePrefix))
      fs::create_symlink(each->path(), copy / name, error);
  // On a file system without links, staged() falls back to the originals.
  return error && error != std::errc::operation_not_permitted ? Status(edit_failure(original, error)) : Status();
}

// Walks `path` in both trees, and links the entries that each folder of `copy` lacks. Returns its end in `copy`.
fs::path mirror_along(fs::path original, fs::path copy, const fs::path& path) {
  for (const fs::path& part : path) {
    std::error_code error, ignored;
    if (fs::is_symlink(copy, ignored)) fs::remove(copy, ignored);
    fs::create_directory(copy, ignored);
    for (fs::directory_iterator each(original, error), end; !error && each != end; each.increment(error))
      fs::create_symlink(each->path(), copy / each->path().filename(), ignored);
    original /= part;
    copy /= part;
  }
  return copy;
}

fs::path from_root(const std::string& folder) {
  std::error_code ignored;
  return fs::canonical(folder, ignored).relative_path();
}

// The paths in a fleet file are resolved against the folder itself.
bool may_name_outer_files(const fs::path& file) {
  if (file.filename() == kFleetFile || (file.extension() != ".yaml" && file.extension() != ".yml")) return false;
  const auto text = read_file(file, limits::kYamlFileBytesMax);
  return text && text->find("../") != std::string::npos;
}

// It never creates the stage itself, which may just have been withdrawn.
Status write_in_stage(fs::path path, const fs::path& name, const std::string& content) {
  std::error_code ignored;
  for (const fs::path& part : name.parent_path()) fs::create_directory(path /= part, ignored);
  return write_private_file(path / name.filename(), content);
}

// False if it was gone.
bool discard_stage(const std::string& path) {
  const std::string withdrawn = path + "-withdrawn";
  std::error_code error, ignored;
  fs::rename(path, withdrawn, error);
  fs::remove_all(error ? path : withdrawn, ignored);
  return error != std::errc::no_such_file_or_directory;
}

Status move_into_place(const fs::path& file, const fs::path& target) {
  std::error_code error = make_private_folders(target.parent_path());
  if (error) return edit_failure(target.parent_path(), error);
  fs::rename(file, target, error);
  if (error == std::errc::cross_device_link)
    TIDELINE_CHECK_OK(copy_private_file(file, target));
  else if (error)
    return edit_failure(target, error);
  return sync_folder(target.parent_path());
}

bool is_own_folder(const std::string& path) {
  struct stat status {};
  return ::lstat(path.c_str(), &status) == 0 && S_ISDIR(status.st_mode) && status.st_uid == ::geteuid();
}

std::string without_path_part(std::string text, const std::string& part) {
  for (std::size_t at = text.find(part); at != std::string::npos; at = text.find(part)) text.erase(at, part.size());
  return text;
}

Error withdrawn_edit() { return {ErrorCode::kCancelled, "the edit was withdrawn"}; }

}  // namespace

FolderEdit::FolderEdit(std::string folder) : folder_(std::move(folder)) {}

FolderEdit::~FolderEdit() {
  if (lock_) withdraw();
}

Result<std::unique_ptr<FolderEdit>> FolderEdit::begin(const std::string& folder, const CancelToken& cancel) {
  TIDELINE_TRY(authority::FolderLock lock,
               authority::FolderLock::take(folder, std::chrono::steady_clock::now() + kOtherEditsWait, cancel));
  // Their authors were killed. A coordinator may still be checking one, so this comes first.
  std::error_code error;
  for (fs::directory_iterator each(folder, error), end; !error && each != end; each.increment(error))
    if (each->path().filename().native().starts_with(kStagePrefix) && is_own_folder(each->path())) discard_stage(each->path());
  TIDELINE_CHECK_OK(recover(folder));
  std::unique_ptr<FolderEdit> edit(new FolderEdit(folder));
  edit->lock_ = std::make_unique<authority::FolderLock>(std::move(lock));
  for (fs::directory_iterator each(folder, error), end; !error && each != end; each.increment(error))
    if (each->path().extension() == ".yaml") edit->first_stamps_[each->path().filename()] = file_stamp(each->path());
  return edit;
}

Result<std::unique_ptr<FolderEdit>> FolderEdit::join(const std::string& folder, const std::string& stage) {
  if (!stage.starts_with(kStagePrefix) || stage.find('/') != std::string::npos || !is_own_folder(path_in(folder, stage)))
    return withdrawn_edit();
  std::unique_ptr<FolderEdit> edit(new FolderEdit(folder));
  edit->stage_ = stage;
  return edit;
}

Status FolderEdit::recover(const std::string& folder) {
  const fs::path stage = path_in(folder, kCommittedStage);
  if (!is_own_folder(stage)) return {};
  const auto lock = authority::FolderLock::take(stage);
  if (!has(folder, kCommittedStage)) return {};
  if (!lock) return lock.error();
  TIDELINE_CHECK_OK(sync_folder(folder));
  TIDELINE_TRY(const auto files, entries_beneath(stage / kStagedFiles, fs::file_type::regular));
  TIDELINE_TRY(const auto removals, entries_beneath(stage / kStagedRemovals, fs::file_type::regular));
  for (const fs::path& name : files) TIDELINE_CHECK_OK(move_into_place(stage / kStagedFiles / name, folder / name));
  std::error_code error;
  for (const fs::path& name : removals)
    if (fs::remove(folder / name, error)) TIDELINE_CHECK_OK(sync_folder((folder / name).parent_path()));
  fs::remove_all(stage, error);
  return error ? Status(edit_failure(stage, error)) : sync_folder(folder);
}

std::string FolderEdit::view() const { return has_changes() ? path_in(path_in(folder_, stage_), kStagedFiles) : folder_; }

std::optional<std::string> FolderEdit::name_of(const std::string& path) const {
  if (path.empty()) return std::nullopt;
  std::error_code ignored;
  const fs::path whole = fs::absolute(path, ignored);
  const fs::path mirror = has_changes() ? fs::path(folder_) / stage_ / kStagedRoot / from_root(folder_) : fs::path();
  // The folder may be spelled in another way, or be reached by a link.
  for (fs::path parent = whole; parent.has_relative_path();) {
    parent = parent.parent_path();
    if (!fs::equivalent(parent, view(), ignored) && !fs::equivalent(parent, folder_, ignored) &&
        !fs::equivalent(parent, mirror, ignored))
      continue;
    const fs::path name = whole.lexically_relative(parent).lexically_normal();
    if (!name.empty() && *name.begin() != "..") return name.string();
  }
  return std::nullopt;
}

std::string FolderEdit::staged(const std::string& path) const {
  const std::optional<std::string> name = has_changes() ? name_of(path) : std::nullopt;
  if (!name) return path;
  if (may_name_outer_files(path_in(view(), *name))) {
    std::error_code ignored;
    const fs::path mirror = mirror_along("/", fs::path(folder_) / stage_ / kStagedRoot, from_root(folder_));
    if (const fs::path file = mirror_along(fs::absolute(view(), ignored), mirror, *name); fs::exists(file, ignored)) return file;
  }
  return has(view(), *name) || has(path_in(path_in(folder_, stage_), kStagedRemovals), *name) ? path_in(view(), *name) : path;
}

Error FolderEdit::with_final_paths(Error error) const {
  if (!has_changes()) return error;
  for (const fs::path& part : {fs::path(kStagedFiles), kStagedRoot / from_root(folder_)}) {
    const std::string staged = fmt::format("/{}/{}", stage_, part.string());
    for (std::string* text : {&error.message, &error.cause, &error.fix}) *text = without_path_part(*text, staged);
    if (error.place) error.place->file = without_path_part(error.place->file, staged);
  }
  return error;
}

Result<std::string> FolderEdit::prepare(const std::string& name) {
  const fs::path target = path_in(folder_, name);
  // A commit must not fail halfway.
  std::error_code ignored;
  fs::path parent = target.parent_path();
  while (parent.has_relative_path() && !fs::exists(fs::symlink_status(parent, ignored))) parent = parent.parent_path();
  if (::access((parent / ".").c_str(), W_OK) != 0) return edit_failure(target, {errno, std::generic_category()});
  if (fs::is_directory(target, ignored)) return edit_failure(target, std::make_error_code(std::errc::is_a_directory));
  if (!has_changes()) {
    std::string path = path_in(folder_, kStagePrefix) + "XXXXXX";
    if (::mkdtemp(path.data()) == nullptr) return edit_failure(target, {errno, std::generic_category()});
    stage_ = fs::path(path).filename();
  }
  fs::path original = folder_, copy = view();
  for (const fs::path& part : fs::path(name)) {
    TIDELINE_CHECK_OK(link_entries(original, copy));
    original /= part;
    copy /= part;
  }
  const fs::path stage = path_in(folder_, stage_);
  const auto first = first_stamps_.extract(name);
  if (!has(stage / kStagedStamps, name))
    TIDELINE_CHECK_OK(write_in_stage(stage, path_in(kStagedStamps, name), first ? first.mapped() : file_stamp(target)));
  fs::remove(stage / kStagedRemovals / name, ignored);
  fs::remove(copy, ignored);
  return copy.string();
}

Status FolderEdit::put(const std::string& name, const std::function<Status(const std::string& path)>& write_to) {
  const Result<std::string> path = prepare(name);
  if (!path) return with_final_paths(path.error());
  if (const Status written = write_to(*path); !written) return with_final_paths(written.error());
  // As write_private_file() does in place.
  if (struct stat before{}; ::stat(path_in(folder_, name).c_str(), &before) == 0 &&
                            ::chown(path->c_str(), ::geteuid() == 0 ? before.st_uid : ::geteuid(), before.st_gid) == 0)
    ::chmod(path->c_str(), S_IRUSR | S_IWUSR | (before.st_mode & S_IRGRP));
  return {};
}

Status FolderEdit::write(const std::string& name, const std::string& content) {
  if (const auto present = read_file(path_in(view(), name), content.size()); present && *present == content) return {};
  return put(name, [&](const std::string& path) { return write_private_file(path, content); });
}

Status FolderEdit::copy(const std::string& name, const std::string& original) {
  if (have_equal_content(path_in(view(), name), original)) return {};
  return put(name, [&](const std::string& path) { return copy_private_file(original, path); });
}

Status FolderEdit::include(const std::string& name) {
  if (has_changes() && has(path_in(path_in(folder_, stage_), kStagedStamps), name)) return {};
  return put(name, [&](const std::string& path) { return copy_private_file(path_in(folder_, name), path); });
}

Status FolderEdit::remove(const std::string& name) {
  if (!has(view(), name) && !has(folder_, name)) return {};
  TIDELINE_CHECK_OK(prepare(name));
  return write_in_stage(path_in(folder_, stage_), path_in(kStagedRemovals, name), "");
}

Status FolderEdit::commit() {
  if (!has_changes()) return {};
  const fs::path stage = path_in(folder_, stage_);
  TIDELINE_TRY(const auto names, entries_beneath(stage / kStagedStamps, fs::file_type::regular));
  for (const fs::path& name : names)
    if (const auto stamp = read_file(stage / kStagedStamps / name, kEditPieceBytes);
        stamp && *stamp != file_stamp(folder_ / name))
      return Error{ErrorCode::kOverloaded,
                   fmt::format("{} was changed during the edit: try again", printable((folder_ / name).native(), 400))};
  TIDELINE_TRY(const auto folders, entries_beneath(stage, fs::file_type::directory));
  for (const fs::path& name : folders) TIDELINE_CHECK_OK(sync_folder((stage / name).parent_path()));
  std::error_code error;
  fs::rename(stage, path_in(folder_, kCommittedStage), error);
  if (error) return error == std::errc::no_such_file_or_directory ? withdrawn_edit() : edit_failure(folder_, error);
  stage_.clear();
  return recover(folder_);
}

bool FolderEdit::withdraw() { return !has_changes() || discard_stage(path_in(folder_, std::exchange(stage_, ""))); }

}  // namespace tideline::site
