// FolderEdit: changes of a folder's files, which are staged in a hidden folder and take effect together or not at all
// (docs/internals/decisions.md). Only one edit of a folder is open at a time. Not thread-safe.
//
//   TIDELINE_TRY(const auto edit, FolderEdit::begin("home"));
//   TIDELINE_CHECK_OK(edit->write("fleet.yaml", text));
//   TIDELINE_CHECK_OK(check(edit->staged("home/fleet.yaml")));
//   TIDELINE_CHECK_OK(edit->commit());
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>

#include "core/base/cancel.h"
#include "core/base/result.h"

namespace tideline::authority {
class FolderLock;
}

namespace tideline::site {

class FolderEdit {
 public:
  // Waits for other edits of the folder. kOverloaded if they do not end within half an hour; kCancelled.
  static Result<std::unique_ptr<FolderEdit>> begin(const std::string& folder, const CancelToken& cancel = CancelToken::none());
  // The open edit with that stage(), for a coordinator that checks and commits it. Its author still has to withdraw it.
  static Result<std::unique_ptr<FolderEdit>> join(const std::string& folder, const std::string& stage);
  // Completes a commit whose process has died. Call it before the folder is read.
  static Status recover(const std::string& folder);
  ~FolderEdit();
  FolderEdit(const FolderEdit&) = delete;
  FolderEdit& operator=(const FolderEdit&) = delete;

  // Names are relative to the folder. New files are private, and a file that has this content already stays as it is.
  Status write(const std::string& name, const std::string& content);
  // The same without holding the original in memory.
  Status copy(const std::string& name, const std::string& original);
  // Stages the file even if it is unchanged, for a reader that follows no links.
  Status include(const std::string& name);
  Status remove(const std::string& name);

  const std::string& folder() const { return folder_; }
  const std::string& stage() const { return stage_; }
  bool has_changes() const { return !stage_.empty(); }
  // A folder to read from, with the changes so far and links to all other files.
  std::string view() const;
  // Of a path in the folder or in view(); nothing for any other.
  std::optional<std::string> name_of(const std::string& path) const;
  // Where that path is read with the changes so far.
  std::string staged(const std::string& path) const;
  // With the folder in place of view().
  Error with_final_paths(Error error) const;

  // kCancelled if the edit was withdrawn, and kOverloaded if someone else has changed one of its files.
  Status commit();
  // Discards the changes. False if a coordinator has committed them first.
  bool withdraw();

 private:
  explicit FolderEdit(std::string folder);
  // Makes room for the file in view(), and returns its path there.
  Result<std::string> prepare(const std::string& name);
  Status put(const std::string& name, const std::function<Status(const std::string& path)>& write_to);

  const std::string folder_;
  std::unique_ptr<authority::FolderLock> lock_;      // null after join()
  std::map<std::string, std::string> first_stamps_;  // of the YAML files, which an edit reads long before it writes them
  std::string stage_;                                // its name; empty until the first change
};

}  // namespace tideline::site
