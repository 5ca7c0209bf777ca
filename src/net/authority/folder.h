// Writing trust folders (net/trust/credentials.h), which several processes may share. Writers hold a FolderLock and replace whole
// files, so readers need no lock. Stateless; thread-safe.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/address.h"
#include "core/base/cancel.h"
#include "core/base/result.h"
#include "core/base/units.h"
#include "core/platform/descriptor.h"
#include "net/trust/openssl.h"

namespace tideline::authority {

// In a trust folder: HOST:PORT of the issuer that renews it.
inline constexpr std::string_view kIssuerFile = "issuer.txt";
// Only an authority's folder has it.
inline constexpr std::string_view kAuthorityKeyFile = "authority-key.pem";

std::string file_in(const std::string& folder, std::string_view name);
bool has_file(const std::string& folder, std::string_view name);
// With its parents; a new folder has mode 0700.
Status make_private_folder(const std::string& folder);
// The same for a trust folder. kInvalidArgument if it is an authority's.
Status make_trust_folder(const std::string& folder);

// Excludes other threads and processes until it is destroyed.
class FolderLock {
 public:
  // kOverloaded after ten seconds.
  static Result<FolderLock> take(const std::string& folder);
  // For holders that take longer. kOverloaded at the deadline; kCancelled.
  static Result<FolderLock> take(const std::string& folder, SteadyTime deadline, const CancelToken& cancel);

 private:
  explicit FolderLock(Descriptor folder) : folder_(std::move(folder)) {}
  Descriptor folder_;
};

// Errors name the file.
Result<std::vector<trust::Certificate>> read_certificates(const std::string& path);
Result<trust::Key> read_key(const std::string& path);
// HOST:PORT, with a port other than 0.
Result<Address> parse_issuer(std::string_view text);
// Nothing if the folder names none.
Result<std::optional<Address>> read_issuer(const std::string& folder);

// All in PEM.
struct FolderFiles {
  std::string authority;
  std::string certificate;
  std::string key;
  std::string revoked;
  std::optional<Address> issuer = {};
};
// Replaces the folder's identity. REQUIRES: its lock is held.
Status write_folder(const std::string& folder, const FolderFiles& files);
// Sets or removes kIssuerFile. REQUIRES: the lock is held.
Status write_issuer(const std::string& folder, const std::optional<Address>& issuer);

bool is_signed_by(X509& certificate, const X509& root);
bool is_signed_by(X509_CRL& list, const X509& root);

// The lists in the folder's revoked.pem. A missing or damaged file has none, and is replaced by the next list.
std::vector<trust::RevocationList> stored_lists(const std::string& folder);
// The number of the folder's newest revocation list from this root; 0 without one.
std::int64_t revocation_number(const std::string& folder, const X509& root);

// These take the lock, and ignore what is not newer than the folder's file. The caller has verified the signature.
//
// A certificate is also ignored if the folder has another key by now.
Status store_certificate(const std::string& folder, const std::string& pem);
// Keeps the lists of other roots, and older ones with entries that `list` lacks.
Status store_revocation_list(const std::string& folder, const X509& root, X509_CRL& list);

}  // namespace tideline::authority
