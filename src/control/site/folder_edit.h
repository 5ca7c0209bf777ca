// FolderEdit: changes of a site folder's files that are undone unless they are committed. Each file is replaced atomically, and
// only one edit of a folder is open at a time. Not thread-safe.
//
//   TIDELINE_TRY(const auto edit, FolderEdit::begin("home"));
//   TIDELINE_CHECK_OK(edit->write("fleet.yaml", text));
//   TIDELINE_CHECK_OK(reload());
//   edit->commit();
#pragma once

#include <map>
#include <memory>
#include <string>
#include <vector>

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
  ~FolderEdit();
  FolderEdit(const FolderEdit&) = delete;
  FolderEdit& operator=(const FolderEdit&) = delete;

  // Names are relative to the folder. New files are private, and a file that has this content already stays as it is.
  Status write(const std::string& name, const std::string& content);
  // The same without holding the original in memory.
  Status copy(const std::string& name, const std::string& original);
  Status remove(const std::string& name);

  const std::string& folder() const { return folder_; }
  bool has_changes() const { return !had_file_.empty(); }
  // Both end the edit.
  void commit();
  void undo();

 private:
  explicit FolderEdit(std::string folder);
  // Keeps the file's first version, and creates its folders.
  Status prepare(const std::string& name);

  const std::string folder_;
  std::unique_ptr<authority::FolderLock> lock_;
  std::map<std::string, bool> had_file_;  // by the path of each changed file
  std::vector<std::string> new_folders_;  // parents first
};

}  // namespace tideline::site
