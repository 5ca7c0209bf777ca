#include "net/authority/folder.h"

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <thread>

#include <fcntl.h>
#include <fmt/format.h>
#include <openssl/err.h>
#include <openssl/x509.h>
#include <sys/file.h>
#include <sys/stat.h>

#include "core/base/backoff.h"
#include "core/base/text.h"
#include "core/platform/files.h"
#include "core/platform/private_file.h"
#include "net/authority/folder_holder.h"
#include "net/authority/signing.h"
#include "net/trust/certificate.h"
#include "net/trust/credentials.h"

namespace tideline::authority {
namespace {

// Holders only write a few small files.
constexpr std::chrono::seconds kLockWait{10};

template <class Value>
Result<Value> naming_file(Result<Value> parsed, const std::string& path) {
  if (!parsed) return with_context(parsed.error(), fmt::format("'{}'", printable(path, 400)));
  return parsed;
}

// Writes `newest` in front of the stored lists that it does not replace. An authority that was restored from a backup signs lists
// that lack the later revocations.
Status write_lists(const std::string& folder, const X509& root, X509_CRL& newest) {
  TIDELINE_TRY(std::string text, to_pem(newest));
  trust::Revocations covered(newest);
  std::string older;
  for (const trust::RevocationList& list : stored_lists(folder)) {
    TIDELINE_TRY(const std::string pem, to_pem(*list));
    if (!is_signed_by(*list, root)) {
      text += pem;
    } else if (const trust::Revocations entries(*list); covered.count_missing(entries) > 0) {
      covered.add(entries);
      older += pem;
    }
  }
  if (text.size() + older.size() <= trust::kPemBytesMax) text += older;
  return write_private_file(file_in(folder, trust::kRevokedFile), text);
}

// A folder that already trusts the new root keeps its other roots and their revocation lists: it may be between two authorities.
Status write_roots(const std::string& folder, const FolderFiles& files) {
  TIDELINE_TRY(const auto offered, trust::parse_certificates(files.authority));
  const X509& root = *offered.front();
  const auto roots = read_certificates(file_in(folder, trust::kAuthorityFile));
  if (roots && std::ranges::any_of(*roots, [&](const auto& stored) { return X509_cmp(stored.get(), &root) == 0; })) {
    TIDELINE_TRY(const auto lists, trust::parse_revocation_lists(files.revoked));
    return write_lists(folder, root, *lists.front());
  }
  TIDELINE_CHECK_OK(write_private_file(file_in(folder, trust::kAuthorityFile), files.authority));
  return write_private_file(file_in(folder, trust::kRevokedFile), files.revoked);
}

}  // namespace

std::string file_in(const std::string& folder, std::string_view name) { return (std::filesystem::path(folder) / name).string(); }

bool has_file(const std::string& folder, std::string_view name) {
  struct stat status {};
  return ::lstat(file_in(folder, name).c_str(), &status) == 0;
}

Status make_private_folder(const std::string& folder) {
  if (folder.empty()) return Error{ErrorCode::kInvalidArgument, "the folder's name is empty"};
  if (std::error_code status; std::filesystem::is_directory(folder, status)) return {};
  TIDELINE_CHECK_OK(make_folders(folder));
  ::chmod(folder.c_str(), 0700);
  return {};
}

Status make_trust_folder(const std::string& folder) {
  if (has_file(folder, kAuthorityKeyFile))
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("'{}' holds an authority; a certificate needs a folder of its own", printable(folder, 400))};
  return make_private_folder(folder);
}

Result<FolderLock> FolderLock::take(const std::string& folder) {
  return take(folder, std::chrono::steady_clock::now() + kLockWait, CancelToken::none());
}

Result<FolderLock> FolderLock::take(const std::string& folder, SteadyTime deadline, const CancelToken& cancel) {
  const auto failed = [&](ErrorCode code, const std::string& why) {
    return Error{code, fmt::format("cannot lock '{}': {}", printable(folder, 400), why)};
  };
  Descriptor opened(::open(folder.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (!opened) return failed(ErrorCode::kNotFound, std::generic_category().message(errno));
  Backoff backoff(std::chrono::milliseconds(2), std::chrono::milliseconds(50));
  while (::flock(opened.get(), LOCK_EX | LOCK_NB) != 0) {
    if (errno != EWOULDBLOCK && errno != EINTR) return failed(ErrorCode::kNotFound, std::generic_category().message(errno));
    if (std::chrono::steady_clock::now() > deadline) return failed(ErrorCode::kOverloaded, "another process is writing to it");
    if (cancel.cancelled()) return failed(ErrorCode::kCancelled, "interrupted");
    std::this_thread::sleep_for(backoff.next());
  }
  return FolderLock(std::move(opened));
}

Result<std::vector<trust::Certificate>> read_certificates(const std::string& path) {
  TIDELINE_TRY(const std::string text, read_file(path, trust::kPemBytesMax));
  return naming_file(trust::parse_certificates(text), path);
}

Result<trust::Key> read_key(const std::string& path) {
  TIDELINE_TRY(const std::string text, read_file(path, trust::kPemBytesMax));
  return naming_file(trust::parse_key(text), path);
}

Result<Address> parse_issuer(std::string_view text) {
  TIDELINE_TRY(Address address, parse_address(text));
  if (address.port == 0) return Error{ErrorCode::kInvalidArgument, "the issuer's address needs a port other than 0"};
  return address;
}

Result<std::optional<Address>> read_issuer(const std::string& folder) {
  constexpr std::uint64_t kFileBytesMax = 1024;
  if (!has_file(folder, kIssuerFile)) return std::optional<Address>();
  const std::string path = file_in(folder, kIssuerFile);
  TIDELINE_TRY(const std::string text, read_file(path, kFileBytesMax));
  TIDELINE_TRY(Address address, naming_file(parse_issuer(text.substr(0, text.find_last_not_of(" \t\r\n") + 1)), path));
  return std::optional(std::move(address));
}

Status write_issuer(const std::string& folder, const std::optional<Address>& issuer) {
  const std::string path = file_in(folder, kIssuerFile);
  if (issuer) return write_private_file(path, to_string(*issuer) + "\n");
  std::error_code status;
  std::filesystem::remove(path, status);
  if (status)
    return Error{ErrorCode::kInvalidArgument, fmt::format("cannot remove '{}': {}", printable(path, 400), status.message())};
  return {};
}

std::optional<trust::Identity> folder_holder(const std::string& folder) {
  const auto chain = read_certificates(file_in(folder, trust::kCertificateFile));
  if (!chain) return std::nullopt;
  auto identity = trust::identity_of(*chain->front());
  if (!identity) return std::nullopt;
  return std::move(*identity);
}

Status check_holder(const std::string& folder, const std::string& name, trust::Role role) {
  const auto holder = folder_holder(folder);
  if (!holder || (holder->name == name && holder->role == role)) return {};
  return Error{
      ErrorCode::kInvalidArgument,
      fmt::format("'{}' holds the key of the {} '{}', not of the {} '{}'; choose another folder, or delete it",
                  printable(folder, 400), trust::to_string(holder->role), holder->name, trust::to_string(role), printable(name))};
}

Status write_folder(const std::string& folder, const FolderFiles& files) {
  TIDELINE_CHECK_OK(write_roots(folder, files));
  TIDELINE_CHECK_OK(write_issuer(folder, files.issuer));
  TIDELINE_CHECK_OK(write_private_file(file_in(folder, trust::kKeyFile), files.key));
  return write_private_file(file_in(folder, trust::kCertificateFile), files.certificate);
}

bool is_signed_by(X509& certificate, const X509& root) {
  const bool is_signed = X509_verify(&certificate, X509_get0_pubkey(&root)) == 1;
  ERR_clear_error();
  return is_signed;
}

bool is_signed_by(X509_CRL& list, const X509& root) {
  const bool is_signed = X509_CRL_verify(&list, X509_get0_pubkey(&root)) == 1;
  ERR_clear_error();
  return is_signed;
}

std::vector<trust::RevocationList> stored_lists(const std::string& folder) {
  const auto text = read_file(file_in(folder, trust::kRevokedFile), trust::kPemBytesMax);
  if (!text) return {};
  auto lists = trust::parse_revocation_lists(*text);
  if (!lists) return {};
  return std::move(*lists);
}

std::int64_t revocation_number(const std::string& folder, const X509& root) {
  std::int64_t number = 0;
  for (const trust::RevocationList& list : stored_lists(folder))
    if (is_signed_by(*list, root)) number = std::max(number, trust::number_of(*list));
  return number;
}

Status store_certificate(const std::string& folder, const std::string& pem) {
  TIDELINE_TRY(const auto offered, trust::parse_certificates(pem));
  TIDELINE_TRY(const FolderLock lock, FolderLock::take(folder));
  const std::string path = file_in(folder, trust::kCertificateFile);
  TIDELINE_TRY(const auto stored, read_certificates(path));
  if (!trust::is_renewal_of(*offered.front(), *stored.front())) return {};
  return write_private_file(path, pem);
}

Status store_revocation_list(const std::string& folder, const X509& root, X509_CRL& list) {
  TIDELINE_TRY(const FolderLock lock, FolderLock::take(folder));
  if (revocation_number(folder, root) >= trust::number_of(list)) return {};
  return write_lists(folder, root, list);
}

}  // namespace tideline::authority
