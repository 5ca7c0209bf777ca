// Ledger: an authority's record of its certificates and tokens, in an SQLite file. It is a stored format.
//
// A Ledger holds the lock of the authority's folder, so whatever is done during its life is atomic among threads and processes.
// Keep it for one operation only. Not thread-safe.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "core/base/result.h"
#include "net/authority/folder.h"
#include "net/authority/signing.h"

namespace tideline::sqlite {
class Database;
}

namespace tideline::authority {

inline constexpr std::string_view kLedgerFile = "ledger.sqlite";

// What a token or a certificate entitles to. Renewals inherit it.
struct Grant {
  Subject subject;
  Seconds lifetime{0};
};

struct CertificateRecord {
  Grant grant;
  trust::Identity identity;
  std::string key_id;  // renewals share it
  std::string pem;
  std::optional<WallTime> revoked = {};
};

struct TokenRecord {
  std::string hash;  // SHA-256 of the secret, which is not stored
  Grant grant;
  WallTime expires;
  std::string serial = {};  // of the certificate that it was used for
  bool revoked = false;
};

class Ledger {
 public:
  // kNotFound if the file is missing: an empty ledger would forget the revocations.
  static Result<Ledger> open(const std::string& folder);
  static Result<Ledger> create(const std::string& folder, FolderLock lock);
  Ledger(Ledger&&) noexcept;
  ~Ledger();

  // kSuccessorOf takes a serial number, and selects the certificates that were issued to its name after it.
  enum class By { kAll, kSerial, kName, kKey, kSuccessorOf };
  // In the order of their expiry.
  Result<std::vector<CertificateRecord>> certificates(By by, const std::string& value = "");
  // All of them if `hash` is empty.
  Result<std::vector<TokenRecord>> tokens(const std::string& hash = "");
  // With `token_hash`, that token is marked as used in the same transaction.
  Status add(const CertificateRecord& certificate, const std::string& token_hash = "");
  Status add(const TokenRecord& token);

  // By the hash of a token or the serial number of a certificate: the file of the open invitation that it belongs to, relative to
  // the authority's folder. Empty: it belongs to none. Releases up to 1.0.0 made no entries.
  Result<std::map<std::string, std::string>> invitation_files();
  Status set_invitation_file(const std::string& credential, const std::string& file);

  // Revokes the certificates with that name or key, and with a name its unused tokens. Returns the number of those tokens.
  // REQUIRES: `by` is kName or kKey.
  Result<int> revoke(By by, const std::string& value);
  // Revokes these serial numbers, whether or not the ledger has their certificates. Of two times the later one counts, because a
  // serial number may stand for a name (trust::name_serial).
  Status revoke(std::span<const Revocation> revocations);
  // When a serial number without a certificate was revoked.
  Result<std::optional<WallTime>> revocation_time(const std::string& serial);
  // Those without a certificate, then those that expire last.
  Result<std::vector<Revocation>> revocations(int count_max);
  // Grows with each call. It is at least the time in seconds, so it also grows after a restore from a backup.
  Result<std::int64_t> next_list_number();

 private:
  Ledger(FolderLock lock, std::unique_ptr<sqlite::Database> database);

  FolderLock lock_;
  std::unique_ptr<sqlite::Database> database_;  // closed before the lock is released
};

}  // namespace tideline::authority
