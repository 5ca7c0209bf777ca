// Revocations: the entries of any number of revocation lists. It only grows. A value.
//
// A list is as trusted as its source, and stays in force past its nextUpdate: a site must keep running while its authority is
// offline. An entry with the serial number name_serial(NAME) revokes what was issued to NAME until the entry's date
// (docs/internals/authority.md#renewal-and-revocation).
#pragma once

#include <chrono>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "net/trust/identity.h"
#include "net/trust/openssl.h"

namespace tideline::trust {

// The built-in authority backdates its lists by this, and its certificates by a tenth of their lifetime up to this.
inline constexpr std::chrono::seconds kBackdateMax = std::chrono::hours(1);

struct Revocation {
  std::string serial;  // hexadecimal, upper case
  WallTime time;
};

std::vector<Revocation> entries_of(X509_CRL& list);
// 0 if it has none.
std::int64_t number_of(const X509_CRL& list);
// 40 digits, so that no certificate of the built-in authority has it.
std::string name_serial(std::string_view name);

class Revocations {
 public:
  Revocations() = default;
  explicit Revocations(X509_CRL& list);

  void add(const Revocations& other);
  // The number of entries of `other` that add() would add or extend.
  std::size_t count_missing(const Revocations& other) const;
  bool contains(const X509& certificate) const;
  // When the newest list was signed. Nothing without a list.
  std::optional<WallTime> signed_at() const { return signed_at_; }

 private:
  // By the hash of the issuer's name, and the serial number.
  std::map<std::pair<unsigned long, std::string>, WallTime> entries_;
  std::optional<WallTime> signed_at_;
};

}  // namespace tideline::trust
