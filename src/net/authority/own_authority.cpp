#include "net/authority/own_authority.h"

#include <filesystem>

#include <fmt/format.h>

#include "core/base/text.h"
#include "core/platform/state_folder.h"
#include "net/authority/folder.h"
#include "net/trust/credentials.h"

namespace tideline::authority {
namespace {

// REQUIRES: the folder's lock is held.
Result<Authority> open_or_create(const std::string& folder) {
  const std::string root = file_in(folder, kOwnAuthorityFolder);
  return has_file(root, kAuthorityKeyFile) ? Authority::open(root) : Authority::create(root);
}

}  // namespace

Result<std::string> account_trust_folder() {
  TIDELINE_TRY(const std::string state, state_folder());
  return file_in(state, "trust");
}

Result<Authority> open_own_authority(const std::string& folder) {
  TIDELINE_CHECK_OK(make_private_folder(folder));
  TIDELINE_TRY(const FolderLock lock, FolderLock::take(folder));
  return open_or_create(folder);
}

Result<std::string> own_trust_folder(const std::string& folder, std::string_view name, const Subject& subject) {
  namespace fs = std::filesystem;
  std::string out = file_in(folder, name);
  if (has_file(out, trust::kCertificateFile)) return out;
  TIDELINE_CHECK_OK(make_private_folder(folder));
  TIDELINE_TRY(const FolderLock lock, FolderLock::take(folder));
  if (has_file(out, trust::kCertificateFile)) return out;
  TIDELINE_TRY(const Authority authority, open_or_create(folder));
  // Readers take no lock, so the folder appears complete or not at all.
  const std::string draft = file_in(folder, ".draft");
  const fs::path list = file_in(draft, trust::kRevokedFile);
  std::error_code error;
  fs::remove_all(draft, error);
  TIDELINE_CHECK_OK(authority.issue({subject, kOwnLifetime}, draft));
  fs::remove(list, error);
  fs::create_symlink(fs::path("..") / kOwnAuthorityFolder / trust::kRevokedFile, list, error);
  if (!error) fs::remove_all(out, error);
  if (!error) fs::rename(draft, out, error);
  if (error) return Error{ErrorCode::kInvalidArgument, fmt::format("cannot create {}: {}", printable(out, 400), error.message())};
  return out;
}

}  // namespace tideline::authority
